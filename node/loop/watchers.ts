// Connects API callers to the state machine: matches responses to requests, and notifies the
// watchers of a job. Both happen through effects, so the change is already durable.

import type { JobEvent } from '../../protocol/api/jobs.ts'
import type { JobId } from '../../protocol/base/ids.ts'
import type { MachineResponse } from '../../protocol/machine/model/effects.ts'
import { clock } from '../system/clock.ts'
import type { Loop, LoopEvent } from './loop.ts'

/** An event that the state machine responds to, without its request ID. */
type RequestEvent<E = LoopEvent> = E extends { request: string } ? Omit<E, 'request'> : never

export interface Watchers {
  /** Pushes the event with a new request ID, and resolves with the response. */
  request(loop: Pick<Loop, 'push'>, event: RequestEvent): Promise<MachineResponse>
  /**
   * Sends a request that issues a public statement, and retries while the daemon has only just
   * started [DELIVER-8].
   */
  requestIssue(loop: Pick<Loop, 'push'>, event: RequestEvent): Promise<MachineResponse>
  respond(request: string, response: MachineResponse): void
  changed(job: JobId): void
  /** Publishes an event that changes no record, such as transfer progress. */
  publish(job: JobId, event: JobEvent): void
  /** Calls `wake` on each change. Returns a function that unsubscribes. */
  watch(job: JobId, wake: (event?: JobEvent) => void): () => void
  watchAll(wake: (job: JobId) => void): () => void
  /** Returns the number of job changes since the daemon started. */
  changes(): number
  /**
   * Returns the jobs that changed after the given change count; undefined if the history does not
   * reach back that far.
   */
  changedSince(changes: number): readonly JobId[] | undefined
  /** Resolves on the next change of any job, or when the signal is aborted. */
  nextChange(signal: AbortSignal): Promise<void>
}

/** The delay that DELIVER-8 requires, plus time to reach a peer. */
const earlyMsMax = 30_000
const retryMs = 500
/** Number of recently changed jobs that are remembered. */
const latestMax = 256

export function openWatchers(): Watchers {
  const pending = new Map<string, (response: MachineResponse) => void>()
  const watching = new Map<JobId, Set<(event?: JobEvent) => void>>()
  const waiting = new Set<(job: JobId) => void>()
  let next = 1
  let changes = 0
  /** The number of each job's last change, in ascending order. */
  const latest = new Map<JobId, number>()
  let evictedUpTo = 0
  const request: Watchers['request'] = (loop, event) => {
    const request = `r${next++}`
    return new Promise<MachineResponse>((resolve) => {
      pending.set(request, resolve)
      loop.push({ ...event, request })
    })
  }
  return {
    request,
    async requestIssue(loop, event) {
      const startedMs = clock.monotonicMs()
      for (;;) {
        const response = await request(loop, event)
        const isEarly = response.kind === 'refused' && response.code === 'not_heard'
        if (!isEarly || clock.monotonicMs() - startedMs > earlyMsMax) return response
        await clock.sleep(retryMs)
      }
    },
    respond(request, response) {
      pending.get(request)?.(response)
      pending.delete(request)
    },
    changes: () => changes,
    changedSince: (since) =>
      since < evictedUpTo
        ? undefined
        : [...latest].flatMap(([job, at]) => (at > since ? [job] : [])),
    nextChange: (signal) =>
      new Promise((resolve) => {
        const done = (): void => {
          waiting.delete(done)
          signal.removeEventListener('abort', done)
          resolve()
        }
        waiting.add(done)
        signal.addEventListener('abort', done)
        if (signal.aborted) done()
      }),
    changed(job) {
      changes++
      latest.delete(job)
      latest.set(job, changes)
      if (latest.size > latestMax) {
        const [oldest, at] = latest.entries().next().value!
        latest.delete(oldest)
        evictedUpTo = at
      }
      for (const done of waiting) done(job)
      for (const wake of watching.get(job) ?? []) wake()
    },
    publish(job, event) {
      for (const wake of watching.get(job) ?? []) wake(event)
    },
    watchAll(wake) {
      waiting.add(wake)
      return () => void waiting.delete(wake)
    },
    watch(job, wake) {
      const all = watching.get(job) ?? new Set()
      watching.set(job, all.add(wake))
      return () => {
        all.delete(wake)
        if (all.size === 0) watching.delete(job)
      }
    },
  }
}
