// An administrator's terminal on a test machine. It types the commands of docs/admin/, and
// writes a transcript to the file that GRIDNODE_TEST_TRANSCRIPT names.

import { appendFileSync } from 'node:fs'
import { basename } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { blocksOf, filesBelow, read } from '../docs/pages.ts'
import type { Ran } from '../e2e/command.ts'
import { assert } from '../harness.ts'

/** Runs a bash script as root. */
export type RootShell = (script: string) => Promise<Ran>

export interface Terminal {
  /**
   * Types the commands of a section, without its subsections. Returns their output.
   * @param others the terminals of the machines that its prompts name
   */
  follow(heading: string, others?: Readonly<Record<string, Terminal>>): Promise<string>
  /** Runs a command in a login shell. It must succeed. */
  readonly run: (user: string, command: string) => Promise<string>
  attempt(user: string, command: string): Promise<Ran>
  /** Like `run`, but not in the transcript: for preparation and polling. */
  quietly(user: string, command: string): Promise<string>
}

interface Step {
  readonly page: string
  readonly heading: string
  /** Undefined for keys to set in the config. */
  readonly user: string | undefined
  /** The machine that the prompt names, as in `root@head1$ `. */
  readonly host?: string | undefined
  readonly text: string
}

const configPath = '/etc/gridnode/gridnode.toml'
const outputLinesMax = 14
const steps = filesBelow('docs/admin', '.md').flatMap(readSteps)
const typed = new Set<Step>()

/** These need two head nodes, so test/outside/failover-manual.ts follows them. */
export const failoverHeadings = ['Failover', 'Upgrade without downtime'] as const

/** This needs a cluster, so test/outside/kubernetes-manual.ts follows it. */
export const kubernetesHeading = 'Kubernetes'

/** This needs volclava, so test/outside/volclava-probe.ts follows it. */
export const lsfHeading = 'LSF'

/** This needs two federations, so test/e2e/remote/gateway-sites.test.ts follows it. */
const gatewayHeading = 'Another federation'

/** The examples of these pages are not steps for the site that walk.ts sets up. */
const otherPages: readonly string[] = `accounting allocations audit governance job-accounts ledger
  network overflow personal-data queues rentals shared-projects trust users`.split(/\s+/)

/** The commands and config examples of the remaining sections that no terminal has typed. */
export function untypedSteps(): string[] {
  const elsewhere: readonly string[] = [
    ...failoverHeadings,
    kubernetesHeading,
    lsfHeading,
    gatewayHeading,
  ]
  return steps
    .filter((step) => !otherPages.includes(step.page))
    .filter((step) => !typed.has(step) && !elsewhere.includes(step.heading))
    .map(({ heading, text }) => `${heading}: ${text}`)
}

export function openTerminal(host: string, shell: RootShell): Terminal {
  const execute = (user: string, command: string): Promise<Ran> =>
    shell(
      `cd ~${user} && setpriv --reuid ${user} --regid "$(id -g ${user})" --init-groups --reset-env ` +
        `bash -lc ${shellWord(command)}`,
    )
  const attempt: Terminal['attempt'] = async (user, command) => {
    const ran = await execute(user, command)
    const status = ran.code === 0 ? '' : `[exit code ${ran.code}]\n`
    transcribe(`${user}@${host}$ ${command}\n${shortened(ran.out + ran.err)}${status}`)
    return ran
  }
  const succeeding = (how: typeof attempt) => async (user: string, command: string) => {
    const { code, out, err } = await how(user, command)
    if (code === 0) return out
    const log = await shell('tail -n 15 /var/log/gridnode.log')
    throw new Error(`${user}@${host}$ ${command}\nexit code ${code}: ${out}${err}\n${log.out}`)
  }
  const [run, quietly] = [succeeding(attempt), succeeding(execute)]
  const edit = async (keys: string): Promise<string> => {
    transcribe(`(edits ${configPath})\n${keys.replaceAll(/^(?=.)/gm, '    ')}`)
    const text = withKeys(await quietly('root', `cat ${configPath}`), keys)
    return await quietly('root', `printf %s ${shellWord(text)} >${configPath}`)
  }
  return {
    attempt,
    run,
    quietly,
    async follow(heading, others = {}) {
      const found = steps.filter((step) => step.heading === heading)
      const pages = new Set(found.map((step) => step.page))
      assert.equal(pages.size, 1, `one page of docs/admin/ has commands under "${heading}"`)
      transcribe(`\n## ${heading} (${host})\n`)
      let output = ''
      for (const step of found) {
        const runThere = step.host === undefined ? run : others[step.host]!.run
        output += await (step.user === undefined ? edit(step.text) : runThere(step.user, step.text))
        typed.add(step)
      }
      return output
    },
  }
}

export function transcribe(text: string): void {
  const path = process.env['GRIDNODE_TEST_TRANSCRIPT']
  if (path) appendFileSync(path, text)
}

function shortened(output: string): string {
  const lines = output.split('\n').filter((line) => line !== '')
  const omitted = lines.length - outputLinesMax
  const more = omitted > 0 ? [`… ${omitted} more lines`] : []
  return [...lines.slice(0, outputLinesMax), ...more]
    .map((line) => `    ${line.length > 200 ? `${line.slice(0, 200)}…` : line}\n`)
    .join('')
}

/** A command follows a prompt such as `root$ `. A block that begins with a table is config. */
function readSteps(path: string): Step[] {
  const page = basename(path, '.md')
  return read(path)
    .split(/^#+ /m)
    .flatMap((section) => {
      const heading = section.slice(0, section.indexOf('\n'))
      return blocksOf(section).flatMap((block): Step[] =>
        block.startsWith('[')
          ? [{ page, heading, user: undefined, text: block }]
          : [...block.matchAll(/^(\w+)(?:@(\w+))?\$ (.*<<'END'\n[^]*?\nEND$|(?:.*\\\n)*.*)/gm)].map(
              ([, user, host, text = '']) => ({ page, heading, user, host, text }),
            ),
      )
    })
}

/** Sets each key in its table, as in an editor. */
function withKeys(config: string, keys: string): string {
  const tables = config.split(/^(?=\[)/m)
  const indexOf = (header: string): number => tables.findIndex((one) => one.startsWith(header))
  for (const table of keys.split(/^(?=\[)/m)) {
    const header = table.slice(0, table.indexOf(']') + 1)
    if (indexOf(header) < 0) tables.push(`${header}\n`)
    const at = indexOf(header)
    for (const [line, key] of table.matchAll(/^(\w+) = .*\n/gm)) {
      tables[at] = tables[at]!.replace(new RegExp(`^${key} = .*\n`, 'm'), '') + line
    }
  }
  return tables.join('')
}
