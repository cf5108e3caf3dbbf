// The embedded executor's supervisor: a small POSIX shell program that outlives the node. It claims
// a task, runs the command, records how that ended, reports it, and reads the next task of the same
// kind. Without a node there is no next task. For tasks that are ended early see halt.ts.
//
// A task has two records. Their last word shows that they are complete:
//   <base>.start  `start PID BORN BOOT`, made with O_EXCL: only its maker runs the task, so that
//                 it runs at most once; then times(1) of earlier tasks
//   <base>.end    `end HOW CODE CENTISECONDS`, the output of times(1), `done`
//
// For a queued task that was cancelled, the node itself makes a start record: `cancelled`.
// Durations come from /proc/uptime and times of day from the records' modification times. So a
// changed clock cannot lengthen a task, and no process is needed to read the time.

import { findByOpenFile, type ProcessInfo } from './process-table.ts'
import { quote } from './quote.ts'

// It reads its program and its orders as one script: dash reads a script in blocks, but read(1)
// asks the system for each byte. The command runs in the foreground, by vfork(2) in dash. A second
// process between the two would make a short task a third slower. So the command is in the
// supervisor's own process group, and its signals to the group must not end the supervisor.
const program = `
records=$2 task= up=
ulimit -c 0
trap : HUP INT QUIT ALRM TERM USR1 USR2 PIPE
# With all that its tasks have left; but it may end in the middle of one, for want of processes.
trap '[ -n "$task" ] || kill -s KILL 0' EXIT
pick_born() { born=\${20}; }
read -r stat </proc/$$/stat
pick_born \${stat##*) }
read -r boot </proc/sys/kernel/random/boot_id
supervise() {
  base=$records/$tag.$task
  # Byte by byte, so only where no task has just ended.
  [ -n "$up" ] || read -r up idle </proc/uptime
  set -C
  { echo "start $$ $born $boot"; times; } >"$base.start" || exit 120
  set +C
  group=$groups/$tag.$task
  [ -n "$groups" ] && [ -d "$group" ] || group=
  how=exited code=126
  if ! cd "$directory"; then :
  elif [ -z "$group" ]; then
    { command_of_task ''; } </dev/null >>"$out" 2>>"$error"
    code=$?
  else
    (
      echo 0 >"$group/cgroup.procs" || exit 126
      command_of_task exec
    ) </dev/null >>"$out" 2>>"$error"
    code=$?
    while read -r word count; do
      case "$word $count" in "oom_kill "[1-9]*) how=memory code=137 ;; esac
    done <"$group/$events"
  fi
  read -r down idle </proc/uptime
  elapsed=$((\${down%.*}\${down#*.} - \${up%.*}\${up#*.}))
  [ ! -e "$base.halt" ] || read -r how <"$base.halt"
  until { echo "end $how $code $elapsed"; times; echo done; } >"$base.end"; do
    # A full disk is waited for; records that are gone will be read by nobody.
    [ -d "$records" ] || exit 121
    sleep 5
    down=
  done
  up=$down task=
  echo
}
`

/** The settings that a supervisor gets with its first task and keeps for the next ones. */
export interface Settings {
  /** Below the directory; '' when the command opens its streams itself. */
  readonly streams: '.gridnode' | ''
  /** The files of the tasks' groups, if there are any; see memory-groups.ts. */
  readonly groups: { readonly directory: string; readonly events: string } | undefined
  /** For the command alone. Their names have letters, digits and _. */
  readonly variables: Readonly<Record<string, string>>
  /** Arguments before the command, as the shell reads them. `$directory` is the task's. */
  readonly wrapper: string
  /** Its first word is a path, because the shell would take some names for commands of its own. */
  readonly command: readonly string[]
}

export interface SupervisedTask {
  readonly tag: string
  readonly taskIndex: number
  readonly directory: string
}

/**
 * The arguments of a supervisor. It reads `supervisorProgram` from its standard input, and then
 * orders.
 *
 * @param records the directory of all tasks' records
 */
export function supervisorArgv(records: string): string[] {
  return ['sh', '-s', 'gridnode-task', records]
}

export const supervisorProgram = program

/** The order for a supervisor's first task. */
export function firstTask(settings: Settings, task: SupervisedTask): string {
  const { streams, groups, wrapper, command } = settings
  // The names of the tranche and the task come separately, so that no variable of the job can
  // replace them.
  const { GRIDNODE_TRANCHE: _tag, GRIDNODE_TASK_ID: _task, ...variables } = settings.variables
  const assigned = Object.entries(variables)
    .filter(([name]) => !isOfShells(name))
    .map(([name, value]) => `${name}=${quote(value)}`)
  const argv = [
    'GRIDNODE_TRANCHE=$tag GRIDNODE_TASK_ID=$task',
    ...assigned,
    '$1',
    wrapper,
    ...[...byEnv(variables), ...command].map(quote),
  ]
  return (
    assignments({
      out: streams === '' ? '/dev/null' : `${streams}/stdout`,
      error: streams === '' ? '/dev/null' : `${streams}/stderr`,
      groups: groups?.directory ?? '',
      events: groups?.events ?? '',
    }) + `command_of_task() { ${argv.join(' ')}; }\n${nextTask(task)}`
  )
}

/** The order for a further task with the same settings. */
export function nextTask({ tag, taskIndex, directory }: SupervisedTask): string {
  return `${assignments({ tag, task: String(taskIndex), directory })}supervise\n`
}

function assignments(variables: Readonly<Record<string, string>>): string {
  return Object.entries(variables)
    .map(([name, value]) => `${name}=${quote(value)}\n`)
    .join('')
}

/** Variables that some shells do not let anybody set, or only to numbers. env(1) sets them. */
function isOfShells(name: string): boolean {
  return /^(BASH.*|EUID|FUNCNAME|GROUPS|OPTIND|PPID|SHELLOPTS|UID)$/.test(name)
}

function byEnv(variables: Readonly<Record<string, string>>): string[] {
  const odd = Object.entries(variables).filter(([name]) => isOfShells(name))
  return odd.length === 0 ? [] : ['/usr/bin/env', ...odd.map((pair) => pair.join('='))]
}

/** The process that is just writing the start record of a task. */
export function findClaimer(base: string): ProcessInfo | undefined {
  return findByOpenFile(`${base}.start`)
}
