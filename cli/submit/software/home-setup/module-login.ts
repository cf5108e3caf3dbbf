// Repeats module commands with the site's own module system, to learn which versions they load.
//
// Invariant: the shell has none of the user's variables and files. On the proxy machine of overflow,
// where no code of a user may run, it evaluates no file that one can change [TRUST-3].

import type { Refused } from '../../../../node/packing/module-guard/guarded-shell.ts'
import { singleQuoted } from '../../../../protocol/base/shell-word.ts'

export interface ModuleState {
  readonly loaded: readonly string[]
  readonly directories: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

export interface ModuleRun {
  readonly hasModules: boolean
  /** The state of a login shell. */
  readonly login: ModuleState
  /** The state before the first command, and after each. */
  readonly states: readonly ModuleState[]
  readonly refused?: readonly Refused[]
}

export interface ModuleSteps {
  /** The modules of the submitting shell. */
  readonly loaded: readonly string[]
  /** Its module path, if that is to replace the login's. The shell's modules then do too. */
  readonly directories?: readonly string[]
  /** The caller must ensure that the directory of a `use` is the site's. */
  readonly commands: readonly (readonly [action: string, name: string])[]
  /** If set, only these accounts' files are evaluated, and those of root. */
  readonly maintainers?: readonly string[] | undefined
}

const timeoutMs = 60_000
const outputBytesMax = 64 * 2 ** 20
const env = {
  PATH: '/usr/local/bin:/usr/bin:/bin',
  HOME: '/dev/null/home',
  USER: 'nobody',
  LOGNAME: 'nobody',
}

/** Puts the user's home directory and name in place of those that the shell has. */
export function personalized(
  value: string,
  user: Readonly<Record<string, string | undefined>>,
): string {
  return value
    .replaceAll(env.HOME, () => user['HOME'] ?? env.HOME)
    .replaceAll(/(?<=\/)nobody\b/g, () => user['USER'] ?? env.USER)
}

/** The module system would read any other word as an option or as the path of a file. */
export function isModuleName(word: string): boolean {
  return /^\w[\w+.@/:~-]{0,199}$/.test(word) && !word.includes('..')
}

/** @throws if the shell does not finish */
export async function runModules({
  loaded,
  directories,
  commands,
  maintainers,
}: ModuleSteps): Promise<ModuleRun> {
  const { run } = await import('../../../../node/scheduler/processes/exec.ts')
  const guard = await import('../../../../node/packing/module-guard/guarded-shell.ts')
  const word = (name: string): string => (isModuleName(name) ? singleQuoted(name) : '')
  const state = String.raw`{ ${maintainers ? guard.printUnguarded : '/usr/bin/env -0'}; printf '\0'; } >&9`
  const replacement =
    directories &&
    `case ${singleQuoted(loaded.join(':'))}: in "$LOADEDMODULES":*) ;;
  *) [ -z "$LOADEDMODULES" ] || module --force purge || module purge ;;
esac
export MODULEPATH=${singleQuoted(directories.join(':'))}`
  const lines = commands.map(
    ([action, name]) =>
      `module ${word(action)} ${(action === 'use' ? singleQuoted : word)(name)}; ${state}`,
  )
  // Lmod loads nothing if one module fails, but one call is much faster than many.
  const script = `exec 9>&1 >/dev/null 2>&1
. /etc/profile
set +eu --
printf 'is %s\\0\\0' "$(type -t module)" >&9
${state}
${replacement ?? ''}
for name in ${loaded.map(word).join(' ')}; do
  case :$LOADEDMODULES: in *":$name:"*) ;; *) set -- "$@" "$name" ;; esac
done
[ $# = 0 ] || module load "$@" || for name; do module load "$name"; done
${state}
${lines.join('\n')}`
  const options = { timeoutMs, env, cwd: '/', outputBytesMax }
  const { stdout, refused } = maintainers
    ? await guard.runGuarded(script, { ...options, maintainers })
    : { ...(await run(['bash', '--noprofile', '--norc', '-c', script], options)), refused: [] }
  const [type, ...sections] = stdout.split('\0\0').slice(0, -1)
  if (sections.length !== commands.length + 2) throw new Error('the login shell exited early')
  const [login, ...states] = sections.map(stateOf)
  return { hasModules: type !== 'is ', login: login!, states, refused }
}

function stateOf(section: string): ModuleState {
  const variables = Object.fromEntries(
    section
      .split('\0')
      .map((one) => [one.slice(0, one.indexOf('=')), one.slice(one.indexOf('=') + 1)]),
  )
  const listOf = (name: string): string[] => variables[name]?.split(':').filter(Boolean) ?? []
  return { loaded: listOf('LOADEDMODULES'), directories: listOf('MODULEPATH'), env: variables }
}
