// Passes a job's environment variables to its task under temporary names. Otherwise LD_PRELOAD or
// PATH would control what the supervisor, the sandbox and the account switch load and run, outside
// the sandbox and possibly as root.
//
// Invariant: no variable has a job-defined name until the last of these programs has run. The
// values stay in the environment, because all users of the machine can read command arguments.

export interface RenamedVariables {
  /** The renamed variables, to be set in the environment. */
  readonly variables: Readonly<Record<string, string>>
  /** Command prefix that restores the names. It must follow all programs that change privileges. */
  readonly prefix: readonly string[]
}

const prefix = 'GRIDNODE_CARRIED_'

const script = `
n=$1
shift
while [ "$n" -gt 0 ]; do
  n=$((n - 1))
  eval "set -- \\"\\\${${prefix}$n}\\" \\"\\$@\\"; unset ${prefix}$n"
done
exec env "$@"`

/** @param environment variables whose names consist of letters, digits and underscores */
export function renamedVariables(environment: Readonly<Record<string, string>>): RenamedVariables {
  const own = Object.entries(environment)
  return {
    variables: Object.fromEntries(
      own.map(([name, value], n) => [`${prefix}${n}`, `${name}=${value}`]),
    ),
    prefix: ['sh', '-c', script, 'gridnode-variables', String(own.length)],
  }
}

/**
 * Like `renamedVariables`, but omits the variables that the sandbox sets for every task. The
 * variables that identify the task keep their names, because gridnode defines them and the
 * supervisor updates them for each task.
 */
export function renamedForSandbox(environment: Readonly<Record<string, string>>): RenamedVariables {
  const {
    HOME: _home,
    TMPDIR: _temporary,
    GRIDNODE_TRANCHE = '',
    GRIDNODE_TASK_ID = '',
    ...own
  } = environment
  const { variables, prefix } = renamedVariables(own)
  return { variables: { ...variables, GRIDNODE_TRANCHE, GRIDNODE_TASK_ID }, prefix }
}
