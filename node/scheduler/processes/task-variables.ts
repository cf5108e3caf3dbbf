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

interface Restorer {
  readonly restore?: readonly string[]
  readonly expandsVariables?: boolean
}

const prefix = 'GRIDNODE_CARRIED_'
/** The kernel limits a single argument, which then holds all names, to 128 KiB. */
const expandedMax = 2_000

const scriptFor = (carrier: string): string => `
n=$1
shift
while [ "$n" -gt 0 ]; do
  n=$((n - 1))
  eval "set -- \\"\\\${${carrier}$n}\\" \\"\\$@\\"; unset ${carrier}$n"
done
exec env "$@"`

/** @param environment variables whose names consist of letters, digits and underscores */
export function renamedVariables(
  environment: Readonly<Record<string, string>>,
  carrier = prefix,
): RenamedVariables {
  const own = Object.entries(environment)
  return {
    variables: Object.fromEntries(
      own.map(([name, value], n) => [`${carrier}${n}`, `${name}=${value}`]),
    ),
    prefix: ['sh', '-c', scriptFor(carrier), 'gridnode-variables', String(own.length)],
  }
}

/** Returns the arguments with which env(1) replaces the variables by the assignments they hold. */
export function expandingArguments(names: readonly string[], unset: readonly string[] = []) {
  const options = [...names, ...unset].map((name) => `-u ${name}`)
  return ['-S', [...options, '--', ...names.map((name) => `\${${name}}`)].join(' ')]
}

/**
 * Like `renamedVariables`, but omits the variables that the sandbox sets for every task. The
 * variables that identify the task keep their names, because gridnode defines them and the
 * supervisor updates them for each task.
 *
 * @param restore command prefix that runs first. If it can, it also restores the names, which saves
 * two programs per task.
 */
export function renamedForSandbox(
  environment: Readonly<Record<string, string>>,
  { restore = [], expandsVariables = false }: Restorer = {},
): RenamedVariables {
  const {
    HOME: _home,
    TMPDIR: _temporary,
    GRIDNODE_TRANCHE = '',
    GRIDNODE_TASK_ID = '',
    ...own
  } = environment
  const renamed = renamedVariables(own)
  const names = Object.keys(renamed.variables)
  const variables = { ...renamed.variables, GRIDNODE_TRANCHE, GRIDNODE_TASK_ID }
  if (!expandsVariables || names.length > expandedMax) {
    return { variables, prefix: [...restore, ...renamed.prefix] }
  }
  return {
    // The programs before the command need no locale, and loading one opens dozens of files.
    variables: { ...variables, LC_ALL: 'C' },
    prefix: [...restore, ...expandingArguments(names, ['LC_ALL'])],
  }
}
