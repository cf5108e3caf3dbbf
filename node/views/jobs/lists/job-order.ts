// Keeps the resident jobs in order of submission: the open and the finished ones, of the site and of
// each user, and apart from those that a scheduler lists by itself. The cost of a page of a list thus
// depends on its rows only.

import { placeholderMsMax } from '../../../../protocol/api/batch.ts'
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
  /** Omits the jobs that this scheduler lists by itself. */
  readonly listedBy?: string | undefined
}

export interface JobOrder {
  /** Records a write of a job. Undefined means that the job was or is not resident. */
  note(before: Job | undefined, after: Job | undefined): void
  /** Returns up to `size` jobs that follow `after`, newest first. */
  page(scope: JobScope, after: Ordered | undefined, size: number): Ordered[]
  countOpen(listedBy?: string): number
  /** Returns the user's jobs with placeholders that have just ended, also if they are archived. */
  recentlyAway(user: string, nowEpochMs: number): string[]
}

/** Returns the scheduler whose own commands show the whole job, or '' if gridnode's must. */
export function listerOf({ native, proxy }: Job): string {
  // A forwarded job remains a job of Slurm.
  if (proxy) return 'slurm'
  return native?.away.length === 0 && native.taskIndices === undefined ? native.scheduler : ''
}

export function newestFirst(a: Ordered, b: Ordered): number {
  return b.submittedEpochMs - a.submittedEpochMs || compareBytes(a.id, b.id)
}

export function openJobOrder(): JobOrder {
  /** Oldest first, so that a new job is appended. */
  const lists = new Map<string, Ordered[]>()
  const listers = new Set<string>()
  /** In the order in which the jobs have ended. */
  const endedAway = new Map<string, { readonly user: string; readonly epochMs: number }>()
  const scopeOf = (job: Job): string =>
    `${listerOf(job)}/${job.state.kind === 'ended' ? 'ended' : 'open'}`
  const namesOf = (job: Job): string[] => [scopeOf(job), `${scopeOf(job)}/${job.user}`]
  const listsOf = ({ user, state, listedBy }: JobScope): Ordered[][] =>
    [...listers]
      .filter((lister) => lister !== listedBy)
      .flatMap((lister) =>
        (state === 'all' ? ['open', 'ended'] : [state]).map(
          (one) => lists.get(`${lister}/${one}${user === undefined ? '' : `/${user}`}`) ?? [],
        ),
      )
  const noteEnd = ({ id, user }: Job, epochMs: number): void => {
    for (const [old, end] of endedAway) {
      if (end.epochMs >= epochMs - placeholderMsMax) break
      endedAway.delete(old)
    }
    endedAway.set(id, { user, epochMs })
  }
  return {
    note(before, after) {
      if (before && after && scopeOf(before) === scopeOf(after)) return
      for (const name of before ? namesOf(before) : []) {
        const list = lists.get(name)!
        list.splice(countOlder(list, before!), 1)
        if (list.length === 0) lists.delete(name)
      }
      if (!after) return
      listers.add(listerOf(after))
      if (after.native && after.state.kind === 'ended' && listerOf(after) === '')
        noteEnd(after, after.state.epochMs)
      const entry = { id: after.id, submittedEpochMs: after.submittedEpochMs }
      for (const name of namesOf(after)) {
        const list = lists.get(name) ?? lists.set(name, []).get(name)!
        list.splice(countOlder(list, entry), 0, entry)
      }
    },
    page(scope, after, size) {
      return listsOf(scope)
        .flatMap((list) => {
          const end = after ? countOlder(list, after) : list.length
          return list.slice(Math.max(0, end - size), end)
        })
        .sort(newestFirst)
        .slice(0, size)
    },
    countOpen: (listedBy) =>
      listsOf({ user: undefined, state: 'open', listedBy }).reduce(
        (sum, { length }) => sum + length,
        0,
      ),
    recentlyAway: (user, nowEpochMs) =>
      [...endedAway].flatMap(([id, end]) =>
        end.user === user && end.epochMs >= nowEpochMs - placeholderMsMax ? id : [],
      ),
  }
}

function countOlder(list: readonly Ordered[], job: Ordered): number {
  return partitionPoint(list, (one) => newestFirst(one, job) > 0)
}
