// `gridnode logs` and `gridnode peek`: the output and the files of tasks while they write them.

import type { JobDetail } from '../../node/http/api/jobs.ts'
import { fromBase64 } from '../../protocol/base/crypto.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { age, jsonText, plural, printable, table } from '../base/output.ts'
import { askTask, homeOf, type JobHome, type JobReader, type LogWanted } from '../jobs/job-home.ts'
import { jobName } from '../jobs/job-name.ts'
import { taskMeant } from '../jobs/select-task.ts'
import { printBoth } from '../jobs/task-output.ts'
import { taskRowsOf } from '../jobs/task-rows.ts'

type Stream = LogWanted['stream']

export const logs: Command = {
  usage: ['[options] JOB'],
  about:
    'Prints the output of a job, byte for byte. On a terminal it prints standard output and then ' +
    'standard error; into a pipe or a file, and with --json, only standard output. Of an array, ' +
    'name the task; without --task the tasks that have started are printed one after the other, ' +
    'each with a heading.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'this task of an array' },
    stream: { kind: 'value', short: 's', value: 'NAME', help: 'only stdout or only stderr' },
    follow: { kind: 'flag', short: 'f', help: 'go on until the task has ended' },
  },
  examples: [
    ['gridnode logs 3f2a --follow', 'watch it'],
    ['gridnode logs 3f2a --task 7 --stream stderr', 'why task 7 failed'],
  ],
  notes: 'With --json each piece is one line: {"task":7,"stream":"stdout","text":"..."}.',
  run: runLogs,
}

async function runLogs(context: Context): Promise<number> {
  const { args, terminal } = context
  const [word, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected one job, got ${args.words.length}`)
  const named = args.value('stream')
  if (named !== undefined && named !== 'stdout' && named !== 'stderr') {
    throw usageFailure(`--stream: expected stdout or stderr, got '${named}'`)
  }
  const stream = named ?? (terminal.out.tty && !context.json ? 'both' : 'stdout')
  const task = args.value('task') ?? jobName(word).tasks
  if (task !== undefined && !/^[0-9]{1,9}$/.test(task)) {
    throw usageFailure(`--task: expected a task's number, got '${task}'`)
  }
  const follow = args.flag('follow')
  const home = await homeOf(context, word)
  if (task !== undefined) return oneTask(context, home, { task: Number(task), stream, follow })
  const { detail } = home
  const tasks = (await taskRowsOf(home, detail)).map((row) => row.task)
  if (detail.tasks.total === 1) {
    if (tasks.length === 0) throw notStarted(detail)
    return oneTask(context, home, { task: tasks[0]!, stream, follow })
  }
  if (follow) {
    throw usageFailure(
      `job ${detail.job} has ${plural(detail.tasks.total, 'task')}; say which to follow: --task N`,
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

function notStarted(detail: JobDetail): Error {
  return failure('not_started', `no task of ${detail.job} has started: ${printable(detail.note)}`)
}

async function oneTask(
  context: Context,
  job: JobReader,
  { stream, ...wanted }: Omit<LogWanted, 'stream'> & { readonly stream: Stream | 'both' },
): Promise<number> {
  const stop = new AbortController()
  let isInterrupted = false
  const undo = context.terminal.onInterrupt(() => {
    isInterrupted = true
    stop.abort(new Error('interrupted'))
  })
  const read = (one: Stream) => job.log({ ...wanted, stream: one }, stop.signal)
  try {
    if (stream === 'both') await printBoth(context, read, wanted.follow)
    else await printStream(context, read(stream), { task: wanted.task, stream })
    return exitCodes.done
  } catch (error) {
    if (isInterrupted) return exitCodes.interrupted
    throw error
  } finally {
    // If one of two streams fails, the other must not keep the command alive.
    stop.abort()
    undo()
  }
}

async function printStream(
  { terminal, json }: Context,
  pieces: AsyncIterable<Uint8Array>,
  { task, stream }: Pick<LogWanted, 'task' | 'stream'>,
): Promise<void> {
  // Text may be cut within a character. The decoder keeps the first part until the rest comes.
  const decoder = new TextDecoder()
  const writeText = async (text: string): Promise<void> => {
    if (text === '') return
    await terminal.out.write(`${JSON.stringify({ task, stream, text })}\n`)
  }
  for await (const piece of pieces) {
    if (json) await writeText(decoder.decode(piece, { stream: true }))
    else await terminal.out.write(piece)
  }
  if (json) await writeText(decoder.decode())
}

export const peek: Command = {
  usage: ['[options] JOB [PATH]'],
  about:
    'Looks into the directory of a task that runs: lists it, or a directory in it, or prints a ' +
    'file as far as it is written. Links are not followed.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'this task of an array' },
    follow: { kind: 'flag', short: 'f', help: 'go on printing until the task has ended' },
  },
  examples: [
    ['gridnode peek 3f2a', 'what is there'],
    ['gridnode peek 3f2a result/part-1.csv >part-1.csv', 'bring one file'],
  ],
  run: runPeek,
}

type Seen =
  | { readonly kind: 'file'; readonly bytes: string; readonly size: number }
  | { readonly kind: 'directory'; readonly entries: string }

interface Entry {
  readonly name: string
  readonly kind: string
  readonly sizeBytes: number
  readonly modifiedEpochMs: number
}

const followMs = 500

async function runPeek(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [word, path = '', ...more] = args.words
  if (more.length > 0) {
    throw usageFailure(`expected a job and a path, got ${args.words.length} words`)
  }
  const home = await homeOf(context, word)
  const task = taskMeant(home, args.value('task'))
  const clean = path.replace(/^\.?\/+/, '').replace(/\/+$/, '')
  const seen = await look(context, home, { task, path: clean, offset: 0 })
  if (seen.kind === 'directory') {
    const entries = JSON.parse(seen.entries) as Entry[]
    await terminal.out.write(json ? jsonText(entries) : listText(context, entries))
    return exitCodes.done
  }
  return printFile(context, home, { task, path: clean, first: seen })
}

function look(
  context: Context,
  home: JobHome,
  args: { readonly task: number; readonly path: string; readonly offset: number },
): Promise<Seen> {
  return askTask<Seen>(context, home, { verb: 'peek', args })
}

async function printFile(
  context: Context,
  home: JobHome,
  { task, path, first }: { task: number; path: string; first: Extract<Seen, { kind: 'file' }> },
): Promise<number> {
  const { args, terminal } = context
  let seen: Seen = first
  for (let offset = 0; ;) {
    if (seen.kind !== 'file') throw failure('conflict', `${path} is a directory now`)
    const bytes = fromBase64(seen.bytes) ?? new Uint8Array()
    offset += bytes.length
    if (bytes.length > 0) await terminal.out.write(bytes)
    const isAll = bytes.length === 0 || offset >= seen.size
    if (isAll && !args.flag('follow')) return exitCodes.done
    if (isAll) {
      await terminal.sleep(followMs)
      const { state } = await home.status()
      if (!['active', 'waiting', 'auctioning'].includes(state)) return exitCodes.done
    }
    seen = await look(context, home, { task, path, offset })
  }
}

function listText({ terminal, style }: Context, entries: readonly Entry[]): string {
  if (entries.length === 0) return 'nothing is there yet\n'
  const now = terminal.nowEpochMs()
  return table(
    [{ title: 'SIZE', align: 'right' }, { title: 'CHANGED' }, { title: 'NAME' }],
    entries.map((entry) => [
      entry.kind === 'file' ? formatBytes(entry.sizeBytes) : '',
      `${age(entry.modifiedEpochMs, now)} ago`,
      entry.name + (entry.kind === 'directory' ? '/' : ''),
    ]),
    { width: terminal.out.columns(), style },
  )
}
