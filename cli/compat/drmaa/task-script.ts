// Creates the script that runs the command of a DRMAA job. Hosts report only an exit code, which
// does not distinguish a signal from `exit 139`, or a missing command from `exit 127`. The script
// therefore waits for the command and, in those cases, writes a record into the results (see
// task-end.ts).
//
// Invariant: the script uses only POSIX shell builtins, so it runs on any host. Only a job with
// bash functions requires bash.

import { dirname, relative, resolve } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { endRecordName } from '../../results/records.ts'

export const indexPlaceholder = '$drmaa_incr_ph$'

export interface TaskCommand {
  readonly command: string
  readonly args: readonly string[]
  /** The absolute path in which the script starts. */
  readonly directory: string
  /** The task's working directory, relative to `directory`; '' if they are the same. */
  readonly subdirectory: string
  /** The standard input file, relative to the working directory; '' for none. */
  readonly input: string
  /** The job's environment has exported bash functions, which dash would remove. */
  readonly hasFunctions: boolean
  /** The task numbers; empty for a non-array job. */
  readonly tasks: readonly number[]
}

const inputsNamedMax = 1_000

/** Returns the nearest directory above the first index placeholder in an absolute path. */
export function aboveIndex(path: string): string {
  return path.includes(indexPlaceholder) ? aboveIndex(dirname(path)) : path
}

export function taskScript(task: TaskCommand): string {
  const { command, args, subdirectory } = task
  const steps = [
    // The trap runs only if `exec` is not reached or fails.
    `trap 'echo aborted >"$gn_record"' EXIT`,
    ...inputSteps(task),
    ...(subdirectory === '' ? [] : [`cd ${withIndex(`./${subdirectory}`)} || exit`]),
    `set -- ${args.map(quotedWord).join(' ')}`,
    ...(command.includes('/')
      ? []
      : [`[ ! -f ${quotedWord(command)} ] || gn_exec ${quotedWord(`./${command}`)} "$@"`]),
    `gn_exec ${quotedWord(command)} "$@"`,
  ]
  return `#!${task.hasFunctions ? '/bin/bash -p' : '/bin/sh'}
${moduleLine}
gn_record=$PWD/${endRecordName}
${replacing}
gn_start() {
  ${steps.join('\n  ')}
}
${waiting}`
}

/** dash drops the host's `module` function, so BASH_ENV redefines it for bash commands. */
const moduleLine = `[ -n "\${BASH_VERSION-}\${BASH_ENV-}" ] || [ ! -r "$MODULESHOME/init/bash" ] ||
  export BASH_ENV="$MODULESHOME/init/bash"`

/** bash runs no trap after a failed `exec`, but outside a subshell `execfail` lets it continue. */
const replacing = `gn_exec() {
  [ -n "\${BASH_VERSION-}" ] || exec "$@"
  exec "$BASH" --posix -O execfail -c \\
    'command exec "\${@:2}"; gn_code=$?; echo aborted >"$1"; exit "$gn_code"' sh "$gn_record" "$@"
}`

/**
 * The first line truncates a record left in the input files by another job. `--signal=B:` signals
 * only this process, so the command replaces it. Other signals go to all processes of the task, and
 * the shells survive them to let the command finish. A shell reports on its standard error that a
 * child was killed by a signal, except for SIGINT (130) and SIGPIPE (141). The reader inherits the
 * ignored signals, because the command may start before it could set a trap.
 */
const waiting = `[ ! -e "$gn_record" ] || : >"$gn_record"
case \${GRIDNODE_SIGNAL-} in B:*) gn_start ;; esac
gn_signals='HUP INT QUIT USR1 USR2 ALRM TERM XCPU'
trap '' $gn_signals
exec 3>&1 4>&2
{
  trap : $gn_signals
  (exec >&3 2>&4 3>&- 4>&-; gn_start)
  echo "code $?"
} 2>&1 | {
  gn_code= gn_report=
  while read -r gn_line; do
    case $gn_line in 'code '*) gn_code=\${gn_line#* } ;; *) gn_report=$gn_report$gn_line ;; esac
  done
  [ -n "$gn_code" ] || exit 137
  [ "$gn_code" -le 128 ] || case $gn_code:$gn_report in
    *'core dumped'*) echo core >"$gn_record" ;;
    130: | 141: | *:?*) ;;
    *) echo exited >"$gn_record" ;;
  esac
  exit "$gn_code"
}
`

function inputSteps({ input, directory, subdirectory, tasks }: TaskCommand): readonly string[] {
  if (input === '') return []
  const path = resolve(directory, subdirectory, input)
  const isInside = path.startsWith(`${directory}/`)
  const opens = `exec <${withIndex(isInside ? relative(directory, path) : path)} || exit`
  if (isInside || !path.includes(indexPlaceholder)) return [opens]
  // Files outside the job's directory are sent only if the script references them.
  const named =
    tasks.length > inputsNamedMax
      ? [aboveIndex(path)]
      : tasks.map((number) => path.replaceAll(indexPlaceholder, String(number)))
  return [`: ${named.map(quotedWord).join(' ')}`, opens]
}

function withIndex(path: string): string {
  return path
    .split(indexPlaceholder)
    .map((part) => (part === '' ? '' : quotedWord(part)))
    .join('"$GRIDNODE_TASK_ID"')
}
