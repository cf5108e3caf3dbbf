// Which jobs have changed since an open page of the console last asked. A page then asks again only
// for what it shows of them.

import type { ChangedJobs, ChangesResponse } from '../http/api/console.ts'
import type { Viewer } from '../http/caller.ts'
import { clock as systemClock } from '../system/clock.ts'
import { isOwn, maySee } from '../views/jobs/visibility.ts'
import type { Services } from './services.ts'

type Parts = Pick<Services, 'tables' | 'watchers' | 'info'>

const lookMs = 1_000
/** Jobs of others are told of after so many looks, so that open pages cost a busy site little. */
const othersLooks = 5
/** Pages hear of changes one after the other, so that many cost a busy site no more than a few. */
const turnMs = 400
const turnsMax = 25

/** When the next page may be told. Owners of what has changed wait for no other page. */
const nextTurns = new WeakMap<Parts['watchers'], { own: number; others: number }>()

type Clock = Pick<typeof systemClock, 'deadline' | 'sleep' | 'monotonicMs'>

/** Waits until jobs change that the viewer sees, but answers a first question at once. */
export async function nextChanges(
  parts: Parts,
  {
    since,
    viewer,
    waitSeconds,
  }: {
    readonly since: string | undefined
    readonly viewer: Viewer | undefined
    readonly waitSeconds: number
  },
  signal: AbortSignal,
  clock: Clock = systemClock,
): Promise<ChangesResponse> {
  const soon = AbortSignal.any([signal, clock.deadline(waitSeconds * 1_000)])
  const endMs = clock.monotonicMs() + waitSeconds * 1_000
  if (waitSeconds > 0 && since === placeNow(parts)) await parts.watchers.nextChange(soon)
  const mayWait = (): boolean => waitSeconds > 0 && !soon.aborted
  const isConcerned = (): boolean => changedJobs(parts, since, viewer)?.own.length !== 0
  for (let look = 0; look < othersLooks && mayWait() && !isConcerned(); look++) {
    await clock.sleep(lookMs)
  }
  const now = clock.monotonicMs()
  const turn = !mayWait()
    ? now
    : Math.min(endMs, takeTurn(parts, isConcerned() ? 'own' : 'others', now))
  if (turn > now) await clock.sleep(turn - now)
  const jobs = changedJobs(parts, since, viewer)
  return { at: placeNow(parts), ...(jobs && { jobs }) }
}

/** Gives when it is. */
function takeTurn({ watchers }: Parts, line: 'own' | 'others', now: number): number {
  const next = nextTurns.get(watchers) ?? { own: now, others: now }
  const turn = Math.min(now + turnsMax * turnMs, Math.max(now, next[line]))
  nextTurns.set(watchers, { ...next, [line]: turn + turnMs })
  return turn
}

/** The place of now among all changes. It is another one when the node has started again. */
export function placeNow({ watchers, info }: Parts): string {
  return `${info().startedEpochMs}.${watchers.changes()}`
}

/** Undefined when they cannot be named. Auditors see no jobs, but books, which follow them. */
function changedJobs(
  { tables, watchers, info }: Parts,
  since: string | undefined,
  viewer: Viewer | undefined,
): ChangedJobs | undefined {
  const [, started, changes] = /^(\d+)\.(\d+)$/.exec(since ?? '') ?? []
  if (!viewer || viewer.isAuditor || started !== String(info().startedEpochMs)) return undefined
  const all = watchers
    .changedSince(Number(changes))
    ?.filter((job) => maySee(tables, job, viewer, 'summary'))
  if (!all) return undefined
  const { true: own = [], false: others = [] } = Object.groupBy(all, (job) =>
    String(isOwn(tables, job, viewer.key)),
  )
  return { own, others }
}
