// Recognizes a result to which the task has only appended, and appends the same bytes to the local
// file. Tasks and jobs that append to one file therefore lose no line, even if they hold it open.
//
// Invariant: the decision does not depend on what an interrupted attempt has already appended, so a
// retry reaches the receipt of append-output.ts.

import {
  closeSync,
  constants,
  copyFileSync,
  createReadStream,
  openSync,
  renameSync,
  statSync,
  writeFileSync,
  type Stats,
} from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { setFileTimeSync } from '../../node/system/file-times.ts'
import { isAppend } from '../../protocol/rules/jobs/redirections.ts'
import { setPermissions } from '../base/file-modes.ts'
import { attempt, isOwn } from '../submit/local-paths.ts'
import { digestOf, readHashes } from '../submit/share/file-hashes.ts'
import { appendOutput, readReceipt, writeReceipt } from './append-output.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import { overwrite, type ResultFile } from './download-results.ts'
import type { Merge } from './merge-state.ts'
import { statusOf } from './result-paths.ts'
import { isSame, requireUnchanged, type SentFile } from './tree-entries.ts'

/** Appends once, and leaves the file with this mode. */
export type AppendResult = (mode: number) => Promise<void>

export interface Candidate {
  readonly file: ResultFile
  readonly before: SentFile | undefined
  /** The downloaded result. */
  readonly part: string
  readonly target: string
}

const holeBytesMax = 64 * 1024 * 1024
const newline = 0x0a
const headBytes = 64 * 1024
const searchedBytesMax = 64 * 1024 * 1024

/** Returns the function that appends, or undefined if the task did not append to the file. */
export async function planAppend(
  merge: Merge,
  candidate: Candidate,
): Promise<AppendResult | undefined> {
  const { before, part, target } = candidate
  // A step may write to the job's output file by its name, as submitit's `srun --output` does.
  const isJoined = merge.outputFiles.includes(target) && (statusOf(target)?.isFile() ?? false)
  if (isJoined && (await repeatsOutput(candidate))) return async () => undefined
  if (!isJoined && !(await isAppended(merge, candidate))) return undefined
  const isReplaced = isJoined && !(before && (await startsWith(part, before)))
  return appender(merge, candidate, { kept: isReplaced ? 0 : before?.sizeBytes })
}

/**
 * Returns the function that extends a local file that is as it was sent, if the result starts with it.
 * The file keeps its inode, because a program on another node may have it open.
 */
export async function planExtension(
  merge: Merge,
  candidate: Candidate,
): Promise<AppendResult | undefined> {
  const { file, before, part, target } = candidate
  const local = merge.local(file.path)
  // The task may have replaced the file, which would not change its other hard links.
  if (!before || !local?.status.isFile() || local.status.nlink > 1) return undefined
  if (merge.uses && hasDeleted(merge.uses, target)) return undefined
  if (!(await isExtension(candidate)) || isSparse(statSync(part))) return undefined
  if (!isWritable(target)) return undefined
  const append = appender(merge, candidate, { kept: before.sizeBytes, isOnlyChange: true })
  return (mode) => {
    requireUnchanged(target, local)
    return append(mode)
  }
}

/**
 * Returns the function that rewrites a local file in place, as the task did, if it is as it was sent.
 * A program on another node may have it open. An interrupted attempt leaves a start of the result.
 *
 * @param aside receives a copy of the local file, which may then have any content
 */
export async function planRewrite(
  merge: Merge,
  { file, before, part, target }: Candidate,
  aside?: string,
): Promise<AppendResult | undefined> {
  const { uses, records, record, task } = merge
  const local = merge.local(file.path)
  if (!local?.status.isFile() || local.status.nlink > 1) return undefined
  if (!uses?.has(target, 'written', 'appended') || hasDeleted(uses, target)) return undefined
  // The task has then made the file writable.
  const isReadOnly = isOwn(local.status) && !(local.status.mode & 0o200)
  if (!isReadOnly && !isWritable(target)) return undefined
  const key = { record, task, key: JSON.stringify(['rewrites', file.path, file.digest]) }
  const isBegun = async (): Promise<boolean> =>
    readReceipt(records, key) !== undefined &&
    startsWith(part, { digest: (await local.digest()) ?? '', sizeBytes: local.status.size })
  const isAsSent = before && (await isSame(local, { kind: 'file', file: before }))
  if (aside === undefined && !isAsSent && !(await isBegun())) return undefined
  return async (mode) => {
    if (aside !== undefined && !statusOf(aside)) {
      copyFileSync(target, `${part}-`, constants.COPYFILE_FICLONE)
      renameSync(`${part}-`, aside)
    }
    writeReceipt(records, key, '')
    requireUnchanged(target, local)
    await overwrite(target, part, mode)
    if (isOwn(local.status)) setFileTimeSync(target, file)
  }
}

/** A running program cannot be opened for writing. */
function isWritable(path: string): boolean {
  return attempt(() => (closeSync(openSync(path, 'r+')), true)) ?? false
}

/** @param kept the length of the start of the result that the local file already has */
function appender(
  merge: Merge,
  candidate: Candidate,
  { kept, isOnlyChange }: { readonly kept: number | undefined; readonly isOnlyChange?: true },
): AppendResult {
  const { records, record, task } = merge
  const { file, part, target } = candidate
  return async (mode) => {
    const local = statusOf(target)
    const start =
      kept || (local?.size && file.redirection === 'header' ? await headerBytes(candidate) : 0)
    if (!isStated(file)) writeReceipt(records, decisionKey(merge, file), '')
    if (!local) writeFileSync(target, '', { flag: 'a', mode: mode | 0o200 })
    // The task may have made the file read-only after it wrote to it.
    setPermissions(target, mode | 0o200)
    const append = { record, task, key: appendKeyOf(file), target }
    await appendOutput(records, append, async (handle) => {
      for await (const block of createReadStream(part, { start })) {
        await handle.writeFile(block as Buffer)
      }
    })
    setPermissions(target, mode)
    // The file must not become newer than the results that the task derived from it.
    if (file.modifiedEpochUs === undefined || (local && local.uid !== process.getuid?.())) return
    const localEpochUs = isOnlyChange ? 0 : Math.round((local?.mtimeMs ?? 0) * 1_000)
    setFileTimeSync(
      target,
      localEpochUs > file.modifiedEpochUs ? { modifiedEpochUs: localEpochUs } : file,
    )
  }
}

export function appendKeyOf({ path, digest }: Pick<ResultFile, 'path' | 'digest'>): string {
  return JSON.stringify([path, digest])
}

/** Marks an append that was decided from the content of the local file, which it changes. */
function decisionKey({ record, task }: Merge, { path, digest }: ResultFile) {
  return { record, task, key: JSON.stringify(['appends', path, digest]) }
}

function isStated({ redirection }: ResultFile): boolean {
  return redirection === 'append' || redirection === 'header'
}

/** Appending would fill the holes. */
function isSparse({ size, blocks }: Stats): boolean {
  return size - 512 * blocks > holeBytesMax
}

/** `tee FILE` writes the same bytes to the file and to the stream, and they overwrite each other. */
async function repeatsOutput({ file, part, target }: Candidate): Promise<boolean> {
  const sizeBytes = statusOf(target)?.size ?? 0
  if (file.redirection === 'append' || sizeBytes < file.sizeBytes) return false
  if (sizeBytes > searchedBytesMax) return startsWith(target, file)
  return (await readFile(target)).includes(await readFile(part))
}

/** Content is no evidence: a file that a task has rewritten may also start with its old version. */
async function isAppended(merge: Merge, candidate: Candidate): Promise<boolean> {
  const { file, before, target } = candidate
  const local = statusOf(target)
  if (local ? !local.isFile() : before) return false
  const isBegun = (): boolean => readReceipt(merge.records, decisionKey(merge, file)) !== undefined
  if (!isAppend(file.redirection) && !(local && isBegun())) return false
  if (before && !(await isExtension(candidate))) return false
  if (isStated(file) || !local || isBegun()) return true
  const start = before?.sizeBytes ?? 0
  // A header goes to an empty file, and a copy is resumed from the size of a file.
  if (start > 0 && merge.uses && !merge.uses.has(target, 'examined')) return true
  const own = firstLineOf(await readHead(candidate.part, start))
  const isOneLine = start + own.length === file.sizeBytes && own.at(-1) === newline
  // The record does not show whether a repeated start is a result, a header or a resumed copy.
  return isOneLine || !own.equals(firstLineOf(await readHead(target, start)))
}

function firstLineOf(bytes: Buffer): Buffer {
  return bytes.subarray(0, bytes.indexOf(newline) + 1 || bytes.length)
}

async function isExtension({ file, before, part }: Candidate): Promise<boolean> {
  return file.sizeBytes > (before?.sizeBytes ?? Infinity) && startsWith(part, before!)
}

async function startsWith(
  path: string,
  { digest, sizeBytes }: Pick<SentFile, 'digest' | 'sizeBytes'>,
): Promise<boolean> {
  const read = await readHashes(path, sizeBytes)
  return read !== undefined && digestOf(read.hashes) === digest
}

/** Every task found the file missing and wrote its header, which only the first one would have. */
async function headerBytes({ part, target }: Candidate): Promise<number> {
  const [own, local] = [await readHead(part), await readHead(target)]
  const length = own.indexOf(newline) + 1
  return own.subarray(0, length).equals(local.subarray(0, length)) ? length : 0
}

async function readHead(path: string, start = 0): Promise<Buffer> {
  await using handle = await open(path)
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(headBytes), 0, headBytes, start)
  return buffer.subarray(0, bytesRead)
}
