// Brings a job's variables into its task under other names. Otherwise LD_PRELOAD or PATH would
// choose what the supervisor, the sandbox and the change of accounts load and run, outside of the
// sandbox and perhaps as root.
//
// Invariant: no variable has a name that the job has chosen until the last of these programs has
// run. The values stay in the environment, because all users of the machine can read arguments.

export interface RenamedVariables {
  /** The variables under other names, for the environment. */
  readonly variables: Readonly<Record<string, string>>
  /** The arguments before the task's command, after all that changes its rights. */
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

/** @param environment with names of letters, digits and _ */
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
 * Without the variables that the sandbox sets for every task. The variables that name the task keep
 * their names: they are ours, and the supervisor changes them for each task.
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
