// Answers libdrmaa.so: one process for each session of a DRMAA client. A question is a line on the
// standard input, with fields between tabs; the answer is a line that begins with an error number.
// session.h has the other end.

import type { NodeInfo } from '../../../node/http/api/jobs.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { ignoredNotes } from '../batch/ignored-options.ts'
import { readId } from '../batch/job-ids.ts'
import { askJob } from '../batch/job-requests.ts'
import type { Dialect } from '../batch/records.ts'
import { eachTask, endedStates, findLines, type Line, type LineState } from '../batch/rows.ts'
import { readBatchScript } from '../batch/script.ts'
import { submitBatch } from '../batch/submission.ts'
import { DrmaaError, drmaaErrors } from './errors.ts'
import { statOf } from './task-end.ts'
import { readTemplate } from './template.ts'

/** The ids of the session's jobs that nobody has waited for yet. */
type Open = Set<string>
/** The ids whose end the client has collected or disposed of. The oldest are forgotten. */
type Reaped = Set<string>
const reapedMax = 1_000_000

/** The tasks of a job by their numbers; that of a single job has none. */
type Tasks = ReadonlyMap<number | undefined, readonly Line[]>
/** Jobs that have ended as a whole. Clients wait for the tasks of an array one by one. */
type Over = Map<string, Tasks>
const overMax = 1_000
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

const verbs = {
  suspend: drmaaErrors.suspend,
  resume: drmaaErrors.resume,
  hold: drmaaErrors.hold,
  release: drmaaErrors.release,
  cancel: drmaaErrors.denied,
} as const

/** @param dialect that of the native specifications */
export function drmaaSession(dialect: Dialect): (context: Context) => Promise<number> {
  return async (context) => {
    const [open, reaped, over]: [Open, Reaped, Over] = [new Set(), new Set(), new Map()]
    const reported = new Set<string>()
    for await (const line of linesOf(context)) {
      const [call = '', ...fields] = line.split('\t').map(decoded)
      const question = { dialect, open, reaped, over, reported, call, fields }
      const answer = await answered(() => answerTo(context, question))
      await context.terminal.out.write(`${answer.map(encoded).join('\t')}\n`)
    }
    return exitCodes.done
  }
}

interface Question {
  readonly dialect: Dialect
  readonly open: Open
  readonly reaped: Reaped
  readonly over: Over
  /** The notes that this session has printed. */
  readonly reported: Set<string>
  readonly call: string
  readonly fields: readonly string[]
}

async function answered(answer: () => Promise<readonly string[]>): Promise<readonly string[]> {
  try {
    return [String(drmaaErrors.success), ...(await answer())]
  } catch (error) {
    if (error instanceof DrmaaError) return [String(error.number), error.message]
    if (!(error instanceof CommandFailure)) throw error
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

async function answerTo(context: Context, question: Question): Promise<readonly string[]> {
  const { open, over, call, fields } = question
  const [first = '', ...rest] = fields
  switch (call) {
    case 'hello':
      return [(await context.client().get<NodeInfo>('/v1/info')).site]
    case 'run':
      return run(context, question)
    case 'ps':
      return [String(states[stateOf(await tasksOf(context, over, [first]))])]
    case 'wait':
      return wait(context, question, first)
    case 'synchronize':
      return synchronize(context, question, { isLast: first === 'dispose', ids: rest })
    default:
      if (!Object.hasOwn(verbs, call)) {
        throw new DrmaaError(drmaaErrors.argument, `there is no call '${call}'`)
      }
      return control(context, open, { verb: call as keyof typeof verbs, id: first })
  }
}

async function run(
  context: Context,
  { dialect, open, reported, fields }: Question,
): Promise<readonly string[]> {
  const [tasks = '', cwd = '/', ...pairs] = fields
  const template = readTemplate({ dialect, tasks, cwd, pairs })
  const terminal = { ...context.terminal, cwd, env: template.env }
  const asked = { ...context, terminal }
  const { job, directives } = await readBatchScript(asked, dialect, template.native, template.made)
  const { inTaskDirectory, dropped } = template
  const [out, error] = [inTaskDirectory(job.streams.out), inTaskDirectory(job.streams.error)]
  const { id } = await submitBatch(asked, { ...job, streams: { ...job.streams, out, error } })
  const notes = [
    ...ignoredNotes(directives),
    ...dropped.map(
      (name) =>
        `gridnode: drmaa_v_env: '${printable(name)}' cannot be a variable, and is not sent\n`,
    ),
  ]
  for (const note of notes) {
    if (reported.has(note)) continue
    if (reported.size < reportedMax) reported.add(note)
    await terminal.err.write(note)
  }
  const { array } = template.made.options
  const ids = array ? Array.from(rangesValues(array.tasks), (task) => `${id}_${task}`) : [id]
  for (const one of ids) open.add(one)
  return ids
}

async function wait(context: Context, question: Question, id: string): Promise<readonly string[]> {
  const { open, reaped, over } = question
  if (reaped.has(id)) throw new DrmaaError(drmaaErrors.invalidJob, `job ${id} was already reaped`)
  const ids = id === anyJob ? [...open] : [id]
  if (ids.length === 0) throw new DrmaaError(drmaaErrors.invalidJob, 'the session has no jobs')
  const ended = (await tasksOf(context, over, ids)).find(({ lines }) =>
    lines.every(({ state }) => endedStates.has(state)),
  )
  if (!ended) throw new DrmaaError(drmaaErrors.timeout, 'it has not ended yet')
  const worst = worstOf(ended.lines)
  const stat = await statOf(context, worst)
  reap(question, ended.id)
  return [ended.id, String(stat), ...usageOf(worst)]
}

function reap({ open, reaped }: Question, id: string): void {
  open.delete(id)
  reaped.add(id)
  if (reaped.size > reapedMax) reaped.delete(reaped.values().next().value!)
}

async function synchronize(
  context: Context,
  question: Question,
  { isLast, ids }: { isLast: boolean; ids: readonly string[] },
): Promise<readonly string[]> {
  const { open, over } = question
  const all = ids.includes(everyJob) ? [...open] : ids
  const found = await tasksOf(context, over, all)
  if (!found.every(({ lines }) => lines.every(({ state }) => endedStates.has(state)))) {
    throw new DrmaaError(drmaaErrors.timeout, 'they have not all ended yet')
  }
  if (isLast) for (const id of all) reap(question, id)
  return []
}

async function control(
  context: Context,
  open: Open,
  { verb, id }: { verb: keyof typeof verbs; id: string },
): Promise<readonly string[]> {
  for (const one of id === everyJob ? [...open] : [id]) {
    const named = readId(one)
    if (!named) throw new DrmaaError(drmaaErrors.invalidJob, `there is no job ${one}`)
    try {
      await askJob(context, named, verb)
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error
      if (error.code === 'unreachable' || error.code === 'not_found') throw error
      // Some of all jobs may have ended already.
      if (id !== everyJob) throw new DrmaaError(verbs[verb], error.message)
    }
  }
  return []
}

interface Found {
  readonly id: string
  readonly lines: readonly Line[]
}

/** What each id stands for, asked for in one question. */
async function tasksOf(
  context: Context,
  over: Over,
  ids: readonly string[],
): Promise<readonly Found[]> {
  const wanted = ids.map((id) => ({ id, named: readId(id) }))
  const jobs = new Set(
    wanted
      .filter(({ named }) => !named || !over.has(named.job))
      .map(({ id }) => id.replace(/[_.[].*$/, '')),
  )
  const lines =
    jobs.size === 0
      ? []
      : eachTask((await findLines(context, { ids: [...jobs], state: 'all' })).lines)
  const byJob = new Map<string, Tasks>(over)
  for (const [job, own] of Map.groupBy(lines, ({ row }) => row.job)) {
    const tasks = Map.groupBy(own, ({ row, task }) => (row.array ? task : undefined))
    byJob.set(job, tasks)
    if (own.every(({ state }) => endedStates.has(state))) over.set(job, tasks)
    if (over.size > overMax) over.delete(over.keys().next().value!)
  }
  return wanted.map(({ id, named }) => {
    const own = named && byJob.get(named.job)
    const task = named?.tasks?.[0]?.[0]
    const meant =
      task === undefined
        ? [...(own?.values() ?? [])].flat()
        : (own?.get(task) ?? own?.get(undefined) ?? [])
    if (meant.length === 0) throw new DrmaaError(drmaaErrors.invalidJob, `there is no job ${id}`)
    return { id, lines: meant }
  })
}

/** The one that tells most of a whole array: what is open stands before what has ended. */
function worstOf(lines: readonly Line[]): Line {
  return (
    lines.find(({ state }) => !endedStates.has(state)) ??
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
  let isOver = false
  keyboard.onBytes(
    (bytes) => {
      const pieces = (text + decoder.decode(bytes, { stream: true })).split('\n')
      text = pieces.pop()!
      waiting.push(...pieces)
      wake.resolve()
    },
    () => {
      isOver = true
      wake.resolve()
    },
  )
  while (true) {
    for (let line = waiting.shift(); line !== undefined; line = waiting.shift()) yield line
    if (isOver) return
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
