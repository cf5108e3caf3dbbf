// Appends a task's output to a file exactly once, also when a copy-back is interrupted and
// repeated. The file is extended in place, so that `tail -f` and other writers keep working.
//
// The output is first downloaded to a spool file. Then an intent with the file's present size is
// stored, the spool is appended, and a receipt replaces the intent.
//
// Invariants: a process completes a stored intent, of any job, before it appends to the same file.
// A receipt is kept until the job's record lists its task as copied back.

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
import { isGone } from './file-hashes.ts'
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
  const receipts = join(records.appendFolder, record.job)
  const receipt = join(receipts, `${task}-${sha256Hex(key)}`)
  const target = await realpath(append.target).catch(async () =>
    join(await realpath(dirname(append.target)), basename(append.target)),
  )
  // Jobs of different directories may share a log.
  const release = await records.lock(`append ${target}`)
  if (!release) throw failure('busy', `another command is appending to ${target}`)
  try {
    const name = sha256Hex(`${records.appendFolder} ${target}`).slice(0, 32)
    const intentFile = join(records.appendFolder, `${name}.json`)
    await mkdir(receipts, { recursive: true })
    await removeReceipts(receipts, record.brought)
    await complete(intentFile, target)
    if (await statOf(receipt)) return
    const spool = join((await spoolFolder(target)) ?? records.appendFolder, partPrefix + name)
    await download(spool, write)
    const intent: Intent = { spool, offset: (await statOf(target))?.size ?? 0, receipt }
    await writeFile(`${intentFile}.part`, JSON.stringify(intent))
    await rename(`${intentFile}.part`, intentFile)
    await complete(intentFile, target)
  } finally {
    release()
  }
}

async function removeReceipts(folder: string, tasks: readonly number[]): Promise<void> {
  for (const name of await readdir(folder)) {
    if (tasks.includes(Number.parseInt(name, 10))) await rm(join(folder, name), { force: true })
  }
}

/** The target's directory is preferred: a large log may not fit into the home directory's quota. */
async function spoolFolder(target: string): Promise<string | undefined> {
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

/** Carries out the stored intent, if there is one. It may be repeated from any point. */
async function complete(intentFile: string, target: string): Promise<void> {
  if (!(await statOf(intentFile))) return
  const { spool, offset, receipt } = JSON.parse(await readFile(intentFile, 'utf8')) as Intent
  // Without its spool the output is downloaded again by its own job.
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

/** How many leading bytes of `source` the target already has at `offset`. */
async function bytesPresent(source: FileHandle, target: string, offset: number): Promise<number> {
  const status = await statOf(target)
  if (!status?.isFile() || status.size <= offset) return 0
  await using file = await open(target)
  const [wanted, found] = [Buffer.alloc(blockBytes), Buffer.alloc(blockBytes)]
  for (let present = 0; ; present += blockBytes) {
    const length = Math.min(
      (await source.read(wanted, 0, blockBytes, present)).bytesRead,
      (await file.read(found, 0, blockBytes, offset + present)).bytesRead,
    )
    let same = 0
    while (same < length && wanted[same] === found[same]) same++
    if (same < blockBytes) return present + same
  }
}

async function statOf(path: string): Promise<Stats | undefined> {
  try {
    return await stat(path)
  } catch (error) {
    if (isGone(error)) return undefined
    throw error
  }
}
