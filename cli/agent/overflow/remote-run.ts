// Follows a job at another site for its proxy: shows its phase, forwards signals, and
// keeps Slurm from ending it early.

import { existsSync } from 'node:fs'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { provisionalDirectory } from '../../base/state-directory.ts'
import { showPhase, store, waitedMs, type Agent, type Tracked } from './forwarded.ts'
import { forwardSignal } from './signals.ts'
import { requestLimit, type Proxy } from './spool.ts'

/** [FORWARD-3] Each comment costs the controller a request, so a short phase gets none. */
const phaseMsMin = { job: 2_000, task: 20_000 }
/** [FORWARD-6] An earlier extension would postpone the signal of `--signal`. */
const extendBeforeMs = 30_000
const extensionMinutes = 2

export async function followRun(agent: Agent, one: Tracked, proxy: Proxy, row: BatchRow) {
  const [task] = row.taskRows
  if (task?.state === 'running' || task?.state === 'suspended') {
    await forwardSignal(agent, one, proxy)
  }
  const phase = phaseOf(row) + limitNote(one) + filesNote(agent, row)
  if (phase !== one.nextPhase) [one.nextPhase, one.since.phase] = [phase, undefined]
  const kind = one.seen!.fields.ArrayTaskID === '' ? 'job' : 'task'
  if (!row.progress && waitedMs(agent, one, 'phase') >= phaseMsMin[kind])
    await showPhase(agent, one, phase)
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
