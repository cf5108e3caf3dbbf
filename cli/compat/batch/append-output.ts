// Appends a task's output to a file exactly once, even if a copy-back is interrupted and retried.
// The file is extended in place, so that `tail -f` and other writers keep working.
//
// The output is first downloaded to a spool file. Then an intent record with the file's current
// size is stored, the spool is appended, and a receipt replaces the intent.
//
// Invariants: a process completes any job's stored intent before it appends to the same file. A
// receipt is retained until the job's record lists its task as copied back.

import type { Stats } from 'node:fs'
import {
  access,
  constants,
  mkdir,
  open,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  stat,
  writeFile,
  type FileHandle,
} from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { failure } from '../../base/failure.ts'
import type { Write } from './atomic-write.ts'
import { isMissingFile } from './file-hashes.ts'
import type { JobRecord, Records } from './records.ts'
import { partPrefix } from './share.ts'

export interface Append {
  readonly record: JobRecord
  readonly task: number
  /** Identifies the stream and the run of the task. */
  readonly key: string
  readonly target: string
}

interface Intent {
  readonly spool: string
  /** The size of the target before the append. */
  readonly offset: number
  readonly receipt: string
}

const blockBytes = 1 << 20

export async function appendOutput(records: Records, append: Append, write: Write): Promise<void> {
  const { record, task, key } = append
  const receipts = join(records.appendDirectory, record.job)
  const receipt = join(receipts, `${task}-${sha256Hex(key)}`)
  const target = await realpath(append.target).catch(async () =>
    join(await realpath(dirname(append.target)), basename(append.target)),
  )
  // Jobs from different directories may share an output file.
  const release = await records.lock(`append ${target}`)
  if (!release) throw failure('busy', `another command is appending to ${target}`)
  try {
    const name = sha256Hex(`${records.appendDirectory} ${target}`).slice(0, 32)
    const intentFile = join(records.appendDirectory, `${name}.json`)
    await mkdir(receipts, { recursive: true })
    await removeReceipts(receipts, record.brought)
    await complete(intentFile, target)
    if (await statOf(receipt)) return
    const spool = join((await spoolDirectory(target)) ?? records.appendDirectory, partPrefix + name)
    await download(spool, write)
    const intent: Intent = { spool, offset: (await statOf(target))?.size ?? 0, receipt }
    await writeFile(`${intentFile}.part`, JSON.stringify(intent))
    await rename(`${intentFile}.part`, intentFile)
    await complete(intentFile, target)
  } finally {
    release()
  }
}

async function removeReceipts(directory: string, tasks: readonly number[]): Promise<void> {
  for (const name of await readdir(directory)) {
    if (tasks.includes(Number.parseInt(name, 10))) await rm(join(directory, name), { force: true })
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

async function download(spool: string, write: Write): Promise<void> {
  await rm(spool, { force: true })
  await using handle = await open(spool, 'wx', 0o600)
  try {
    await write(handle)
  } catch (error) {
    await rm(spool, { force: true })
    throw error
  }
}

/** Executes the stored intent, if any. It is safe to retry after an interruption at any point. */
async function complete(intentFile: string, target: string): Promise<void> {
  if (!(await statOf(intentFile))) return
  const { spool, offset, receipt } = JSON.parse(await readFile(intentFile, 'utf8')) as Intent
  // If the spool is missing, the job that owns the intent downloads the output again.
  if (await statOf(spool)) {
    await using source = await open(spool)
    const start = await bytesPresent(source, target, offset)
    await using file = await open(target, 'a')
    for await (const block of source.createReadStream({ start, autoClose: false })) {
      await file.writeFile(block as Buffer)
    }
    await mkdir(dirname(receipt), { recursive: true })
    await writeFile(receipt, '')
  }
  await rm(intentFile)
  await rm(spool, { force: true })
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
