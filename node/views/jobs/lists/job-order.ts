// Keeps the resident jobs in order of submission: the open and the finished ones, of the site and of
// each user. The cost of a page of a list thus depends on its rows only.

import { compareBytes } from '../../../../protocol/base/ids.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { partitionPoint } from '../../partition-point.ts'

export interface Ordered {
  readonly id: string
  readonly submittedEpochMs: number
}

interface JobScope {
  readonly user: string | undefined
  readonly state: 'open' | 'ended' | 'all'
}

export interface JobOrder {
  /** Records a write of a job. Undefined means that the job was or is not resident. */
  note(before: Job | undefined, after: Job | undefined): void
  /** Returns up to `size` jobs that follow `after`, newest first. */
  page(scope: JobScope, after: Ordered | undefined, size: number): Ordered[]
  countOpen(): number
}

export function newestFirst(a: Ordered, b: Ordered): number {
  return b.submittedEpochMs - a.submittedEpochMs || compareBytes(a.id, b.id)
}

export function openJobOrder(): JobOrder {
  /** Oldest first, so that a new job is appended. */
  const lists = new Map<string, Ordered[]>()
  const namesOf = (job: Job): string[] => {
    const state = job.state.kind === 'ended' ? 'ended' : 'open'
    return [state, `${state}/${job.user}`]
  }
  return {
    note(before, after) {
      const isSame =
        before && after && (before.state.kind === 'ended') === (after.state.kind === 'ended')
      if (isSame) return
      for (const name of before ? namesOf(before) : []) {
        const list = lists.get(name)!
        list.splice(countOlder(list, before!), 1)
        if (list.length === 0) lists.delete(name)
      }
      if (!after) return
      const entry = { id: after.id, submittedEpochMs: after.submittedEpochMs }
      for (const name of namesOf(after)) {
        const list = lists.get(name) ?? lists.set(name, []).get(name)!
        list.splice(countOlder(list, entry), 0, entry)
      }
    },
    page({ user, state }, after, size) {
      return (state === 'all' ? ['open', 'ended'] : [state])
        .flatMap((one) => {
          const list = lists.get(user === undefined ? one : `${one}/${user}`) ?? []
          const end = after ? countOlder(list, after) : list.length
          return list.slice(Math.max(0, end - size), end)
        })
        .sort(newestFirst)
        .slice(0, size)
    },
    countOpen: () => lists.get('open')?.length ?? 0,
  }
}

function countOlder(list: readonly Ordered[], job: Ordered): number {
  return partitionPoint(list, (one) => newestFirst(one, job) > 0)
}
