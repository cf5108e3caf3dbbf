// [TRUST-2] Runs a shell in which the module system evaluates only files that no ordinary user can
// change. README.md has the rules.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import { run, type RunOptions, type RunResult } from '../../scheduler/processes/exec.ts'
import { readProgram } from '../../system/program-file.ts'

/** A file that the guard has kept from the module system. */
export interface Refused {
  readonly file: string
  /** The file itself, or a directory or link on the way to it. It is '' if the module system is too old. */
  readonly part: string
  /** The account or `@GROUP` that can change `part`, unless all can or that is unknown. */
  readonly writer?: string
  /** Lmod was only searching all modulefiles. */
  readonly isSearched: boolean
}

export interface GuardOptions extends RunOptions {
  /** As in `data.module_maintainers`. An account may also be given by its ID. */
  readonly maintainers: readonly string[]
  readonly isLogin?: boolean
  /** The script's arguments, from `$0`. */
  readonly args?: readonly string[]
}

/** What `bash -l` reads. The guard must start before it. */
export const loginFiles = `. /etc/profile
for gridnode_file in ~/.bash_profile ~/.bash_login ~/.profile; do
  if [ -r "$gridnode_file" ]; then . "$gridnode_file"; break; fi
done`
/** Prints the variables as they would be without the guard. */
export const printUnguarded = '(gridnode_unguard; exec /usr/bin/env -0)'

/** Returns the content of the guard's directory, by name. A shell starts it by reading `start.sh`. */
export function guardFiles(maintainers: readonly string[]): [name: string, text: string][] {
  return Object.entries({
    'start.sh': readProgram('./start.sh', import.meta.url),
    'check.sh': readProgram('./check.sh', import.meta.url),
    'init.lua': readProgram('./init.lua', import.meta.url),
    'init.tcl': readProgram('./init.tcl', import.meta.url),
    empty: '#%Module',
    maintainers: maintainers.join(' '),
  }).map(([name, text]) => [name, `${text}\n`])
}

/** The daemon may evaluate what its own account can change. */
export function withOwnAccount(maintainers: readonly string[] = []): string[] {
  return [String(process.getuid!()), ...maintainers]
}

/** @throws like `run` */
export async function runGuarded(
  script: string,
  { maintainers, isLogin, args = [], env, ...options }: GuardOptions,
): Promise<RunResult & { readonly refused: readonly Refused[] }> {
  const directory = await mkdtemp(join(tmpdir(), 'gridnode-modules-'))
  try {
    for (const [name, text] of [...guardFiles(maintainers), ['log', '']] as const)
      await writeFile(join(directory, name), text, { mode: 0o600 })
    const start = `. ${singleQuoted(join(directory, 'start.sh'))} || exit`
    const argv = ['bash', '--noprofile', '--norc', isLogin ? '-lc' : '-c', `${start}\n${script}`]
    // bash would read this file before the guard.
    const { BASH_ENV: _, ...rest } = env ?? {}
    const result = await run([...argv, ...args], { ...options, env: rest })
    const lines = new Set((await readFile(join(directory, 'log'), 'utf8')).split('\n'))
    const refused = [...lines].flatMap((line): Refused[] => {
      const [file = '', part, writer = '-', search] = line.split('\t')
      return part === undefined
        ? []
        : [{ file, part, isSearched: !!search, ...(writer !== '-' && { writer }) }]
    })
    return { ...result, refused }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** Returns a command that only checks these files. */
export function checkCommand(files: readonly string[]): string {
  return `/bin/bash -p "$GRIDNODE_MODULE_GUARD/check.sh" '' ${files.map(singleQuoted).join(' ')}`
}

/** Returns a message for the administrator, if anything was refused. */
export function refusalAdvice(refused: readonly Refused[]): string | undefined {
  const distinct = [...new Map(refused.map((one) => [one.writer ?? '', one])).values()].slice(0, 5)
  if (distinct.length === 0) return undefined
  const writers = distinct.flatMap(({ writer }) => (writer ? `"${writer}"` : []))
  const remedy =
    writers.length > 0
      ? `if only staff who install the site's software have this access, add ${writers.join(', ')} to data.module_maintainers`
      : 'correct this if jobs that need them are to leave'
  return `${distinct.map(refusalText).join(', and ')}, so the daemon and overflow do not evaluate those modulefiles; ${remedy}`
}

/** Returns a clause, such as "bob can change /proj/bio". */
export function refusalText({ file, part, writer }: Refused): string {
  if (part === '') return `${file} is older than Environment Modules 4`
  return `${writer?.replace(/^@/, 'the group ') ?? 'other users'} can change ${part}`
}
