// Builds the constraints that accompany a job, such as its deadline and site limit. They are signed
// as a separate request that is submitted with the job and is visible only to the home.

import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { Sid, SiteName } from '../../protocol/base/ids.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import { secretsBytesMax, type Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import { jobIdOf } from '../../protocol/rules/jobs/job.ts'
import { signRequest, type JobChange } from '../../protocol/rules/jobs/request.ts'
import type { AsOwner } from '../../protocol/rules/jobs/users/as-owner.ts'
import { timelessConstraints } from '../../protocol/scripts/job-document.ts'
import { futureEpochMs, timeConstraints, type PastTime } from '../../protocol/scripts/job-times.ts'
import type { BeginOption, JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { hasCode, usageFailure } from '../base/failure.ts'
import { clockText } from '../base/output.ts'
import { freshNonce, type User } from '../base/user-key.ts'
import { resubmitAdvice } from '../jobs/resubmit-advice.ts'
import { withParentSecrets } from './data/parent-secrets.ts'
import { printNote } from './notes.ts'
import { warnOfCopy } from './plan/home-facts.ts'
import { localClock } from './start-conditions.ts'

/** Returns undefined if there are no constraints. Throws a usage failure for a time in the past. */
export function constraintsOf(options: JobOptions, nowEpochMs: number): JobChange | undefined {
  const timeless = timelessConstraints(options)
  if (!timeless.ok) throw usageFailure(timeless.refusal.detail)
  const times = unlessPast(timeConstraints(options, localClock(nowEpochMs)), nowEpochMs)
  const change = { ...times, ...timeless.value }
  return Object.keys(change).length === 0 ? undefined : change
}

export function futureTime(option: string, time: BeginOption, nowEpochMs: number): number {
  return unlessPast(futureEpochMs(option, time, localClock(nowEpochMs)), nowEpochMs)
}

function unlessPast<Value>(outcome: Outcome<Value, PastTime>, nowEpochMs: number): Value {
  if (outcome.ok) return outcome.value
  const { option, epochMs } = outcome.refusal
  throw usageFailure(`--${option}: ${clockText(epochMs, nowEpochMs)} is in the past`)
}

interface Posted {
  readonly note: string
  readonly sid: Sid
  readonly user: User
  readonly constraints: JobChange | undefined
  /** [DATA-8] They are sent beside the job, and are not signed. */
  readonly secrets?: readonly Secret[] | undefined
  /** [OWNER-3] */
  readonly variables?: string | undefined
  /** Suppresses the note about options that this site ignores. Warnings are always printed. */
  readonly isSilent?: boolean
}

/** Submits a signed job with its constraints, and warns if no known site can run it. */
export async function postJob(context: Context, posted: Posted): Promise<SubmitResponse> {
  const secrets = await withParentSecrets(context, posted.note, posted.secrets ?? [])
  const response = await post(context, { ...posted, secrets })
  if (response.obstacle) {
    const { detail, advice } = response.obstacle
    const { terminal } = context
    await printNote(terminal, `gridnode: warning: no known site can run this job: it ${detail}`)
    await printNote(terminal, `gridnode: it stays queued until one can; to run it now, ${advice}`)
    const command = resubmitAdvice(context, jobLabel(response), response.obstacle)
    if (command !== undefined) await terminal.err.write(`  ${command}\n`)
  }
  return response
}

/** [OWNER-1] Like `postJob`. If the home refuses `asOwner`, the job runs like a guest's. */
export async function postAsOwner(
  context: Context,
  posted: Posted,
  asOwner: AsOwner | undefined,
): Promise<SubmitResponse> {
  if (!asOwner) return postJob(context, posted)
  try {
    return await postJob(context, {
      ...posted,
      constraints: { ...posted.constraints, as_owner: asOwner },
    })
  } catch (error) {
    if (!hasCode(error, 'not_owner')) throw error
    await warnOfCopy(context, error)
    return postJob(context, posted)
  }
}

async function post(
  context: Context,
  { note, sid, user, constraints, secrets = [], variables, isSilent = false }: Posted,
): Promise<SubmitResponse> {
  const client = context.client()
  if (JSON.stringify(secrets).length > secretsBytesMax) {
    throw usageFailure("the job's tokens and URL queries exceed 6 MiB in total; split the job")
  }
  const extra = secrets.length > 0 ? { secrets } : undefined
  const alter = await signedConstraints(context, { job: jobIdOf(sid), user, constraints, isSilent })
  const body = { job: note, ...(alter && { alter }), ...extra, ...(variables && { variables }) }
  return client.call('POST /v1/jobs', { body: alter || extra ? body : note })
}

/** Returns the request that carries the constraints, or undefined if this site applies none. */
export async function signedConstraints(
  context: Context,
  {
    job,
    user,
    constraints,
    isSilent,
  }: Pick<Posted, 'user' | 'constraints' | 'isSilent'> & { readonly job: string },
): Promise<string | undefined> {
  if (!constraints) return undefined
  const info = await context.client().call('GET /v1/info')
  const site = info.site as SiteName
  const supported =
    info.tellsOwners === true || !constraints.notify
      ? constraints
      : withoutNotifications(constraints)
  if (supported !== constraints && !isSilent && (constraints.notify ?? []).length > 0) {
    await printNote(
      context.terminal,
      'note: this site does not send notifications; use gridnode status to check the job',
    )
  }
  if (Object.keys(supported).length === 0) return undefined
  return signRequest(
    {
      verb: 'alter',
      job,
      user: user.name,
      key: toHex(user.signer.key.publicKey),
      home: site,
      via: site,
      at: context.terminal.nowEpochMs(),
      nonce: freshNonce(),
      change: supported,
    },
    user.signer,
  )
}

function withoutNotifications({ notify: _, notify_to: __, ...others }: JobChange): JobChange {
  return others
}
