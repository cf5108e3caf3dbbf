// Creates a notification for a job's owner, if the owner requested that kind. notices.ts and
// protocol/machine/home/walltime-notices.ts decide when.

import type { JobId } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import { parseRanges, rangesValues } from '../../../base/ranges.ts'
import type { Microcredits } from '../../../base/units.ts'
import type { NoticeKind } from '../../../rules/jobs/constraints.ts'
import { queueNotice } from '../../ledger/notices.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobNotice } from '../../model/notice-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'

/** Returns whether the owner requested this kind and has not received it yet. */
export function isDue(turn: Turn, kind: NoticeKind, id: JobId): boolean {
  const control = turn.view.get('jobOrders', id)
  return control?.changed.notify?.includes(kind) === true && !control.noticed?.includes(kind)
}

export function noteOnce(turn: Turn, kind: NoticeKind, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job || !isDue(turn, kind, id)) return
  const control = turn.view.get('jobOrders', id)!
  turn.view.put('jobOrders', id, { ...control, noticed: [...(control.noticed ?? []), kind] })
  note(turn, kind, job)
}

export function note(turn: Turn, kind: NoticeKind, job: Job): void {
  if (turn.view.get('jobOrders', job.id)?.changed.notify?.includes(kind) !== true) return
  const { budget, tasks, notify_to: to = '' } = documentNow(turn.view, job.id)!
  const failure =
    (kind === 'fail' || kind === 'end') && job.failed > 0 && firstFailure(turn, job.id, tasks)
  queueNotice(turn, `${kind}/${job.id}`, {
    ...noticeOf(turn, kind, job, { budget, to }),
    ...(failure && { failure }),
  })
}

/**
 * Reports once that a rental has fallen through or lacks a machine, as the kind `fail`. The owner of
 * a confirmed rental relies on it, so any requested kind suffices.
 */
export function noteRentalTrouble(
  turn: Turn,
  id: JobId,
  rental: NonNullable<JobNotice['rental']>,
  detail?: string,
): void {
  const [job, control] = [turn.view.get('jobs', id)!, turn.view.get('jobOrders', id)!]
  const { budget, notify = [], notify_to: to = '' } = documentNow(turn.view, id)!
  const isWanted = notify.includes('fail')
    ? job.failed === 0
    : notify.length > 0 && job.rental?.confirmed
  if (!isWanted || control.noticed?.includes('fail')) return
  turn.view.put('jobOrders', id, { ...control, noticed: [...(control.noticed ?? []), 'fail'] })
  const notice = noticeOf(turn, 'fail', job, { budget, to })
  queueNotice(turn, `fail/${id}`, { ...notice, rental, detail: detail ?? notice.detail })
}

/** [ADOPT-7] Reports a loss of work to an owner who wants to know about failures. */
export function noteLostWork(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)!
  const { budget, notify = [], notify_to: to = '' } = documentNow(turn.view, id)!
  if (!notify.includes('fail') || job.rental) return
  queueNotice(turn, `lost/${id}`, noticeOf(turn, 'lost', job, { budget, to }))
}

export function noticeOf(
  { now }: Turn,
  kind: JobNotice['kind'],
  job: Job,
  { budget, to }: { readonly budget: Microcredits; readonly to: string },
): JobNotice {
  const { id, name, user, total, done, failed, cancelled, spent, note: detail } = job
  return {
    kind,
    epochMs: now,
    job: id,
    ...(job.number && { number: job.number }),
    name,
    user,
    to,
    total,
    done,
    failed,
    cancelled,
    spent,
    budget,
    state: job.state.kind === 'ended' ? job.state.how : 'open',
    detail,
    ...(job.preempted && { preempted: job.preempted }),
    ...(job.lostWork && { lostWork: job.lostWork }),
  }
}

function firstFailure({ view }: Turn, id: JobId, tasks: string): JobNotice['failure'] {
  for (const task of rangesValues(parseRanges(tasks, { last: limits.taskNumberMax }) ?? [])) {
    const record = view.get('homeTasks', taskKey(id, task))
    if (record?.state !== 'failed') continue
    const reason = record.state === 'failed' ? record.reason : undefined
    const exitCode = reason === 'exit_code' ? record.report?.exit_code : undefined
    return {
      task,
      detail: record.detail,
      ...(reason !== undefined && { reason }),
      ...(exitCode !== undefined && { exitCode }),
    }
  }
  return undefined
}
