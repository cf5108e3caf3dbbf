// Describes the effect of moving entire jobs, with task counts.

import type { JobSummary } from '../../../../../protocol/api/jobs.ts'
import { plural } from '../../shared/format.ts'

export function movedText(jobs: readonly JobSummary[]): string {
  const sum = (of: 'running' | 'queued' | 'waiting'): number =>
    jobs.reduce((total, { tasks }) => total + tasks[of], 0)
  const [runs, queued, waits] = [sum('running'), sum('queued'), sum('waiting')]
  const sites = [...new Set(jobs.flatMap((job) => job.sites))]
  const where = sites.length > 0 && sites.length <= 3 ? ` at ${sites.join(' and ')}` : ''
  return [
    runs > 0 &&
      `${plural(runs, 'running task')}${where} will be terminated and restarted elsewhere. ` +
        'Usage so far is charged.',
    queued > 0 && `${plural(queued, 'queued task')} will be withdrawn.`,
    waits > 0 && `${plural(waits, 'pending task')} will also run elsewhere.`,
  ]
    .filter((sentence) => sentence !== false)
    .join(' ')
}
