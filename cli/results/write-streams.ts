// Writes a task's standard output and standard error to the files specified in the job's options:
// piece by piece while the task runs (follow-streams.ts), and the rest when it has finished.
//
// Invariants: a file is written in place, so that `tail -f` works. A receipt records the length and
// checksum of what each stream has contributed, and only a stream that starts with those bytes is
// continued. A file that is not appended to finally has exactly the output of the last run, unless
// the tasks of a Slurm array share it.

import {
  accessSync,
  closeSync,
  constants,
  createReadStream,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { appendFile, open, truncate, type FileHandle } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { codeOf } from '../../node/system/failure.ts'
import type { BatchRow, ResultTree } from '../../protocol/api/batch.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { aclOf, completeMode, ownUmask, requestedMode } from '../base/file-modes.ts'
import { confirmLocks } from '../base/lock-file.ts'
import { revalidate } from '../base/shared-files.ts'
import { attempt } from '../submit/local-paths.ts'
import {
  appendPiece,
  lockedReceipt,
  readReceipt,
  removeReceipts,
  writeReceipt,
  type Append,
} from './append-output.ts'
import { resultBytes } from './download-results.ts'
import { openRecords, type JobRecord, type Records } from './records.ts'
import { statusOf, partBeside } from './result-paths.ts'
import { streamFiles } from './stream-files.ts'

export interface BatchTask {
  readonly record: JobRecord
  readonly row: BatchRow
  readonly task: number
}

export type StreamName = 'stdout' | 'stderr'

export interface OutputFile extends Append {
  readonly streams: readonly StreamName[]
  readonly appends: boolean
  /** The job empties the file once, and all of its tasks append to it. */
  readonly isShared: boolean
  /** [FORWARD-5] Slurm does not know of a second run at a host, so it does not empty the file for it. */
  readonly marksRestart: boolean
}

/** The start of a stream that has been written to its file. */
export interface Written {
  /** Identifies the run of the task. */
  readonly tranche: string
  readonly bytes: number
  readonly crc: number
}

export type Progress = { readonly [Name in StreamName]?: Written } & {
  readonly isFinal?: true
  /** Of the pieces of both streams, in the order in which they were written. */
  readonly crc?: number
}

/** New output of a running task. `after` describes the stream including these bytes. */
export interface Piece {
  readonly stream: StreamName
  readonly bytes: Uint8Array
  readonly after: Written
}

export function outputFilesOf({ record, row, task }: BatchTask): OutputFile[] {
  const { out, error } = streamFiles(record, row, task)
  const { append } = record.streams
  const files: readonly (readonly [string, readonly StreamName[], boolean | undefined])[] =
    error === out
      ? [[out, ['stdout', 'stderr'], append?.out]]
      : [
          [out, ['stdout'], append?.out],
          [error, ['stderr'], append?.error],
        ]
  // Slurm opens a file with O_TRUNC and O_APPEND, so tasks that run together keep all their lines.
  const taskRows = row.taskRows.filter((one) => one.task === task)
  const sibling = { ...row, taskRows: taskRows.map((one) => ({ ...one, task: task + 1 })) }
  const shared =
    record.dialect === 'slurm' && row.array
      ? Object.values(streamFiles(record, sibling, task + 1))
      : []
  return files
    .filter(([path]) => path !== '' && path !== '/dev/null')
    .map(([path, streams, appends = false]) => {
      const target = resolve(record.directory, path)
      const [key, isShared] = [JSON.stringify([streams, target]), !appends && shared.includes(path)]
      return {
        record,
        task,
        key,
        target,
        streams,
        appends: appends || isShared,
        isShared,
        marksRestart: appends && row.proxy !== undefined,
      }
    })
}

/** Returns undefined if nothing has been written to the file for this task. */
export function progressOf(
  records: Records,
  file: OutputFile,
  read = readReceipt,
): Progress | undefined {
  const receipt = read(records, file)
  return receipt === undefined ? undefined : (JSON.parse(receipt) as Progress)
}

/**
 * Adds output of a running task, unless another process has written since `known` was read.
 *
 * @param isRestart the pieces begin a new run, which replaces the earlier one or is appended to it
 */
export async function writePieces(
  records: Records,
  file: OutputFile,
  update: {
    readonly known: Progress | undefined
    readonly pieces: readonly Piece[]
    readonly isRestart: boolean
  },
): Promise<void> {
  const { known, pieces, isRestart } = update
  const isCurrent = (receipt: string | undefined): boolean => receipt === JSON.stringify(known)
  const write = async (handle: FileHandle): Promise<string> => {
    if (isRestart && file.marksRestart) await endDiscardedRun(file, known ?? {}, handle)
    for (const { bytes } of pieces) {
      confirmLocks()
      await handle.writeFile(bytes)
    }
    const after = Object.fromEntries(pieces.map((piece) => [piece.stream, piece.after]))
    const before = isRestart ? undefined : known
    const crc = pieces.reduce(
      (sum, { bytes }) => (bytes.length > 0 ? crc32(bytes, sum) : sum),
      before?.crc ?? 0,
    )
    return JSON.stringify({ ...before, ...after, crc })
  }
  await whileLocked(records, file.record, async () => {
    const record = records.get(file.record.job)
    if (!record || record.whole || record.brought.includes(file.task)) return
    revalidate([file.target, record.root])
    // The user has moved or removed the directory.
    if (!statusOf(record.root)) return
    create(file)
    await truncateShared(records, file)
    if (file.appends) {
      return appendPiece(records, file, (receipt) => (isCurrent(receipt) ? write : undefined))
    }
    if (!isCurrent(lockedReceipt(records, file))) return
    await using handle = await open(file.target, 'a')
    confirmLocks()
    if (isRestart) await handle.truncate()
    const receipt = await write(handle)
    await handle.close()
    writeReceipt(records, file, receipt)
  })
}

/**
 * Adds a line to the error file of a running task. The finished file has exactly the task's output
 * again, so a file that is appended to gets no such line.
 */
export async function writeNotice(records: Records, one: BatchTask, text: string): Promise<void> {
  const file = outputFilesOf(one).find(({ streams }) => streams.includes('stderr'))
  if (!file || file.appends) return
  await whileLocked(records, one.record, async () => {
    const progress = progressOf(records, file, lockedReceipt)
    if (!progress || progress.isFinal || !statusOf(file.target)?.isFile()) return
    await appendFile(file.target, `gridnode: ${text}\n`)
  })
}

/**
 * Marks the end of a discarded run in the files to which the next run appends. A file that is named
 * for the task has no other writer, so it is emptied if it has nothing else.
 */
export async function markDiscardedRun(records: Records, one: BatchTask): Promise<void> {
  const line = discardedLine(one.row.array ? ` of task ${one.task}` : '')
  const hasOutput = (receipt = '{}'): boolean => writtenBytes(JSON.parse(receipt) as Progress) > 0
  const ofSibling = outputFilesOf({ ...one, task: one.task + 1 }).map(({ target }) => target)
  for (const file of outputFilesOf(one)) {
    if (!file.appends || !hasOutput(readReceipt(records, file))) continue
    const { target } = file
    const isOwn =
      basename(target).split(/\D+/).includes(shownId(one.record)) &&
      !(file.isShared || (one.row.array && ofSibling.includes(target)))
    await appendPiece(records, file, (receipt) => {
      if (!hasOutput(receipt)) return undefined
      return async (handle) => {
        const isRemoved = isOwn && (await hasOnly(target, JSON.parse(receipt!) as Progress))
        await (isRemoved ? truncate(target) : handle.writeFile(line))
        return '{}'
      }
    })
  }
}

/** Removes the output of a discarded run if the file has nothing else, and otherwise marks its end. */
async function endDiscardedRun(file: OutputFile, known: Progress, next: FileHandle): Promise<void> {
  if (writtenBytes(known) === 0) return
  if (!file.isShared && (await hasOnly(file.target, known))) await truncate(file.target)
  else await next.writeFile(discardedLine())
}

async function hasOnly(path: string, known: Progress): Promise<boolean> {
  const status = statusOf(path)
  if (!status?.isFile() || Number(status.size) !== writtenBytes(known)) return false
  let crc = 0
  try {
    for await (const piece of createReadStream(path)) crc = crc32(piece as Buffer, crc)
  } catch (error) {
    if (codeOf(error) === 'EACCES') return false
    throw error
  }
  return crc === known.crc
}

function discardedLine(of = ''): string {
  return `\ngridnode: the output${of} above is from a run at another site that was discarded\n`
}

/** With these errors, a later attempt would not reach the file either. */
export const unwritableCodes = new Set(
  'EACCES EPERM EROFS ENOENT ENOTDIR EISDIR ELOOP ENAMETOOLONG'.split(' '),
)

/** Returns the code of a lasting error that writing the file would cause. */
export function whyUnwritable({ target }: OutputFile): string | undefined {
  for (let path = target; ; path = dirname(path)) {
    try {
      if (statSync(path).isDirectory() && path === target) return 'EISDIR'
      accessSync(path, constants.W_OK)
      return undefined
    } catch (error) {
      const code = codeOf(error)
      if (!unwritableCodes.has(code)) throw error
      if (code !== 'ENOENT') return code
    }
  }
}

/** Completes the output files of a finished task. The caller reports those that are unwritable. */
export async function writeStreams(
  context: Context,
  one: BatchTask,
  tree: ResultTree,
): Promise<void> {
  const records = openRecords(context.terminal)
  const read = streamReader(context, one, tree)
  await whileLocked(records, one.record, async () => {
    removeReceipts(records, one.record)
    for (const file of outputFilesOf(one)) {
      revalidate([file.target])
      if (whyUnwritable(file) !== undefined) continue
      if (file.appends) await finishAppended(records, file, read)
      else await finishReplaced(records, file, read)
    }
  })
}

type ReadStream = (stream: StreamName) => AsyncIterable<Uint8Array> | readonly never[]

function streamReader(
  context: Context,
  { record, task }: Pick<BatchTask, 'record' | 'task'>,
  tree: ResultTree,
): ReadStream {
  return (stream) => {
    const file = tree.files.find(({ path }) => path === stream)
    return file?.sizeBytes ? resultBytes({ context, job: record.job, task }, file) : []
  }
}

/**
 * Writes the entire output of a task that has been copied back, to a file that has lost its start. The
 * file is replaced only if it contains nothing but the end of that output.
 *
 * @param lostBytes the size of the output minus that of the file
 */
export async function writeAgain(
  context: Context,
  file: OutputFile,
  { tree, lostBytes }: { readonly tree: ResultTree; readonly lostBytes: number },
): Promise<void> {
  const read = streamReader(context, file, tree)
  create(file)
  await using handle = await open(file.target, 'a+')
  let [at, isOwn] = [-lostBytes, true]
  for (const stream of lostBytes < 0 ? [] : file.streams) {
    for await (const piece of read(stream)) {
      const kept = piece.subarray(Math.max(0, -at))
      const { buffer } = await handle.read(Buffer.alloc(kept.length), { position: Math.max(0, at) })
      isOwn &&= buffer.equals(kept)
      at += piece.length
    }
  }
  if (lostBytes < 0 || !isOwn || (await handle.stat()).size !== at) {
    const job = shownId(file.record)
    await handle.writeFile(`gridnode: job ${job} was requeued; its entire output follows\n`)
  } else if (lostBytes === 0) return
  else if (at > 0) await handle.truncate()
  for (const stream of file.streams) await writeRest(handle, read(stream), undefined)
}

const finalReceipt = JSON.stringify({ isFinal: true } satisfies Progress)

async function finishAppended(records: Records, file: OutputFile, read: ReadStream): Promise<void> {
  create(file)
  await truncateShared(records, file)
  return appendPiece(records, file, (receipt = '{}') => {
    const progress = JSON.parse(receipt) as Progress
    if (progress.isFinal) return undefined
    return async (handle) => {
      let isRestart = false
      for (const stream of file.marksRestart ? file.streams : [])
        isRestart ||=
          !!progress[stream]?.bytes && !(await writeRest(undefined, read(stream), progress[stream]))
      if (isRestart) await endDiscardedRun(file, progress, handle)
      for (const stream of file.streams) {
        if (isRestart || !(await writeRest(handle, read(stream), progress[stream])))
          await writeRest(handle, read(stream), undefined)
      }
      return finalReceipt
    }
  })
}

/** The receipt belongs to no task, so it lasts as long as the job's record. */
async function truncateShared(records: Records, file: OutputFile): Promise<void> {
  const key = { record: file.record, task: -1, key: file.target }
  if (!file.isShared || lockedReceipt(records, key) !== undefined) return
  confirmLocks()
  if (statSync(file.target).isFile()) await truncate(file.target)
  writeReceipt(records, key, '')
}

async function finishReplaced(records: Records, file: OutputFile, read: ReadStream): Promise<void> {
  const progress = progressOf(records, file, lockedReceipt)
  if (progress?.isFinal) return
  // The size differs after an interruption, or if another task or program has written to the file.
  let isContinued =
    progress !== undefined &&
    statSync(file.target, { throwIfNoEntry: false })?.size === writtenBytes(progress)
  if (isContinued) {
    await using handle = await open(file.target, 'a')
    for (const stream of file.streams) {
      isContinued &&= await writeRest(handle, read(stream), progress?.[stream])
    }
  }
  if (!isContinued) await writeWhole(file, read)
  writeReceipt(records, file, finalReceipt)
}

/** A new file gets its name when it is complete, because no program can be following it. */
async function writeWhole(file: OutputFile, read: ReadStream): Promise<void> {
  const { target, record, task } = file
  const part = partBeside({ job: record.job, task }, target, 'out')
  const into = statusOf(target) ? target : part
  // An earlier task may have returned a link with this name.
  if (into === part) rmSync(part, { force: true })
  create({ ...file, target: into })
  try {
    confirmLocks()
    await using handle = await open(into, 'w')
    for (const stream of file.streams) await writeRest(handle, read(stream), undefined)
    await handle.close()
    confirmLocks()
    if (into === part) renameSync(part, target)
  } finally {
    // The target may be a device in a directory that the user cannot write to.
    attempt(() => rmSync(part, { force: true }))
  }
}

export function writtenBytes({ stdout, stderr }: Progress): number {
  return (stdout?.bytes ?? 0) + (stderr?.bytes ?? 0)
}

/** Writes what follows `written`. Writes nothing and returns false if the stream starts otherwise. */
async function writeRest(
  handle: FileHandle | undefined,
  pieces: ReturnType<ReadStream>,
  written: Written | undefined,
): Promise<boolean> {
  let [left, crc] = [written?.bytes ?? 0, 0]
  for await (const piece of pieces) {
    const skipped = Math.min(left, piece.length)
    if (skipped > 0) crc = crc32(piece.subarray(0, skipped), crc)
    left -= skipped
    if (left > 0) continue
    if (crc !== (written?.crc ?? 0)) return false
    if (!handle) return true
    confirmLocks()
    await handle.writeFile(piece.subarray(skipped))
  }
  return left === 0
}

/** The process that copies results back may have another umask than the submitter had. */
function create({ target, record: { umask } }: OutputFile): void {
  if (statSync(target, { throwIfNoEntry: false })) return
  mkdirSync(dirname(target), { recursive: true })
  const result = { mode: 0o666 & ~(umask ?? ownUmask()), executable: false }
  const requested = aclOf(dirname(target), 'default').length > 0 ? 0o666 : requestedMode(result)
  closeSync(openSync(target, 'a', requested))
  completeMode(target, result, requested)
}

async function whileLocked(
  records: Records,
  { job }: JobRecord,
  work: () => Promise<void>,
): Promise<void> {
  const release = await records.lock(`streams ${job}`)
  if (!release) throw failure('busy', 'another command is writing the output files')
  try {
    await work()
  } finally {
    release()
  }
}
