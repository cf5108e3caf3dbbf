// Asks the processes of a task to end, by SIGTERM, so that they can save their data.
//
// A program that catches the signal is asked at once. Any other program would only die of it, and
// might take the first one with it. Such programs are the shell of a script, whose end is the end
// of the task, and `tee`, without which a program dies at its next output. They are asked when the
// programs beside and below them have ended. Until then, a process that waits for these is stopped,
// so that it does not go on with its next command.
//
// Invariant: each process is asked once. A shell would begin its handler again inside the first
// one.

import { readFileSync } from 'node:fs'
import { sendSignal } from './process-table.ts'
import { membersOf, type Member } from './task-processes.ts'

export interface Choice {
  readonly ask: readonly number[]
  /** Processes to stop: they wait for others that have been asked. */
  readonly stop: readonly number[]
  /** Processes to leave running: they work with others that have been asked. */
  readonly leave: readonly number[]
}

/** Even a shell with a trap waits for the command that it runs. */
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
 * A signal can get lost while a process replaces its program. After this time it is asked again.
 */
const becomingMs = 3_000

/** Chooses among the processes of a task. Each comes after its parent. */
export function chooseToAsk(members: readonly Member[]): Choice {
  /** For each process, the number of programs with a handler at and below it. */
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
  const ask: number[] = []
  const stop: number[] = []
  const leave: number[] = []
  for (const { pid, parent } of members) {
    const around = known.has(parent) ? (saving.get(parent) ?? 0) - Number(savers.has(parent)) : all
    if (savers.has(pid) || around === 0) ask.push(pid)
    else if ((saving.get(pid) ?? 0) > 0) stop.push(pid)
    else leave.push(pid)
  }
  return { ask, stop, leave }
}

/**
 * Called again and again until the task has ended.
 *
 * @returns whether something has changed, so that the next call should come soon
 */
export type EndRequest = (supervisor: number, base: string, nowMs: number) => boolean

export function openEndRequest(): EndRequest {
  /** The program that each process ran when it was asked. */
  const asked = new Map<number, string>()
  /** Processes that were started by those that had been asked, perhaps to save data. */
  const helpers = new Set<number>()
  const seen = new Set<number>()
  let waiting = new Set<number>()
  /** Another process is to be asked at the next call. */
  let isDue = false
  let beganMs: number | undefined
  return (supervisor, base, nowMs) => {
    const isLate = beganMs !== undefined && nowMs - beganMs > becomingMs
    if (isLate && waiting.size === 0 && !isDue) return false
    const members = parentsFirst(membersOf(supervisor, base))
    for (const { pid, parent } of members) {
      if (!seen.has(pid) && (asked.has(parent) || helpers.has(parent))) helpers.add(pid)
      seen.add(pid)
    }
    const { ask, stop, leave } = chooseToAsk(members.filter(({ pid }) => !helpers.has(pid)))
    for (const pid of stop) sendSignal(pid, 'SIGSTOP')
    // The task may be suspended.
    for (const pid of leave) sendSignal(pid, 'SIGCONT')
    // A process that worked with an ended program may end by itself, as `tee` does.
    isDue = ask.some((pid) => waiting.has(pid))
    waiting = new Set([...stop, ...leave])
    if (isDue) return true
    let hasAsked = false
    for (const pid of ask) {
      const command = commandOf(pid)
      if (asked.has(pid) && (isLate || asked.get(pid) === command)) continue
      asked.set(pid, command)
      sendSignal(pid, 'SIGTERM')
      sendSignal(pid, 'SIGCONT')
      hasAsked = true
    }
    if (hasAsked) beganMs ??= nowMs
    return hasAsked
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

function commandOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'latin1')
  } catch {
    return ''
  }
}
