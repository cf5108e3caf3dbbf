// Helpers for defining the entries of the endpoint table (table.ts).

import { limits } from '../../../protocol/base/limits.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { readCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import type { Caller, SocketCaller, Viewer } from '../../http/caller.ts'
import { endpointsFor, type Call } from '../../http/endpoint.ts'
import { count, oneOf } from '../../http/params.ts'
import { refused, type ApiRefused, type Reply } from '../../http/refusal.ts'
import { get } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { checkAssigneeProven } from '../../views/jobs/assignees.ts'
import { maySee, seesOnlyOwn, type JobPart, type Reader } from '../../views/jobs/visibility.ts'
import { bearerOf } from '../bearer.ts'
import { checkNotPurged, resolveJob } from '../request-target.ts'
import type { Services } from '../services.ts'

export const endpoint = endpointsFor<Services>()

/** Returns the identity that determines which jobs the caller may see [NAME-7]. */
export function readerOf(node: Services, caller: Caller): Reader {
  switch (caller.via) {
    case 'socket':
      return socketReader(node, caller)
    case 'browser':
      return caller.viewer
    case 'remote':
      return remoteReader(node, caller.viewer)
    case 'anonymous':
      return { user: '', key: '', isAdmin: false, others: 'none' }
  }
}

/** Like `readerOf`, for data that stays private even if the site shows all jobs to all users. */
export function strictReaderOf(node: Services, caller: Caller): Reader {
  return caller.via === 'socket' ? socketReader(node, caller, 'none') : readerOf(node, caller)
}

/** Returns '' if the caller has no key. */
export function keyOf(node: Services, caller: Caller): string {
  const reader = strictReaderOf(node, caller)
  return reader === 'unrestricted' ? '' : reader.key
}

/** A handler may ask for its reader several times, and the signature is verified once. */
const signers = new WeakMap<object, ReturnType<typeof readCaller>>()

function socketReader(
  { logins, requests }: Services,
  { isAdmin, signed }: SocketCaller,
  others = logins.others,
): Reader {
  if (isAdmin || others === 'all') return 'unrestricted'
  if (signed && !signers.has(signed)) {
    const request = { target: signed.target, nowMs: clock.systemNow() }
    signers.set(signed, readCaller(signed.header, request))
  }
  const { user = '', key = '' } = (signed && signers.get(signed)) ?? {}
  return { user, key, isAdmin: requests.isOperator(key), others }
}

/** A token never sees the jobs of other users, whatever `console.job_visibility` says [TOKEN-2]. */
function remoteReader({ requests }: Services, viewer: Viewer): Reader {
  if (viewer.token) return { ...viewer, isAdmin: false, others: 'none' }
  return { ...viewer, isAdmin: viewer.isAdmin || requests.isOperator(viewer.key) }
}

/** Whether the caller may act under any user name without proving its key [NAME-1]. */
export function isTrusted(caller: Caller): boolean {
  switch (caller.via) {
    case 'socket':
      return caller.isAdmin
    case 'browser':
    case 'remote':
    case 'anonymous':
      return false
  }
}

/** Resolves `:id` in the path to a job, and checks that the caller may see `part` of it. */
export function ofJob<Params extends { readonly id: string }, Allowed extends Call, T>(
  handler: (
    node: Services,
    job: Job,
    params: Params,
    caller: Allowed & { readonly reader: Reader },
  ) => Reply<T>,
  part: JobPart = 'control',
): (node: Services, params: Params, caller: Allowed) => Reply<T> {
  return async (node, params, caller) => {
    const reader = readerOf(node, caller)
    const unproven = reader !== 'unrestricted' && checkAssigneeProven(node.tables, reader)
    if (unproven) return unproven
    const job = await resolveJob(
      node.tables,
      params.id,
      (id) => maySee(node.tables, id, reader, partToFind(caller, part)),
      part === 'control' ? 'change' : 'read',
      reader === 'unrestricted' ? keyOf(node, caller) : reader.key,
    )
    if (!job.ok) return job
    if (!job.value)
      return refused('not_found', `job ${params.id} not found at this site${listAdvice(caller)}`)
    return (
      checkJobAccess(node, job.value, reader, part) ??
      (part === 'contents' ? checkNotPurged(job.value) : undefined) ??
      handler(node, job.value, params, { ...caller, reader })
    )
  }
}

/** Returns the part that the caller must be allowed to see, or else the job is "not found". */
function partToFind(caller: Caller, part: JobPart): JobPart {
  switch (caller.via) {
    case 'socket':
    case 'remote':
      return 'summary'
    case 'browser':
    case 'anonymous':
      return part
  }
}

/** Checks that the caller may see `part` of all users' jobs. */
export function ofAllJobs<Params, T>(
  handler: (node: Services, params: Params) => Reply<T>,
  part: 'summary' | 'control',
): (node: Services, params: Params, caller: Caller) => Reply<T> {
  return async (node, params, caller) => {
    const reader = readerOf(node, caller)
    if (part === 'control' && reader !== 'unrestricted' && !reader.isAdmin) {
      return refused('not_admin', "only operators see these details of other users' jobs")
    }
    return seesOnlyOwn(reader)
      ? refused('not_admin', 'at this site only operators see the jobs of other users')
      : handler(node, params)
  }
}

function checkJobAccess(
  { tables, users }: Services,
  job: Job,
  reader: Reader,
  part: JobPart,
): ApiRefused | undefined {
  if (reader === 'unrestricted' || maySee(tables, job.id, reader, 'control')) return undefined
  // On this refusal the command proves the owner's new key and retries the request.
  if (job.user === reader.user && !get(tables, 'keys', reader.key)) {
    return users.checkProven(reader.key, reader.user)
  }
  return maySee(tables, job.id, reader, part)
    ? undefined
    : refused(
        'not_owner',
        `job ${shownJob(job)} belongs to ${job.user}; only its owner and operators may read its contents`,
      )
}

/** Only commands sign their requests. Programs and browsers may have no command line. */
function listAdvice(caller: Caller): string {
  if (bearerOf(caller).ok) return '; GET /v1/jobs?state=all lists the jobs that the token can read'
  return caller.via === 'browser' ? '' : "; run 'gridnode status'"
}

/** The query parameters that select a stream of a task. */
export const logParams = {
  task: count({ min: 0, max: limits.taskNumberMax, otherwise: undefined }),
  stream: oneOf(['stdout', 'stderr'], 'stdout'),
}
