// Appends a task's output to a file exactly once, even if a copy-back is interrupted and retried.
// The file is extended in place, so that `tail -f` and other writers keep working.
//
// The output is first downloaded to a spool file. Then an intent record with the file's current
// size is stored, the spool is appended, and a receipt replaces the intent.
//
// Invariants: a process completes any job's stored intent before it appends to the same file. A
// receipt is retained until the job's record lists its task as copied back, or as long as that
// record if the task's results may be applied again.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, type Stats } from 'node:fs'
import { access, constants, open, realpath, rm, stat, type FileHandle } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { failure } from '../base/failure.ts'
import { confirmLocks } from '../base/lock-file.ts'
import { replaceThrough, revalidate, revalidateAbsence } from '../base/shared-files.ts'
import { isMissingFile } from '../submit/share/file-hashes.ts'
import { partPrefix } from '../submit/share/select-files.ts'
import { keptTasks, type JobRecord, type Records } from './records.ts'

export type Write = (handle: FileHandle) => Promise<void>

export interface Append {
  readonly record: JobRecord
  readonly task: number
  /** Identifies the stream or file. */
  readonly key: string
  readonly target: string
}

type ReceiptKey = Omit<Append, 'target'>

interface Intent {
  readonly spool: string
  /** The size of the target before the append. */
  readonly offset: number
  readonly receipt: string
  /** The content of the receipt; empty by default. */
  readonly text?: string
}

const blockBytes = 1 << 20
const lineBytesMax = 8 << 20

/** Appends once for each key. */
export function appendOutput(records: Records, append: Append, write: Write): Promise<void> {
  return appendPiece(records, append, (receipt) =>
    receipt === undefined ? (handle) => write(handle).then(() => '') : undefined,
  )
}

/**
 * Appends one of several pieces. `next` receives the receipt of the previous piece. It returns
 * undefined if there is nothing to append, or a function that writes the piece and returns its receipt.
 */
export async function appendPiece(
  records: Records,
  append: Append,
  next: (receipt: string | undefined) => ((handle: FileHandle) => Promise<string>) | undefined,
): Promise<void> {
  revalidate([resolve(append.target)])
  const target = await realpath(append.target).catch(async () =>
    join(await realpath(dirname(append.target)), basename(append.target)),
  )
  // Jobs from different directories may share an output file.
  const release = await records.lock(`append ${target}`)
  if (!release) throw failure('busy', `another command is appending to ${target}`)
  try {
    const name = sha256Hex(`${records.appendDirectory} ${target}`).slice(0, 32)
    const intentFile = join(records.appendDirectory, `${name}.json`)
    revalidateAbsence(intentFile)
    await complete(intentFile, target)
    const write = next(lockedReceipt(records, append))
    if (!write) return
    const spool = join((await spoolDirectory(target)) ?? records.appendDirectory, partPrefix + name)
    try {
      const text = await download(spool, write)
      revalidate([target])
      const status = await statOf(target)
      // An intent that cannot be completed would block every later append to this file.
      await access(status ? target : dirname(target), constants.W_OK)
      const offset = status?.size ?? 0
      const intent: Intent = { spool, offset, receipt: receiptPath(records, append), text }
      replace(intentFile, JSON.stringify(intent))
    } catch (error) {
      await remove(spool)
      throw error
    }
    await complete(intentFile, target, { isNew: true })
  } finally {
    release()
  }
}

/** The receipt may be outdated, and an interrupted append may not have stored it yet. */
export function readReceipt(records: Records, key: ReceiptKey): string | undefined {
  return readText(receiptPath(records, key))
}

/** Returns the current receipt. The caller must hold the lock under which it is written. */
export function lockedReceipt(records: Records, key: ReceiptKey): string | undefined {
  const path = receiptPath(records, key)
  const known = readText(path)
  if (known !== undefined) return known
  mkdirSync(dirname(path), { recursive: true })
  confirmLocks()
  revalidateAbsence(path)
  return readText(path)
}

export function writeReceipt(records: Records, key: ReceiptKey, text: string): void {
  replace(receiptPath(records, key), text)
}

export function removeReceipt(records: Records, key: ReceiptKey): Promise<void> {
  return remove(receiptPath(records, key))
}

/** Removes the receipts of the tasks that have been copied back. */
export function removeReceipts(records: Records, { job, brought }: JobRecord): void {
  const directory = join(records.appendDirectory, job)
  const names = existsSync(directory) ? readdirSync(directory) : []
  const kept = keptTasks(names)
  const tasks = new Set(brought.filter((task) => !kept.has(task)))
  for (const name of names) {
    if (tasks.has(Number.parseInt(name, 10))) rmSync(join(directory, name), { force: true })
  }
}

function receiptPath(records: Records, { record, task, key }: ReceiptKey): string {
  return join(records.appendDirectory, record.job, `${task}-${sha256Hex(key)}`)
}

function replace(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  confirmLocks()
  replaceThrough({ path, part: `${path}.part` }, text)
}

function remove(path: string): Promise<void> {
  confirmLocks()
  return rm(path, { force: true })
}

function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw error
  }
}

/** Prefers the target's directory, because large output may exceed the home directory's quota. */
async function spoolDirectory(target: string): Promise<string | undefined> {
  if ((await statOf(target))?.isFile() === false) return undefined
  return access(dirname(target), constants.W_OK).then(
    () => dirname(target),
    () => undefined,
  )
}

async function download(
  spool: string,
  write: (handle: FileHandle) => Promise<string>,
): Promise<string> {
  revalidate([spool])
  await remove(spool)
  await using handle = await open(spool, 'wx', 0o600)
  return await write(handle)
}

/** Executes the stored intent, if any. It is safe to retry after an interruption at any point. */
async function complete(intentFile: string, target: string, { isNew = false } = {}): Promise<void> {
  const stored = readText(intentFile)
  if (stored === undefined) return
  // An intent is empty if the machine crashed before it reached the disk.
  if (stored === '') return remove(intentFile)
  const { spool, offset, receipt, text = '' } = JSON.parse(stored) as Intent
  revalidate([spool, target, receipt])
  // If the spool is missing, the job that owns the intent downloads the output again.
  if (readText(receipt) !== text && (await statOf(spool))) {
    await using source = await open(spool)
    // A line that a local program has just appended may begin like the spool.
    const start = isNew ? 0 : await bytesPresent(source, target, offset)
    await using file = await open(target, 'a')
    await appendLines(source, start, file)
    // NFS reports a full disk only when the file is closed.
    await file.close()
    replace(receipt, text)
  }
  await remove(spool)
  await remove(intentFile)
}

/** [HOST-10] Ends each write with a line, so that a local program's lines arrive between two others. */
async function appendLines(source: FileHandle, start: number, file: FileHandle): Promise<void> {
  const block = Buffer.allocUnsafe(Math.min(lineBytesMax, (await source.stat()).size + 1))
  for (let at = start; ;) {
    const { bytesRead } = await source.read(block, 0, block.length, at)
    if (bytesRead === 0) return
    const length = bytesRead < block.length ? bytesRead : block.lastIndexOf('\n') + 1 || bytesRead
    confirmLocks()
    await file.appendFile(block.subarray(0, length))
    at += length
  }
}

/** Counts the leading bytes of `source` that the target already contains at `offset`. */
async function bytesPresent(source: FileHandle, target: string, offset: number): Promise<number> {
  const status = await statOf(target)
  if (!status?.isFile() || status.size <= offset) return 0
  await using file = await open(target)
  const [expected, found] = [Buffer.alloc(blockBytes), Buffer.alloc(blockBytes)]
  for (let present = 0; ; present += blockBytes) {
    const length = Math.min(
      (await source.read(expected, 0, blockBytes, present)).bytesRead,
      (await file.read(found, 0, blockBytes, offset + present)).bytesRead,
    )
    let same = 0
    while (same < length && expected[same] === found[same]) same++
    if (same < blockBytes) return present + same
  }
}

async function statOf(path: string): Promise<Stats | undefined> {
  try {
    return await stat(path)
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw error
  }
}
