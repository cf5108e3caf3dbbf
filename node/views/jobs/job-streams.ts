// Streams the events of a job to a watching client, and the output of a task, either live from its
// host or from the results.

import type { JobEvent } from '../../../protocol/api/jobs.ts'
import { fromBase64 } from '../../../protocol/base/crypto.ts'
import { decode, encode } from '../../../protocol/base/encoding.ts'
import type { Hash, JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isOver } from '../../../protocol/machine/home/records.ts'
import type { HomeTask } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { chunksOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { OutputRelay } from '../../home/native/output-relay.ts'
import { hasReturned, resultFile } from '../../home/stored-results.ts'
import { get } from '../../loop/tables.ts'
import type { Watchers } from '../../loop/watchers.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { lostChunkCause, StagingError } from '../../staging/staging-error.ts'
import { clock } from '../../system/clock.ts'
import { jobSummary } from './job-view.ts'
import { taskRow } from './task-row.ts'

const transferGapMs = 100
/** Once tasks have finished, the summary of an open job is sent at most this often. */
const progressGapMs = 100
const queueMax = 1_000

/** Yields the changes of a job and its transfer progress, and finally one `end` event. */
export async function* jobEvents(
  tables: Tables,
  watchers: Watchers,
  id: JobId,
  signal: AbortSignal,
): AsyncGenerator<JobEvent, void, undefined> {
  const seen = new Set<string>()
  const queue: JobEvent[] = [...awardsOf(tables, id, seen)]
  let wake: (() => void) | undefined
  let dirty = true
  const stop = watchers.watch(id, (event) => {
    if (event && queue.length < queueMax) queue.push(event)
    else {
      dirty = true
      // A tranche may be settled before the next summary is due.
      for (const award of awardsOf(tables, id, seen)) queue.push(award)
    }
    wake?.()
  })
  const aborted = (): void => wake?.()
  signal.addEventListener('abort', aborted)
  let last = ''
  let pause: { stop(): void } | undefined
  const resume = (): void => {
    pause = undefined
    wake?.()
  }
  try {
    while (!signal.aborted) {
      while (queue.length > 0) yield queue.shift()!
      const job = get(tables, 'jobs', id)
      if (dirty && (!pause || !job || job.state.kind === 'ended')) {
        dirty = false
        if (!job) return
        if (job.done + job.failed > 0) pause = clock.after(progressGapMs, resume)
        const summary = jobSummary(tables, job)
        const text = JSON.stringify(summary)
        if (job.state.kind === 'ended') return yield { kind: 'end', summary }
        if (text !== last) yield { kind: 'state', summary }
        last = text
        continue
      }
      await new Promise<void>((resolve) => (wake = resolve))
      wake = undefined
    }
  } finally {
    stop()
    pause?.stop()
    signal.removeEventListener('abort', aborted)
  }
}

/** Resolves once the job has finished or is purged, after `timeoutMs`, or on `signal`. */
export async function jobEnd(
  { tables, watchers }: { readonly tables: Tables; readonly watchers: Watchers },
  id: JobId,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const isOpen = (): boolean => (get(tables, 'jobs', id)?.state.kind ?? 'ended') !== 'ended'
  if (!isOpen() || signal.aborted) return
  const { promise, resolve } = Promise.withResolvers<void>()
  const finish = (): void => resolve()
  const stop = watchers.watch(id, () => {
    if (!isOpen()) finish()
  })
  const timer = clock.after(timeoutMs, finish)
  signal.addEventListener('abort', finish)
  await promise
  stop()
  timer.stop()
  signal.removeEventListener('abort', finish)
}

function* awardsOf(tables: Tables, id: JobId, seen: Set<string>): Iterable<JobEvent> {
  for (const contract of get(tables, 'jobs', id)?.contracts ?? []) {
    const record = get(tables, 'homeContracts', contract)
    for (const tranche of record?.tranches ?? []) {
      const paid = get(tables, 'homeTranches', tranche)
      // A copy is announced once it has the right to run.
      if (!paid || seen.has(tranche) || (paid.copy && !paid.copy.isGranted)) continue
      seen.add(tranche)
      yield { kind: 'award', site: paid.host, contract, tasks: formatRanges(paid.tasks) }
    }
  }
}

/** Rate-limits progress events. The final event of a transfer is always sent. */
export function paced(
  emit: (job: JobId, event: JobEvent) => void,
): (job: JobId, event: Extract<JobEvent, { kind: 'transfer' }>) => void {
  let last = 0
  return (job, event) => {
    const now = clock.monotonicMs()
    // Results without any bytes, which every task of an array may have, are not a transfer.
    const isFinal = event.bytesDone >= event.bytesTotal && event.bytesTotal > 0
    if (!isFinal && now - last < transferGapMs) return
    last = now
    emit(job, event)
  }
}

export interface LogParts {
  readonly tables: Tables
  readonly site: string
  readonly store: ChunkStore
  readonly readNative?: OutputRelay['read']
  peekLocal(task: HomeTask, request: string): Promise<string>
  peekRemote(task: HomeTask, request: string, signal: AbortSignal): Promise<string>
}

export interface LogQuery {
  readonly job: JobId
  readonly task: number
  readonly stream: 'stdout' | 'stderr'
  readonly follow: boolean
  /** The first byte to return; 0 by default. */
  readonly offset?: number
  /** The tranche to which `offset` refers; by default the task's current one. */
  readonly tranche?: string
}

export interface LogPiece {
  readonly tranche: string
  readonly offset: number
  readonly bytes: Uint8Array
}

const followMs = 250
const unreadNotice =
  "gridnode: the output is in the job's output file, which only its owner's commands can read\n"

/** Streams a task's output. With `follow`, continues until the task has finished. */
export async function* taskLog(
  parts: LogParts,
  query: LogQuery,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const { bytes } of taskLogPieces(parts, query, signal)) yield bytes
}

/** Like `taskLog`, but with the position of each piece. */
export async function* taskLogPieces(
  parts: LogParts,
  query: LogQuery,
  signal: AbortSignal,
): AsyncGenerator<LogPiece, void, undefined> {
  let { offset = 0, tranche = '' } = query
  while (!signal.aborted) {
    const task = get(parts.tables, 'homeTasks', taskKey(query.job, query.task))
    const job = get(parts.tables, 'jobs', query.job)
    if (!job) return
    // A task that is placed again restarts its output.
    if (task && task.tranche !== tranche) {
      if (tranche !== '') offset = 0
      tranche = task.tranche
    }
    if (task && hasResultsAtHome(task)) {
      for await (const bytes of fromResults(parts.store, task, { stream: query.stream, offset })) {
        yield { tranche, offset, bytes }
        offset += bytes.length
      }
      if (!query.follow || isOver(task)) return
      // An unchecked task may run again.
      await clock.sleep(followMs, signal).catch(() => undefined)
      continue
    }
    const peeked =
      task && task.state !== 'waiting'
        ? await peek(parts, task, { stream: query.stream, offset }, signal)
        : undefined
    if (peeked && peeked.length > 0) {
      yield { tranche, offset, bytes: peeked }
      offset += peeked.length
      continue
    }
    const isComplete = job.state.kind === 'ended' || (task !== undefined && isOver(task))
    if (!query.follow || isComplete) {
      const isUnread = task?.isNative && !peeked && offset === 0
      if (isUnread) yield { tranche, offset, bytes: Buffer.from(unreadNotice) }
      return
    }
    await clock.sleep(followMs, signal).catch(() => undefined)
  }
}

/** Returns whether the task's output is among the results at the home. */
export function hasResultsAtHome(task: HomeTask): boolean {
  return hasReturned(task) && (task.report?.tree ?? '') !== ''
}

/** Reads live output from the task's host. Returns undefined if the host does not respond. */
export async function peek(
  parts: LogParts,
  task: HomeTask,
  { stream, offset }: { stream: 'stdout' | 'stderr'; offset: number },
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  if (task.isNative) {
    if (!task.report?.started_ms) return new Uint8Array()
    const { user } = get(parts.tables, 'jobs', task.job)!
    const bytes = await parts.readNative?.(user, {
      job: task.job,
      row: taskRow(task),
      stream,
      offset,
    })
    return bytes === undefined ? undefined : fromBase64(bytes)
  }
  return (await peekAtHost(parts, task, { stream, offset }, signal))?.bytes
}

/** Reads part of a file in the `.gridnode` directory of a task. */
export async function peekAtHost(
  parts: LogParts,
  task: HomeTask,
  { stream, offset }: { stream: string; offset: number },
  signal: AbortSignal,
): Promise<{ readonly bytes: Uint8Array; readonly sizeBytes: number } | undefined> {
  const request = encode({ tranche: task.tranche, task: task.task, stream, offset })
  try {
    const response =
      task.host === parts.site
        ? await parts.peekLocal(task, request)
        : await parts.peekRemote(task, request, signal)
    const value = decode(response, { bytesMax: 1024 * 1024 })
    const result = value.ok
      ? (value.value as { kind?: unknown; bytes?: unknown; size_bytes?: unknown })
      : {}
    const bytes =
      result.kind === 'peeked' && typeof result.bytes === 'string' && fromBase64(result.bytes)
    return bytes ? { bytes, sizeBytes: Number(result.size_bytes) } : undefined
  } catch {
    // The host is unreachable, so a follower waits as if there were no new output.
    return undefined
  }
}

async function* fromResults(
  store: ChunkStore,
  task: HomeTask,
  { stream, offset }: { stream: string; offset: number },
): AsyncGenerator<Uint8Array, void, undefined> {
  const file = await resultFile(store, task, stream)
  if (file) yield* fileBytes(store, file, offset)
}

/** [SPACE-9] A response that has started cannot state why it ends. @throws CHUNK_MISSING */
export async function requireStored(store: ChunkStore, file: ManifestFile): Promise<void> {
  if ((await store.missing(chunksOf({ files: [file], directories: [] }))).size > 0)
    throw new StagingError(
      'CHUNK_MISSING',
      `${file.path} is no longer in the spool: ${lostChunkCause}`,
    )
}

/**
 * Streams a file's bytes, starting at `offset`.
 *
 * @param isReusing saves allocations, but a piece is overwritten once two more are requested
 */
export async function* fileBytes(
  store: ChunkStore,
  file: ManifestFile,
  offset = 0,
  isReusing = false,
): AsyncGenerator<Uint8Array, void, undefined> {
  // [STAGE-6] All chunks except the last have the same size.
  const first = Math.floor(offset / limits.chunkBytes)
  let at = first * limits.chunkBytes
  const hashes = file.chunks.slice(first) as readonly Hash[]
  const buffers: Buffer[] = []
  const read = async (index: number): Promise<Buffer | undefined> => {
    if (!isReusing || hashes.length <= 3) return store.read(hashes[index]!)
    const buffer = (buffers[index % 3] ??= Buffer.allocUnsafeSlow(limits.chunkBytes))
    const length = await store.readInto(hashes[index]!, buffer)
    return length === undefined ? undefined : buffer.subarray(0, length)
  }
  let ahead: Promise<Buffer | undefined> | undefined
  for (const [index, hash] of hashes.entries()) {
    const bytes = await (ahead ?? read(index))
    // Many callers need only one chunk, so reading ahead starts with the second.
    ahead = index > 0 && index + 1 < hashes.length ? read(index + 1) : undefined
    // The caller may stop before it is awaited.
    ahead?.catch(() => undefined)
    if (!bytes)
      throw new Error(`chunk ${hash} of ${file.path} is corrupt or missing from the spool`)
    if (at + bytes.length > offset) yield bytes.subarray(Math.max(0, offset - at))
    at += bytes.length
  }
}

/** True if the task or its job has finished. */
export function isTaskOver(tables: Tables, job: JobId, number: number): boolean {
  const task = get(tables, 'homeTasks', taskKey(job, number))
  return get(tables, 'jobs', job)?.state.kind === 'ended' || (task !== undefined && isOver(task))
}
