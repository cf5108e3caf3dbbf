// What it means to move whole jobs, in numbers.

import type { JobSummary } from '../../../http/api/jobs.ts'
import { grouped, plural } from '../shared/format.ts'

export function movedText(jobs: readonly JobSummary[]): string {
  const sum = (of: 'running' | 'queued' | 'waiting'): number =>
    jobs.reduce((total, { tasks }) => total + tasks[of], 0)
  const [runs, queued, waits] = [sum('running'), sum('queued'), sum('waiting')]
  const sites = [...new Set(jobs.flatMap((job) => job.sites))]
  const where = sites.length > 0 && sites.length <= 3 ? ` at ${sites.join(' and ')}` : ''
  return [
    runs === 1 &&
      `1 task runs${where}: it is ended and starts again elsewhere. What it used is ` + 'charged.',
    runs > 1 &&
      `${grouped(runs)} tasks run${where}: they are ended and start again elsewhere. ` +
        'What they used is charged.',
    queued > 0 &&
      `${plural(queued, 'task')} in queues there ${queued === 1 ? 'leaves' : 'leave'} ` + 'them.',
    waits > 0 && `${plural(waits, 'task')} that no site has yet will go elsewhere, too.`,
  ]
    .filter((sentence) => sentence !== false)
    .join(' ')
}
