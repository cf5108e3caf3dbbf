// Terminates the processes of a task gracefully with SIGTERM, so that they can save their data.
//
// A program that handles the signal receives it immediately. Any other program would simply die and
// might take a program that is saving down with it: the shell of a script, whose exit ends the
// task, or `tee`, whose writer dies on its next output. These receive the signal after their
// siblings and descendants have exited. Until then, a process that waits for them is stopped, so
// that it does not run its next command.
//
// Invariant: each process is signaled once, because a shell would reenter its trap handler.

import { commandOf, sendSignal } from './process-table.ts'
import { membersOf, type Member } from './task-processes.ts'

interface TerminationPlan {
  /** Processes to send SIGTERM to. */ readonly terminate: readonly number[]
  /** Processes to stop, because they wait for processes that were signaled. */
  readonly stop: readonly number[]
  /** Processes to keep running, because they cooperate with processes that were signaled. */
  readonly leave: readonly number[]
}

/** A shell waits for its current command even if it has a trap. */
const shells: ReadonlySet<string> = new Set([
  'ash',
  'bash',
  'busybox',
  'csh',
  'dash',
  'ksh',
  'ksh93',
  'mksh',
  'sh',
  'tcsh',
  'zsh',
])
/**
 * A signal can be lost while a process calls exec. For this long, a process whose command line has
 * changed is signaled again.
 */
const execWindowMs = 3_000

/**
 * Decides which processes of a task to signal, stop or keep running. In `members`, each process
 * must follow its parent.
 */
export function planTermination(members: readonly Member[]): TerminationPlan {
  /** For each process, the number of programs with a handler in its subtree. */
  const saving = new Map<number, number>()
  const savers = new Set<number>()
  let all = 0
  for (const { pid, parent, program, catches } of members.toReversed()) {
    const below = saving.get(pid) ?? 0
    const saves = catches && !(shells.has(program) && below > 0)
    if (saves) {
      savers.add(pid)
      all++
    }
    const count = below + Number(saves)
    saving.set(pid, count)
    saving.set(parent, (saving.get(parent) ?? 0) + count)
  }
  const known = new Set(members.map(({ pid }) => pid))
  const terminate: number[] = []
  const stop: number[] = []
  const leave: number[] = []
  for (const { pid, parent } of members) {
    const around = known.has(parent) ? (saving.get(parent) ?? 0) - Number(savers.has(parent)) : all
    if (savers.has(pid) || around === 0) terminate.push(pid)
    else if ((saving.get(pid) ?? 0) > 0) stop.push(pid)
    else leave.push(pid)
  }
  return { terminate, stop, leave }
}

/**
 * Called repeatedly until the task has finished.
 *
 * @returns whether anything changed, in which case the next call should follow soon
 */
type TerminationStep = (supervisor: number, base: string, nowMs: number) => boolean

export function openTermination(): TerminationStep {
  /** Command line of each process at the time that it was signaled. */
  const signaled = new Map<number, string>()
  /** Descendants that signaled processes started afterward, possibly to save data. */
  const helpers = new Set<number>()
  const seen = new Set<number>()
  let waiting = new Set<number>()
  /** Another process must be signaled on the next call. */
  let isDue = false
  let firstSignalMs: number | undefined
  return (supervisor, base, nowMs) => {
    const isLate = firstSignalMs !== undefined && nowMs - firstSignalMs > execWindowMs
    if (isLate && waiting.size === 0 && !isDue) return false
    const members = parentsFirst(membersOf(supervisor, base))
    for (const { pid, parent } of members) {
      if (!seen.has(pid) && (signaled.has(parent) || helpers.has(parent))) helpers.add(pid)
      seen.add(pid)
    }
    const { terminate, stop, leave } = planTermination(
      members.filter(({ pid }) => !helpers.has(pid)),
    )
    for (const pid of stop) sendSignal(pid, 'SIGSTOP')
    // The task may be suspended.
    for (const pid of leave) sendSignal(pid, 'SIGCONT')
    // A process that cooperated with an exited program may exit on its own, as `tee` does.
    isDue = terminate.some((pid) => waiting.has(pid))
    waiting = new Set([...stop, ...leave])
    if (isDue) return true
    let hasSignaled = false
    for (const pid of terminate) {
      const command = commandOf(pid)
      if (signaled.has(pid) && (isLate || signaled.get(pid) === command)) continue
      signaled.set(pid, command)
      sendSignal(pid, 'SIGTERM')
      sendSignal(pid, 'SIGCONT')
      hasSignaled = true
    }
    if (hasSignaled) firstSignalMs ??= nowMs
    return hasSignaled
  }
}

function parentsFirst(members: readonly Member[]): Member[] {
  const children = Map.groupBy(members, ({ parent }) => parent)
  const known = new Set(members.map(({ pid }) => pid))
  const sorted = members.filter(({ parent }) => !known.has(parent))
  // The list grows during the loop.
  for (const { pid } of sorted) sorted.push(...(children.get(pid) ?? []))
  return sorted
}
