// Follows a job at another site for its proxy: shows its phase, forwards signals, recalls it if it
// does not start, and keeps Slurm from ending it early.

import { existsSync } from 'node:fs'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { provisionalDirectory } from '../../base/state-directory.ts'
import { request, showPhase, store, waitedMs, type Agent, type Tracked } from './forwarded.ts'
import { mayRunAgain } from './requeue.ts'
import { forwardSignal } from './signals.ts'
import { requestLimit, type Proxy } from './spool.ts'

/** An auction takes a few seconds. */
const unplacedMsMax = 20_000
/** Longer than two backfill cycles of Slurm. */
const queuedMsMax = 75_000

/** [FORWARD-6] An earlier extension would postpone the signal of `--signal`. */
const extendBeforeMs = 30_000
const extensionMinutes = 2

export async function followRun(agent: Agent, one: Tracked, proxy: Proxy, row: BatchRow) {
  const [task] = row.taskRows
  if (task?.state === 'running' || task?.state === 'suspended') {
    await forwardSignal(agent, one, proxy)
  }
  // A job whose host was lost waits again. One with a checkpoint would lose it by a return.
  const isPending = row.tasks.waiting + row.tasks.queued > 0 && !task?.restarts
  if (isPending) await recallIfLate(agent, one, row)
  else {
    if (one.isHeld) await request(agent, one, 'release')
    Object.assign(one, { isHeld: false, since: {} })
  }
  await showPhase(agent, one, phaseOf(row) + limitNote(one) + filesNote(agent, row))
}

function phaseOf({ taskRows: [task], staging, copyBack }: BatchRow): string {
  if (!task?.site || task.state === 'waiting') return 'selecting a site'
  if (copyBack?.state === 'blocked')
    return `cannot copy results from ${task.site}: ${copyBack.reason}`
  if (['returning', 'done', 'failed', 'cancelled'].includes(task.state)) {
    return `copying results from ${task.site}`
  }
  return staging ? `sending files to ${task.site}` : `${task.state} at ${task.site}`
}

/** [EARLY-2] Slurm appends to the output files too, so they cannot have a temporary line. */
function filesNote({ context }: Agent, { job }: BatchRow): string {
  const directory = provisionalDirectory(context.terminal, job)
  return existsSync(directory) ? `; files now in ${directory}` : ''
}

function limitNote({ seen, stored }: Tracked): string {
  const { minutes, extendedMinutes = minutes ?? Infinity } = stored!
  return (seen!.minutes ?? Infinity) > extendedMinutes
    ? `, where its time limit remains ${minutes} min`
    : ''
}

/** [FORWARD-4] The hold ensures that the job does not start there while it returns. */
async function recallIfLate(agent: Agent, one: Tracked, row: BatchRow): Promise<void> {
  const [task] = row.taskRows
  const isPlaced = task !== undefined && task.state !== 'waiting'
  if (row.staging?.unpacking ?? row.staging?.bytesDone !== one.stagedBytes) one.since = {}
  one.stagedBytes = row.staging?.bytesDone
  const isLate = isPlaced
    ? waitedMs(agent, one, 'queued') > queuedMsMax
    : waitedMs(agent, one, 'waiting') > unplacedMsMax
  if (!isLate && !one.isHeld) return
  if (!one.isHeld) await request(agent, one, 'hold')
  one.isHeld = true
  const isConfirmed = isPlaced ? row.tasksHeld : row.onHold !== ''
  // A silent host may have started the job, so only one that may run again returns regardless.
  if (!isConfirmed) {
    if (waitedMs(agent, one, 'held') < queuedMsMax) return
    // Restarting the wait limits how often Slurm is asked.
    one.since.held = undefined
    if (!(await mayRunAgain(agent, one))) return
  }
  const why = isPlaced ? `${task.site} has not started it` : 'no other site has taken it'
  store(agent, one, { returning: { why, isTemporary: true } })
}

/** [FORWARD-6] The host enforces the job's limit, so the proxy's must not include other delays. */
export function extendLimit(agent: Agent, one: Tracked, proxy: Proxy): void {
  const { minutes, extendedMinutes } = one.stored!
  const { startEpochMs, minutes: current = Infinity } = one.seen!
  // The owner has lowered the limit, or the agent has.
  if (minutes === undefined || current < minutes || one.since.timeout !== undefined) return
  const elapsedMs = agent.context.terminal.nowEpochMs() - startEpochMs
  if (elapsedMs < Math.max(current, extendedMinutes ?? 0) * minuteMs - extendBeforeMs) return
  const wanted = Math.ceil(elapsedMs / minuteMs) + extensionMinutes
  requestLimit(proxy, wanted)
  store(agent, one, { extendedMinutes: wanted })
}
