// Serves requests from libdrmaa.so, with one process per DRMAA client session. A request is a line
// of tab-separated fields on standard input; the response is a line that starts with an error
// number. The client side is in session.h.

import { BoundedMap } from '../../../node/system/bounded-map.ts'
import { rangesHave, rangesValues } from '../../../protocol/base/ranges.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { ignoredNotes } from '../../batch/ignored-options.ts'
import { readId, resolveIds } from '../../batch/job-ids.ts'
import { eachTask, findLines, hasEnded, type Line, type LineState } from '../../batch/rows.ts'
import { readBatchScript } from '../../batch/script.ts'
import { submitBatch } from '../../batch/submission.ts'
import { sendJobRequest } from '../batch/job-requests.ts'
import { DrmaaError, drmaaErrors } from './errors.ts'
import { statOf } from './task-end.ts'
import { readTemplate } from './template.ts'

/** Ids of the session's jobs that have not been reaped. */
type Open = Set<string>
/** Ids of jobs that the client has waited for or disposed of. The oldest are evicted. */
type Reaped = Map<string, true>
const reapedMax = 1_000_000

/** A job's tasks by task number. The key is undefined for a non-array job. */
type Tasks = ReadonlyMap<number | undefined, readonly Line[]>
/** Cache of fully finished jobs, because clients wait for array tasks one at a time. */
type FinishedJobs = Map<string, Tasks>
const finishedMax = 1_000
const reportedMax = 1_000

const everyJob = 'DRMAA_JOB_IDS_SESSION_ALL'
const anyJob = 'DRMAA_JOB_IDS_SESSION_ANY'

const states: Readonly<Record<LineState, number>> = {
  waiting: 0x10,
  parked: 0x11,
  held: 0x12,
  running: 0x20,
  returning: 0x20,
  suspended: 0x22,
  done: 0x30,
  failed: 0x40,
  cancelled: 0x40,
  walltime: 0x40,
  memory: 0x40,
  lost: 0x40,
}

const controlErrors = {
  suspend: drmaaErrors.suspend,
  resume: drmaaErrors.resume,
  hold: drmaaErrors.hold,
  release: drmaaErrors.release,
  cancel: drmaaErrors.denied,
} as const

/** @param dialect the syntax of native specifications */
export function drmaaSession(dialect: Dialect): (context: Context) => Promise<number> {
  return async (context) => {
    const [open, reaped, over]: [Open, Reaped, FinishedJobs] = [
      new Set(),
      new BoundedMap(reapedMax),
      new BoundedMap(finishedMax),
    ]
    const reported = new Set<string>()
    for await (const line of linesOf(context)) {
      const [call = '', ...fields] = line.split('\t').map(decoded)
      const request = { dialect, open, reaped, over, reported, call, fields }
      const response = await toResponse(() => handleRequest(context, request))
      await context.terminal.out.write(`${response.map(encoded).join('\t')}\n`)
    }
    return exitCodes.done
  }
}

interface SessionRequest {
  readonly dialect: Dialect
  readonly open: Open
  readonly reaped: Reaped
  readonly over: FinishedJobs
  /** The warnings that this session has already printed. */
  readonly reported: Set<string>
  readonly call: string
  readonly fields: readonly string[]
}

async function toResponse(handle: () => Promise<readonly string[]>): Promise<readonly string[]> {
  try {
    return [String(drmaaErrors.success), ...(await handle())]
  } catch (error) {
    if (error instanceof DrmaaError) return [String(error.number), error.message]
    // The session must survive an unexpected error, or its client loses track of all its jobs.
    if (!(error instanceof CommandFailure)) return [String(drmaaErrors.internal), String(error)]
    const { unreachable, invalidJob, tryLater, denied } = drmaaErrors
    const number =
      error.code === 'unreachable'
        ? unreachable
        : error.code === 'not_found'
          ? invalidJob
          : error.code === 'busy'
            ? tryLater
            : denied
    return [String(number), error.message]
  }
}

async function handleRequest(
  context: Context,
  request: SessionRequest,
): Promise<readonly string[]> {
  const { open, over, call, fields } = request
  const [first = '', ...rest] = fields
  switch (call) {
    case 'hello':
      return [(await context.client().call('GET /v1/info')).site]
    case 'run':
      return run(context, request)
    case 'ps':
      return [String(states[stateOf(await tasksOf(context, over, [first]))])]
    case 'wait':
      return wait(context, request, first).catch((error: unknown) => pollAgain(context, error))
    case 'synchronize':
      return synchronize(context, request, { isLast: first === 'dispose', ids: rest }).catch(
        (error: unknown) => pollAgain(context, error),
      )
    default:
      if (!Object.hasOwn(controlErrors, call)) {
        throw new DrmaaError(drmaaErrors.argument, `unknown call '${call}'`)
      }
      return control(context, open, { verb: call as keyof typeof controlErrors, id: first })
  }
}

/** The library polls until the caller's own timeout, so a request must not block for an outage. */
async function pollAgain(context: Context, error: unknown): Promise<never> {
  if (!(error instanceof CommandFailure && (await context.client().tolerates(error)))) throw error
  throw new DrmaaError(drmaaErrors.timeout, error.message)
}

async function run(
  context: Context,
  { dialect, open, reported, fields }: SessionRequest,
): Promise<readonly string[]> {
  const [tasks = '', cwd = '/', ...pairs] = fields
  const template = readTemplate({ dialect, tasks, cwd, pairs })
  const terminal = { ...context.terminal, cwd, env: template.env }
  const jobContext = { ...context, terminal }
  const { job, directives } = await readBatchScript(
    jobContext,
    dialect,
    template.native,
    template.generated,
  )
  const { inTaskDirectory, dropped } = template
  const [out, error] = [inTaskDirectory(job.streams.out), inTaskDirectory(job.streams.error)]
  const { id } = await submitBatch(jobContext, { ...job, streams: { ...job.streams, out, error } })
  const notes = [
    ...ignoredNotes(directives),
    ...dropped.map(
      (name) => `gridnode: drmaa_v_env: invalid variable '${printable(name)}' is not exported\n`,
    ),
  ]
  for (const note of notes) {
    if (reported.has(note)) continue
    if (reported.size < reportedMax) reported.add(note)
    await terminal.err.write(note)
  }
  const { array } = template.generated.options
  const ids = array ? Array.from(rangesValues(array.tasks), (task) => `${id}_${task}`) : [id]
  for (const one of ids) open.add(one)
  return ids
}

async function wait(
  context: Context,
  request: SessionRequest,
  id: string,
): Promise<readonly string[]> {
  const { open, reaped, over } = request
  if (reaped.has(id)) throw new DrmaaError(drmaaErrors.invalidJob, `job ${id} was already reaped`)
  const ids = id === anyJob ? [...open] : [id]
  if (ids.length === 0) throw new DrmaaError(drmaaErrors.invalidJob, 'the session has no jobs')
  const ended = (await tasksOf(context, over, ids)).find(({ lines }) => lines.every(hasEnded))
  if (!ended) throw new DrmaaError(drmaaErrors.timeout, 'the job has not finished yet')
  const worst = worstOf(ended.lines)
  const stat = await statOf(context, worst)
  reap(request, ended.id)
  return [ended.id, String(stat), ...usageOf(worst)]
}

function reap({ open, reaped }: SessionRequest, id: string): void {
  open.delete(id)
  reaped.set(id, true)
}

async function synchronize(
  context: Context,
  request: SessionRequest,
  { isLast, ids }: { isLast: boolean; ids: readonly string[] },
): Promise<readonly string[]> {
  const { open, over } = request
  const all = ids.includes(everyJob) ? [...open] : ids
  const found = await tasksOf(context, over, all)
  if (!found.every(({ lines }) => lines.every(hasEnded))) {
    throw new DrmaaError(drmaaErrors.timeout, 'not all jobs have finished yet')
  }
  if (isLast) for (const id of all) reap(request, id)
  return []
}

async function control(
  context: Context,
  open: Open,
  { verb, id }: { verb: keyof typeof controlErrors; id: string },
): Promise<readonly string[]> {
  const ids = id === everyJob ? [...open] : [id]
  const resolved = await resolveIds(context, ids)
  for (const one of ids) {
    const named = resolved.get(one)
    if (!named) throw new DrmaaError(drmaaErrors.invalidJob, `job ${one} not found`)
    try {
      await sendJobRequest(context, named, verb)
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error
      if (error.code === 'unreachable' || error.code === 'not_found') throw error
      // When all jobs are addressed, some may have finished already.
      if (id !== everyJob) throw new DrmaaError(controlErrors[verb], error.message)
    }
  }
  return []
}

interface Found {
  readonly id: string
  readonly lines: readonly Line[]
}

/** Resolves each id to its lines with a single query. */
async function tasksOf(
  context: Context,
  over: FinishedJobs,
  ids: readonly string[],
): Promise<readonly Found[]> {
  const requested = ids.map((id) => ({ id, named: readId(id) }))
  const jobs = new Set(
    requested
      .filter(({ named }) => !named || !over.has(named.id))
      .map(({ id, named }) => named?.id ?? id),
  )
  const found =
    jobs.size === 0 ? undefined : await findLines(context, { ids: [...jobs], state: 'all' })
  const byRow = Map.groupBy(eachTask(found?.lines ?? []), ({ row }) => row.job)
  const byJob = new Map<string, Tasks>(over)
  for (const [id, named] of found?.named ?? []) {
    const own = (byRow.get(named.job) ?? []).filter(
      ({ task }) => !named.tasks || task === undefined || rangesHave(named.tasks, task),
    )
    const job = readId(id)!.id
    const tasks = Map.groupBy(own, ({ row, task }) => (row.array ? task : undefined))
    byJob.set(job, tasks)
    if (own.every(hasEnded)) over.set(job, tasks)
  }
  return requested.map(({ id, named }) => {
    const own = named && byJob.get(named.id)
    const task = named?.tasks?.[0]?.[0]
    const selected =
      task === undefined
        ? [...(own?.values() ?? [])].flat()
        : (own?.get(task) ?? own?.get(undefined) ?? [])
    if (selected.length === 0) throw new DrmaaError(drmaaErrors.invalidJob, `job ${id} not found`)
    return { id, lines: selected }
  })
}

/**
 * Returns the line that represents an array: an unfinished task first, then an unsuccessful one.
 */
function worstOf(lines: readonly Line[]): Line {
  return (
    lines.find((line) => !hasEnded(line)) ??
    lines.find(({ state }) => state !== 'done') ??
    lines[0]!
  )
}

function stateOf(found: readonly Found[]): LineState {
  return worstOf(found[0]!.lines).state
}

function usageOf(line: Line): readonly string[] {
  const { startedEpochMs, endedEpochMs, cpuMs, memoryBytesPeak, row, exitCode } = line
  const seconds = (epochMs: number): string => (epochMs / 1_000).toFixed(0)
  const values: readonly (readonly [string, string | undefined])[] = [
    ['submission_time', seconds(row.submittedEpochMs)],
    ['start_time', startedEpochMs === undefined ? undefined : seconds(startedEpochMs)],
    ['end_time', endedEpochMs === undefined ? undefined : seconds(endedEpochMs)],
    ['exit_status', String(exitCode)],
    ['cpu', cpuMs === undefined ? undefined : (cpuMs / 1_000).toFixed(3)],
    ['maxvmem', memoryBytesPeak === undefined ? undefined : String(memoryBytesPeak)],
  ]
  return values.flatMap(([name, value]) => (value === undefined ? [] : `${name}=${value}`))
}

async function* linesOf({ terminal }: Context): AsyncGenerator<string> {
  const { keyboard } = terminal
  if (!keyboard) return
  let text = ''
  const decoder = new TextDecoder()
  const waiting: string[] = []
  let wake = Promise.withResolvers<void>()
  let isClosed = false
  keyboard.onBytes(
    (bytes) => {
      const pieces = (text + decoder.decode(bytes, { stream: true })).split('\n')
      text = pieces.pop()!
      waiting.push(...pieces)
      wake.resolve()
    },
    () => {
      isClosed = true
      wake.resolve()
    },
  )
  while (true) {
    for (let line = waiting.shift(); line !== undefined; line = waiting.shift()) yield line
    if (isClosed) return
    await wake.promise
    wake = Promise.withResolvers()
  }
}

function decoded(field: string): string {
  return field.replaceAll(/%([0-9A-F]{2})/g, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  )
}

function encoded(field: string): string {
  return field.replaceAll(
    /[\u0000-\u001f%]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  )
}
