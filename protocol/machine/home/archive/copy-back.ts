// Stores the owner's latest report on the copy-back of a job.

import type { EventOf } from '../../model/events.ts'
import { answer, type Turn } from '../../model/turn.ts'
import { changeJob } from '../records.ts'
import { noteDelivery } from './delivery.ts'

/** Several login nodes report, so a report can arrive after a newer one. */
export function onCopyBackReported(turn: Turn, event: EventOf<'copyBackReported'>): void {
  const { request, report } = event
  const job = turn.view.get('jobs', event.job)
  if (!job) {
    const detail = `job ${event.job} not found at this site`
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  const known = job.copyBack
  const progress = known ? report.tasks - known.tasks || report.complete - known.complete : 1
  if (progress > 0 || (progress === 0 && report.blocked !== known?.blocked)) {
    changeJob(turn, job.id, { copyBack: report })
  }
  if (report.complete && !report.unapplied && !report.needs_fetch) noteDelivery(turn, job.id)
  answer(turn, request, { kind: 'done', detail: 'recorded' })
}
