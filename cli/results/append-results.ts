// Recognizes a result to which the task has only appended, and appends the same bytes to the local
// file. Tasks and jobs that append to one file therefore lose no line.
//
// Invariant: the decision does not depend on what an interrupted attempt has already appended, so a
// retry reaches the receipt of append-output.ts.

import { createReadStream, utimesSync, writeFileSync } from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { utimeOf } from '../../protocol/rules/jobs/file-attributes.ts'
import { setMode } from '../base/file-modes.ts'
import { digestOf, readHashes } from '../submit/share/file-hashes.ts'
import { appendOutput } from './append-output.ts'
import type { ResultFile } from './download-results.ts'
import type { Merge } from './merge-state.ts'
import { openRecords } from './records.ts'
import { statusOf } from './result-paths.ts'
import type { SentFile } from './tree-entries.ts'

/** Appends once, and leaves the file with this mode. */
export type AppendResult = (mode: number) => Promise<void>

interface Candidate {
  readonly file: ResultFile
  readonly before: SentFile | undefined
  /** The downloaded result. */
  readonly part: string
  readonly target: string
}

const headBytes = 64 * 1024
const searchedBytesMax = 64 * 1024 * 1024

/** Returns the function that appends, or undefined if the task did not append to the file. */
export async function planAppend(
  { context, record, task, outputFiles }: Merge,
  candidate: Candidate,
): Promise<AppendResult | undefined> {
  const { file, before, part, target } = candidate
  // A step may write to the job's output file by its name, as submitit's `srun --output` does.
  const isJoined = outputFiles.includes(target) && (statusOf(target)?.isFile() ?? false)
  if (isJoined && (await repeatsOutput(candidate))) return async () => undefined
  if (!isJoined && !(await isAppended(candidate))) return undefined
  const isReplaced = isJoined && !(before && (await startsWith(part, before)))
  return async (mode) => {
    const local = statusOf(target)
    const kept = isReplaced ? 0 : before?.sizeBytes
    const start = kept || (local?.size ? await repeatedHeaderBytes(candidate) : 0)
    if (!local) writeFileSync(target, '', { flag: 'a', mode: mode | 0o200 })
    // The task may have made the file read-only after it wrote to it.
    setMode(target, mode | 0o200)
    const append = { record, task, key: JSON.stringify([file.path, file.digest]), target }
    await appendOutput(openRecords(context.terminal), append, async (handle) => {
      for await (const block of createReadStream(part, { start })) {
        await handle.writeFile(block as Buffer)
      }
    })
    setMode(target, mode)
    // The file must not become newer than the results that the task derived from it.
    if (file.modifiedEpochUs === undefined || (local && local.uid !== process.getuid?.())) return
    const time = utimeOf(Math.max(file.modifiedEpochUs, Math.round((local?.mtimeMs ?? 0) * 1_000)))
    utimesSync(target, time, time)
  }
}

/** `tee FILE` writes the same bytes to the file and to the stream, and they overwrite each other. */
async function repeatsOutput({ file, part, target }: Candidate): Promise<boolean> {
  const sizeBytes = statusOf(target)?.size ?? 0
  if (file.redirection === 'append' || sizeBytes < file.sizeBytes) return false
  if (sizeBytes > searchedBytesMax) return startsWith(target, file)
  return (await readFile(target)).includes(await readFile(part))
}

/** Content is no evidence: a file that a task has rewritten may also start with its old version. */
async function isAppended({ file, before, part, target }: Candidate): Promise<boolean> {
  if (file.redirection !== 'append' && file.redirection !== 'header') return false
  const local = statusOf(target)
  if (local ? !local.isFile() : before) return false
  if (!before) return true
  return file.sizeBytes > (before.sizeBytes ?? Infinity) && startsWith(part, before)
}

async function startsWith(
  path: string,
  { digest, sizeBytes }: Pick<SentFile, 'digest' | 'sizeBytes'>,
): Promise<boolean> {
  const read = await readHashes(path, sizeBytes)
  return read !== undefined && digestOf(read.hashes) === digest
}

/** Every task found the file missing and wrote its header, which only the first one would have. */
async function repeatedHeaderBytes({ file, part, target }: Candidate): Promise<number> {
  if (file.redirection !== 'header') return 0
  const [own, local] = [await readHead(part), await readHead(target)]
  const length = own.indexOf(0x0a) + 1
  return own.subarray(0, length).equals(local.subarray(0, length)) ? length : 0
}

async function readHead(path: string): Promise<Buffer> {
  await using handle = await open(path)
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(headBytes), 0, headBytes, 0)
  return buffer.subarray(0, bytesRead)
}
