// Reports tranche changes to their homes, and resends the reports until they are acknowledged.
// Heartbeats (heartbeat.ts) replace reports while nothing changes.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesValues } from '../../base/ranges.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { Report } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { isAtGate } from './copies/gates.ts'
import { heartbeatMs, reportMsMax, reportOfTask, retryMsMin } from './records.ts'
import { rentedTime } from './rentals/bookings.ts'

/** The revision of a task that has not changed since it was accepted. */
const firstRevision = 1

/** Returns a report of the tasks that have changed since the home's last acknowledgment. */
export function reportOf(turn: Turn, tranche: HostTranche): Report {
  const tasks: TaskReport[] = []
  for (const task of rangesValues(tranche.tasks)) {
    const known = turn.view.get('hostTasks', taskKey(tranche.id, task))
    if (!known || (known.revision <= tranche.ackedRevision && !known.at_gate)) continue
    // A queued task is reported only if it has been held, released, delayed or given an estimate.
    if (known.state === 'queued' && known.revision === firstRevision) continue
    const { unreturned, upload, metrics, expected_ms, node, setup_failed, at_gate, spoiled } = known
    tasks.push({
      ...reportOfTask(known),
      ...(known.refusal && { refusal: known.refusal }),
      ...(unreturned && { unreturned }),
      ...(upload && { upload }),
      ...(metrics && { metrics }),
      ...(node !== undefined && { node }),
      ...(setup_failed && { setup_failed }),
      ...(spoiled && { spoiled }),
      ...(known.peer && { peer: known.peer }),
      ...(expected_ms && known.state === 'queued' && { expected_ms }),
      ...(at_gate && known.state === 'queued' && { at_gate }),
    })
  }
  // [RENT-8] The home confirms a rental when the scheduler has every machine, and not before.
  const submitting = rentedTime(turn, tranche) ? 'staging' : 'running'
  const phase =
    tranche.phase === 'submitting'
      ? submitting
      : tranche.phase === 'claimed' || tranche.phase === 'settled'
        ? 'settling'
        : tranche.phase
  const { id, revision, staged, ackedRevision } = tranche
  const isNew = staged !== undefined && staged.revision > ackedRevision
  return {
    tranche: id,
    revision,
    phase,
    tasks,
    drops: 1,
    ...(isNew && { staged: staged.progress }),
  }
}

/** Runs at the end of a step and sends each home its reports in batches. */
export function reportMarked(turn: Turn): void {
  const byHome = new Map<SiteName, Report[]>()
  for (const id of turn.toReport) {
    const tranche = turn.view.get('hostTranches', id)
    if (!tranche || tranche.phase === 'settled') continue
    const resendMs =
      tranche.directive === 'none' || isAtGate(turn, tranche)
        ? retryMsMin
        : Math.min(reportMsMax, heartbeatMs(turn, tranche.contract))
    setTimer(turn, `report/${id}`, turn.now + resendMs)
    if (!isUp(turn, tranche.home)) continue
    const sent = stampReport(turn, tranche)
    byHome.getOrInsert(tranche.home, []).push(reportOf(turn, sent))
  }
  for (const [home, reports] of byHome) sendReports(turn, home, reports)
}

/** Limits each message to the task count of the largest tranche, so that the task details fit. */
function sendReports(turn: Turn, home: SiteName, reports: readonly Report[]): void {
  let [group, tasks]: [Report[], number] = [[], 0]
  for (const one of reports) {
    if (group.length === 256 || tasks + one.tasks.length > limits.tasksPerTranche) {
      send(turn, home, { kind: 'reports', reports: group })
      ;[group, tasks] = [[], 0]
    }
    group.push(one)
    tasks += one.tasks.length
  }
  if (group.length > 0) send(turn, home, { kind: 'reports', reports: group })
}

/**
 * [CONTRACT-3] Gives the first report after an acknowledgment a new revision, so that late
 * acknowledgments of older reports do not apply to it.
 */
function stampReport(turn: Turn, tranche: HostTranche): HostTranche {
  if (tranche.sentEpochMs > 0) return tranche
  const revision = tranche.revision + 1
  const sent = { ...tranche, revision, sentEpochMs: turn.now, sentRevision: revision }
  turn.view.put('hostTranches', tranche.id, sent)
  return sent
}
