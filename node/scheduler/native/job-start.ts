// Finds the programs and plugins with which a cluster prepares each job. Another site has none of them.

import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobStart, NativeShell } from './native-dialect.ts'

/** Where slurmd and sackd keep the files of a configless cluster. */
const configlessDirectory = '/run/slurm/conf'
const filesMax = 100
const programBytesMax = 2 ** 20
const usualPrivate = ['/tmp', '/var/tmp', '/dev/shm']

/** Asks the controller, because the local slurm.conf may be that of the proxy nodes [PROXY-2]. */
export async function slurmJobStart(shell: NativeShell, signal: AbortSignal): Promise<JobStart> {
  return parseSlurmJobStart(await shell.output(['scontrol', 'show', 'config'], signal))
}

/** Also reads the files beside slurm.conf, whose content the controller does not report. */
export function parseSlurmJobStart(config: string): JobStart {
  // Slurm numbers the values of a key that may be repeated.
  const values = (key: string): string[] =>
    [...config.matchAll(new RegExp(`^${key}(?:\\[\\d+\\])? *= *(\\S+)`, 'gm'))]
      .map(([, value]) => value!)
      .filter((value) => value !== '(null)')
  const conf = [...values('SLURM_CONF'), join(configlessDirectory, 'slurm.conf')].find(existsSync)
  const placed = (path: string): string => resolve(dirname(conf ?? '/'), path)
  const stack = linesOf(placed(values('PlugStackConfig')[0] ?? 'plugstack.conf'))
  const isContained = values('(?:JobContainer|Namespace)Type').some((one) => !one.endsWith('none'))
  const listed = ['job_container.conf', 'namespace.yaml']
    .flatMap((name) => (isContained ? (linesOf(placed(name)) ?? []) : []))
    .flatMap((line) => /\bdirs *[=:] *"?([^\s"]+)/i.exec(line)?.[1]?.split(',') ?? [])
  const hasPrivate = isContained || !!stack?.some((line) => /te?mp/i.test(pluginOf(line)))
  const [exporting, preparing] = [values('TaskProlog').map(placed), values('Prolog').map(placed)]
  return {
    exporting,
    preparing,
    digest: digestOf([...exporting, ...preparing], [stack, hasPrivate, listed]),
    hasPlugins: conf === undefined || stack === undefined || stack.length > 0,
    privateDirectories: hasPrivate ? [...usualPrivate, ...listed] : [],
  }
}

/** A prolog can add to the job's environment file, and a starter method runs the job itself. */
export async function gridEngineJobStart(
  shell: NativeShell,
  signal: AbortSignal,
): Promise<JobStart> {
  const qconf = (...args: string[]) => shell.output(['qconf', ...args], signal)
  const text = [await qconf('-sconf'), await qconf('-sq', '*')].join('\n').replaceAll('\\\n', ' ')
  const settings = text.match(/^(prolog|starter_method)\s.*/gm) ?? []
  // A queue may have other values for some hosts: `NONE,[n1=root@/path]`.
  const paths = settings.flatMap((line) => line.match(/(?<=^\w+\s+|[=@])\/[^\s,\]]+/g) ?? [])
  const isNamed = (line: string): boolean => /^\w+\s+(none\s*$|(\w+@)?\/)/i.test(line)
  return {
    exporting: [...new Set(paths)],
    preparing: [],
    digest: digestOf(paths, settings),
    hasPlugins: !settings.every(isNamed),
    privateDirectories: [],
  }
}

/** Includes the files that the programs source. All accounts must get the same result. */
function digestOf(programs: readonly string[], settings: unknown): string {
  const [files, parts] = [new Set(programs), [settings]]
  for (const file of files) {
    try {
      const status = statSync(file)
      const isPublic = status.isFile() && status.mode & 0o004 && status.size <= programBytesMax
      const text = isPublic ? readFileSync(file, 'latin1') : String(status.size)
      parts.push(file, text)
      for (const [, sourced] of text.matchAll(/(?:^|\s)(?:source|\.) +["']?(\/[\w./-]+)/g))
        if (files.size < filesMax) files.add(sourced!)
    } catch {
      // It may exist only on the compute nodes.
      parts.push(file)
    }
  }
  return sha256Hex(JSON.stringify(parts))
}

function pluginOf(line: string): string {
  return line.split(/\s+/)[1]?.split('/').at(-1) ?? ''
}

/** Follows `include`, and omits comments. Returns undefined if an existing file cannot be read. */
function linesOf(path: string): string[] | undefined {
  const [files, lines] = [new Set([path]), [] as string[]]
  for (const file of files) {
    if (files.size > filesMax) return undefined
    try {
      for (const whole of readFileSync(file, 'utf8').split('\n')) {
        const line = whole.replace(/#.*/, '').trim()
        const pattern = /^include\s+(\S+)/i.exec(line)?.[1]
        if (pattern) for (const one of globSync(resolve(dirname(file), pattern))) files.add(one)
        else if (line !== '') lines.push(line)
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') return undefined
    }
  }
  return lines
}
