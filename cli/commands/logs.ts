// `gridnode logs` and `gridnode job peek`: show the output and files of tasks, including running ones.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { PeekResponse } from '../../protocol/api/requests.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { fromBase64 } from '../../protocol/base/crypto.ts'
import { formatBytes, plural } from '../../protocol/base/units.ts'
import { taskIndex } from '../base/argument-values.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { age, itemTable, printable } from '../base/output.ts'
import { requestFromTask, type JobHome, type JobReader, type LogRequest } from '../jobs/job-home.ts'
import { homeByIdOrName } from '../jobs/job-lookup.ts'
import { selectRunningTask } from '../jobs/select-task.ts'
import { printBoth } from '../jobs/task-output.ts'
import { taskRanges, taskRowsOf } from '../jobs/task-rows.ts'

type Stream = LogRequest['stream']

export const logs: Command = {
  usage: ['[options] JOB'],
  about:
    'Prints the output of a job unmodified. On a terminal, it prints standard output followed ' +
    'by standard error. In a pipe or file, or with --json, it prints only standard output. For ' +
    'an array without --task, it prints each started task in turn, under a heading.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
    stream: { kind: 'value', short: 's', value: 'NAME', help: 'stream to print: stdout or stderr' },
    follow: { kind: 'flag', short: 'f', help: 'print new output until the task finishes' },
  },
  examples: [
    ['gridnode logs 3f2a --follow', 'follow the output of a job'],
    ['gridnode logs 3f2a --task 7 --stream stderr', 'print the standard error of task 7'],
  ],
  notes: 'With --json, each chunk is one line: {"task":7,"stream":"stdout","text":"..."}.',
  run: runLogs,
}

async function runLogs(context: Context): Promise<number> {
  const { args, terminal } = context
  const [jobArg, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected one job, got ${args.words.length}`)
  const named = args.value('stream')
  if (named !== undefined && named !== 'stdout' && named !== 'stderr') {
    throw usageFailure(`--stream: expected stdout or stderr, got '${named}'`)
  }
  const stream = named ?? (terminal.out.tty && !context.json ? 'both' : 'stdout')
  const chosen = taskIndex(args.value('task'))
  const follow = args.flag('follow')
  const home = await withOwnFiles(context, await homeByIdOrName(context, jobArg))
  const task = chosen ?? taskIndex(home.name.tasks)
  if (task !== undefined) return oneTask(context, home, { task, stream, follow })
  const { detail } = home
  const tasks = (await taskRowsOf(home, detail)).map((row) => row.task)
  if (detail.tasks.total === 1) {
    if (tasks.length > 0) return oneTask(context, home, { task: tasks[0]!, stream, follow })
    if (!follow || detail.endedEpochMs !== undefined) throw notStarted(detail)
    return followUnplaced(context, home, stream)
  }
  if (follow) {
    throw usageFailure(
      `job ${jobLabel(detail)} has ${plural(detail.tasks.total, 'task')}; select the one to follow ` +
        'with --task N',
    )
  }
  if (tasks.length === 0) throw notStarted(detail)
  for (const [index, one] of tasks.entries()) {
    if (!context.json) {
      await terminal.out.write(`${index === 0 ? '' : '\n'}==> task ${one} <==\n`)
    }
    await oneTask(context, home, { task: one, stream, follow })
  }
  return exitCodes.done
}

/** A task has no row until it is awarded, which may be long after `submit` has returned. */
async function followUnplaced(context: Context, home: JobHome, stream: Stream | 'both') {
  const [task] = taskRanges(home.detail.taskNumbers)[0]!
  if (!context.json) await context.terminal.err.write(`note: ${notStarted(home.detail).message}\n`)
  const code = await oneTask(context, home, { task, stream, follow: true })
  if (code !== exitCodes.done) return code
  const detail = await home.status()
  if (detail.taskRows.length === 0) throw notStarted(detail)
  return code
}

async function withOwnFiles(context: Context, home: JobHome): Promise<JobHome> {
  if (!home.detail.native || home.site !== '') return home
  const { withLocalOutput } = await import('../batch/native/outputs.ts')
  return withLocalOutput(context, home)
}

function notStarted(detail: JobDetail): Error {
  return failure(
    'not_started',
    `no task of ${jobLabel(detail)} has started: ${printable(detail.note)}`,
  )
}

async function oneTask(
  context: Context,
  job: JobReader,
  { stream, ...request }: Omit<LogRequest, 'stream'> & { readonly stream: Stream | 'both' },
): Promise<number> {
  const stop = new AbortController()
  let isInterrupted = false
  const undo = context.terminal.onInterrupt(() => {
    isInterrupted = true
    stop.abort(new Error('interrupted'))
  })
  if (request.follow) context.client().awaitJob(stop.signal)
  let isEmpty = true
  async function* read(one: Stream): AsyncIterable<Uint8Array> {
    for await (const chunk of job.log({ ...request, stream: one }, stop.signal)) {
      isEmpty &&= chunk.length === 0
      yield chunk
    }
  }
  try {
    if (stream === 'both') await printBoth(context, read, request.follow)
    else await printStream(context, read(stream), { task: request.task, stream })
    if (isEmpty && context.terminal.err.tty && !context.json) {
      const what = stream === 'both' ? 'output' : stream
      await context.terminal.err.write(`note: the ${what} of task ${request.task} is empty\n`)
    }
    return exitCodes.done
  } catch (error) {
    if (isInterrupted) return exitCodes.interrupted
    throw error
  } finally {
    // If one of the two streams fails, the other must not keep the process alive.
    stop.abort()
    undo()
  }
}

async function printStream(
  { terminal, json }: Context,
  chunks: AsyncIterable<Uint8Array>,
  { task, stream }: Pick<LogRequest, 'task' | 'stream'>,
): Promise<void> {
  // A chunk may end within a multibyte character, which the decoder buffers until the rest arrives.
  const decoder = new TextDecoder()
  const writeText = async (text: string): Promise<void> => {
    if (text === '') return
    await terminal.out.write(`${JSON.stringify({ task, stream, text })}\n`)
  }
  for await (const chunk of chunks) {
    if (json) await writeText(decoder.decode(chunk, { stream: true }))
    else await terminal.out.write(chunk)
  }
  if (json) await writeText(decoder.decode())
}

export const peek: Command = {
  usage: ['[options] JOB [PATH]'],
  about:
    'Lists the working directory of a running task or one of its subdirectories, or prints the ' +
    'current contents of a file. Symbolic links are not followed.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
    follow: { kind: 'flag', short: 'f', help: 'print new data until the task finishes' },
  },
  examples: [
    ['gridnode job peek 3f2a', "list the task's working directory"],
    ['gridnode job peek 3f2a result/part-1.csv >part-1.csv', 'download one file'],
  ],
  run: runPeek,
}

interface Entry {
  readonly name: string
  readonly kind: string
  readonly sizeBytes: number
  readonly modifiedEpochMs: number
}

const followMs = 500

async function runPeek(context: Context): Promise<number> {
  const { args } = context
  const [jobArg, path = '', ...more] = args.words
  if (more.length > 0) {
    throw usageFailure(`expected a job and a path, got ${args.words.length} arguments`)
  }
  const home = await homeByIdOrName(context, jobArg)
  const task = await selectRunningTask(context, home)
  const clean = path.replace(/^\.?\/+/, '').replace(/\/+$/, '')
  const read = (offset: number): Promise<PeekResponse> =>
    requestFromTask(context, home, { verb: 'peek', args: { task, path: clean, offset } })
  const response = await read(0)
  if (response.kind === 'directory') {
    const entries = JSON.parse(response.entries) as Entry[]
    return printResult(context, entries, () => listText(context, entries))
  }
  return printFile(context, home, { path: clean, first: response, read })
}

async function printFile(
  context: Context,
  home: JobHome,
  {
    path,
    first,
    read,
  }: { path: string; first: PeekResponse; read: (offset: number) => Promise<PeekResponse> },
): Promise<number> {
  const { args, terminal } = context
  if (args.flag('follow')) context.client().awaitJob()
  let response = first
  for (let offset = 0; ;) {
    if (response.kind !== 'file') throw failure('conflict', `${path} is now a directory`)
    const bytes = fromBase64(response.bytes) ?? new Uint8Array()
    offset += bytes.length
    if (bytes.length > 0) await terminal.out.write(bytes)
    const isAll = bytes.length === 0 || offset >= response.size
    if (isAll && !args.flag('follow')) return exitCodes.done
    if (isAll) {
      await terminal.sleep(followMs)
      const { state } = await home.status()
      if (!['active', 'waiting', 'auctioning'].includes(state)) return exitCodes.done
    }
    response = await read(offset)
  }
}

function listText(context: Context, entries: readonly Entry[]): string {
  if (entries.length === 0) return 'the directory is empty\n'
  const now = context.terminal.nowEpochMs()
  return itemTable(context, entries, [
    {
      title: 'SIZE',
      align: 'right',
      cell: (entry) => (entry.kind === 'file' ? formatBytes(entry.sizeBytes) : ''),
    },
    { title: 'CHANGED', cell: (entry) => `${age(entry.modifiedEpochMs, now)} ago` },
    { title: 'NAME', cell: (entry) => entry.name + (entry.kind === 'directory' ? '/' : '') },
  ])
}
