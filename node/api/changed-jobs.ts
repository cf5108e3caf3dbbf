// Long polling for the console: reports which jobs have changed since a page's last request, so
// that the page reloads only those. A user's agent waits here for changes of its jobs.

import type { ChangedJobs, ChangesResponse } from '../../protocol/api/console.ts'
import type { JobId } from '../../protocol/base/ids.ts'
import type { Viewer } from '../http/caller.ts'
import { clock as systemClock } from '../system/clock.ts'
import { isOwn, maySee } from '../views/jobs/visibility.ts'
import type { Services } from './services.ts'

type Parts = Pick<Services, 'tables' | 'watchers' | 'info'>

const pollMs = 1_000
/**
 * Number of polls by which changes to other users' jobs are delayed, to limit the load that open
 * pages put on a busy site.
 */
const othersDelayPolls = 5
/**
 * Interval between notifications. Pages are notified in turn, so the load does not grow with their
 * number.
 */
const turnMs = 400
const turnsMax = 25

/**
 * Earliest time of the next notification. Owners of changed jobs have a separate queue, so they do
 * not wait for other pages.
 */
const nextTurns = new WeakMap<Parts['watchers'], { own: number; others: number }>()

type Clock = Pick<typeof systemClock, 'deadline' | 'sleep' | 'monotonicMs'>

/** Waits until a job visible to the viewer changes. A first request returns immediately. */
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
  if (waitSeconds > 0 && since === changeCursor(parts)) await parts.watchers.nextChange(soon)
  const mayWait = (): boolean => waitSeconds > 0 && !soon.aborted
  const isConcerned = (): boolean => changedJobs(parts, since, viewer)?.own.length !== 0
  for (let poll = 0; poll < othersDelayPolls && mayWait() && !isConcerned(); poll++) {
    await clock.sleep(pollMs)
  }
  const now = clock.monotonicMs()
  const turn = !mayWait()
    ? now
    : Math.min(endMs, takeTurn(parts, isConcerned() ? 'own' : 'others', now))
  if (turn > now) await clock.sleep(turn - now)
  const jobs = changedJobs(parts, since, viewer)
  return { at: changeCursor(parts), ...(jobs && { jobs }) }
}

/** Waits until one of `jobs`, or without them any visible job, has changed after `since`. */
export async function nextChangeOf(
  parts: Pick<Parts, 'watchers' | 'info'>,
  {
    jobs,
    since,
    isVisible,
    waitSeconds,
  }: {
    readonly jobs: readonly JobId[] | undefined
    readonly since: string | undefined
    isVisible(job: JobId): boolean
    readonly waitSeconds: number
  },
  signal: AbortSignal,
): Promise<{ readonly at: string; readonly jobs?: readonly JobId[] }> {
  const missed = changedAfter(parts, since)
  if (!missed) return { at: changeCursor(parts) }
  const changed = new Set(missed.filter((job) => (!jobs || jobs.includes(job)) && isVisible(job)))
  if (changed.size === 0 && !signal.aborted) {
    const { promise, resolve } = Promise.withResolvers<void>()
    const finish = (): void => resolve()
    const onChange = (job: JobId): void => {
      if (!isVisible(job)) return
      changed.add(job)
      finish()
    }
    const stops = jobs?.map((job) =>
      parts.watchers.watch(job, (progress) => {
        if (!progress) onChange(job)
      }),
    ) ?? [parts.watchers.watchAll(onChange)]
    const timer = systemClock.after(waitSeconds * 1_000, finish)
    signal.addEventListener('abort', finish)
    await promise
    timer.stop()
    signal.removeEventListener('abort', finish)
    for (const stop of stops) stop()
  }
  return { at: changeCursor(parts), jobs: [...changed] }
}

/** Returns undefined if the position is not of this run of the daemon, or is too old. */
function changedAfter(
  { watchers, info }: Pick<Parts, 'watchers' | 'info'>,
  since: string | undefined,
): readonly JobId[] | undefined {
  const [, started, changes] = /^(\d+)\.(\d+)$/.exec(since ?? '') ?? []
  return started === String(info().startedEpochMs)
    ? watchers.changedSince(Number(changes))
    : undefined
}

/** Reserves the next notification slot in a queue and returns its time. */
function takeTurn({ watchers }: Parts, queue: 'own' | 'others', now: number): number {
  const next = nextTurns.get(watchers) ?? { own: now, others: now }
  const turn = Math.min(now + turnsMax * turnMs, Math.max(now, next[queue]))
  nextTurns.set(watchers, { ...next, [queue]: turn + turnMs })
  return turn
}

/** Returns the current position in the change stream. A restart of the daemon changes it. */
export function changeCursor({ watchers, info }: Pick<Parts, 'watchers' | 'info'>): string {
  return `${info().startedEpochMs}.${watchers.changes()}`
}

/**
 * Returns the jobs changed after `since`, or undefined if they cannot be listed. Auditors always
 * get undefined: they see no jobs, but the accounting changes with them.
 */
function changedJobs(
  parts: Parts,
  since: string | undefined,
  viewer: Viewer | undefined,
): ChangedJobs | undefined {
  if (!viewer || viewer.isAuditor) return undefined
  const { tables } = parts
  const all = changedAfter(parts, since)?.filter((job) => maySee(tables, job, viewer, 'summary'))
  if (!all) return undefined
  const { true: own = [], false: others = [] } = Object.groupBy(all, (job) =>
    String(isOwn(tables, job, viewer.key)),
  )
  return { own, others }
}
