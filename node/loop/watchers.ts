// Connects callers of the API with the core: a request with its answer, and a job with those who
// watch it. Both are told by effects, so the change is durable by then.

import type { JobId } from '../../protocol/base/ids.ts'
import type { Answer } from '../../protocol/machine/model/effects.ts'
import type { JobEvent } from '../http/api/jobs.ts'
import { clock } from '../system/clock.ts'

export interface Watchers {
  /** Names a request, and resolves with its answer. */
  ask(push: (request: string) => void): Promise<Answer>
  /** For public statements: asks again while the node has only just started [DELIVER-8]. */
  askToIssue(push: (request: string) => void): Promise<Answer>
  answered(request: string, answer: Answer): void
  changed(job: JobId): void
  /** An event that is not a change of the records, such as a transfer's progress. */
  happened(job: JobId, event: JobEvent): void
  /** Calls `wake` at each change. Returns a function that stops it. */
  watch(job: JobId, wake: (event?: JobEvent) => void): () => void
  /** How many changes of jobs there were since the start. */
  changes(): number
  /** Which jobs changed after so many changes; undefined: more than are kept. */
  changedSince(changes: number): readonly JobId[] | undefined
  /** Resolves at the next change of any job, or when the signal fires. */
  nextChange(signal: AbortSignal): Promise<void>
}

/** The time that DELIVER-8 asks for, and some more to reach a peer. */
const earlyMsMax = 30_000
const askAgainMs = 500
/** Jobs that changed last. */
const latestMax = 256

export function openWatchers(): Watchers {
  const asked = new Map<string, (answer: Answer) => void>()
  const watching = new Map<JobId, Set<(event?: JobEvent) => void>>()
  const waiting = new Set<() => void>()
  let next = 1
  let changes = 0
  /** The number of each one's last change, in order. */
  const latest = new Map<JobId, number>()
  let forgotten = 0
  const ask: Watchers['ask'] = (push) => {
    const request = `r${next++}`
    return new Promise<Answer>((resolve) => {
      asked.set(request, resolve)
      push(request)
    })
  }
  return {
    ask,
    async askToIssue(push) {
      const beganMs = clock.monotonicMs()
      for (;;) {
        const answer = await ask(push)
        const isEarly = answer.kind === 'refused' && answer.code === 'not_heard'
        if (!isEarly || clock.monotonicMs() - beganMs > earlyMsMax) return answer
        await clock.sleep(askAgainMs)
      }
    },
    answered(request, answer) {
      asked.get(request)?.(answer)
      asked.delete(request)
    },
    changes: () => changes,
    changedSince: (since) =>
      since < forgotten ? undefined : [...latest].flatMap(([job, at]) => (at > since ? [job] : [])),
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
        forgotten = at
      }
      for (const done of waiting) done()
      for (const wake of watching.get(job) ?? []) wake()
    },
    happened(job, event) {
      for (const wake of watching.get(job) ?? []) wake(event)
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
