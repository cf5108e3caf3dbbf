// Describes a job's progress in one sentence.

import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import type { JobControl } from '../../../protocol/machine/model/control-records.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { exitCodeText, signalOf } from '../../../protocol/rules/jobs/task-reason.ts'
import { stagingText } from '../../../protocol/rules/market/locality/transfer-text.ts'
import { nativeNote } from './native/native-view.ts'
import { delayOf } from './task-row.ts'

const hostsNamedMax = 3

/** Returns one sentence that describes the job's progress, or why there is none. */
export function noteOf(
  job: Job,
  now: {
    readonly running: number
    readonly returning: number
    readonly queued: number
    /** Included in `queued` and `running`, respectively. */
    readonly held: number
    readonly suspended: number
    readonly failed: HomeTask | undefined
    readonly delayed: HomeTask | undefined
    /** The hosts of the queued tasks. */
    readonly hosts: readonly string[]
    readonly unheld?: { readonly host: string; readonly reason: string } | undefined
    readonly waitsFor: string
    readonly witnesses?: string | undefined
    readonly parkedFor: string
    readonly staging: JobSummary['staging']
    readonly missed: JobControl['missed']
  },
): string {
  if (job.state.kind === 'ended') {
    const { failed } = now
    if (!failed || job.state.how !== 'failed') return job.note
    const code = failed.report?.exit_code ?? 0
    const cause =
      failed.reason === 'exit_code' && signalOf(code) ? exitCodeText(code) : failed.detail
    if (job.total === 1) return cause
    // The other tasks may have failed for other reasons.
    return `${job.note}${job.failed > 1 ? `; task ${failed.task}` : ''}: ${cause}`
  }
  const outstanding = nativeNote(job)
  if (job.state.kind === 'cancelling') return outstanding || job.note
  if (now.running + now.returning + now.queued === 0) return job.note
  if (job.rental) {
    const running = now.running > 0 ? `; ${now.running} of ${job.total} running` : ''
    return job.note + (now.staging ? `; ${stagingText(now.staging)}` : running)
  }
  const waiting = rangesSize(job.waiting)
  const [running, queued] = [now.running - now.suspended, now.queued - now.held]
  const parts = running > 0 ? [`${running} running`] : []
  if (now.suspended > 0) parts.push(`${now.suspended} suspended`)
  if (queued > 0) parts.push(`${queued} queued${hostsText(now.hosts, now.delayed)}`)
  if (now.witnesses) parts.push(now.witnesses)
  if (now.held > 0) parts.push(`${now.held} held`)
  if (now.staging) parts.push(stagingText(now.staging))
  const why = job.resultsWait ? ` (${job.resultsWait})` : ''
  if (now.returning > 0) parts.push(`${now.returning} returning results${why}`)
  if (waiting > 0) parts.push(`${waiting} waiting for ${now.waitsFor}`)
  const parked = rangesSize(job.parked)
  if (parked > 0) parts.push(`${parked} deferred: ${now.parkedFor}`)
  if (now.missed && now.missed.tasks > 0) parts.push(`${now.missed.tasks} ${now.missed.words}`)
  const { host, reason } = now.unheld ?? {}
  const unheld = reason
    ? `it cannot move to another site, because ${host} cannot hold it (${reason.split('\n', 1)[0]})`
    : ''
  return [parts.join(', '), unheld, outstanding].filter((one) => one !== '').join('; ')
}

/** Names the hosts of queued tasks, with the scheduler's reason if a host has reported one. */
function hostsText(hosts: readonly string[], delayed: HomeTask | undefined): string {
  const names =
    hosts.length > hostsNamedMax
      ? `${hosts.length} sites`
      : hosts.join(', ').replace(/, (?!.*,)/, ' and ')
  if (names === '') return delayed ? ` at ${delayed.host} (${delayOf(delayed)})` : ''
  if (!delayed) return ` at ${names}`
  return ` at ${names} (${names === delayed.host ? '' : `${delayed.host}: `}${delayOf(delayed)})`
}
