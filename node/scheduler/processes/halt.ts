// Ends tasks of the embedded executor: at their walltime, when they are cancelled, or when they use
// too much memory. Asks their processes to end (end-request.ts), and kills them after the grace
// time. Runs in the process that starts supervisors (starter-process.ts), which goes on without a
// node.
//
// Invariants: the file `<base>.halt` has the reason before the first signal is sent, and the
// supervisor copies it into the end record. The supervisor gets no signal, because it has to record
// how the task ended. A second halt of the same task changes nothing.

import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { clock, type Timer } from '../../system/clock.ts'
import type { EndedHow } from '../driver.ts'
import { openEndRequest } from './end-request.ts'
import { isAlive, sendSignal } from './process-table.ts'
import { processesOf } from './task-processes.ts'
import { readStart } from './task-records.ts'

export interface Limits {
  /** The path of the task's records. */
  readonly base: string
  readonly walltimeMs: number
  /** The time between SIGTERM and SIGKILL. */
  readonly graceMs: number
}

export type HaltReason = Exclude<EndedHow, 'exited' | 'stopped' | 'lost'>

/** The longest time that one timer can wait. */
const timerMsMax = 2 ** 31 - 1
const lookMsMin = 20
const lookMsMax = 1_000

/** When each task will be killed, by the path of its records. */
const halting = new Map<string, { killMs: number }>()

/**
 * Ends a task at its walltime. The caller stops the timer when the task has ended. On a busy
 * machine, a supervisor may take its order later than that. `isClaimed` says that it has taken it.
 */
export function keepWalltime(limits: Limits, isClaimed = false): Timer {
  const dueMs = clock.monotonicMs() + limits.walltimeMs
  let timer: Timer
  const wait = (): void => {
    const leftMs = dueMs - clock.monotonicMs()
    const isDue = leftMs <= 0
    if (isDue && (isClaimed || readStart(limits.base).kind !== 'absent')) {
      return void halt(limits, 'walltime')
    }
    timer = clock.after(isDue ? lookMsMax : Math.min(leftMs, timerMsMax), wait)
  }
  wait()
  return { stop: () => timer?.stop() }
}

/**
 * Continues for a task that began under an earlier starter, which may have been ending it already.
 */
export function resume(limits: Limits): void {
  if (existsSync(`${limits.base}.halt`)) void halt(limits, 'cancelled')
  else keepWalltime(limits, true)
}

/** Resolves when the task has ended, or when an earlier call is ending it. */
export async function halt(
  { base, graceMs }: Pick<Limits, 'base' | 'graceMs'>,
  reason: HaltReason,
): Promise<void> {
  const beganMs = clock.monotonicMs()
  const killMs = beganMs + (reason === 'memory' ? 0 : graceMs)
  const earlier = halting.get(base)
  if (earlier) {
    earlier.killMs = Math.min(earlier.killMs, killMs)
    return
  }
  const order = { killMs }
  halting.set(base, order)
  let isNoted = false
  const request = openEndRequest()
  for (let lookMs = lookMsMin; !isOver(base); lookMs = Math.min(lookMsMax, lookMs * 1.5)) {
    const nowMs = clock.monotonicMs()
    const pid = supervisorOf(base)
    isNoted ||= noteHalt(base, reason)
    if (pid !== undefined && nowMs >= order.killMs) {
      const all = processesOf(pid, base)
      // All are stopped first, so that none starts another process, or goes on after the end of one
      // that it waited for.
      for (const one of all) sendSignal(one, 'SIGSTOP')
      for (const one of all) sendSignal(one, 'SIGKILL')
      // The task may have stopped its supervisor.
      sendSignal(pid, 'SIGCONT')
    } else if (pid !== undefined && request(pid, base, nowMs)) {
      lookMs = lookMsMin
    }
    const graceLeftMs = order.killMs - nowMs
    await clock.sleep(graceLeftMs > 0 ? Math.min(lookMs, graceLeftMs) : lookMs)
  }
  halting.delete(base)
}

/**
 * Writes the reason in one step; the first one counts. A node does so before it asks for the halt,
 * so that a later process finds the reason and ends the task. False when the disk is full. The task
 * is ended all the same.
 */
export function noteHalt(base: string, reason: HaltReason): boolean {
  try {
    if (existsSync(`${base}.halt`)) return true
    const unfinished = `${base}.halt-${process.pid}`
    writeFileSync(unfinished, `${reason}\n`)
    renameSync(unfinished, `${base}.halt`)
    return true
  } catch {
    return false
  }
}

function isOver(base: string): boolean {
  const start = readStart(base)
  if (existsSync(`${base}.end`) || ['absent', 'cancelled'].includes(start.kind)) return true
  return start.kind === 'started' && !isAlive(start.pid, start.born)
}

/** Undefined while the supervisor is just writing the start record. */
function supervisorOf(base: string): number | undefined {
  const start = readStart(base)
  return start.kind === 'started' ? start.pid : undefined
}
