// Defines the embedded executor's supervisor, a small POSIX shell program that outlives the daemon.
// It claims a task, runs the command, records and reports the outcome, and reads the next task of
// the same kind, if the daemon is running. See halt.ts for early termination.
//
// A task has two records. The last word of each shows that it is complete:
//   <base>.start  `start PID BORN BOOT`, then times(1) of earlier tasks; created with O_EXCL, and
//                 only its creator runs the task, so that the task runs at most once
//   <base>.end    `end HOW CODE CENTISECONDS`, the output of times(1), `done`
//
// For a task cancelled while queued, the daemon itself creates the start record `cancelled`.
// Durations come from /proc/uptime and timestamps from the records' modification times, so a clock
// change cannot lengthen a task and no process is needed to read the time.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import { readProgram } from '../../system/program-file.ts'
import { inputListName, lacksInputs } from './input-check.ts'
import { findByOpenFile, type ProcessInfo } from './process-table.ts'

export const supervisorProgram = `gn_input_list=${inputListName} gn_inputs_missing_code=${inputsMissingCode}
gn_lacks_inputs() { ${lacksInputs}; }
${readProgram('./supervisor.sh', import.meta.url)}
`

/** A wrapper gets `<base>.sandbox` as this descriptor, for the status of bubblewrap. */
export const sandboxStatusFd = 9

/** Settings that a supervisor receives with its first task and reuses for subsequent tasks. */
export interface Settings {
  /** Subdirectory for the output streams, or '' if the command opens them itself. */
  readonly streams: '.gridnode' | ''
  /** Location of the task cgroups, if any; see memory-groups.ts. */
  readonly groups: { readonly directory: string; readonly events: string } | undefined
  /** Set for the command only. Names consist of letters, digits and underscores. */
  readonly variables: Readonly<Record<string, string>>
  /**
   * The sandbox's command prefix as shell text, or ''. It starts with SIGTERM ignored. `$directory`
   * is the task directory.
   */
  readonly wrapper: string
  /** The PATH in which the command's program is found, if there is no wrapper. */
  readonly path: string
  /** Shell code that copies the inputs into the task's directory, if they are in a shared tree. */
  readonly copy?: string | undefined
  readonly command: readonly string[]
}

export interface SupervisedTask {
  readonly tag: string
  readonly taskIndex: number
  readonly directory: string
}

/**
 * Returns the argv of a supervisor, which reads `supervisorProgram` and then requests from standard
 * input.
 *
 * @param records directory that contains the records of all tasks
 */
export function supervisorArgv(records: string): string[] {
  return ['sh', '-s', 'gridnode-task', records]
}

/** Builds the request for a supervisor's first task. */
export function firstTask(settings: Settings, task: SupervisedTask): string {
  const { streams, groups, wrapper } = settings
  // The tranche and task IDs are passed separately, so that no job variable can override them.
  const { GRIDNODE_TRANCHE: _tag, GRIDNODE_TASK_ID: _task, ...variables } = settings.variables
  const assigned = Object.entries(variables)
    .filter(([name]) => !isShellReserved(name))
    .map(([name, value]) => `${name}=${quotedWord(value)}`)
  const [name = '', ...args] = [...byEnv(variables), ...settings.command]
  const argv = [
    'GRIDNODE_TRANCHE=$tag GRIDNODE_TASK_ID=$task',
    ...assigned,
    '$1',
    wrapper,
    '"$program"',
    ...args.map(quotedWord),
    ...(wrapper === '' ? [] : [`${sandboxStatusFd}>"$base.sandbox"`]),
  ]
  return (
    assignments({
      out: streams === '' ? '/dev/null' : `${streams}/stdout`,
      error: streams === '' ? '/dev/null' : `${streams}/stderr`,
      groups: groups?.directory ?? '',
      events: groups?.events ?? '',
      program: name,
      // The supervisor may have been idle since its previous task.
      up: '',
      copies: settings.copy === undefined ? '' : '1',
    }) +
    `copy_inputs() { ${settings.copy ?? ':'}; }\n` +
    (wrapper === '' ? avoidBuiltin(name, settings.path) : "trap '' TERM\n") +
    `command_of_task() { ${argv.join(' ')}; }\n${nextTask(task)}`
  )
}

/**
 * Returns shell code that replaces the program's name by a path if the shell would otherwise run a
 * builtin, such as `exit` or `kill`. The shell finds all other programs itself.
 */
function avoidBuiltin(name: string, path: string): string {
  if (name.includes('/')) return ''
  const directories = [...path.split(':').filter((one) => one.startsWith('/')), '/usr/bin']
  return `if PATH=/dev/null command -v -- "$program" >/dev/null; then
  for program in ${directories.map((one) => quotedWord(`${one}/${name}`)).join(' ')}; do
    [ ! -x "$program" ] || break
  done
fi
`
}

/** Builds the request for a subsequent task with the same settings. */
export function nextTask({ tag, taskIndex, directory }: SupervisedTask): string {
  return `${assignments({ tag, task: String(taskIndex), directory })}supervise\n`
}

function assignments(variables: Readonly<Record<string, string>>): string {
  return Object.entries(variables)
    .map(([name, value]) => `${name}=${quotedWord(value)}\n`)
    .join('')
}

/** Matches variables that are read-only or numeric in some shells. They are set through env(1). */
function isShellReserved(name: string): boolean {
  return /^(BASH.*|EUID|FUNCNAME|GROUPS|OPTIND|PPID|SHELLOPTS|UID)$/.test(name)
}

function byEnv(variables: Readonly<Record<string, string>>): string[] {
  const reserved = Object.entries(variables).filter(([name]) => isShellReserved(name))
  return reserved.length === 0 ? [] : ['/usr/bin/env', ...reserved.map((pair) => pair.join('='))]
}

/** Returns the process that is currently writing a task's start record. */
export function findClaimer(base: string): ProcessInfo | undefined {
  return findByOpenFile(`${base}.start`)
}
