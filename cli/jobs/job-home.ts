// A job at its home: this node, or another site of the federation through it. At this node a job is
// read with plain questions. Elsewhere each question is a request that its owner signs, for one
// home and for the way through this node alone.

import type { JobDetail, NodeInfo, ResultFile, WhyResponse } from '../../node/http/api/jobs.ts'
import type {
  AskArgs,
  AskBody,
  AskResponse,
  Located,
  VerbResponse,
} from '../../node/http/api/requests.ts'
import { fromBase64, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signRequest, type JobRequest } from '../../protocol/rules/jobs/request.ts'
import type { Client } from '../base/client.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes, failure } from '../base/failure.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { jobName, type JobName } from './job-name.ts'

/** What can be read of a job, wherever its home is. */
export interface JobReader {
  /** `tasks`: whose rows are wanted, as ranges. */
  status(tasks?: string): Promise<JobDetail>
  why(): Promise<WhyResponse>
  /** `directories`: with the empty ones. A node that does not know them answers `malformed`. */
  results(directories: boolean): Promise<readonly ResultFile[]>
  /** `path` as `results` gave it. */
  resultFile(path: string, signal?: AbortSignal): AsyncIterable<Uint8Array>
  /** Many small ones, as chunk-bundle.ts says; only of a job of this node. */
  smallFiles?(paths: readonly string[], signal: AbortSignal): Promise<Uint8Array>
  log(wanted: LogWanted, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

export interface LogWanted {
  readonly task: number
  readonly stream: 'stdout' | 'stderr'
  /** Until the task has ended. */
  readonly follow: boolean
}

export interface JobHome extends JobReader {
  readonly name: JobName
  /** The whole id. */
  readonly job: string
  /** '' for this node. */
  readonly site: string
  readonly detail: JobDetail
}

/** What a request asks for, beside its verb and its job. */
export type Constraint = Partial<
  Pick<JobRequest, 'tasks' | 'signal' | 'sites' | 'change' | 'exec' | 'keys' | 'claim'>
>

const followMs = 1_000

/**
 * Finds the home of a job, and asks it for the job's state.
 *
 * @param isOperator asks as an operator of the job's home
 * @throws the node's refusal for a job that is unknown or belongs to somebody else
 */
export async function homeOf(
  context: Context,
  word: string | undefined,
  isOperator = false,
): Promise<JobHome> {
  const name = jobName(word)
  const client = context.client()
  const isHere =
    name.site === undefined || name.site === (await client.get<NodeInfo>('/v1/info')).site
  const here = isHere ? await unlessUnknown(jobHere(client, name.id).status()) : undefined
  if (here && !(here instanceof CommandFailure)) {
    return { ...jobHere(client, here.job), name, job: here.job, site: '', detail: here }
  }
  const { site, job: id } = here
    ? await located(context, name.id, here)
    : { site: name.site!, job: name.id }
  const detail = await jobAt(context, { site, job: id, isOperator }).status()
  const { job } = detail
  return { ...jobAt(context, { site, job, isOperator }), name, job, site, detail }
}

/** The answer, or the refusal of a job that the node does not know. Throws any other refusal. */
async function unlessUnknown<T>(answer: Promise<T>): Promise<T | CommandFailure> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof CommandFailure && error.code === 'not_found') return error
    throw error
  }
}

async function located(context: Context, id: string, here: CommandFailure): Promise<Located> {
  try {
    return await valueOf<Located>(context, { site: '', verb: 'locate', job: id })
  } catch (error) {
    // There is no other site, or none knows the job. The node's own refusal says more.
    const isUnknown = error instanceof CommandFailure && error.exitCode === exitCodes.failed
    throw isUnknown && error.code !== 'not_found' ? error : here
  }
}

interface Question {
  readonly site: string
  readonly verb: JobRequest['verb']
  readonly job: string
  readonly wish?: Constraint
  readonly args?: AskArgs
  readonly nonce?: string
  readonly isOperator?: boolean
}

/** Signs and asks; throws the refusal. */
async function ask(context: Context, question: Question): Promise<AskResponse> {
  const client = context.client()
  const { name: user, signer } = openUser(context.terminal)
  const { site: via } = await client.get<NodeInfo>('/v1/info')
  const home = question.site === '' && question.verb !== 'locate' ? via : question.site
  const note = signRequest(
    {
      verb: question.verb,
      job: question.job,
      user,
      key: toHex(signer.key.publicKey),
      home,
      via: via as SiteName,
      at: context.terminal.nowEpochMs(),
      nonce: question.nonce ?? freshNonce(),
      ...question.wish,
      ...(question.isOperator && { operator: 1 }),
    },
    signer,
  )
  const body: AskBody = { site: home, note, args: question.args ?? {} }
  return client.post<AskResponse>('/v1/ask', body)
}

export async function valueOf<T>(context: Context, question: Question): Promise<T> {
  const answer = await ask(context, question)
  if (answer.kind !== 'value') throw malformed(question.site)
  return answer.value as T
}

function malformed(site: string): CommandFailure {
  return failure('malformed', `${site} gave an answer that does not fit; is it another version?`)
}

/** Asks the home of a job to change it. A repeated request with the same nonce does nothing. */
export async function askVerb(
  context: Context,
  home: Pick<JobHome, 'job' | 'site'>,
  constraint: Constraint & {
    readonly verb: JobRequest['verb']
    readonly nonce: string
    readonly isOperator: boolean
  },
): Promise<VerbResponse> {
  const { verb, nonce, isOperator, ...rest } = constraint
  const { job, site } = home
  return valueOf<VerbResponse>(context, { site, verb, job, nonce, isOperator, wish: rest })
}

/** Of a task that runs: its files, or a process beside it. */
export async function askTask<T>(
  context: Context,
  home: Pick<JobHome, 'job' | 'site'>,
  question: { readonly verb: 'peek' | 'exec'; readonly wish?: Constraint; readonly args: AskArgs },
): Promise<T> {
  return valueOf<T>(context, { site: home.site, job: home.job, ...question })
}

/** The jobs of this user whose home is another site. */
export function jobsAt<T>(context: Context, site: string, args: AskArgs): Promise<T> {
  return valueOf<T>(context, { site, verb: 'list', job: '', args })
}

/** A job of this node. `id` may be a prefix. */
export function jobHere(client: Client, id: string): JobReader {
  const path = `/v1/jobs/${id}`
  return {
    status: (tasks) => client.get(path, { tasks }),
    why: () => client.get(`${path}/why`),
    results: (directories) => client.get(`${path}/results`, directories ? { directories: 1 } : {}),
    resultFile: (file, signal) => client.bytes(`${path}/results/file`, { path: file }, signal),
    smallFiles: (paths, signal) => client.postForBytes(`${path}/results/files`, { paths }, signal),
    log: ({ task, stream, follow }, signal) =>
      client.bytes(`${path}/log`, { task, stream, follow: follow ? 1 : 0 }, signal),
  }
}

/** A job of another site. */
function jobAt(
  context: Context,
  at: { readonly site: string; readonly job: string; readonly isOperator: boolean },
): JobReader {
  const look = <T>(verb: 'status' | 'why' | 'fetch', more: Partial<Question> = {}): Promise<T> =>
    valueOf<T>(context, { ...at, verb, ...more })
  return {
    status: (tasks) => look('status', tasks === undefined ? {} : { wish: { tasks } }),
    why: () => look('why'),
    results: (directories) => look('fetch', directories ? { args: { directories: 1 } } : {}),
    resultFile: (path, signal) =>
      piecesOf(context, { ...at, verb: 'fetch', args: { path } }, { follow: true, signal }),
    log: ({ task, stream, follow }, signal) =>
      piecesOf(context, { ...at, verb: 'logs', args: { task, stream } }, { follow, signal }),
  }
}

/** `follow`: goes on after an answer without bytes, until the home says that it was the last. */
async function* piecesOf(
  context: Context,
  question: Question,
  { follow, signal }: { readonly follow: boolean; readonly signal: AbortSignal | undefined },
): AsyncIterable<Uint8Array> {
  let offset = 0
  for (;;) {
    signal?.throwIfAborted()
    const answer = await ask(context, { ...question, args: { ...question.args, offset } })
    const bytes = answer.kind === 'bytes' ? fromBase64(answer.bytes) : undefined
    if (answer.kind !== 'bytes' || !bytes) throw malformed(question.site)
    offset += bytes.length
    if (bytes.length > 0) yield bytes
    if (answer.end || (bytes.length === 0 && !follow)) return
    if (bytes.length === 0) await context.terminal.sleep(followMs, signal)
  }
}
