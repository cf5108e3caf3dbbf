// Carries out requests about jobs, of their owners or of operators: at this site, or at the job's
// home over the members' connections. The home checks the owner's signature itself, and takes the
// request only from the site that it names [ASK-1].
//
// Invariants: a user who may not ask gets the same answer as if the job did not exist [ASK-3].
// Size, rate and time of questions and answers are bounded.

import { toBase64 } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import {
  compareBytes,
  parseHash,
  parseSiteName,
  type JobId,
  type SiteName,
} from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { parseRanges, rangesHave } from '../../protocol/base/ranges.ts'
import { record, shaped, text } from '../../protocol/base/shape.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { noMemberText } from '../../protocol/machine/links/directory.ts'
import { isThere, type Knowing } from '../../protocol/machine/links/reach.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import {
  isVerb,
  readRequest,
  requestBytesMax,
  type JobRequest,
} from '../../protocol/rules/jobs/request.ts'
import { keepInputs } from '../home/home-work.ts'
import { taskMark } from '../host/task-access.ts'
import type { AskArgs, AskBody, AskResponse } from '../http/api/requests.ts'
import { argsShape, listMax } from '../http/job-request-schema.ts'
import { apiStatus, refused, type ApiReason, type ApiRefusal, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { requestReasons } from '../loop/refusals.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { Network } from '../net/interface.ts'
import { openRate } from '../net/rate.ts'
import { askMark, type Serving } from '../serving.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Users } from '../users/users.ts'
import { withFailures } from '../views/jobs/failures.ts'
import { resultList, resultNamed } from '../views/jobs/job-results.ts'
import { fileBytes, taskLog, type LogParts } from '../views/jobs/job-streams.ts'
import { jobDetail, jobSummary, whyAnswer } from '../views/jobs/job-view.ts'
import { isOwn } from '../views/jobs/visibility.ts'
import { noteAct } from './admin-log.ts'

export interface RequestParts {
  readonly self: Knowing['self']
  readonly loop: Loop
  readonly chunks: ChunkStore
  readonly network: Pick<Network, 'request' | 'peersUp'>
  readonly serving: Pick<Serving, 'request'>
  readonly watchers: Watchers
  readonly people: Pick<Users, 'answer' | 'nearlySpentFor' | 'whyNotInProject'>
  /** Names by public keys in hexadecimal: theirs is every job of this site. */
  operators(): ReadonlyMap<string, string>
}

type Asked = Reply<AskResponse>

export interface JobRequests {
  /** From the local API. `isAdmin`: the user may open the administrator's socket. */
  ask(body: AskBody, isAdmin: boolean): Asked
  /** From another site; a text each way. */
  answer(from: SiteName, question: string): Promise<string>
  /** Whether the config names this user key under `[operators]`. */
  isOperator(key: string): boolean
}

const bytesMax = 256 * 1024
const scriptCharactersMax = 64 * 1024
const askTimeoutMs = 30_000
const peekTimeoutMs = 10_000
const locateTimeoutMs = 5_000
const locateAtOnce = 8
const locateMax = 256
/** Fewer, because each of them needs a new connection. */
const locateFarMax = 32
const asksPerMinute = 1_200
const questionBytesMax = 2 * requestBytesMax

/** Where the output of tasks is read: here, or at their host. */
export function logPartsOf({
  self,
  loop,
  chunks,
  serving,
  network,
}: Pick<RequestParts, 'self' | 'loop' | 'chunks' | 'serving' | 'network'>): LogParts {
  return {
    tables: loop.tables,
    site: self.site,
    store: chunks,
    peekLocal: (_, request) => serving.request(self.site, request),
    peekRemote: ({ host }, request, stop) =>
      network.request(host, request, { timeoutMs: peekTimeoutMs, signal: stop }),
  }
}

export function jobRequests(parts: RequestParts): JobRequests {
  const { self } = parts
  const rate = openRate(asksPerMinute, limits.sitesMax)
  return {
    isOperator: (key) => parts.operators().has(key),

    async ask({ site, note, args }, isAdmin) {
      if (site === self.site) return answerHere(parts, { note, args, from: self.site, isAdmin })
      if (site === '') return locate(parts, note)
      const to = parseSiteName(site)
      if (!to || !get(parts.loop.tables, 'members', to)) {
        return refused('not_found', noMemberText(viewOf(parts.loop.tables), site))
      }
      if (!isThereNow(parts, to)) {
        return refused('peer_down', `${to} is not connected now; try again later`)
      }
      const answer = await passOn(parts, to, { note, args }, askTimeoutMs)
      // `unproven` would make the command prove its login here, which the other site ignores.
      return answer.ok || answer.refusal.reason !== 'unproven'
        ? answer
        : refused(
            'no_proof',
            `${to} does not know your key; an SSH key that it knows can vouch ` +
              `for it: gridnode account claim @${to} --ssh FILE`,
          )
    },

    async answer(from, question) {
      if (!rate.allow(from)) return JSON.stringify(refused('busy', 'too many requests; slow down'))
      const answered = await answerHere(parts, { ...readQuestion(question), from })
      return JSON.stringify(answered)
    },
  }
}

function readQuestion(question: string): { note: string; args: AskArgs } {
  const shape = record({ note: text({ bytesMax: requestBytesMax }), args: argsShape })
  try {
    if (question.length > questionBytesMax) return { note: '', args: {} }
    const read = shaped(shape, JSON.parse(question.slice(askMark.length)))
    return read.ok ? read.value : { note: '', args: {} }
  } catch {
    return { note: '', args: {} }
  }
}

async function passOn(
  parts: RequestParts,
  to: SiteName,
  question: { note: string; args: AskArgs },
  timeoutMs: number,
): Asked {
  try {
    const text = askMark + JSON.stringify(question)
    const answer: unknown = JSON.parse(await parts.network.request(to, text, { timeoutMs }))
    return readAnswer(to, answer)
  } catch (error) {
    return refused('peer_down', `${to} did not answer: ${messageOf(error)}`)
  }
}

/** Checks the answer of another site like any input. */
function readAnswer(from: SiteName, answer: unknown): Outcome<AskResponse, ApiRefusal> {
  const said = (answer ?? {}) as {
    ok?: unknown
    value?: AskResponse
    refusal?: { reason?: unknown; detail?: unknown }
  }
  if (said.ok === true && said.value?.kind === 'value') return ok(said.value)
  if (said.ok === true && said.value?.kind === 'bytes') return ok(said.value)
  const { reason, detail } = said.refusal ?? {}
  const isKnown = typeof reason === 'string' && Object.hasOwn(apiStatus, reason)
  if (!isKnown || typeof detail !== 'string') return refused('peer_down', `${from} gave no answer`)
  return refused(reason as ApiReason, detail.slice(0, 1_000))
}

function isThereNow({ self, loop }: RequestParts, site: SiteName): boolean {
  return isThere({ view: viewOf(loop.tables), self, now: clock.now() }, site)
}

/**
 * Asks members, a few at a time, linked ones first. Only the home says yes, and only to the owner.
 */
async function locate(parts: RequestParts, note: string): Asked {
  const here = await answerHere(parts, { note, args: {}, from: parts.self.site })
  if (here.ok || here.refusal.reason !== 'not_found') return here
  const members = [...(parts.loop.tables.get('members')?.keys() ?? [])] as SiteName[]
  const others = members.filter((site) => site !== parts.self.site)
  const up = parts.network.peersUp()
  const far: SiteName[] = []
  for (const site of others) {
    if (far.length === locateFarMax) break
    if (!up.includes(site) && isThereNow(parts, site)) far.push(site)
  }
  const sites = [...up.slice(0, locateMax), ...far]
  let found: AskResponse | undefined
  const next = async (): Promise<void> => {
    for (let site = sites.shift(); site && !found; site = sites.shift()) {
      const answer = await passOn(parts, site, { note, args: {} }, locateTimeoutMs)
      if (answer.ok) found = answer.value
    }
  }
  const asked = sites.length
  await Promise.all(Array.from({ length: locateAtOnce }, next))
  if (found) return ok(found)
  const away = asked < others.length ? `; ${others.length - asked} others were not asked` : ''
  return refused(
    'not_found',
    `no job of yours by that id is here or at the ${asked} sites that ` +
      `were asked${away}. With JOB@SITE its home is asked directly`,
  )
}

interface Question {
  readonly note: string
  readonly args: AskArgs
  readonly from: SiteName
  readonly isAdmin?: boolean
}

async function answerHere(parts: RequestParts, question: Question): Asked {
  const { tables } = parts.loop
  const { site } = parts.self
  const read = readRequest(question.note, { site, from: question.from, nowMs: clock.now() })
  if (!read.ok) return refused(requestReasons[read.refusal.reason], read.refusal.detail)
  const request = read.value
  const operator = operatorOf(parts, request, question.isAdmin === true)
  if (!operator.ok) return operator
  if (request.verb === 'account' || request.verb === 'claim') {
    const said = await parts.people.answer(request, question.isAdmin === true)
    return said.ok ? ok(value(said.value)) : said
  }
  if (request.verb === 'list') return ok(value(listOf(parts, request, question.args)))
  const job = jobFor(parts, request, operator.value !== undefined)
  if (!job.ok) {
    const isSilent = operator.value === undefined && parts.operators().has(request.key)
    return isSilent ? refused('not_found', `${job.refusal.detail}; is --operator meant?`) : job
  }
  if (isVerb(request.verb)) return act(parts, job.value, request, operator.value)
  switch (request.verb) {
    case 'locate':
      return ok(value({ site, job: job.value.id }))
    case 'status':
      return ok(
        value(
          await withFailures(
            { tables, chunks: parts.chunks },
            shortDetail(parts, job.value, request.tasks),
          ),
        ),
      )
    case 'why':
      return ok(value(whyAnswer(tables, job.value)))
    case 'peek':
    case 'exec':
      return taskPiece(parts, job.value, request, question)
    case 'logs':
      return logPiece(parts, job.value, question.args)
    default:
      return resultPiece(parts, job.value, question.args)
  }
}

/**
 * The name of the operator who asks; undefined for an owner. To change anything an operator has to
 * say so. A user who is no operator is told that, whatever jobs there are.
 */
function operatorOf(
  { self, operators }: RequestParts,
  { verb, operator, key, user }: JobRequest,
  isAdmin: boolean,
): Outcome<string | undefined, ApiRefusal> {
  if (operator !== 1) return ok(isVerb(verb) ? undefined : operators().get(key))
  const name = operators().get(key) ?? (isAdmin ? user : undefined)
  if (name !== undefined) return ok(name)
  return refused(
    'not_admin',
    `${user} is no operator of ${self.site}; its administrator can ` +
      `name the user key there, under [operators] of the config: ${user} = "${key}"`,
  )
}

function value(of: unknown): AskResponse {
  return { kind: 'value', value: of }
}

/** Shortens a long script, because the answer has a bounded size. */
function shortDetail({ loop: { tables }, people }: RequestParts, job: Job, tasks?: string) {
  const only = tasks === undefined ? undefined : parseRanges(tasks, { last: limits.taskNumberMax })
  const detail = jobDetail(tables, job, only)
  return {
    ...detail,
    script: detail.script.slice(0, scriptCharactersMax),
    ...people.nearlySpentFor(job),
  }
}

/** [ASK-3] Looks among the user's own jobs only. */
function jobFor(
  { loop: { tables } }: RequestParts,
  { job: word, key }: JobRequest,
  isOperator: boolean,
): Outcome<Job, ApiRefusal> {
  // Any member may ask with any key, so the jobs are searched without sorting them.
  const mine: Job[] = []
  for (const id of tables.get('jobs')?.keys() ?? []) {
    if (word === '' || !id.startsWith(word)) continue
    if (!isOperator && !isOwn(tables, id, key)) continue
    mine.push(get(tables, 'jobs', id)!)
  }
  const [only] = mine
  if (mine.length > 1) {
    return refused('ambiguous', `${mine.length} jobs begin with ${word}; add digits`)
  }
  return only ? ok(only) : refused('not_found', `no job ${word} that you may ask for is known here`)
}

function listOf(
  { loop: { tables } }: RequestParts,
  { key }: JobRequest,
  { state = 'all', limit }: AskArgs,
) {
  return [...(tables.get('jobs')?.keys() ?? [])]
    .filter((id) => isOwn(tables, id, key))
    .map((id) => get(tables, 'jobs', id)!)
    .filter((job) => state === 'all' || (job.state.kind === 'ended') === (state === 'ended'))
    .sort((a, b) => b.submittedEpochMs - a.submittedEpochMs || compareBytes(a.id, b.id))
    .slice(0, limit ?? listMax)
    .map((job) => jobSummary(tables, job))
}

const verbReasons: Readonly<Record<string, ApiReason>> = {
  not_found: 'not_found',
  busy: 'busy',
  malformed: 'malformed',
}

async function act(
  parts: RequestParts,
  job: Job,
  asked: JobRequest,
  operator: string | undefined,
): Asked {
  const { loop, watchers, chunks } = parts
  // [NAME-8]
  const document = asked.verb === 'release' && get(loop.tables, 'jobNotes', job.id)?.document
  const notMember = document && (await parts.people.whyNotInProject(document))
  if (notMember) return notMember
  const inputs = parseHash(asked.change?.inputs ?? '')
  if (inputs && (await keepInputs(chunks, job.id, inputs)) > 0) {
    return refused('conflict', 'some of the inputs are not here; send them first')
  }
  const answer = await watchers.ask((request) =>
    loop.push({
      kind: 'verbRequested',
      request,
      job: job.id,
      asked,
      ...(operator !== undefined && { operator }),
    }),
  )
  if (answer.kind === 'refused') {
    return refused(verbReasons[answer.code] ?? 'conflict', answer.detail)
  }
  if (answer.kind !== 'done') {
    return refused('internal', 'the node gave an answer that does not fit')
  }
  if (operator !== undefined) noteAct(loop, operator, [asked.verb, job.id, '--operator'])
  const now = get(loop.tables, 'jobs', job.id) ?? job
  return ok(value({ detail: answer.detail, job: shortDetail(parts, now) }))
}

/** Passes a question about a running task to its host. */
async function taskPiece(
  parts: RequestParts,
  job: Job,
  request: JobRequest,
  { note, args }: Question,
): Asked {
  const { self, loop, network, serving } = parts
  const { exec } = request
  const meant = taskMeant(loop.tables, job, exec?.task ?? args.task)
  if (!meant.ok) return meant
  const number = meant.value
  const task = get(loop.tables, 'homeTasks', taskKey(job.id, number))
  if (!task || task.state !== 'running') {
    const state = task?.state ?? 'waiting'
    return refused('conflict', `task ${number} of job ${job.id} does not run now: it is ${state}`)
  }
  const offset = args.offset ?? 0
  const asked =
    request.verb === 'exec'
      ? { kind: 'exec', tranche: task.tranche, task: number, note, offset }
      : { kind: 'look', tranche: task.tranche, task: number, path: args.path ?? '', offset }
  const text = taskMark + encode(asked)
  try {
    const answer =
      task.host === self.site
        ? await serving.request(self.site, text)
        : await network.request(task.host, text, { timeoutMs: askTimeoutMs })
    return readTaskAnswer(answer)
  } catch (error) {
    return refused('peer_down', `${task.host} did not answer: ${messageOf(error)}`)
  }
}

function readTaskAnswer(answer: string): Outcome<AskResponse, ApiRefusal> {
  const read = decode(answer, { bytesMax: 1024 * 1024 })
  const said = (read.ok ? read.value : {}) as Readonly<Record<string, unknown>>
  if (said['kind'] === 'refused') return refused('conflict', String(said['detail']).slice(0, 500))
  if (said['kind'] === 'over') return refused('conflict', 'the task has ended at its host')
  return ok(value(said))
}

async function logPiece(parts: RequestParts, job: Job, args: AskArgs): Asked {
  const { task, stream = 'stdout', offset = 0 } = args
  const meant = taskMeant(parts.loop.tables, job, task)
  if (!meant.ok) return meant
  const asked = { job: job.id, task: meant.value, stream, follow: false, offset }
  const over = isTaskOver(parts, job.id, meant.value)
  const pieces = taskLog(logPartsOf(parts), asked, clock.deadline(askTimeoutMs))
  const { bytes, end } = await firstBytes(pieces)
  return ok({ kind: 'bytes', bytes: toBase64(bytes), end: end && over })
}

/** The task of this number, or the only one. */
export function taskMeant(
  tables: Tables,
  { id, total }: Job,
  task: number | undefined,
): Outcome<number, ApiRefusal> {
  const said = get(tables, 'jobNotes', id)?.document.tasks ?? ''
  const tasks = parseRanges(said, { last: limits.taskNumberMax }) ?? []
  if (task === undefined) {
    return total === 1
      ? ok(tasks[0]?.[0] ?? 0)
      : refused('malformed', `job ${id} is an array of ${total} tasks; say which with --task N`)
  }
  return rangesHave(tasks, task)
    ? ok(task)
    : refused('malformed', `job ${id} has no task ${task}, only ${said.slice(0, 80)}`)
}

function isTaskOver({ loop: { tables } }: RequestParts, id: JobId, task: number): boolean {
  const job = get(tables, 'jobs', id)
  const key = `${id}/${String(task).padStart(9, '0')}`
  const state = get(tables, 'homeTasks', key)?.state ?? ''
  return job?.state.kind === 'ended' || ['done', 'failed', 'cancelled'].includes(state)
}

async function resultPiece(
  parts: RequestParts,
  job: Job,
  { path, offset, directories }: AskArgs,
): Asked {
  const {
    loop: { tables },
    chunks,
  } = parts
  if (path === undefined) {
    return ok(value(await resultList(tables, chunks, job, { directories: directories === 1 })))
  }
  const one = await resultNamed(tables, chunks, job, path)
  if (!one) return refused('not_found', `job ${job.id} has no result ${path}`)
  const { bytes, end } = await firstBytes(fileBytes(chunks, one, offset ?? 0))
  return ok({ kind: 'bytes', bytes: toBase64(bytes), end })
}

/** Reads as much as fits into one answer, and tells whether that was all. */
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
