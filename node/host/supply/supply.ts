// [SUPPLY-3] Fetches the offered files that running tasks request, and delivers them to their recorders.
// Polls, because file watches do not report a compute node's writes to a shared file system.
//
// Invariant: a request selects only offered files of the task's own tree.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { defersOffered } from '../../../protocol/rules/jobs/data/lookups.ts'
import { chunksOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { Observation } from '../../scheduler/driver.ts'
import { joinChunks, loadTree } from '../../staging/stored-tree.ts'
import { fetchInto } from '../../staging/transfer.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { inputTreesOf, stageOwner, type InputTree } from '../data/input-trees.ts'
import { supplyName, wantedName } from '../data/stubs.ts'
import { workOf, type HostParts } from '../tranche-work.ts'
import { offeredFilesOf, openSelection, type OfferedFiles } from './similar-files.ts'

export interface Supply {
  /** Sets the tasks of the scheduler. */
  readonly track: (tasks: readonly Observation[]) => void
  stop(): Promise<void>
}

/** What the tasks of a tranche share. */
interface Source {
  readonly id: TrancheId
  readonly tree: InputTree
  offered?: OfferedFiles
}

interface Task {
  readonly source: Source
  readonly directory: string
  readonly ended: AbortController
  /** The position in its file of requests, and those that have not been served. */
  offset: number
  readonly pending: Set<string>
  selection?: ReturnType<typeof openSelection>
  /** In monotonic time. A task that is being served, or has no offered files, is never due. */
  activeMs: number
  dueMs: number
  hasFailed?: boolean
}

const roundMs = 10
const tasksPerRound = 8
/** Programs open their files in bursts, so the pause is a part of the time since the last request. */
const [idleDivisor, pauseMsMax] = [16, 1_000]
const requestBytesMax = 2 ** 20

export function openSupply(parts: HostParts): Supply {
  let tasks = new Map<string, Task>()
  let timer: Timer | undefined
  let [polledMs, nextMs] = [-Infinity, Infinity]
  const serving = new Set<Promise<void>>()
  const schedule = (dueMs: number): void => {
    if (dueMs >= nextMs) return
    const now = clock.monotonicMs()
    nextMs = Math.max(dueMs, polledMs + roundMs)
    timer?.stop()
    timer = clock.after(Math.max(0, nextMs - now), poll)
  }
  const scheduleAll = (): void =>
    schedule(tasks.values().reduce((first, one) => Math.min(first, one.dueMs), Infinity))
  const poll = (): void => {
    const now = clock.monotonicMs()
    ;[polledMs, nextMs] = [now, Infinity]
    // Thousands of idle tasks must neither delay an active one, nor be starved by it.
    const lateness = (one: Task): number => (now - one.dueMs) / pauseOf(one, now)
    const due = [...tasks.values()].filter(({ dueMs }) => dueMs <= now)
    for (const task of due.toSorted((a, b) => lateness(b) - lateness(a)).slice(0, tasksPerRound)) {
      task.dueMs = Infinity
      const served = serveOnce(parts, task).finally(() => {
        serving.delete(served)
        if (!task.ended.signal.aborted) schedule(task.dueMs)
      })
      serving.add(served)
    }
    scheduleAll()
  }
  const track: Supply['track'] = (observed) => {
    const before = tasks
    const sources = new Map<string, Source | undefined>(
      before.values().map(({ source }) => [source.id, source]),
    )
    tasks = new Map()
    for (const { tag, taskIndex, status } of observed) {
      if (status.kind !== 'running') continue
      const source = sources.getOrInsertComputed(tag, () => sourceOf(parts, tag as TrancheId))
      if (!source) continue
      const directory = parts.workspace.directory(source.id, taskIndex)
      tasks.set(directory, before.get(directory) ?? newTask(source, directory))
    }
    for (const [directory, { ended }] of before) if (!tasks.has(directory)) ended.abort()
    scheduleAll()
  }
  return {
    track,
    async stop() {
      track([])
      timer?.stop()
      await Promise.all(serving)
    },
  }
}

function sourceOf(parts: HostParts, id: TrancheId): Source | undefined {
  const work = workOf(parts, id)
  const trees = work && defersOffered(work.document) && inputTreesOf(parts, work)
  const tree = trees && (trees.later ?? trees.submitted)
  return tree && tree.peer ? { id, tree } : undefined
}

function newTask(source: Source, directory: string): Task {
  const now = clock.monotonicMs()
  const ended = new AbortController()
  return { source, directory, ended, offset: 0, pending: new Set(), activeMs: now, dueMs: now }
}

function pauseOf({ activeMs }: Task, nowMs: number): number {
  return Math.min(pauseMsMax, Math.max(roundMs, (nowMs - activeMs) / idleDivisor))
}

/** Never rejects. A failure is retried, until the recorder's deadline ends the task. */
async function serveOnce(parts: HostParts, task: Task): Promise<void> {
  const { directory, pending, ended } = task
  try {
    if (!(await readRequests(parts, task))) return
    const range = { offset: 0, bytesMax: 0 }
    if (
      pending.size > 0 &&
      (await parts.workspace.peek(directory, supplyName, range)).sizeBytes === 0
    ) {
      await deliver(parts, task)
      task.activeMs = clock.monotonicMs()
    }
    task.hasFailed = false
  } catch (error) {
    if (!ended.signal.aborted && !task.hasFailed)
      parts.logger.warn('cannot supply a file to a task', { directory, error: messageOf(error) })
    task.hasFailed = true
  }
  const now = clock.monotonicMs()
  task.dueMs = now + (task.hasFailed ? pauseMsMax : pauseOf(task, now))
}

/** Returns false if the task has no offered files. */
async function readRequests({ workspace, store }: HostParts, task: Task): Promise<boolean> {
  const { source, directory, offset } = task
  const read = await workspace.peek(directory, wantedName, { offset, bytesMax: requestBytesMax })
  const length = read.bytes.lastIndexOf(0) + 1
  const paths = Buffer.from(read.bytes.subarray(0, length)).toString().split('\0').filter(Boolean)
  if (paths.length > 0)
    source.offered ??= offeredFilesOf((await loadTree(store, source.tree.hash)).manifest)
  for (const path of paths) if (source.offered!.byPath.has(path)) task.pending.add(path)
  task.offset += length
  return read.sizeBytes > 0
}

async function deliver(parts: HostParts, task: Task): Promise<void> {
  const { store, workspace, data } = parts
  const { source, directory, pending, ended } = task
  task.selection ??= openSelection(source.offered!)
  const files = task.selection.select(pending)
  const chunks = chunksOf({ files, directories: [] })
  await fetchInto(
    { ...source.tree.peer!, store, signal: ended.signal },
    chunks,
    undefined,
    async () => {
      await store.retain(stageOwner(source.id), [...chunks.keys()])
    },
  )
  // The delivery and the filled files exist together.
  using _ = await data.cache.disk.claim(2 * files.reduce((sum, file) => sum + file.sizeBytes, 0))
  await workspace.replaceOwnFile(directory, supplyName, contentOf(parts, task, files))
  task.selection.noteSupplied(files)
  // The recorder repeats its requests during a long transfer.
  await readRequests(parts, task)
  for (const { path } of files) pending.delete(path)
}

async function* contentOf({ store }: HostParts, task: Task, files: readonly ManifestFile[]) {
  for (const { path, sizeBytes, chunks } of files) {
    task.ended.signal.throwIfAborted()
    yield Buffer.from(`${sizeBytes} ${path}\0`)
    for (const hash of chunks) yield await joinChunks(store, [hash], task.source.tree.hash)
  }
}
