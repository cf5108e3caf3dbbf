// Handles the submission of a signed job with optional constraints: performs the validation that
// the state machine relies on, retains the inputs, and passes the job to the state machine.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { parseHash, type Hash, type JobId } from '../../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import { jobNumbers } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { hasFixedInputs } from '../../../protocol/machine/home/native/copies.ts'
import { noMemberText } from '../../../protocol/machine/links/directory.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { readJob, type JobDocument, type SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { ownInputBytes, siteBytesOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import type { JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { compileRank, compileRequirement } from '../../../protocol/rules/jobs/requirements.ts'
import { inputsOwner, retainInputs } from '../../home/home-work.ts'
import { loadPieces } from '../../home/job-pieces.ts'
import type { SiteSoftware } from '../../home/software/site-software.ts'
import type { TicketService } from '../../home/ticket-service.ts'
import { checkSigner, type Viewer } from '../../http/caller.ts'
import { refused, type ApiRefusal, type ApiRefused, type Reply } from '../../http/refusal.ts'
import type { Loop } from '../../loop/loop.ts'
import { refusalOf, stagingRefusal } from '../../loop/refusals.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Watchers } from '../../loop/watchers.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { ignoreStagingError, StagingError } from '../../staging/staging-error.ts'
import { defaultNotifications } from '../../users/default-notifications.ts'
import type { GatewayInfo } from '../../users/gateway-info.ts'
import type { Users } from '../../users/users.ts'
import { whyInputsExceedShare, whyResultsFillShare } from '../../views/site/spool-share.ts'
import { verifyRequest } from '../request-target.ts'
import type { Uploads } from '../uploads.ts'
import { checkAsOwner } from './as-owner.ts'

interface SubmissionParts {
  readonly directory: string
  readonly self: Self
  readonly loop: Loop
  readonly chunks: ChunkStore
  readonly uploads: Uploads
  readonly siteSoftware: Pick<SiteSoftware, 'packedBytesOf'>
  readonly watchers: Watchers
  readonly ticketService: TicketService
  readonly users: Pick<
    Users,
    'checkNotRevoked' | 'checkProven' | 'checkMembership' | 'allowanceOf' | 'bind'
  >
  readonly gateway: Pick<GatewayInfo, 'isEnabled'>
  /**
   * Whether the caller may be an account other than the daemon's, so that its user name must be
   * proven [NAME-1].
   */
  readonly mustProve: boolean
  /** The caller, unless it uses a Unix socket. */
  readonly viewer: Viewer | undefined
}

export interface Submitted {
  /** The signed job. */
  readonly job: string
  /** A signed request with the owner's constraints, which apply from the first round [JOB-13]. */
  readonly alter?: string
  readonly secrets?: readonly Secret[]
  /** [OWNER-3] */
  readonly variables?: string
}

export async function submit(
  parts: SubmissionParts,
  { job: note, alter, secrets = [], variables }: Submitted,
  inScheduler?: Pick<EventOf<'jobSubmitted'>, 'native' | 'proxy' | 'number' | 'firstTaskNumber'>,
): Reply<SubmitResponse> {
  const { loop, chunks, uploads, watchers, viewer } = parts
  const job = readJob(note)
  if (!job.ok) {
    const { reason, detail } = job.refusal
    const code = reason === 'bad_signature' ? reason : 'malformed'
    return refused(code, `${reason}: ${detail}`)
  }
  const { document, id } = job.value
  const unproven =
    checkSigner(viewer, document) ??
    parts.users.checkNotRevoked(document.key) ??
    (parts.mustProve ? parts.users.checkProven(document.key, document.user) : undefined)
  const { user } = document
  const refusal =
    unproven ?? (await parts.users.checkMembership(document)) ?? checkJobDocument(parts, document)
  if (refusal) return refusal
  const constraints =
    alter === undefined || get(loop.tables, 'jobs', id)
      ? ok(undefined)
      : readConstraints(parts, job.value, alter)
  if (!constraints.ok) return constraints
  const change = constraints.value?.change
  const notOwner = change?.as_owner && (await checkAsOwner(parts, { ...document, ...change }))
  if (notOwner) return notOwner
  const noChildren = change?.may_submit && (await admitParent(parts, document))
  if (noChildren) return noChildren
  const overShare =
    !get(loop.tables, 'jobs', id) && whyResultsFillShare(loop.tables, chunks.usage(), user)
  if (overShare) return refused('spool_full', overShare)
  const inputs = parseHash(document.inputs)
  const unretained = inputs && (await retain(parts, { id, document, inputs }))
  if (unretained) return unretained
  const pieces = inputs && (await loadPieces(chunks, inputs, document))
  const push = () =>
    watchers.request(loop, {
      kind: 'jobSubmitted',
      job: job.value,
      ...(pieces && { pieces }),
      ...inScheduler,
      ...(!document.data?.out_to && { isAwaited: true }),
      ...(constraints.value && { alter: constraints.value }),
      ...(parts.self.notifiesOwners && { usual: defaultNotifications(parts.directory, user) }),
    })
  const admitted = await parts.ticketService
    .admit(job.value, secrets, push, change?.as_owner && variables)
    .catch(stagingRefusal)
  if (!get(loop.tables, 'jobs', id)) await chunks.release(inputsOwner(id))
  if (!admitted.ok) return admitted
  const response = admitted.value
  if (response.kind !== 'submitted') return refusalOf(response)
  if (inputs) await uploads.noteUsed(viewer, inputs)
  const allowance = parts.users.allowanceOf(document)
  const { already, obstacle } = response
  return ok({
    job: response.job,
    ...jobNumbers(get(loop.tables, 'jobs', id) ?? {}),
    already,
    ...(obstacle && { obstacle }),
    ...(allowance && { allowance }),
  })
}

/** [SHARE-3] Returns why the job cannot retain its inputs, if it cannot. */
async function retain(
  { loop, chunks, uploads, viewer, mustProve, siteSoftware }: SubmissionParts,
  {
    id,
    document,
    inputs,
  }: { readonly id: JobId; readonly document: JobDocument; readonly inputs: Hash },
  isNew = !get(loop.tables, 'jobs', id),
): Promise<ApiRefused | undefined> {
  const uploader = viewer ?? (mustProve ? { key: document.key } : undefined)
  // [EXPORT-6]
  const siteBytes = siteBytesOf(document)
  if (siteBytes > 0 && siteBytes > (await siteSoftware.packedBytesOf(document))) {
    return refused(
      'conflict',
      "the job's site software is not this site's current one; submit the script again",
    )
  }
  const ownBytes = siteBytes > 0 ? ownInputBytes(document, document.inputs_bytes) : Infinity
  try {
    // The usual case does not look up the chunks twice.
    let retained = await retainInputs(uploads.storeFor(uploader), id, inputs).catch(
      ignoreStagingError,
    )
    if (retained?.missing !== 0) {
      const notUploaded = await uploads.checkInputs(uploader, inputs)
      if (notUploaded) return notUploaded
      retained = await retainInputs(chunks, id, inputs)
    }
    const { missing, addedBytes } = retained
    if (missing > 0) {
      return refused('conflict', `${missing} input chunks are missing; upload them first`)
    }
    const usage = { ...chunks.usage(), bytes: chunks.retainedBytes() }
    const overShare = isNew
      ? whyInputsExceedShare(loop.tables, usage, document.user, Math.min(addedBytes, ownBytes))
      : undefined
    if (overShare === undefined) return undefined
    await chunks.release(inputsOwner(id), { discard: true, skipGrace: true })
    throw new StagingError('SPOOL_FULL', overShare)
  } catch (error) {
    return stagingRefusal(error)
  }
}

/** [NATIVE-4] Verifies the notes with which a native job leaves, and retains their inputs. */
export async function admitReplacement(
  parts: SubmissionParts,
  id: JobId,
  { job: note, alter }: Partial<Submitted>,
): Reply<Pick<EventOf<'nativeUpdated'>, 'signed' | 'alter' | 'pieces'>> {
  if (note === undefined) return ok({})
  const job = readJob(note)
  if (!job.ok) return refused('malformed', `${job.refusal.reason}: ${job.refusal.detail}`)
  const { document } = job.value
  const refusal =
    parts.users.checkNotRevoked(document.key) ??
    (await parts.users.checkMembership(document)) ??
    checkJobDocument(parts, document)
  if (refusal) return refusal
  const constraints =
    alter === undefined ? ok(undefined) : readConstraints(parts, { ...job.value, id }, alter)
  if (!constraints.ok) return constraints
  const view = viewOf(parts.loop.tables)
  const known = view.get('jobs', id)!
  if (!known.native || known.state.kind !== 'open' || hasFixedInputs({ view }, known)) {
    return refused('conflict', `the inputs of job ${id} can no longer be replaced`)
  }
  const inputs = parseHash(document.inputs)
  const unretained = inputs && (await retain(parts, { id, document, inputs }, true))
  if (unretained) return unretained
  const pieces = inputs && (await loadPieces(parts.chunks, inputs, document))
  return ok({
    signed: job.value,
    ...(constraints.value && { alter: constraints.value }),
    ...(pieces && { pieces }),
  })
}

/**
 * Performs the checks beyond the job's schema that the state machine relies on. Returns undefined
 * if the job is valid.
 */
export function checkJobDocument(
  { self, loop }: Pick<SubmissionParts, 'self' | 'loop'>,
  document: JobDocument,
): ApiRefused | undefined {
  if (document.requirements !== '') {
    const compiled = compileRequirement(document.requirements)
    if (!compiled.ok) {
      const { position, detail } = compiled.refusal
      return refused('bad_expression', `requirements, at character ${position}: ${detail}`)
    }
  }
  const rank = document.rank === undefined ? ok(undefined) : compileRank(document.rank)
  if (!rank.ok) {
    const { position, detail } = rank.refusal
    return refused('bad_expression', `rank, at character ${position}: ${detail}`)
  }
  for (const site of document.sites) {
    if (site !== self.site && !get(loop.tables, 'members', site)) {
      return refused('malformed', noMemberText(viewOf(loop.tables), site))
    }
  }
  return undefined
}

/** [CHILD-3] Returns the refusal, if any, of a job that may submit jobs. */
async function admitParent(
  { self, loop, gateway, users }: SubmissionParts,
  { user, key }: JobDocument,
): Promise<ApiRefused | undefined> {
  if (!gateway.isEnabled) {
    return refused(
      'no_remote',
      `--may-submit: ${self.site} accepts no commands from tasks; ask its administrator to set api.remote`,
    )
  }
  // A private socket requires no proof of the key, but only a registered key controls the children.
  const bound = get(loop.tables, 'keys', key) ? undefined : await users.bind(user, key)
  return bound?.ok === false ? bound : undefined
}

/** Parses the constraints, and verifies that the owner signed them for this job. */
function readConstraints(
  { self: { site } }: SubmissionParts,
  { id, document }: SignedJob,
  note: string,
): Outcome<JobRequest, ApiRefusal> {
  const read = verifyRequest(note, { site })
  if (!read.ok) return refused(read.refusal.reason, `alter: ${read.refusal.detail}`)
  const { verb, job, key } = read.value
  if (verb === 'alter' && job === id && key === document.key) return read
  return refused('malformed', `alter: expected a request to alter job ${id}, signed by its owner`)
}
