// Signs and verifies requests about a submitted job. A request is a note of kind `request`, signed
// with the owner's key. It names the home, the site that may forward it, and a nonce, so the
// forwarding site can neither redirect nor replay it.

import { fromHex } from '../../base/crypto.ts'
import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  amount,
  hex,
  integer,
  list,
  oneOf,
  optional,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { constraintFields, rentalMachinesMax } from './constraints.ts'
import { afterShape, userSignerName } from './job.ts'
import { assignmentNoteShape, type Assignment } from './users/assignment.ts'
import { isVouchedFor } from './users/vouch.ts'

/** Actions that modify a job, followed by read-only queries. */
export const jobActions = [
  'hold',
  'release',
  'alter',
  'signal',
  'suspend',
  'resume',
  'requeue',
  'move',
  'cancel',
  'purge',
] as const
export const jobQueries = [
  'locate',
  'list',
  'status',
  'why',
  'logs',
  'fetch',
  'peek',
  'exec',
] as const
/** Actions on the user's keys at the home [NAME-3] rather than on a job. */
const userActions = ['account', 'claim'] as const

/** Signal names, without the SIG prefix. */
export const signalNames = [
  'HUP',
  'INT',
  'QUIT',
  'USR1',
  'USR2',
  'ALRM',
  'TERM',
  'KILL',
  'CONT',
  'STOP',
  'TSTP',
  'WINCH',
  'PWR',
  'XCPU',
  'XFSZ',
  'PIPE',
  'URG',
  'ABRT',
] as const

export const changeShape = record({
  name: optional(text({ bytesMax: 128, pattern: /^[^\u0000-\u001f\u007f]{1,128}$/ })),
  priority: optional(integer({ min: 0, max: 2_047 })),
  walltime_seconds: optional(integer({ min: 1, max: 366 * 86_400 })),
  budget: optional(amount()),
  tasks_at_once: optional(integer({ min: 0, max: limits.tasksPerJob })),
  begin_ms: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  /** An empty list removes all dependencies. */
  after: optional(list(afterShape, { max: 256 })),
  after_any: optional(integer({ min: 0, max: 1 })),
  queue: optional(text({ bytesMax: 63, pattern: /^[A-Za-z0-9._-]{1,63}$/ })),
  requirements: optional(text({ bytesMax: 4_096 })),
  sites: optional(list(siteName(), { max: 64 })),
  /** The tree hash of the inputs, and their size. */
  inputs: optional(hex({ bytes: 32 })),
  inputs_bytes: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  ...constraintFields,
})
export type JobChange = Shaped<typeof changeShape>

/** Runs a process alongside a running task [STREAM-1]. */
export const execShape = record({
  session: hex({ bytes: 16 }),
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** The command and its arguments; empty to connect to `port`. */
  command: list(text({ bytesMax: 4_096 }), { max: 256 }),
  /** 1: the process runs in a terminal of the given size. */
  terminal: integer({ min: 0, max: 1 }),
  rows: integer({ min: 0, max: 10_000 }),
  columns: integer({ min: 0, max: 10_000 }),
  /** Connects the session to this port of the task instead of running a command [PORT-1] [PORT-4]. */
  port: optional(integer({ min: 1, max: 65_535 })),
})
export type Exec = Shaped<typeof execShape>

export const requestShape = record({
  verb: oneOf(...jobActions, ...jobQueries, ...userActions),
  /** A job id or a prefix of one; '' for `list`. */
  job: text({ bytesMax: 12, pattern: /^([0-9a-f]{4,12}|[1-9][0-9]{0,2})?$/ }),
  user: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._-]{1,64}$/ }),
  /** Public key of the requesting user. */
  key: hex({ bytes: 32 }),
  /** The job's home; '' only for `locate`, when it is not yet known. */
  home: text({ bytesMax: 253 }),
  /** The site where the request originated. Only this site may forward it. */
  via: siteName(),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  nonce: hex({ bytes: 16 }),
  /** The selected tasks, as canonical ranges. Default: all. */
  tasks: optional(text({ bytesMax: 16_384 })),
  signal: optional(oneOf(...signalNames)),
  /** For `move`: the sites that may run the job; empty means any except the current ones. */
  sites: optional(list(siteName(), { max: 64 })),
  /** For `cancel`: 1 also cancels the jobs that the job's tasks have submitted [CHILD-4]. */
  children: optional(integer({ min: 0, max: 1 })),
  change: optional(changeShape),
  /** For `alter`, instead of `change`: the new assignments of the selected tasks [ASSIGN-1]. */
  assignments: optional(list(assignmentNoteShape, { max: rentalMachinesMax })),
  exec: optional(execShape),
  /** For `account`: a key to revoke, identified by a prefix, or a key to add. */
  keys: optional(
    record({
      remove: optional(text({ bytesMax: 64, pattern: /^[0-9a-f]{4,64}$/ })),
      add: optional(text({ bytesMax: 8_192 })),
    }),
  ),
  /** For `claim`: a note that names the key's user (`person`), and an SSH signature of it. */
  claim: optional(
    record({
      person: text({ bytesMax: 4_096 }),
      signature: text({ bytesMax: 16_384 }),
    }),
  ),
  /** 1: the user acts as an operator of the home rather than as the owner. */
  operator: optional(integer({ min: 0, max: 1 })),
})
export type JobRequest = Shaped<typeof requestShape>
export type JobAction = (typeof jobActions)[number]

export const requestAgeMsMax = 10 * 60_000
export const requestBytesMax = 128 * 1024

export interface RequestRefusal {
  readonly reason: 'malformed' | 'bad_signature' | 'too_old' | 'not_here'
  readonly detail: string
}

export function signRequest(request: JobRequest, signer: Signer): string {
  return seal('request', unshape(request), signer).note
}

/**
 * [ASK-4] Verifies the owner's `exec` request, which a host requires for access to a task. `key` is
 * the job's key, and `vouches` connect it with the requester's [LOGIN-4], or with the key of the
 * verified `assignment` that admits the requester [ASSIGN-1].
 */
export function readExec(
  note: string,
  owner: {
    readonly key: string
    readonly home: SiteName
    readonly nowMs: number
    readonly vouches?: readonly string[]
    readonly assignment?: Assignment | undefined
  },
): Outcome<JobRequest & { readonly exec: Exec }, RequestRefusal> {
  const signed = readSigned(note)
  if (!signed.ok) return signed
  const { exec, verb, home } = signed.value
  const { assignment } = owner
  if (assignment && (assignment.assignee !== signed.value.user || assignment.task !== exec?.task)) {
    return refuse({ reason: 'not_here', detail: 'the assignment is for another user or machine' })
  }
  const { key, user } = assignment ?? signed.value
  const chain = { from: owner.key, to: key, user, home: owner.home, nowMs: owner.nowMs }
  if (
    verb !== 'exec' ||
    !exec ||
    home !== owner.home ||
    !isVouchedFor(owner.vouches ?? [], chain)
  ) {
    const detail = "not an exec request from the job's owner to the job's home"
    return refuse({ reason: 'not_here', detail })
  }
  const late = tooOld(signed.value, owner.nowMs)
  return late ? refuse(late) : ok({ ...signed.value, exec })
}

/** [ASK-1] Verifies everything except job ownership. `from` is the site that sent the request. */
export function readRequest(
  note: string,
  {
    site,
    from,
    nowMs,
  }: {
    readonly site: SiteName
    readonly from: SiteName
    readonly nowMs: number
  },
): Outcome<JobRequest, RequestRefusal> {
  const signed = readSigned(note)
  if (!signed.ok) return signed
  const request = signed.value
  const isHere = request.home === site || (request.home === '' && request.verb === 'locate')
  if (!isHere || request.via !== from) {
    const detail =
      `the request is for ${request.home || 'any site'} via ${request.via}, but reached ` +
      `${site} from ${from}`
    return refuse({ reason: 'not_here', detail })
  }
  const late = tooOld(request, nowMs)
  return late ? refuse(late) : signed
}

/** Parses a request and verifies its signature. */
export function readSigned(note: string): Outcome<JobRequest, RequestRefusal> {
  const sealed = parseSealed(note, { bytesMax: requestBytesMax })
  if (!sealed.ok) return refuse({ reason: 'malformed', detail: sealed.refusal.detail })
  if (sealed.value.kind !== 'request') {
    return refuse({ reason: 'malformed', detail: `expected a request, got ${sealed.value.kind}` })
  }
  const decoded = shaped(requestShape, sealed.value.body)
  if (!decoded.ok) return refuse({ reason: 'malformed', detail: decoded.refusal.detail })
  const request = decoded.value
  const verifier = { name: userSignerName(request.user), publicKey: fromHex(request.key)! }
  if (verifySealed(sealed.value, verifier)) return ok(request)
  return refuse({ reason: 'bad_signature', detail: `not signed by the key of ${request.user}` })
}

function tooOld({ at }: JobRequest, nowMs: number): RequestRefusal | undefined {
  if (Math.abs(nowMs - at) <= requestAgeMsMax) return undefined
  const detail =
    `request time ${at} differs from the local time ${nowMs} by more than 10 minutes; check ` +
    'the clocks and try again'
  return { reason: 'too_old', detail }
}

export function isJobAction(word: JobRequest['verb']): word is JobAction {
  return (jobActions as readonly string[]).includes(word)
}
