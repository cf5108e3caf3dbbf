// Jobs with remote inputs, for the kind `sources`. Whether a source fails depends only on the seed,
// the job and the host, so the expected outcome of each task is known [DATA-6].

import { rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { DataCapacity } from '../../../protocol/rules/market/site-data.ts'
import { requireThat } from '../checks/oracle.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'

export const dataCapacity: DataCapacity = {
  cacheBytesMax: 2 ** 40,
  images: 'none',
  missingDatasets: [],
}

export function drawnData({ sources, seed }: Profile, index: number): Partial<JobDocument> {
  const random = seededRandom(seed, `data ${index}`)
  if (!sources || random.bernoulli(150)) return {}
  const data = {
    list: 'cd'.repeat(32) as NonNullable<JobDocument['data']>['list'],
    common_bytes: 1_000,
    task_bytes_max: random.pick([1_000, 2 ** 31, 2 ** 33]),
    source_bytes: 2 ** 20,
    origins: ['https://data.example'],
    datasets: [],
  }
  return { data }
}

/** Returns the sources of these tasks that the host cannot fetch. */
export function sourceFailures(
  { seed }: Profile,
  { name, data }: JobDocument,
  host: string,
  tasks: Ranges,
): EventOf<'trancheSourcesFailed'>['failures'] {
  if (!data) return []
  const drawn = (what: string, permille: number): boolean =>
    seededRandom(seed, `source ${name} ${what}`).bernoulli(permille)
  if (drawn('common', 150) || drawn(`at ${host}`, 150)) return [{ detail: 'ref.fa: 404 Not Found' }]
  return [...rangesValues(tasks)]
    .filter((task) => drawn(`task ${task}`, 120))
    .map((task) => ({ task, detail: `part-${task}.csv has changed` }))
}

/** Checks that a task fails for a source only if a host could not fetch one that it needs. */
export function checkSources(
  profile: Profile,
  hosts: readonly string[],
  tables: Parameters<typeof draft>[0],
): void {
  const view = draft<CoreTables>(tables)
  for (const [key, { job, task, state, reason }] of view.entries('homeTasks')) {
    const document = view.get('jobNotes', job)?.document
    if (!document) continue
    const failing = hosts.filter(
      (host) => sourceFailures(profile, document, host, [[task, task]]).length > 0,
    )
    requireThat(
      reason !== 'source_failed' || failing.length > 0,
      'DATA-6',
      () => `${key} lacks nothing`,
    )
    requireThat(
      state !== 'done' || failing.length < hosts.length,
      'DATA-6',
      () => `${key} had no input`,
    )
  }
}
