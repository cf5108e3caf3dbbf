// Recognizes a result to which the task has only appended, and appends the same bytes to the local
// file. Tasks and jobs that append to one file therefore lose no line.
//
// Invariant: the decision does not depend on what an interrupted attempt has already appended, so a
// retry reaches the receipt of append-output.ts.

import { createReadStream, utimesSync, writeFileSync } from 'node:fs'
import { mkdir, open, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { utimeOf } from '../../protocol/rules/jobs/file-attributes.ts'
import { setMode } from '../base/file-modes.ts'
import { digestOf, readHashes } from '../submit/share/file-hashes.ts'
import { appendOutput } from './append-output.ts'
import type { ResultFile, TaskSource } from './download-results.ts'
import { openRecords, type JobRecord } from './records.ts'
import { statusOf } from './result-paths.ts'

/** A file as the task received it. Earlier versions did not record the size or the mode. */
export interface SentFile {
  readonly digest: string
  readonly executable: boolean
  readonly modifiedEpochUs: number | undefined
  readonly sizeBytes: number | undefined
  readonly mode: number | undefined
}

interface Candidate {
  readonly file: ResultFile
  readonly before: SentFile | undefined
  /** The downloaded result. */
  readonly part: string
  readonly target: string
  /** Whether the target also receives the task's standard output or error. */
  readonly isOutputFile: boolean
}

const headBytes = 64 * 1024
const searchedBytesMax = 64 * 1024 * 1024

/** Returns the function that appends, or undefined if the task did not append to the file. */
export async function planAppend(
  { context, record, task }: TaskSource & { readonly record: JobRecord },
  candidate: Candidate,
): Promise<((mode: number) => Promise<void>) | undefined> {
  const { file, before, part, target } = candidate
  // A step may write to the job's output file by its name, as submitit's `srun --output` does.
  const isJoined = candidate.isOutputFile && (statusOf(target)?.isFile() ?? false)
  if (isJoined && (await repeatsOutput(candidate))) return async () => undefined
  if (!isJoined && !(await isAppended(candidate))) return undefined
  const isReplaced = isJoined && !(before && (await startsWith(part, before)))
  return async (mode) => {
    const local = statusOf(target)
    const kept = isReplaced ? 0 : before?.sizeBytes
    const start = kept || (local?.size ? await repeatedHeaderBytes(candidate) : 0)
    await mkdir(dirname(target), { recursive: true })
    if (!local) writeFileSync(target, '', { flag: 'a', mode: 0o600 })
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

async function isAppended({ file, before, part, target }: Candidate): Promise<boolean> {
  const isStated = file.redirection === 'append' || file.redirection === 'header'
  if (file.redirection === 'overwrite' || (!before && !isStated)) return false
  const local = statusOf(target)
  if (local ? !local.isFile() : before) return false
  if (!before) return true
  if (before.sizeBytes === undefined || file.sizeBytes <= before.sizeBytes) return false
  // Every file starts with an empty one, which is prepared for appending only if it receives lines.
  if (before.sizeBytes === 0) return isStated || isLines(part, file.sizeBytes)
  if (!(await startsWith(part, before))) return false
  return isStated || file.givenLines !== undefined || startsWith(target, before)
}

async function startsWith(
  path: string,
  { digest, sizeBytes }: Pick<SentFile, 'digest' | 'sizeBytes'>,
): Promise<boolean> {
  const read = await readHashes(path, sizeBytes)
  return read !== undefined && digestOf(read.hashes) === digest
}

async function isLines(path: string, sizeBytes: number): Promise<boolean> {
  const tail = await readPart(path, Math.max(0, sizeBytes - headBytes))
  return tail.at(-1) === 0x0a && !tail.includes(0)
}

/** Every task found the file missing and wrote its header, which only the first one would have. */
async function repeatedHeaderBytes({ file, part, target }: Candidate): Promise<number> {
  if (file.redirection !== 'header') return 0
  const [own, local] = [await readPart(part, 0), await readPart(target, 0)]
  const length = own.indexOf(0x0a) + 1
  return own.subarray(0, length).equals(local.subarray(0, length)) ? length : 0
}

async function readPart(path: string, position: number): Promise<Buffer> {
  await using handle = await open(path)
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(headBytes), 0, headBytes, position)
  return buffer.subarray(0, bytesRead)
}
