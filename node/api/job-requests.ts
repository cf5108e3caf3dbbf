// Handles signed job requests from owners and operators, either locally or by forwarding them to
// the job's home. The home verifies the owner's signature itself, and accepts a request only from
// the site named in it [ASK-1].
//
// Invariants: an unauthorized user gets the same response as if the job did not exist [ASK-3]. The
// size, rate and duration of requests and responses are bounded.

import type { AskArgs, AskBody, AskResponse } from '../../protocol/api/requests.ts'
import { withRunning } from '../../protocol/api/text/usage-text.ts'
import { toBase64 } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import { parseHash, parseSiteName, type Hash, type SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { parseRanges, type Ranges } from '../../protocol/base/ranges.ts'
import { record, shaped, text } from '../../protocol/base/shape.ts'
import { shownJob } from '../../protocol/machine/home/archive/job-numbers.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { inheritedListPath } from '../../protocol/rules/jobs/data/uploads.ts'
import {
  isJobAction,
  readSigned,
  requestBytesMax,
  type JobRequest,
} from '../../protocol/rules/jobs/request.ts'
import { inputsOwner, retainInputs } from '../home/home-work.ts'
import { liveMetrics } from '../home/live-metrics.ts'
import type { OutputRelay } from '../home/native/output-relay.ts'
import { taskRequestPrefix } from '../host/watch/task-access.ts'
import { checkSigner, type Viewer } from '../http/caller.ts'
import { argsShape, listMax } from '../http/job-request-schema.ts'
import { refused, type ApiReason, type ApiRefusal, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { get } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { Network } from '../net/interface.ts'
import { openRate } from '../net/rate.ts'
import { jobRequestPrefix, type Serving } from '../serving.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree } from '../staging/stored-tree.ts'
import { clock } from '../system/clock.ts'
import { parseJson } from '../system/decoding.ts'
import { messageOf } from '../system/failure.ts'
import { checkMayAssign, checkMayWrite } from '../users/task-entry.ts'
import type { Users } from '../users/users.ts'
import { withFailures } from '../views/jobs/failures.ts'
import { listJobs } from '../views/jobs/job-list.ts'
import { resultList, resultNamed } from '../views/jobs/job-results.ts'
import { fileBytes, isTaskOver, taskLog, type LogParts } from '../views/jobs/job-streams.ts'
import { jobDetail, whyResponse } from '../views/jobs/job-view.ts'
import { receivedFiles } from '../views/jobs/received-files.ts'
import { estimateStart } from '../views/jobs/start/start-estimate.ts'
import { schedulingOf } from '../views/site/queue-order.ts'
import { whyInputsExceedShare } from '../views/site/spool-share.ts'
import { logAdminAction } from './admin-log.ts'
import { forwardToHome, requestTimeoutMs, searchMembers } from './request-forwarding.ts'
import { checkNotPurged, jobFor, runningTask, selectTask, verifyRequest } from './request-target.ts'
import type { Uploads } from './uploads.ts'

export interface RequestParts {
  readonly self: Self
  readonly loop: Loop
  readonly chunks: ChunkStore
  readonly uploads: Uploads
  readonly network: Pick<Network, 'request' | 'peersUp'>
  readonly serving: Pick<Serving, 'request'>
  readonly outputRelay: Pick<OutputRelay, 'read'>
  readonly watchers: Watchers
  readonly users: Pick<
    Users,
    'handleRequest' | 'nearlySpentFor' | 'checkMembership' | 'checkNotRevoked'
  >
  /** Returns operator names by hexadecimal public key. Operators may control every job. */
  operators(): ReadonlyMap<string, string>
}

type RequestResult = Reply<AskResponse>

export interface JobRequests {
  /** Handles a request from a Unix socket. `isAdmin` is true on the admin socket. */
  request(body: AskBody, isAdmin: boolean): RequestResult
  /** Handles a request from a browser, remote login or token, which must have signed it [GATE-3]. */
  requestFrom(viewer: Viewer, body: AskBody): RequestResult
  /** Handles a request from another site. Request and response are strings. */
  respond(from: SiteName, incoming: string): Promise<string>
  /** Whether the config names this user key under `[operators]`, and the key is not revoked. */
  isOperator(key: string): boolean
}

const bytesMax = 256 * 1024
const scriptCharactersMax = 64 * 1024
const peekTimeoutMs = 10_000
const requestsPerMinute = 1_200
const messageBytesMax = 2 * requestBytesMax

/** Returns the sources of task output: the local store and the task's host. */
export function logPartsOf({
  self,
  loop,
  chunks,
  serving,
  network,
  outputRelay,
}: Pick<
  RequestParts,
  'self' | 'loop' | 'chunks' | 'serving' | 'network' | 'outputRelay'
>): LogParts {
  return {
    tables: loop.tables,
    site: self.site,
    store: chunks,
    readNative: outputRelay.read,
    peekLocal: (_, request) => serving.request(self.site, request),
    peekRemote: ({ host }, request, stop) =>
      network.request(host, request, { timeoutMs: peekTimeoutMs, signal: stop }),
  }
}

export function jobRequests(parts: RequestParts): JobRequests {
  const { self } = parts
  const rate = openRate(requestsPerMinute, limits.sitesMax)
  return {
    isOperator: (key) => operatorName(parts, key) !== undefined,

    async request({ site, note, args }, isAdmin) {
      return site === self.site
        ? handleLocally(parts, { note, args, from: self.site, isAdmin, isRemote: false })
        : sendElsewhere(parts, { site, note, args })
    },

    async requestFrom(viewer, { site, note, args }) {
      const from = self.site
      const home = parseSiteName(site) ?? from
      const read = verifyRequest(note, { site: home, from })
      if (!read.ok) return read
      const foreign = checkSigner(viewer, read.value)
      if (foreign) return foreign
      const { token } = viewer
      if (token && home !== from) {
        return refused('not_allowed', `the token ${token.name} is valid only for jobs of ${from}`)
      }
      if (!token && site !== from) return sendElsewhere(parts, { site, note, args })
      // Only the admin socket can create an administrator's key, or bind a key without proof.
      const isAdmin = viewer.isAdmin && read.value.verb !== 'account' && read.value.verb !== 'claim'
      return handleLocally(parts, { note, args, from, isAdmin, isRemote: true })
    },

    async respond(from, incoming) {
      if (!rate.allow(from))
        return JSON.stringify(refused('busy', 'too many requests; try again later'))
      const result = await handleLocally(parts, {
        ...parseIncoming(incoming),
        from,
        isAdmin: false,
        isRemote: true,
      })
      return JSON.stringify(result)
    },
  }
}

function sendElsewhere(parts: RequestParts, body: AskBody): RequestResult {
  return body.site === '' ? locate(parts, body.note) : forwardToHome(parts, body)
}

function parseIncoming(incoming: string): { note: string; args: AskArgs } {
  const shape = record({ note: text({ bytesMax: requestBytesMax }), args: argsShape })
  if (incoming.length > messageBytesMax) return { note: '', args: {} }
  const read = shaped(shape, parseJson(incoming.slice(jobRequestPrefix.length)))
  return read.ok ? read.value : { note: '', args: {} }
}

/** Finds a job's home. Only the home confirms the job, and only to its owner. */
async function locate(parts: RequestParts, note: string): RequestResult {
  const read = readSigned(note)
  if (read.ok && read.value.verb !== 'locate') {
    return refused('conflict', `a request to ${read.value.verb} must name the job's home in site`)
  }
  const incoming = { note, args: {}, from: parts.self.site, isAdmin: false, isRemote: true }
  const here = await handleLocally(parts, incoming)
  return here.ok || here.refusal.reason !== 'not_found' ? here : searchMembers(parts, note)
}

interface IncomingRequest {
  readonly note: string
  readonly args: AskArgs
  readonly from: SiteName
  readonly isAdmin: boolean
  /** Whether the request comes from another machine. */
  readonly isRemote: boolean
}

async function handleLocally(parts: RequestParts, incoming: IncomingRequest): RequestResult {
  const { tables } = parts.loop
  const { site } = parts.self
  const read = verifyRequest(incoming.note, { site, from: incoming.from })
  if (!read.ok) return read
  const request = read.value
  const operator = operatorOf(parts, request, incoming.isAdmin)
  if (!operator.ok) return operator
  if (request.verb === 'account' || request.verb === 'claim') {
    const result = await parts.users.handleRequest(request, incoming.isAdmin)
    return result.ok ? ok(value(result.value)) : result
  }
  if (request.verb === 'list') return ok(value(await listOf(parts, request, incoming.args)))
  const isOperator = operator.value !== undefined
  // A polled session could not be closed when its assignment is revoked.
  const job = await jobFor(tables, request, {
    isOperator,
    admitsAssignees: request.verb === 'peek',
  })
  if (!job.ok) {
    const isSilent = operator.value === undefined && operatorName(parts, request.key) !== undefined
    return isSilent ? refused('not_found', `${job.refusal.detail}; did you mean --operator?`) : job
  }
  if (isJobAction(request.verb)) {
    const denied =
      checkMayWrite(tables, request.key) ?? checkMayAssign(tables, job.value.id, request)
    if (denied) return denied
    const local = incoming.isAdmin ? undefined : { key: request.key }
    const uploader = incoming.isRemote ? request : local
    const inputs = parseHash(request.change?.inputs ?? '')
    const notUploaded = inputs && (await parts.uploads.checkInputs(uploader, inputs, job.value.id))
    if (notUploaded) return notUploaded
    const result = await applyCommand(parts, job.value, request, operator.value)
    if (inputs && result.ok) await parts.uploads.noteUsed(uploader, inputs)
    return result
  }
  switch (request.verb) {
    case 'locate':
      return ok(value({ site, job: job.value.id }))
    case 'status': {
      const stored = shortDetail(parts, job.value, request.tasks)
      const detail = request.tasks
        ? stored
        : withRunning(stored, (await liveMetrics(parts, job.value.id)).tasks, clock.now())
      const source = { tables, chunks: parts.chunks }
      const full = { ...detail, ...(!request.tasks && (await receivedFiles(source, job.value.id))) }
      return ok(value(await withFailures(source, full, selectedTasks(request.tasks))))
    }
    case 'why':
      return ok(
        value({
          ...whyResponse(tables, job.value),
          ...schedulingOf({ tables, self: parts.self }, job.value, clock.now()),
          ...estimateStart({ tables, self: parts.self }, job.value, clock.now()),
        }),
      )
    case 'exec':
      return refused('malformed', 'a process needs a session; use GET /v1/jobs/:id/session')
    case 'peek':
      return taskPiece(parts, job.value, request, { ...incoming, isOperator })
    case 'logs':
      return checkNotPurged(job.value) ?? logPiece(parts, job.value, incoming.args)
    default:
      return checkNotPurged(job.value) ?? resultPiece(parts, job.value, incoming.args)
  }
}

/**
 * Returns the name of the requesting operator, or undefined for an owner. To modify a job, an
 * operator must set the operator flag. A non-operator who sets it is rejected, whether or not the
 * job exists.
 */
function operatorOf(
  parts: RequestParts,
  { verb, operator, key, user }: JobRequest,
  isAdmin: boolean,
): Outcome<string | undefined, ApiRefusal> {
  if (operator !== 1) return ok(isJobAction(verb) ? undefined : operatorName(parts, key))
  const name = operatorName(parts, key) ?? (isAdmin ? user : undefined)
  if (name !== undefined) return ok(name)
  return refused(
    'not_admin',
    `${user} is not an operator of ${parts.self.site}; its administrator can add the user key under ` +
      `[operators] in the config: ${user} = "${key}"`,
  )
}

function operatorName({ users, operators }: RequestParts, key: string): string | undefined {
  return users.checkNotRevoked(key) ? undefined : operators().get(key)
}

function value(of: unknown): AskResponse {
  return { kind: 'value', value: of }
}

/** Returns a job's details with the script truncated, because the response size is limited. */
function shortDetail({ loop: { tables }, self, users }: RequestParts, job: Job, tasks?: string) {
  const only = selectedTasks(tasks)
  const detail = jobDetail(tables, job, only)
  return {
    ...detail,
    ...schedulingOf({ tables, self }, job, clock.now()),
    ...(!only && estimateStart({ tables, self }, job, clock.now())),
    script: detail.script.slice(0, scriptCharactersMax),
    // The response must fit in one message, and only the console shows the charges.
    contracts: detail.contracts.map(({ charges: _, ...contract }) => contract),
    ...users.nearlySpentFor(job),
  }
}

function selectedTasks(tasks: string | undefined): Ranges | undefined {
  return tasks === undefined ? undefined : parseRanges(tasks, { last: limits.taskNumberMax })
}

function listOf(
  { loop: { tables } }: RequestParts,
  { key }: JobRequest,
  { state = 'all', limit }: AskArgs,
) {
  return listJobs(tables, { state, ownedBy: key, limit: limit ?? listMax })
}

const verbReasons: Readonly<Record<string, ApiReason>> = {
  not_found: 'not_found',
  busy: 'busy',
  malformed: 'malformed',
}

/** [SHARE-3] Retains a job's new inputs, and returns the size that they add to the spool. */
async function addInputs(
  { chunks, loop }: RequestParts,
  job: Job,
  inputs: Hash,
  nonce: string,
): Reply<number> {
  const { manifest } = await loadTree(chunks, inputs)
  // [DATA-9] The home issues tickets for the URLs in that list, with the job's credentials.
  if (manifest.files.some(({ path }) => path === inheritedListPath)) {
    return refused('malformed', `the inputs must not contain ${inheritedListPath}; remove it`)
  }
  // A separate owner lets rejected files go without the job's earlier ones. It is named like a job
  // without a record, so it is released after a crash too.
  const candidate = `${job.id}.${nonce}`
  try {
    const { missing, addedBytes } = await retainInputs(chunks, candidate, inputs)
    if (missing > 0) return refused('conflict', 'some inputs are missing; upload them first')
    const spool = { ...chunks.usage(), bytes: chunks.retainedBytes() }
    const overShare = whyInputsExceedShare(loop.tables, spool, job.user, addedBytes, job.inputBytes)
    if (overShare !== undefined) {
      await chunks.release(inputsOwner(candidate), { discard: true, skipGrace: true })
      return refused('spool_full', overShare)
    }
    await retainInputs(chunks, job.id, inputs)
    return ok(addedBytes)
  } finally {
    await chunks.release(inputsOwner(candidate))
  }
}

async function applyCommand(
  parts: RequestParts,
  job: Job,
  command: JobRequest,
  operator: string | undefined,
): RequestResult {
  const { loop, watchers } = parts
  // [NAME-8]
  const document = command.verb === 'release' && get(loop.tables, 'jobNotes', job.id)?.document
  const notMember = document && (await parts.users.checkMembership(document))
  if (notMember) return notMember
  const inputs = parseHash(command.change?.inputs ?? '')
  // The state machine rejects a change to any other job, which must not take space.
  const added =
    inputs && job.state.kind === 'open' ? await addInputs(parts, job, inputs, command.nonce) : ok(0)
  if (!added.ok) return added
  const response = await watchers.request(loop, {
    kind: 'verbRequested',
    job: job.id,
    asked: command,
    addedInputBytes: added.value,
    ...(operator !== undefined && { operator }),
  })
  if (response.kind === 'refused') {
    return refused(verbReasons[response.code] ?? 'conflict', response.detail)
  }
  if (response.kind !== 'done') {
    return refused('internal', 'unexpected response from the daemon')
  }
  if (operator !== undefined) logAdminAction(loop, operator, [command.verb, job.id, '--operator'])
  const now = get(loop.tables, 'jobs', job.id) ?? job
  return ok(value({ detail: response.detail, job: shortDetail(parts, now) }))
}

/** Forwards a request about a running task to its host. */
async function taskPiece(
  parts: RequestParts,
  job: Job,
  request: JobRequest,
  { args, isOperator }: IncomingRequest & { readonly isOperator: boolean },
): RequestResult {
  const { self, loop, network, serving } = parts
  const found = runningTask(loop.tables, job, request, { peeked: args.task, isOperator })
  if (!found.ok) {
    // The API has no code for a task that does not run.
    const { reason, detail } = found.refusal
    return refused(reason === 'not_running' ? 'conflict' : reason, detail)
  }
  const { host, tranche, task } = found.value
  const query = { kind: 'look', tranche, task, path: args.path ?? '', offset: args.offset ?? 0 }
  const text = taskRequestPrefix + encode(query)
  try {
    const response =
      host === self.site
        ? await serving.request(self.site, text)
        : await network.request(host, text, { timeoutMs: requestTimeoutMs })
    return parseTaskResponse(response)
  } catch (error) {
    return refused('peer_down', `${host} did not respond: ${messageOf(error)}`)
  }
}

function parseTaskResponse(response: string): Outcome<AskResponse, ApiRefusal> {
  const read = decode(response, { bytesMax: 1024 * 1024 })
  const result = (read.ok ? read.value : {}) as Readonly<Record<string, unknown>>
  if (result['kind'] === 'refused')
    return refused('conflict', String(result['detail']).slice(0, 500))
  if (result['kind'] === 'over')
    return refused('conflict', 'the task has already finished at its host')
  return ok(value(result))
}

async function logPiece(parts: RequestParts, job: Job, args: AskArgs): RequestResult {
  const { task, stream = 'stdout', offset = 0 } = args
  const selected = selectTask(parts.loop.tables, job, task)
  if (!selected.ok) return selected
  const query = { job: job.id, task: selected.value, stream, follow: false, offset }
  const over = isTaskOver(parts.loop.tables, job.id, selected.value)
  const pieces = taskLog(logPartsOf(parts), query, clock.deadline(requestTimeoutMs))
  const { bytes, end } = await firstBytes(pieces)
  return ok({ kind: 'bytes', bytes: toBase64(bytes), end: end && over })
}

async function resultPiece(
  parts: RequestParts,
  job: Job,
  { path, offset, directories }: AskArgs,
): RequestResult {
  const {
    loop: { tables },
    chunks,
  } = parts
  if (path === undefined) {
    return ok(value(await resultList(tables, chunks, job, { directories: directories === 1 })))
  }
  const one = await resultNamed(tables, chunks, job, path)
  if (!one) return refused('not_found', `job ${shownJob(job)} has no result ${path}`)
  const { bytes, end } = await firstBytes(fileBytes(chunks, one, offset ?? 0))
  return ok({ kind: 'bytes', bytes: toBase64(bytes), end })
}

/** Reads as much as fits in one response. `end` is true if the input was exhausted. */
async function firstBytes(
  pieces: AsyncIterable<Uint8Array>,
): Promise<{ readonly bytes: Uint8Array; readonly end: boolean }> {
  const parts: Uint8Array[] = []
  let size = 0
  for await (const piece of pieces) {
    parts.push(piece.subarray(0, bytesMax - size))
    const left = bytesMax - size
    size += Math.min(piece.length, left)
    if (piece.length > left || size === bytesMax) return { bytes: Buffer.concat(parts), end: false }
  }
  return { bytes: Buffer.concat(parts), end: true }
}
