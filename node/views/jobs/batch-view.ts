// Views for the batch commands: all jobs with all their tasks in one response, and a task's output
// tree, from which changes are copied back to the submission directory.
//
// Invariant: only the declared outputs in a host's tree are exposed, as in job-results.ts.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { parseHash, type JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  commonRanges,
  formatRanges,
  parseRanges,
  rangesOf,
  subtractRanges,
} from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { firstInputs } from '../../../protocol/machine/home/inherited-inputs.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { withUpload } from '../../../protocol/rules/jobs/data/upload-report.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import {
  linesBytesMax,
  linesDigestOf,
  redirectionsOf,
} from '../../../protocol/rules/jobs/redirections.ts'
import { hasSameContent, ownersResults } from '../../../protocol/rules/jobs/results.ts'
import type { BatchRow, ResultTree, TreeListing } from '../../http/api/batch.ts'
import type { FileStream } from '../../http/endpoint.ts'
import type { ApiRefusal } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { loadTree } from '../../staging/stored-tree.ts'
import { clock } from '../../system/clock.ts'
import { effectivePriority, schedulingOf, type QueueSource } from '../site/queue-order.ts'
import { firstJobs, type JobsQuery } from './job-list.ts'
import { byHomeClock } from './job-results.ts'
import { fileBytes } from './job-streams.ts'
import { jobSummary, parkedWait, tasksOf } from './job-view.ts'
import { newestFirst } from './lists/job-order.ts'
import { taskRow } from './task-row.ts'
import { asSeen, maySee, publicTask, visibleTo, type Reader } from './visibility.ts'

export interface BatchQuery {
  /** Complete job ids; undefined selects all jobs. */
  readonly jobs: readonly string[] | undefined
  readonly state: 'open' | 'all'
  readonly user: string | undefined
  readonly limit: number
  readonly before?: JobsQuery['before']
  readonly since?: JobsQuery['since']
}

/** Number of job and task rows after which other requests get a turn. */
const rowsPerBatch = 200

/** Streams the matching jobs, newest first, as a JSON array of `BatchRow`. */
export async function* batchText(
  source: QueueSource,
  query: BatchQuery,
  reader: Reader,
): AsyncIterable<Uint8Array> {
  const { tables } = source
  const jobs = query.jobs
    ? namedJobs(tables, query, reader)
    : await firstJobs(tables, { ...query, ...visibleTo(reader) })
  let [texts, before, rows]: [string[], string, number] = [[], '[', 0]
  for (const { id } of jobs) {
    // The job may have been purged in the meantime.
    const job = get(tables, 'jobs', id)
    if (!job) continue
    const whole = asSeen(tables, reader, batchRow(source, job, tasksOf(tables, id)))
    const row = maySee(tables, id, reader, 'contents')
      ? whole
      : { ...whole, seenAt: '', taskRows: whole.taskRows.map(publicTask) }
    texts.push(before, JSON.stringify(row))
    before = ',\n'
    rows += 1 + row.taskRows.length
    if (rows < rowsPerBatch) continue
    yield Buffer.from(texts.join(''))
    ;[texts, rows] = [[], 0]
    await clock.sleep(0)
  }
  yield Buffer.from(before === '[' ? '[]\n' : `${texts.join('')}]\n`)
}

function namedJobs(
  tables: Tables,
  { jobs, state, user, limit }: BatchQuery,
  reader: Reader,
): Job[] {
  return [...new Set(jobs)]
    .flatMap((id) => get(tables, 'jobs', id) ?? [])
    .filter(
      (job) => (state === 'all' || job.state.kind !== 'ended') && (user ?? job.user) === job.user,
    )
    .filter(({ id }) => maySee(tables, id, reader, 'summary'))
    .sort(newestFirst)
    .slice(0, limit)
}

function batchRow(source: QueueSource, job: Job, tasks: readonly HomeTask[]): BatchRow {
  const { tables } = source
  const document = documentNow(viewOf(tables), job.id)!
  const placed = tasks.filter(({ state }) => state !== 'waiting')
  const all = parseRanges(document.tasks, { last: limits.taskNumberMax }) ?? []
  const unplaced = subtractRanges(all, rangesOf(placed.map(({ task }) => task)))
  const control = get(tables, 'jobOrders', job.id)
  const dropped =
    job.state.kind === 'ended'
      ? commonRanges(unplaced, control?.dropped ?? [])
      : subtractRanges(subtractRanges(unplaced, job.waiting), job.parked)
  const left = subtractRanges(unplaced, dropped)
  const onHold = commonRanges(left, control?.held ?? [])
  const parked = subtractRanges(commonRanges(left, job.parked), onHold)
  const released = control?.heard.findLast(({ verb }) => verb === 'release')?.epochMs ?? 0
  const eligibleEpochMs = Math.max(job.eligibleEpochMs ?? 0, released)
  const starts = expectedStarts(tables, placed)
  const now = clock.now()
  const effective = effectivePriority(source, job, now)
  return {
    ...jobSummary(tables, job),
    ...schedulingOf(source, job, now),
    ...(effective !== undefined && { effectivePriority: effective }),
    ...(parked.length > 0 && control && { parkedWait: parkedWait(control) }),
    ...(eligibleEpochMs > 0 && { eligibleEpochMs }),
    ...(starts.length > 0 && { expectedStarts: Object.fromEntries(starts) }),
    ...(document.sites.length > 0 && { allowedSites: document.sites }),
    array: document.array === 1,
    waiting: formatRanges(subtractRanges(subtractRanges(left, onHold), parked)),
    parked: formatRanges(parked),
    onHold: formatRanges(onHold),
    ...(dropped.length > 0 && { dropped: formatRanges(dropped) }),
    cores: document.cores,
    memoryMib: document.memory_mib,
    walltimeSeconds: document.walltime_seconds,
    ...(document.deadline_ms && { deadlineEpochMs: document.deadline_ms }),
    gpus: document.gpus ?? 0,
    nodes: document.chunks?.reduce((sum, { nodes }) => sum + nodes, 0) ?? 1,
    priority: document.priority ?? 1_024,
    queue: document.queue ?? '',
    project: document.project ?? '',
    seenAt: document.seen_at ?? '',
    taskRows: placed.map(taskRow),
  }
}

function expectedStarts(tables: Tables, tasks: readonly HomeTask[]): [string, number][] {
  const queued = tasks.filter(({ state }) => state === 'queued').map(({ contract }) => contract)
  return [...new Set(queued)].flatMap((id): [string, number][] => {
    const { auction = '', queueSeconds = 0 } = get(tables, 'homeContracts', id) ?? {}
    const round = get(tables, 'auctions', get(tables, 'auctionKeys', auction) ?? '')
    return round && queueSeconds > 0 ? [[id, round.closedEpochMs + queueSeconds * 1_000]] : []
  })
}

/** Identifies a file's content by hashing the hashes of its chunks. */
function digestOf(file: ManifestFile): string {
  return sha256Hex(file.chunks.join(','))
}

export interface TreeParts {
  readonly tables: Tables
  readonly chunks: ChunkStore
}

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function resultTree(
  parts: TreeParts,
  job: JobId,
  number: number,
): Promise<Outcome<ResultTree, ApiRefusal>> {
  const tree = await declaredOutputs(parts, job, number)
  if (!tree.ok) return tree
  const { files, directories, links = [], directoryModes } = tree.value
  const task = get(parts.tables, 'homeTasks', taskKey(job, number))!
  const timed = byHomeClock(files, get(parts.tables, 'jobs', job)!, task)
  const unreturned = task.report?.unreturned
  const hasAttributes = links.length > 0 || files.some((file) => file.modifiedEpochUs)
  const inherited = firstInputs(viewOf(parts.tables), task)
  const given = inherited ? (await loadTree(parts.chunks, inherited)).manifest : undefined
  const lines = await linesOfChanged(parts.chunks, given, files)
  const { document } = get(parts.tables, 'jobNotes', job)!
  const { data } = document
  const redirections = redirectionsOf(document)
  return ok({
    ...(given && { given: listingOf(given) }),
    ...(directoryModes && { directoryModes }),
    ...(hasAttributes && { links }),
    ...(unreturned && { unreturned }),
    ...(data?.out_to &&
      task.report?.upload && {
        uploads: { url: data.out_to.url, ...withUpload(undefined, number, task.report.upload) },
      }),
    files: timed.map((file) => {
      const { chunks: _, executable, ...attributes } = file
      const [redirection, givenLines] = [redirections(file.path), lines.get(file.path)]
      return {
        ...attributes,
        executable: executable === 1,
        digest: digestOf(file),
        ...(redirection && { redirection }),
        ...(givenLines && { givenLines }),
      }
    }),
    directories,
  })
}

function listingOf({ files, directories, links = [], directoryModes = [] }: Manifest): TreeListing {
  return {
    files: files.map((file) => [
      file.path,
      digestOf(file),
      file.executable,
      file.modifiedEpochUs ?? 0,
      file.sizeBytes,
      file.mode ?? 0,
    ]),
    directories,
    links,
    directoryModes,
  }
}

/** Returns the line digests of the inherited files that the task has changed. */
async function linesOfChanged(
  chunks: ChunkStore,
  given: Manifest | undefined,
  results: readonly ManifestFile[],
): Promise<ReadonlyMap<string, string>> {
  const left = new Map(given && results.map((file) => [file.path, file]))
  const digests = new Map<string, string>()
  for (const file of given?.files ?? []) {
    const result = left.get(file.path)
    // Appends are merged into a file that has no change time, because no task wrote it.
    if (!result || file.changedEpochUs || hasSameContent(file, result)) continue
    const [hash] = file.chunks
    const bytes = hash && file.sizeBytes <= linesBytesMax ? await chunks.read(hash) : undefined
    if (bytes) digests.set(file.path, linesDigestOf(Buffer.from(bytes).toString('latin1')))
  }
  return digests
}

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function treeFile(
  parts: TreeParts,
  job: JobId,
  { task, path }: { readonly task: number; readonly path: string },
): Promise<Outcome<FileStream, ApiRefusal>> {
  const tree = await declaredOutputs(parts, job, task)
  if (!tree.ok) return tree
  const file = tree.value.files.find((one) => one.path === path)
  if (!file)
    return refuse({ reason: 'not_found', detail: `task ${task} has no output file ${path}` })
  return ok({ sizeBytes: file.sizeBytes, bytes: fileBytes(parts.chunks, file) })
}

async function declaredOutputs(
  { tables, chunks }: TreeParts,
  job: JobId,
  number: number,
): Promise<Outcome<Manifest, ApiRefusal>> {
  const task = get(tables, 'homeTasks', taskKey(job, number))
  const { document } = get(tables, 'jobNotes', job)!
  const isFinished = task && ['done', 'failed', 'cancelled'].includes(task.state)
  if (!isFinished) {
    return refuse({ reason: 'conflict', detail: `task ${number} of job ${job} has not finished` })
  }
  const tree = parseHash(task.report?.tree ?? '')
  if (!tree) {
    return refuse({ reason: 'not_found', detail: `task ${number} of job ${job} has no results` })
  }
  return ok(ownersResults(document, (await loadTree(chunks, tree)).manifest))
}
