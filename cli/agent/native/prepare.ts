// [NATIVE-12] Takes the snapshots of a user's jobs side by side, and asks for their first copies.
//
// Invariant: a small job never waits for a large one.

import type { Outcome } from '../../../protocol/agent/hand-over-types.ts'
import type { NativeUpdate } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { SiteClient } from '../../base/client.ts'
import type { Context } from '../../base/command.ts'
import { asDetail } from '../../jobs/native/owner-scheduler.ts'
import { quoteJob } from './quote.ts'
import { storeSnapshot, uploadJob, type PlannedJob } from './snapshot.ts'

export interface Preparation {
  /** Returns the plan with the scheduler's request. @throws if the job must stay */
  review(job: PlannedJob): Promise<PlannedJob['plan']>
  /** Ends the upload. */
  readonly signal: AbortSignal
  ask(notes: NonNullable<NativeUpdate['copy']>): Promise<void>
}

/** Each lane takes two jobs at a time, because the login node is shared. */
const jobsPerLane = 2
const smallBytesMax = 64 * 2 ** 20

export function openPreparer(): (job: PlannedJob, preparation: Preparation) => Promise<Outcome> {
  const [quotes, small, large] = [openLane(), openLane(), openLane()]
  return async (planned, { review, signal, ask }) => {
    let job = { ...planned, context: withSignal(planned.context, signal) }
    const verdict = await quotes(signal, async () => {
      job = { ...job, plan: await review(job) }
      return quoteJob(job)
    })
    if (verdict.kind === 'waits')
      return { ...verdict, reason: verdict.reason && asDetail(verdict.reason) }
    const lane = verdict.newBytes > smallBytesMax ? large : small
    const { notes } = await storeSnapshot(job, await lane(signal, () => uploadJob(job)))
    await ask(notes)
    return { kind: 'done' }
  }
}

function openLane() {
  let active = 0
  const waiting: (() => void)[] = []
  return async <Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> => {
    while (active >= jobsPerLane && !signal.aborted) {
      await new Promise<void>((resume) => {
        waiting.push(resume)
        signal.addEventListener('abort', () => resume(), { once: true })
      })
    }
    signal.throwIfAborted()
    active++
    try {
      return await work()
    } finally {
      active--
      for (const resume of waiting.splice(0)) resume()
    }
  }
}

function withSignal(context: Context, signal: AbortSignal): Context {
  const client = context.client()
  const call = async (route: never, args?: object): Promise<unknown> => {
    signal.throwIfAborted()
    return (client.call as typeof call)(route, { ...args, signal })
  }
  return { ...context, signal, client: () => ({ ...client, call }) as SiteClient }
}
