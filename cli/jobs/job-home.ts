// Accesses a job at its home, which is either the local site or a remote site reached through the
// local daemon. Local jobs are read with plain API requests. Each request to a remote home is
// signed by the job's owner, and is valid only for that home and only when relayed by this site.

import {
  type JobDetail,
  type JobSummary,
  type ResultFile,
  type SignedRequest,
  type WhyResponse,
} from '../../protocol/api/jobs.ts'
import type {
  AskArgs,
  AskBody,
  AskResponse,
  AskValues,
  Located,
} from '../../protocol/api/requests.ts'
import type { QueryOf, RouteArgs } from '../../protocol/api/route-request.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { fromBase64, toHex } from '../../protocol/base/crypto.ts'
import { parseJobNumber, taskWithNumber } from '../../protocol/base/decimal-id.ts'
import { seal } from '../../protocol/base/envelope.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { isJobAction, signRequest, type JobRequest } from '../../protocol/rules/jobs/request.ts'
import type { Client } from '../base/client.ts'
import type { Context } from '../base/command.ts'
import { ConnectionLost } from '../base/exchange.ts'
import {
  CommandFailure,
  exitCodes,
  failure,
  hasCode,
  isUnreachable,
  usageFailure,
} from '../base/failure.ts'
import { hasNativeJobs } from '../base/state-directory.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { jobName, type JobName } from './job-name.ts'

/** Read access to a job, whether its home is local or remote. */
export interface JobReader {
  /** `tasks` selects the task rows to return, as ranges. */
  status(tasks?: string): Promise<JobDetail>
  why(): Promise<WhyResponse>
  /** Includes empty directories. */
  results(): Promise<readonly ResultFile[]>
  /** `path` is as returned by `results`. */
  resultFile(path: string, signal?: AbortSignal): AsyncIterable<Uint8Array>
  /** Fetches several small files in the format of chunk-bundle.ts. Only for local jobs. */
  smallFiles?(paths: readonly string[], signal: AbortSignal): Promise<Uint8Array>
  /** [ARCHIVE-6] Reports that all results are stored. Only for local jobs. */
  confirmFetch?(): Promise<void>
  log(request: LogRequest, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

export interface LogRequest {
  readonly task: number
  readonly stream: 'stdout' | 'stderr'
  /** Keeps reading until the task finishes. */
  readonly follow: boolean
}

export interface JobHome extends JobReader {
  readonly name: JobName
  /** The full job id. */
  readonly job: string
  /** The id for messages and suggested commands. */
  readonly label: string
  /** '' for the local site. */
  readonly site: string
  readonly detail: JobDetail
}

/** The parameters of a request, other than its verb and job. */
export type RequestParams = Partial<
  Pick<
    JobRequest,
    'tasks' | 'signal' | 'sites' | 'children' | 'change' | 'assignments' | 'exec' | 'keys' | 'claim'
  >
>

const followMs = 1_000
const outageMsMin = 60_000
/** A note is valid for ten minutes, so this covers the longest outage that a command waits for. */
const renewalsMax = 3

/**
 * Locates the home of a job and fetches the job's status from it.
 *
 * @param isOperator sends the request as an operator of the job's home
 * @throws the daemon's error if the job is unknown or belongs to another user
 */
export async function homeOf(
  context: Context,
  jobArg: string | undefined,
  isOperator = false,
): Promise<JobHome> {
  const name = jobName(jobArg)
  const client = context.client()
  const isHere = name.site === undefined || name.site === (await client.call('GET /v1/info')).site
  const here = isHere ? await unlessUnknown(localJob(client, name.id).status()) : undefined
  const task = here && (await nativeTask(context, name, here))
  if (task) return task
  if (here && !(here instanceof CommandFailure)) {
    return { ...localJob(client, here.job), ...foundJob(name, here), site: '' }
  }
  const { site, job: id } = here
    ? await located(context, name.id, here)
    : { site: name.site!, job: name.id }
  const detail = await remoteJob(context, { site, job: id, isOperator }).status()
  const reader = remoteJob(context, { site, job: detail.job, isOperator })
  return { ...reader, ...foundJob(name, detail), site }
}

/** [JOB-20] Returns the array task that has this ID in the home's scheduler, unless it is a number. */
async function nativeTask(
  context: Context,
  name: JobName,
  here: JobDetail | CommandFailure,
): Promise<JobHome | undefined> {
  const id = parseJobNumber(name.id)
  const other = here instanceof CommandFailure ? undefined : here
  const isPrefix = other?.job.startsWith(name.id) && other.number !== id
  if (id === undefined || name.tasks !== undefined || (other && !isPrefix)) return undefined
  const client = context.client()
  const found = await client
    .call('GET /v1/native-jobs/task', { query: { id } })
    .catch((error: unknown) => {
      // A token may not use the route.
      if (error instanceof CommandFailure && !isUnreachable(error)) return undefined
      throw error
    })
  if (!found) return undefined
  const reader = localJob(client, found.job)
  const detail = await reader.status()
  if (other) {
    const task = `${jobLabel(detail)}[${found.task}]`
    throw failure('ambiguous', `job id ${id} is ambiguous; specify ${task} or ${other.job}`)
  }
  const named = { ...name, id: found.job, tasks: String(found.task) }
  return { ...reader, name: named, job: found.job, label: jobLabel(detail), detail, site: '' }
}

/** [JOB-20] The number of an array task selects only that task. */
function foundJob(name: JobName, detail: JobDetail): Omit<JobHome, keyof JobReader | 'site'> {
  const found = { name, job: detail.job, label: jobLabel(detail), detail }
  const numbered = { ...detail, taskIndices: detail.taskNumbers }
  const task = taskWithNumber(numbered, parseJobNumber(name.id) ?? 0)
  if (task === undefined) return found
  if (name.tasks === undefined) return { ...found, name: { ...name, tasks: String(task) } }
  throw usageFailure(`${name.id} is task ${task} of job ${found.label}, and has no tasks itself`)
}

/**
 * Returns the response, or the error if the daemon does not know the job. Throws any other error.
 */
async function unlessUnknown<T>(response: Promise<T>): Promise<T | CommandFailure> {
  try {
    return await response
  } catch (error) {
    if (hasCode(error, 'not_found')) return error
    throw error
  }
}

async function located(context: Context, id: string, here: CommandFailure): Promise<Located> {
  // Other sites are searched only by id prefix.
  if (id.length < 4) throw here
  try {
    return await requestValue(context, { site: '', verb: 'locate', job: id })
  } catch (error) {
    // If there is no other site or none knows the job, the local daemon's error is more
    // informative.
    const isUnknown = error instanceof CommandFailure && error.exitCode === exitCodes.failed
    throw isUnknown && error.code !== 'not_found' ? error : here
  }
}

interface HomeRequest {
  readonly site: string
  readonly verb: JobRequest['verb']
  readonly job: string
  readonly params?: RequestParams
  readonly args?: AskArgs
  /** Repeating a control request with the same nonce has no effect. */
  readonly nonce?: string
  readonly isOperator?: boolean
}

/** Signs a request for `home`. `via` is the site that this command connects to. */
export async function signForHome(
  context: Context,
  request: HomeRequest,
): Promise<{ readonly note: string; readonly home: string; readonly via: string }> {
  const client = context.client()
  const { name: user, signer } = openUser(context.terminal)
  const { site: via } = await client.call('GET /v1/info')
  const home = request.site === '' && request.verb !== 'locate' ? via : request.site
  const note = signRequest(
    {
      verb: request.verb,
      job: request.job,
      user,
      key: toHex(signer.key.publicKey),
      home,
      via: via as SiteName,
      at: context.terminal.nowEpochMs(),
      nonce: request.nonce ?? freshNonce(),
      ...request.params,
      ...(request.isOperator && { operator: 1 }),
    },
    signer,
  )
  return { note, home, via }
}

/** Signs and sends a request. Throws if it is rejected. */
async function sendSigned(context: Context, request: HomeRequest): Promise<AskResponse> {
  // A renewed note keeps its nonce, because the first one may have taken effect.
  const nonce = request.nonce ?? freshNonce()
  for (let renewals = 0; ; renewals++) {
    const startEpochMs = context.terminal.nowEpochMs()
    const { note, home } = await signForHome(context, { ...request, nonce })
    const body: AskBody = { site: home, note, args: request.args ?? {} }
    try {
      return await context.client().call('POST /v1/ask', { body })
    } catch (error) {
      // The note may have expired during an outage. A wrong clock is refused at once.
      const hasWaited = context.terminal.nowEpochMs() - startEpochMs > outageMsMin
      if (!hasWaited || !hasCode(error, 'conflict') || renewals === renewalsMax) throw error
    }
  }
}

export async function requestValue<Verb extends keyof AskValues>(
  context: Context,
  request: HomeRequest & { readonly verb: Verb },
): Promise<AskValues[Verb]> {
  const response = await sendSigned(context, request)
  if (response.kind !== 'value') throw malformed(request.site)
  if (request.site === '' && isJobAction(request.verb) && hasNativeJobs(context.terminal)) {
    // [NATIVE-3] The agent repeats this if it fails.
    const { executeCommands } = await import('./native/owner-scheduler.ts')
    await executeCommands(context).catch(() => undefined)
  }
  return response.value as AskValues[Verb]
}

function malformed(site: string): CommandFailure {
  return failure('malformed', `unexpected response from ${site}`)
}

/** Reads a file or directory of a running task. */
export async function requestFromTask(
  context: Context,
  home: Pick<JobHome, 'job' | 'site'>,
  request: { readonly verb: 'peek'; readonly args: AskArgs },
): Promise<AskValues['peek']> {
  return requestValue(context, { site: home.site, job: home.job, ...request })
}

/** Lists the user's jobs at a remote home. */
export async function remoteJobs(
  context: Context,
  site: string,
  args: AskArgs,
): Promise<AskValues['list']> {
  const jobs = await requestValue(context, { site, verb: 'list', job: '', args })
  return jobs.map((job) => withHome(job, site))
}

/** Qualifies the number of a job that `site` has described. */
export function withHome<Job extends JobSummary>(job: Job, site: string): Job {
  return site === '' || job.number === undefined ? job : { ...job, home: site }
}

/** Returns a reader for a local job. `id` may be a prefix. */
export function localJob(client: Client, id: string): JobReader {
  return {
    status: (tasks) => client.call('GET /v1/jobs/:id', { id, query: { tasks } }),
    why: () => client.call('GET /v1/jobs/:id/why', { id }),
    results: () => client.call('GET /v1/jobs/:id/results', { id, query: { directories: 1 } }),
    resultFile: (path, signal) =>
      client.bytes('GET /v1/jobs/:id/results/file', { id, query: { path }, signal }),
    smallFiles: (paths, signal) =>
      client.callForBytes('POST /v1/jobs/:id/results/files', { id, body: { paths }, signal }),
    confirmFetch: () => client.call('PUT /v1/jobs/:id/fetched', { id, body: {} }),
    log({ task, stream, follow }, signal) {
      const args = { id, query: { task, stream, follow: follow ? 1 : 0 }, signal } as const
      return client.remote || follow
        ? resumedLog(client, args)
        : client.bytes('GET /v1/jobs/:id/log', args)
    },
  }
}

/** Reads a task's output, and continues at the same byte after a broken connection [GATE-5]. */
async function* resumedLog(
  client: Client,
  { id, query, signal }: RouteArgs<'GET /v1/jobs/:id/log'> & { signal: AbortSignal | undefined },
): AsyncIterable<Uint8Array> {
  const { resumed } = await import('../base/resume.ts')
  let position: QueryOf<'GET /v1/jobs/:id/log/lines'> | undefined
  const read = async function* (): AsyncIterable<Uint8Array> {
    const lines = client.lines('GET /v1/jobs/:id/log/lines', {
      id,
      query: { ...query, ...position },
      signal,
    })
    for await (const line of lines) {
      if (line.kind === 'end') return
      position = { tranche: line.tranche || undefined, offset: line.next }
      yield Buffer.from(line.bytes, 'base64')
    }
    throw new ConnectionLost()
  }
  yield* resumed(read, () => !signal?.aborted)
}

/** Returns a reader for a job with a remote home. */
function remoteJob(
  context: Context,
  at: { readonly site: string; readonly job: string; readonly isOperator: boolean },
): JobReader {
  const query = <Verb extends 'status' | 'why' | 'fetch'>(
    verb: Verb,
    more: Pick<HomeRequest, 'params' | 'args'> = {},
  ): Promise<AskValues[Verb]> => requestValue(context, { ...at, verb, ...more })
  return {
    status: async (tasks) =>
      withHome(await query('status', tasks === undefined ? {} : { params: { tasks } }), at.site),
    why: () => query('why'),
    results: () => query('fetch', { args: { directories: 1 } }),
    resultFile: (path, signal) =>
      chunksOf(context, { ...at, verb: 'fetch', args: { path } }, { follow: true, signal }),
    log: ({ task, stream, follow }, signal) =>
      chunksOf(context, { ...at, verb: 'logs', args: { task, stream } }, { follow, signal }),
  }
}

/**
 * Reads data in chunks. With `follow`, it polls after an empty response until the home reports the
 * end.
 */
async function* chunksOf(
  context: Context,
  request: HomeRequest,
  { follow, signal }: { readonly follow: boolean; readonly signal: AbortSignal | undefined },
): AsyncIterable<Uint8Array> {
  let offset = 0
  for (;;) {
    signal?.throwIfAborted()
    const response = await sendSigned(context, { ...request, args: { ...request.args, offset } })
    const bytes = response.kind === 'bytes' ? fromBase64(response.bytes) : undefined
    if (response.kind !== 'bytes' || !bytes) throw malformed(request.site)
    offset += bytes.length
    if (bytes.length > 0) yield bytes
    if (response.end || (bytes.length === 0 && !follow)) return
    if (bytes.length === 0) await context.terminal.sleep(followMs, signal)
  }
}

/** Cancels an entire job of this user at the local site. */
export function cancelOwnJob({ terminal, client }: Context, job: string): Promise<JobDetail> {
  const request: SignedRequest = { verb: 'cancel', job, at: terminal.nowEpochMs() }
  const { note } = seal('request', unshape(request), openUser(terminal).signer)
  return client().call('POST /v1/jobs/:id/cancel', { id: job, body: note })
}
