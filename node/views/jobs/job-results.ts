// Reads a job's result files for its owner.
//
// Invariant: the owner gets only the declared outputs and the standard streams, whatever a host has
// put in the tree. A result therefore cannot overwrite a file such as a user's .profile.

import { dirname, join } from 'node:path'
import type { ResultsPage } from '../../../protocol/api/console.ts'
import type { ResultFile } from '../../../protocol/api/jobs.ts'
import { parseHash, type Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { commonRanges, rangesValues, subtractRanges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isOver } from '../../../protocol/machine/home/records.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { SourceEntry } from '../../../protocol/rules/jobs/data/uploads.ts'
import { withTimesUpTo } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { returnsChangedFiles } from '../../../protocol/rules/jobs/output-names.ts'
import { ownersResults } from '../../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../../protocol/rules/jobs/roots.ts'
import { uploadsOf } from '../../home/inherited-sources.ts'
import { hasReturned } from '../../home/stored-results.ts'
import { get } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { loadTree } from '../../staging/stored-tree.ts'
import { ancestorsOf } from '../../staging/tree-builder.ts'
import { clock } from '../../system/clock.ts'
import { numbersOf, tasksOf } from './job-view.ts'

interface TaskResults {
  readonly files: ReadonlyMap<string, ManifestFile>
  /** Declared output directories without files. Other directories are implied by their files. */
  readonly emptyDirectories: readonly string[]
  readonly directoryModes: ReadonlyMap<string, number>
  readonly uploads: readonly SourceEntry[]
  readonly links: NonNullable<ResultFile['links']>
  /** The first links that are not also among the files, as a copy of their target. */
  readonly omittedLinks: readonly string[]
}

const linksNamedMax = 6
const tasksPerBatch = 5_000

/**
 * Lists the result files, followed by the empty directories if requested. For an array, paths start
 * with the task number.
 *
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function resultList(
  tables: Tables,
  store: ChunkStore,
  job: Job,
  options: { readonly directories: boolean },
): Promise<readonly ResultFile[]> {
  const { document } = get(tables, 'jobNotes', job.id)!
  const [files, directories]: [ResultFile[], ResultFile[]] = [[], []]
  for (const task of tasksOf(tables, job.id)) {
    const left = await taskResults(store, document, task)
    if (!left) continue
    const prefix = document.array === 1 ? `${task.task}/` : ''
    const unlisted = new Map(options.directories ? left.directoryModes : [])
    const withParents = (file: ResultFile): ResultFile => {
      const parentModes: number[] = []
      const path = file.path.slice(prefix.length)
      for (let at = dirname(path); unlisted.has(at); at = dirname(at)) {
        parentModes.unshift(unlisted.get(at)!)
        unlisted.delete(at)
      }
      return parentModes.length > 0 ? { ...file, parentModes } : file
    }
    const links = left.links.map(({ path, target }) => ({ path: prefix + path, target }))
    for (const file of filesOf(document, job, task, left)) {
      const hasLinks = options.directories && links.length > 0 && file.path === `${prefix}stdout`
      files.push(withParents(hasLinks ? { ...file, links } : file))
    }
    for (const path of options.directories ? left.emptyDirectories : []) {
      const mode = left.directoryModes.get(path)
      const entry = { path: prefix + path, sizeBytes: 0, executable: false, directory: true }
      directories.push(withParents({ ...entry, ...(mode !== undefined && { mode }) }))
    }
  }
  return [...files, ...directories]
}

/** Reads each task's tree only when its files are requested. */
export async function* resultsByTask(
  tables: Tables,
  store: ChunkStore,
  job: Job,
): AsyncIterable<readonly ResultFile[]> {
  const { document } = get(tables, 'jobNotes', job.id)!
  for (const number of rangesValues(numbersOf(tables, job.id))) {
    const task = get(tables, 'homeTasks', taskKey(job.id, number))
    const left = task && (await taskResults(store, document, task))
    if (left) yield filesOf(document, job, task, left)
  }
}

/** Returns one page of results, starting at task `from`. */
export async function resultsPage(
  tables: Tables,
  store: ChunkStore,
  job: Job,
  { from, filesMax }: { readonly from: number; readonly filesMax: number },
): Promise<ResultsPage> {
  const { document } = get(tables, 'jobNotes', job.id)!
  const files: ResultFile[] = []
  const all = numbersOf(tables, job.id)
  const placed = subtractRanges(subtractRanges(all, job.waiting), job.parked)
  let scanned = 0
  for (const number of rangesValues(commonRanges(placed, [[from, limits.taskNumberMax]]))) {
    // There may be 100,000 tasks without results, so yield to other requests.
    if (++scanned % tasksPerBatch === 0) await clock.sleep(0)
    const task = get(tables, 'homeTasks', taskKey(job.id, number))
    const left = task?.report?.tree ? await taskResults(store, document, task) : undefined
    if (!task || !left) continue
    const found = filesOf(document, job, task, left)
    if (files.length > 0 && files.length + found.length > filesMax) {
      return { files, nextTask: number, leftOut: 0 }
    }
    files.push(...found.slice(0, filesMax))
    if (found.length > filesMax) {
      const next = placed.at(-1)![1] > number ? { nextTask: number + 1 } : {}
      return { files, ...next, leftOut: found.length - filesMax }
    }
  }
  return { files, leftOut: 0 }
}

function filesOf(
  { array }: JobDocument,
  job: Job,
  task: HomeTask,
  { files, uploads, omittedLinks }: TaskResults,
): readonly ResultFile[] {
  const prefix = array === 1 ? `${task.task}/` : ''
  const stored = byHomeClock([...files.values()], job, task).map(
    ({ path, sizeBytes, executable, modifiedEpochUs, mode }) => ({
      path: prefix + path,
      ...(mode !== undefined && { mode }),
      sizeBytes,
      executable: executable === 1,
      ...(modifiedEpochUs !== undefined && { modifiedEpochUs }),
      ...(path === 'stdout' &&
        omittedLinks.length > 0 && { omittedLinks: omittedLinks.map((link) => prefix + link) }),
    }),
  )
  const uploaded = uploads.map(({ path, size_bytes: sizeBytes, url, sha256 = '' }) => ({
    path: prefix + path,
    sizeBytes,
    executable: false,
    url,
    sha256,
  }))
  return [...stored, ...uploaded]
}

/**
 * Corrects file times from a host whose clock is clearly wrong, so that results are newer than the
 * job's inputs and none is in the future.
 */
export function byHomeClock<Entry extends { readonly modifiedEpochUs?: number }>(
  files: readonly Entry[],
  { submittedEpochMs }: Job,
  { report }: HomeTask,
): readonly Entry[] {
  const startedUs = (report?.started_ms ?? 0) * 1_000
  const behindUs = startedUs === 0 ? 0 : submittedEpochMs * 1_000 - startedUs
  const shifted =
    behindUs <= 0
      ? files
      : files.map((file) => {
          const { modifiedEpochUs: time = 0 } = file
          return time < startedUs ? file : { ...file, modifiedEpochUs: time + behindUs }
        })
  return withTimesUpTo(shifted, clock.systemNow() * 1_000)
}

/** Returns one file of `resultList` without reading the trees of other tasks. */
export async function resultNamed(
  tables: Tables,
  store: ChunkStore,
  job: Job,
  path: string,
): Promise<ManifestFile | undefined> {
  const { document } = get(tables, 'jobNotes', job.id)!
  const [, number, rest] =
    document.array === 1 ? (/^([0-9]+)\/(.*)$/s.exec(path) ?? []) : ['', undefined, path]
  if (rest === undefined) return undefined
  const task =
    number === undefined
      ? tasksOf(tables, job.id)[0]
      : get(tables, 'homeTasks', taskKey(job.id, Number(number)))
  return task && (await taskResults(store, document, task, hasReturned))?.files.get(rest)
}

async function taskResults(
  store: ChunkStore,
  document: JobDocument,
  task: HomeTask,
  isReadable = isOver,
): Promise<TaskResults | undefined> {
  const tree = isReadable(task) ? parseHash(task.report?.tree ?? '') : undefined
  return tree && (await declaredOutputs(store, document, { tree, task: task.task }))
}

/** Cache of recently read trees, because a job's files are fetched one at a time. */
interface TreeCache {
  readonly trees: Map<string, TaskResults>
  files: number
}

const caches = new WeakMap<ChunkStore, TreeCache>()
const cachedFilesMax = 200_000

async function declaredOutputs(
  store: ChunkStore,
  document: JobDocument,
  { tree, task }: { readonly tree: Hash; readonly task: number },
): Promise<TaskResults> {
  const known = caches.getOrInsertComputed(store, () => ({
    trees: new Map<string, TaskResults>(),
    files: 0,
  }))
  const inputs = returnsChangedFiles(document) ? parseHash(document.inputs) : undefined
  const outTo = document.data?.out_to
  const destination = outTo ? `${outTo.url} ${document.array} ${task}` : ''
  const key = `${tree} ${inputs} ${destination} ${document.outputs.join('\n')}`
  const found = known.trees.get(key)
  if (found) return found
  const sent = inputs && (await loadTree(store, inputs)).manifest
  const { manifest } = await loadTree(store, tree)
  const {
    files: outputs,
    directories,
    directoryModes,
    links: returned = [],
  } = ownersResults(document, manifest, sent)
  const given = new Map(sent?.links?.map(({ path, target }) => [path, target]))
  const links = returned
    // The copy-back applies the links outside the job's directory.
    .filter(
      ({ path, target, actualTarget = target }) =>
        given.get(path) !== actualTarget && !isRootPath(path),
    )
    // The relative text also holds in the directory of a download.
    .map(({ path, target, actualTarget = target }) => ({
      path,
      target: isRootPath(join(dirname(path), target)) ? actualTarget : target,
    }))
  const byPath = new Map(outputs.map((file) => [file.path, file]))
  const copied = ancestorsOf(links.length > 0 ? [...byPath.keys()] : [])
  const results = {
    files: byPath,
    links,
    omittedLinks: links
      .flatMap(({ path }) => (byPath.has(path) || copied.has(path) ? [] : path))
      .slice(0, linksNamedMax),
    emptyDirectories: directories,
    directoryModes: new Map(directoryModes?.map(({ path, mode }) => [path, mode])),
    uploads: await uploadsOf(store, { document, task, manifest }),
  }
  if (known.trees.has(key)) return results
  known.trees.set(key, results)
  known.files += results.files.size + results.uploads.length + links.length + 1
  for (const [oldest, old] of known.trees) {
    if (known.files <= cachedFilesMax || oldest === key) break
    known.trees.delete(oldest)
    known.files -= old.files.size + old.uploads.length + old.links.length + 1
  }
  return results
}
