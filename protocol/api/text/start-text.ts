// Formats the expected start of a job for the command line and the console.

import { clip } from '../../base/clip.ts'
import { formatBytes, formatDuration, minuteMs, plural } from '../../base/units.ts'
import type { JobDetail, StartEstimate, WhyRow } from '../jobs.ts'

/** Estimates assume full time limits and the order of the queue. */
export const soonerText = 'backfill, or jobs that end early, may start it much sooner'

/** @param clockText formats a time in the reader's time zone */
export function startText(
  { basis, epochMs, site = 'the eligible sites' }: StartEstimate,
  nowEpochMs: number,
  clockText: (epochMs: number) => string,
): string {
  const minutes = Math.round(((epochMs ?? 0) - nowEpochMs) / minuteMs)
  const left = minutes > 0 ? ` (in ${formatDuration(minutes * 60)})` : ''
  const time = epochMs === undefined ? '' : `${clockText(epochMs)}${left}`
  const about = minutes > 0 ? `at about ${time}` : 'at any moment'
  const sooner = minutes > 0 ? `; ${soonerText}` : ''
  const texts: Readonly<Record<string, string>> = {
    forecast: about + sooner,
    bid: about + sooner,
    scheduler: `${about}, according to the scheduler of ${site}${sooner}`,
    earliest: `not before ${time}`,
    dependency: `after the jobs that it depends on${time && `, which should end by ${time}`}`,
    staging: 'after its inputs have been transferred',
    starting: `now: it has its cores at ${site}`,
    placing: 'as soon as a site accepts it',
    overdue: `unknown: it is overdue at ${site}, and moves if another site can start it sooner`,
    other_work: `unknown: it waits for other jobs at ${site}, whose end times are not reported`,
    long_queue: 'unknown: too many tasks are ahead of it for an estimate',
    blocked: 'unknown until the reason above is resolved',
  } satisfies Record<StartEstimate['basis'], string>
  // The basis may come from another site.
  return Object.hasOwn(texts, basis) ? texts[basis]! : 'unknown'
}

/** Returns lines such as `b.example (sibling): start unknown`, unless `start` says it all. */
export function queuedSiteTexts(
  {
    queuedAt = [],
    start: first,
    tasks: { total },
  }: Pick<JobDetail, 'queuedAt' | 'start' | 'tasks'>,
  nowEpochMs: number,
  clockText: (epochMs: number) => string,
): string[] {
  if (first && queuedAt.length < 2) return []
  return queuedAt.map(({ site, tasks, isCopy, start: { basis, epochMs } }) => {
    const numbers = `${/\D/.test(tasks) ? 'tasks' : 'task'} ${clip(tasks, 40)}`
    const what = [isCopy && 'sibling', total > 1 && numbers].filter(Boolean).join(' of ')
    const start =
      basis === 'staging'
        ? 'receiving the inputs'
        : epochMs === undefined
          ? 'start unknown'
          : epochMs < nowEpochMs + minuteMs / 2
            ? 'starts at any moment'
            : `starts at about ${clockText(epochMs)} or sooner`
    return `${site}${what && ` (${what})`}: ${start}`
  })
}

/** Explains the siblings that a round has placed, if any. */
export function copiesText(rows: readonly WhyRow[]): string | undefined {
  const sites = rows.flatMap(({ site, copies }) =>
    copies ? `${site} got ${copies === 1 ? 'a sibling' : `siblings of ${copies} tasks`}` : [],
  )
  if (sites.length === 0) return undefined
  return (
    `${sites.join(' and ')}: a waiting task runs at the site that has cores for it first, ` +
    'and is cancelled at the others free of charge'
  )
}

/** Formats a reason such as `needs 4 cores; b.example has 0 of 8 free`. */
export function shortageText({
  site,
  resource,
  needed,
  free,
  total,
}: NonNullable<StartEstimate['shortage']>): string {
  const amount = (count: number): string =>
    resource === 'memory' ? formatBytes(count * 2 ** 20) : String(count)
  const need =
    resource === 'memory'
      ? `${amount(needed)} of memory`
      : plural(needed, resource === 'gpus' ? 'GPU' : 'core')
  return `needs ${need}; ${site} has ${amount(free)} of ${amount(total)} free`
}

export function freeSiteText(site: string): string {
  return `${site} has free capacity, but the job does not allow that site`
}
