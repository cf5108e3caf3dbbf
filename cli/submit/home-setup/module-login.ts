// Repeats module commands with the site's own module system, to learn which versions they load.
//
// Invariant: only the site's profile and modulefiles are evaluated. The shell has none of the user's
// variables and files, because no code of a user may run on the proxy machine of overflow.

import { singleQuoted } from '../../../protocol/base/shell-word.ts'

export interface ModuleState {
  readonly loaded: readonly string[]
  readonly directories: readonly string[]
}

export interface ModuleRun {
  readonly hasModules: boolean
  /** The state before the first command, and after each. */
  readonly states: readonly ModuleState[]
  /** The names of the variables at the end. */
  readonly variables: readonly string[]
}

export interface ModuleSteps {
  /** The modules of the submitting shell. */
  readonly loaded: readonly string[]
  readonly commands: readonly (readonly [action: string, name: string])[]
}

const timeoutMs = 60_000
const env = {
  PATH: '/usr/local/bin:/usr/bin:/bin',
  HOME: '/dev/null/home',
  USER: 'nobody',
  LOGNAME: 'nobody',
}

/** The module system would read any other word as an option or as the path of a file. */
export function isModuleName(word: string): boolean {
  return /^\w[\w+.@/:~-]{0,199}$/.test(word) && !word.includes('..')
}

/** @throws if the shell does not finish */
export async function runModules({ loaded, commands }: ModuleSteps): Promise<ModuleRun> {
  const { run } = await import('../../../node/scheduler/processes/exec.ts')
  const word = (name: string): string => (isModuleName(name) ? singleQuoted(name) : '')
  const state = String.raw`printf '%s\0' "$LOADEDMODULES" "$MODULEPATH" >&9`
  // Lmod loads nothing if one module fails, but one call is much faster than many.
  const script = `exec 9>&1 >/dev/null 2>&1
. /etc/profile
set +eu --
printf '%s\\0' "$(type -t module)" >&9
for name in ${loaded.map(word).join(' ')}; do
  case :$LOADEDMODULES: in *":$name:"*) ;; *) set -- "$@" "$name" ;; esac
done
[ $# = 0 ] || module load "$@" || for name; do module load "$name"; done
${state}
${commands.map(([action, name]) => `module ${word(action)} ${word(name)}; ${state}`).join('\n')}
compgen -e >&9`
  const argv = ['bash', '--noprofile', '--norc', '-c', script]
  const [type, ...fields] = (await run(argv, { timeoutMs, env, cwd: '/' })).stdout.split('\0')
  if (fields.length !== 2 * commands.length + 3) throw new Error('the login shell exited early')
  const listAt = (at: number): string[] => fields[at]!.split(':').filter((one) => one !== '')
  return {
    hasModules: type !== '',
    states: Array.from({ length: commands.length + 1 }, (_, at) => ({
      loaded: listAt(2 * at),
      directories: listAt(2 * at + 1),
    })),
    variables: fields.at(-1)!.split('\n'),
  }
}
