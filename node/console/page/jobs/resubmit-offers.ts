// Lists the ways to resubmit a job: its failed tasks, those that ran out of memory with more
// memory, those that timed out with more walltime, or all of it with a request that a site can meet.

import { moreWalltimeSeconds } from '../../../../protocol/accounting/efficiency/advice.ts'
import type { JobDetail, TaskRow } from '../../../../protocol/api/jobs.ts'
import { formatBytes, formatDuration } from '../../../../protocol/base/units.ts'
import { amountText } from '../../../../protocol/rules/jobs/shortfall.ts'
import { smallerRequest } from '../../../web/resubmission.ts'
import { plural } from '../shared/format.ts'
import { isOutOfMemory, longerQuery, resubmitQuery, retryMemoryMib } from './resubmit-tasks.ts'

export interface ResubmitOffer {
  readonly kind: 'smaller' | 'failed' | 'memory' | 'walltime' | 'job'
  readonly label: string
  /** Returns the URL parameters of the submit form, given all failed tasks. */
  query(failed: readonly TaskRow[]): Readonly<Record<string, string>>
}

/** The first offer is the one most likely to succeed. */
export function resubmitOffers(job: JobDetail): readonly ResubmitOffer[] {
  if (job.isOthers || job.rental) return []
  const whole: ResubmitOffer = {
    kind: 'job',
    label: job.tasks.total > 1 ? 'Resubmit all tasks' : 'Resubmit job',
    query: () => ({ again: job.job }),
  }
  const smaller = job.wait?.obstacle && smallerRequest(job.wait.obstacle)
  if (smaller) {
    const label = `Resubmit with ${amountText(smaller.option, smaller.most)}`
    const query = () => ({ again: job.job, [smaller.option]: smaller.value })
    return [{ kind: 'smaller', label, query }, whole]
  }
  return [...failedOffers(job), whole]
}

function failedOffers(job: JobDetail): readonly ResubmitOffer[] {
  const { failed, total } = job.tasks
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  const [large, slow] = [known.filter(isOutOfMemory), known.filter(isTimeout)]
  const which = (rows: readonly TaskRow[], cause: string): string => {
    if (total === 1) return ''
    // The count is unknown if not all failed tasks are loaded.
    return known.length < failed ? `the tasks that ${cause} ` : `${plural(rows.length, 'task')} `
  }
  const offers: ResubmitOffer[] = []
  if (large.length > 0) {
    const memory = formatBytes(retryMemoryMib(job, large) * 2 ** 20)
    offers.push({
      kind: 'memory',
      label: `Resubmit ${which(large, 'ran out of memory')}with ${memory} of memory`,
      query: (rows) => resubmitQuery(job, rows.filter(isOutOfMemory), true),
    })
  }
  if (slow.length > 0) {
    const walltime = formatDuration(moreWalltimeSeconds(job.walltimeSeconds))
    offers.push({
      kind: 'walltime',
      label: `Resubmit ${which(slow, 'timed out')}with ${walltime} of walltime`,
      query: (rows) => longerQuery(job, rows.filter(isTimeout)),
    })
  }
  if (failed === 0 || total === 1) return offers
  const unchanged: ResubmitOffer = {
    kind: 'failed',
    label: `Resubmit ${plural(failed, 'failed task')}`,
    query: (rows) => resubmitQuery(job, rows, false),
  }
  const hasOneCause = large.length === known.length || slow.length === known.length
  return hasOneCause ? [...offers, unchanged] : [unchanged, ...offers]
}

function isTimeout({ reason }: TaskRow): boolean {
  return reason === 'walltime'
}
