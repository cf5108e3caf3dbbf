// [ARCHIVE-6] Notices when downloads have given an owner all results of a job, which may then expire.
// The progress is kept in memory, because losing it only retains the results.

import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { Caller } from '../http/caller.ts'
import type { FileStream } from '../http/endpoint.ts'
import { get } from '../loop/tables.ts'
import { ignoreStagingError } from '../staging/staging-error.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { resultsByTask } from '../views/jobs/job-results.ts'
import { ownedBy } from './endpoints/native-jobs.ts'
import type { Services } from './services.ts'

type Parts = Pick<Services, 'tables' | 'chunks' | 'loop'>
export type Download = { readonly task?: number; readonly path: string } | 'archive'

const jobsMax = 1_000
const deliveries = new WeakMap<object, BoundedMap<string, Delivery>>()

/** Returns undefined unless this caller's downloads count. */
export function ownDelivery(node: Services, job: Job, caller: Caller): Delivery | undefined {
  if (job.state.kind !== 'ended' || isCopyingBack(job) || !awaits(node, job, caller))
    return undefined
  const known = deliveries.getOrInsertComputed(node.tables, () => new BoundedMap(jobsMax))
  const key = `${job.id} ${job.state.epochMs}`
  const delivery = known.get(key) ?? new Delivery(node, job)
  known.refresh(key, delivery)
  return delivery
}

/** The caller has stored all results, which also replaces a copy-back that cannot finish. */
export function confirmDelivery(node: Services, job: Job, caller: Caller): void {
  if (job.state.kind === 'ended' && awaits(node, job, caller)) noteFetched(node, job)
}

function awaits(node: Services, job: Job, caller: Caller): boolean {
  return job.delivered === 'awaited' && ownedBy(node, caller)(job.id)
}

function noteFetched({ loop }: Parts, { id }: Job): void {
  loop.push({ kind: 'resultsFetched', job: id })
}

/** A copy-back also applies deletions and output files, and reports when it has done so. */
function isCopyingBack({ copyBack, native, proxy }: Job): boolean {
  return copyBack ? !copyBack.complete : (native ?? proxy) !== undefined
}

export class Delivery {
  readonly #node: Parts
  readonly #job: Job
  readonly #sent = new Set<string>()
  /** How many bytes of an unfinished download were sent without a gap, by its version. */
  readonly #reached = new Map<string, number>()
  readonly #check = this.#checkResults()
  #hasArchive = false

  constructor(node: Parts, job: Job) {
    this.#node = node
    this.#job = job
  }

  /** `path` is relative to the directory of `task`, or else as in the list of results. */
  async #noteSent(download: Download): Promise<void> {
    if (download === 'archive') this.#hasArchive = true
    else {
      const { task, path } = download
      const isArray = get(this.#node.tables, 'jobNotes', this.#job.id)?.document.array === 1
      this.#sent.add(isArray && task !== undefined ? `${task}/${path}` : path)
    }
    await this.#check.next().catch(ignoreStagingError)
  }

  /** Counts the download once all of its bytes are sent, in one response or in consecutive ranges. */
  counted(download: Download, file: FileStream): FileStream {
    const { resumable } = file
    const from = (offset: number) =>
      this.#countedBytes(download, file, offset, resumable?.from(offset) ?? file.bytes)
    return { ...file, bytes: from(0), ...(resumable && { resumable: { ...resumable, from } }) }
  }

  async *countedLog<Piece>(
    { task, stream }: { readonly task: number; readonly stream: string },
    pieces: AsyncIterable<Piece>,
    signal: AbortSignal,
  ): AsyncIterable<Piece> {
    yield* pieces
    if (!signal.aborted) await this.#noteSent({ task, path: stream })
  }

  async *#countedBytes(
    download: Download,
    { sizeBytes, resumable }: FileStream,
    start: number,
    bytes: AsyncIterable<Uint8Array>,
  ): AsyncIterable<Uint8Array> {
    const version = resumable?.version ?? ''
    if (start > (this.#reached.get(version) ?? 0)) {
      yield* bytes
      return
    }
    let offset = start
    if (sizeBytes === 0) await this.#noteSent(download)
    for await (const piece of bytes) {
      offset += piece.length
      this.#reached.set(version, Math.max(offset, this.#reached.get(version) ?? 0))
      if (offset !== sizeBytes || piece.length === 0) yield piece
      else {
        // A range may end within the last piece, so only a request for the last byte is proof.
        yield piece.subarray(0, -1)
        this.#reached.delete(version)
        await this.#noteSent(download)
        yield piece.subarray(-1)
      }
    }
  }

  /** Pauses at each file that is not sent yet, so that a preview does not read every task's tree. */
  async *#checkResults(): AsyncGenerator<void, void, undefined> {
    for await (const results of resultsByTask(this.#node.tables, this.#node.chunks, this.#job)) {
      for (const { path, sizeBytes, url, omittedLinks } of results) {
        // No download contains these links.
        if (omittedLinks) return
        if (sizeBytes === 0 || url !== undefined) continue
        while (!this.#hasArchive && !this.#sent.delete(path)) yield
      }
    }
    noteFetched(this.#node, this.#job)
  }
}
