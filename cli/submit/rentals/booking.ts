// Submits the job of a rental, and waits until every site has confirmed its machines [RENT-8].
//
// Invariant: the command never ends without saying whether the rental exists. Ctrl-C cancels it.

import type { JobDetail, SubmitResponse } from '../../../protocol/api/jobs.ts'
import type { RentalPlan } from '../../../protocol/api/quotes.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Microcredits } from '../../../protocol/base/units.ts'
import type { Rental } from '../../../protocol/rules/jobs/constraints.ts'
import { jobIdOf, signJob, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes, failure, isUnreachable, messageOf } from '../../base/failure.ts'
import { freshNonce, type User } from '../../base/user-key.ts'
import { cancelOwnJob } from '../../jobs/job-home.ts'
import { postJob } from '../constraints.ts'
import type { PreparedJob } from '../prepared-job.ts'
import { uploadAndPost } from '../upload.ts'

export interface Booking {
  readonly prepared: PreparedJob
  readonly document: JobDocument
  readonly user: User
  readonly plan: RentalPlan
  /** The sites of --at, whose order numbers the machines. */
  readonly at: Rental['machines']
}

export type Booked =
  | { readonly kind: 'confirmed'; readonly response: SubmitResponse; readonly detail: JobDetail }
  /** The plan is no longer available, but another may be. */
  | { readonly kind: 'taken'; readonly why: string }

const pollMs = { first: 50, max: 2_000 } as const
/** The home ends an unconfirmed rental at its start [RENT-9]. This allows for a wrong clock. */
const graceMs = 10 * 60_000

/** Returns the constraints that take a plan [RENT-6]. */
function bookingChange(plan: RentalPlan, at: Rental['machines']): JobChange {
  const planned = plan.sites.map(({ site, machines }) => ({
    site: site as SiteName,
    count: machines,
  }))
  return {
    budget: BigInt(plan.atMost) as Microcredits,
    rental: { start_ms: plan.startEpochMs, machines: at.length > 0 ? at : planned },
  }
}

/** @throws if the rental fails for another reason than a plan that is no longer available */
export async function book(context: Context, booking: Booking): Promise<Booked> {
  const { prepared, document, user, plan, at } = booking
  if (plan.startEpochMs <= context.terminal.nowEpochMs()) {
    return { kind: 'taken', why: 'its start has passed' }
  }
  const { snapshot, line, data } = prepared
  // Each attempt is a job of its own.
  const { note, sid } = signJob({ ...document, nonce: freshNonce() }, user.signer)
  const job = jobIdOf(sid)
  const constraints = { ...prepared.constraints, ...bookingChange(plan, at) }
  const stopped = new AbortController()
  let removeListener: (() => void) | undefined
  try {
    const { response } = await uploadAndPost(snapshot, context.client(), line, () => {
      // Until now there was nothing to cancel.
      removeListener ??= context.terminal.onStop(() => stopped.abort())
      const isSilent = context.json || context.args.flag('quiet')
      const posted = { note, sid, user, constraints, isSilent, secrets: data?.secrets }
      return postJob(context, posted)
    })
    line.show('waiting for the sites to confirm; Ctrl-C cancels the rental', true)
    const detail = await outcomeOf(context, { job, plan }, stopped.signal)
    if (detail) return bookedOf(response, detail)
    await cancelOwnJob(context, job)
  } catch (error) {
    if (!removeListener || !isUnreachable(error)) throw error
    throw new CommandFailure(error.exitCode, error.code, unknownText(context, job, error))
  } finally {
    line.clear()
    removeListener?.()
  }
  const text = `interrupted; rental ${job} is cancelled`
  throw new CommandFailure(exitCodes.interrupted, 'interrupted', text)
}

function bookedOf(response: SubmitResponse, detail: JobDetail): Booked {
  const { job, state, note, rental } = detail
  if (rental?.failure === 'taken') return { kind: 'taken', why: note }
  if (rental?.failure) throw failure(rental.failure, note)
  if (state === 'cancelled') throw failure(state, `rental ${job} was cancelled during the booking`)
  if (!rental?.confirmed) throw failure(state, `rental ${job} was not confirmed: ${note}`)
  return { kind: 'confirmed', response, detail }
}

/** Returns undefined if the user has interrupted the command. */
async function outcomeOf(
  context: Context,
  { job, plan }: { readonly job: string; readonly plan: RentalPlan },
  signal: AbortSignal,
): Promise<JobDetail | undefined> {
  const { terminal } = context
  const untilEpochMs = Math.max(terminal.nowEpochMs(), plan.startEpochMs) + graceMs
  context.client().awaitJob(signal)
  for (let pauseMs: number = pollMs.first; !signal.aborted; pauseMs *= 1.25) {
    const detail = await context.client().call('GET /v1/jobs/:id', { id: job })
    const { confirmed = false, failure: reason } = detail.rental ?? {}
    const isDecided = confirmed || reason !== undefined || detail.endedEpochMs !== undefined
    if (isDecided && !signal.aborted) return detail
    if (terminal.nowEpochMs() > untilEpochMs) {
      throw failure('timeout', unknownText(context, job, 'the start has passed'))
    }
    await terminal.sleep(Math.min(pauseMs, pollMs.max), signal).catch(() => undefined)
  }
  return undefined
}

function unknownText({ suggest }: Context, job: string, cause: unknown): string {
  return (
    `${messageOf(cause)}\nrental ${job} may be booked; check with '${suggest('status', job)}', ` +
    `or run '${suggest('cancel', job)}'`
  )
}
