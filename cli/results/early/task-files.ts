// [EARLY-1] Finds the files of a running task that are due for an early copy, and reads them, with
// the requests of `gridnode job peek`.
//
// Invariants: a visit has a fixed limit on requests, whatever the size of the task's directory. The
// host's listings are not trusted.

import { basename, dirname, relative } from 'node:path'
import type { PeekResponse } from '../../../protocol/api/requests.ts'
import { fromBase64 } from '../../../protocol/base/crypto.ts'
import {
  listedEntriesMax,
  parseRunningListing,
} from '../../../protocol/rules/jobs/data/kept-listing.ts'
import { pathErrorOf } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside, isRootPath, treePathOf } from '../../../protocol/rules/jobs/roots.ts'
import {
  earlyBytesMax,
  examine,
  versionOfBytes,
  type EarlyFile,
} from '../../submit/share/early-copies.ts'
import { layoutOf } from '../../submit/share/share.ts'
import { fileOf } from '../tree-entries.ts'
import { replaceable } from './final-names.ts'
import { filesMax, keyOf, type Changes, type Run, type Update } from './write-copies.ts'

/** A file that differs from the one that was sent. */
interface Seen {
  sizeBytes: number
  modifiedEpochMs: number
  /** When this version was first listed, by the local clock. */
  sinceEpochMs: number
  /** The task has changed it while it had content. */
  isChanging: boolean
  isBinary: boolean
  /** When any version was last read; 0 if never. */
  readEpochMs: number
  /** What has become of this version. `same`: it has the content that was sent. */
  outcome?: 'read' | 'same' | 'withheld'
}

/** What the earlier visits of a run have found. */
export interface Survey {
  readonly files: Map<string, Seen>
  /** The directories that have yet to be listed in the current pass. */
  queue: string[]
}

export interface Visit {
  readonly run: Run
  readonly survey: Survey
  readonly copies: readonly EarlyFile[]
  readonly nowEpochMs: number
  readonly startedEpochMs: number
  /** Returns whether no early copy may be at or below this path. */
  isExcluded(path: string, kind: 'file' | 'directory'): boolean
  /** Returns undefined if the host refuses, as for a file that no longer exists. */
  peek(path: string, offset: number): Promise<PeekResponse | undefined>
}

export interface Found extends Changes {
  /** The copies whose files have exceeded the size limit. */
  readonly outgrown: readonly string[]
  readonly listedEntries: number
  readonly readBytes: number
}

interface Reading {
  readonly updates: Update[]
  readonly outgrown: string[]
  readBytes: number
  readsLeft: number
}

const listingsMax = 8
const listedPerVisitMax = 2 * listedEntriesMax
const queueMax = 256
const seenMax = 4_096
const readsMax = 40
/** A host sends this much in one response. */
const pieceBytes = 256 * 1024
const wholeBytesMax = 8 * 2 ** 20
const overlapBytes = 4_096
/** A file that signals completion is written just before the task ends. */
const unchangedMsMin = 60_000
const clockToleranceMs = 5_000

export async function visitTask(visit: Visit): Promise<Found> {
  const { survey, copies, nowEpochMs } = visit
  const listing = await listDirectories(visit)
  const reading: Reading = { updates: [], outgrown: [], readBytes: 0, readsLeft: readsMax }
  const copied = new Set(copies.flatMap(({ path, written }) => (written ? path : [])))
  const all = [...survey.files]
  // Another process may have removed a provisional file.
  for (const [path, seen] of all)
    if (seen.outcome === 'read' && !copied.has(path)) delete seen.outcome
  const changing = all.filter(([path, { isChanging }]) => isChanging || copied.has(path))
  for (const [path, seen] of changing.toSorted(([, a], [, b]) => a.readEpochMs - b.readEpochMs)) {
    await consider(visit, reading, path, seen)
  }
  const written = all
    .filter(([, one]) => one.modifiedEpochMs >= visit.startedEpochMs - clockToleranceMs)
    .toSorted(([, a], [, b]) => a.modifiedEpochMs - b.modifiedEpochMs || b.sizeBytes - a.sizeBytes)
  for (const [path, seen] of written) {
    const isSettled = nowEpochMs - seen.sinceEpochMs >= unchangedMsMin
    if (isSettled && seen.readEpochMs < nowEpochMs) await consider(visit, reading, path, seen)
    // A later file may state that this one is complete.
    if (!keyOf(visit.run).isProvisional && seen.outcome !== 'read' && seen.outcome !== 'same') break
  }
  return { ...listing, ...reading }
}

/** Reads a file whose listed version has no outcome yet, if it may be copied. */
async function consider(visit: Visit, reading: Reading, path: string, seen: Seen): Promise<void> {
  if (seen.outcome || reading.readsLeft === 0) return
  const { run, copies } = visit
  const copy = copies.find((one) => one.path === path && one.written)
  const known = copy && examine(copy)
  const count = copies.length + reading.updates.filter(({ follows }) => !follows).length
  const { isProvisional } = keyOf(run)
  const isFree = known
    ? known.state === 'intact' || (known.state === 'missing' && isProvisional)
    : count < filesMax && (isProvisional || (await replaceable(run, path)) !== false)
  const content = isFree ? await read(visit, reading, { path, seen, start: known?.content }) : 'no'
  if (content === 'later') return
  if (content === 'no') {
    if (isFree && known && seen.sizeBytes > wholeBytesMax) reading.outgrown.push(path)
    seen.outcome = 'withheld'
    return
  }
  const isSent = !copy && versionOfBytes(content).digest === fileOf(run.sent.get(path))?.digest
  if (!isSent) reading.updates.push({ path, content, follows: known?.file.written!.digest })
  if (content.length >= seen.sizeBytes) seen.outcome = isSent ? 'same' : 'read'
  seen.readEpochMs = visit.nowEpochMs
}

/** Lists the job's directory, some of those with changing files, and the next ones of the others. */
async function listDirectories(visit: Visit): Promise<Pick<Found, 'deleted' | 'listedEntries'>> {
  const { run, survey, copies } = visit
  const { record } = run
  const own = relative(record.root, record.directory)
  if (survey.queue.length === 0) {
    const roots = (record.writable ?? []).flatMap((one) => treePathOf(layoutOf(record), one) ?? [])
    const directories = roots.filter((one) => run.sent.get(one)?.kind === 'directory')
    survey.queue = [...new Set([own, '', ...directories])]
  }
  const changing = [...survey.files].filter(([, { isChanging }]) => isChanging)
  const recent = changing
    .toSorted(([, a], [, b]) => b.sinceEpochMs - a.sinceEpochMs)
    .map(([path]) => parentOf(path))
  const first = [...new Set([own, ...recent])].slice(0, listingsMax / 2)
  const listed = new Map<string, readonly string[]>()
  const deleted: string[] = []
  let listedEntries = 0
  while (listed.size < listingsMax && listedEntries < listedPerVisitMax) {
    const isNext = first.length === 0
    const directory = first.shift() ?? survey.queue.shift()
    if (directory === undefined) break
    if (!listed.has(directory)) {
      const { count, names, directories } = await listOne(visit, directory)
      listed.set(directory, directories)
      listedEntries += count
      const isGone = (path: string): boolean =>
        names !== undefined &&
        count < listedEntriesMax &&
        path !== directory &&
        (directory === '' ? !isRootPath(path) : isInside(path, directory)) &&
        !names.has(path.slice(directory === '' ? 0 : directory.length + 1).split('/')[0]!)
      for (const path of survey.files.keys()) if (isGone(path)) survey.files.delete(path)
      deleted.push(...copies.map(({ path }) => path).filter(isGone))
    }
    if (!isNext) continue
    const added = listed.get(directory)!.filter((one) => one !== own && !survey.queue.includes(one))
    survey.queue = [...survey.queue, ...added].slice(0, queueMax)
  }
  return { deleted, listedEntries }
}

/** Returns the subdirectories with the latest change first. */
async function listOne(visit: Visit, directory: string) {
  const { run, survey, nowEpochMs } = visit
  const response = await visit.peek(directory, 0)
  const entries = response?.kind === 'directory' ? parseRunningListing(response.entries) : undefined
  const directories: string[] = []
  for (const entry of entries?.toSorted((a, b) => b.modifiedEpochMs - a.modifiedEpochMs) ?? []) {
    const { name, kind, sizeBytes, modifiedEpochMs } = entry
    const path = directory === '' ? name : `${directory}/${name}`
    // Hidden paths hold the state of programs, which is valid only as a whole.
    if (kind === 'other' || name.startsWith('.') || name === '__pycache__') continue
    if (pathErrorOf(path)) continue
    if (kind === 'directory') {
      if (directories.length < queueMax && !visit.isExcluded(path, kind)) directories.push(path)
      continue
    }
    const [known, given] = [survey.files.get(path), fileOf(run.sent.get(path))]
    if (known?.sizeBytes === sizeBytes && known.modifiedEpochMs === modifiedEpochMs) continue
    const isAsSent =
      given?.sizeBytes === sizeBytes &&
      Math.abs((given.modifiedEpochUs ?? 0) / 1_000 - modifiedEpochMs) < 1_000
    const isSkipped = () =>
      isAsSent || sizeBytes === 0 || survey.files.size >= seenMax || visit.isExcluded(path, kind)
    if (!known && isSkipped()) continue
    const seen = { sizeBytes, modifiedEpochMs, sinceEpochMs: nowEpochMs }
    const { isBinary = false, readEpochMs = 0 } = known ?? {}
    survey.files.set(path, { ...seen, isChanging: known !== undefined, isBinary, readEpochMs })
  }
  const names = entries?.map(({ name }) => name)
  return { count: entries?.length ?? 0, names: names && new Set(names), directories }
}

/**
 * Returns the file's content, or its start if the visit's budget ends. `start` is its local copy.
 * Of a file that still has the end of that copy in the same place, only the rest is requested.
 */
async function read(
  visit: Visit,
  reading: Reading,
  { path, seen, start }: { readonly path: string; seen: Seen; readonly start: Buffer | undefined },
): Promise<Buffer | 'no' | 'later'> {
  const { sizeBytes } = seen
  if (seen.isBinary || sizeBytes > earlyBytesMax) return 'no'
  const readFrom = async (offset: number, expected?: Buffer): Promise<Buffer | undefined> => {
    const pieces: Buffer[] = []
    for (let at = offset; reading.readsLeft > 0;) {
      reading.readsLeft--
      const response = await visit.peek(path, at)
      const decoded = response?.kind === 'file' ? fromBase64(response.bytes) : undefined
      if (response?.kind !== 'file' || !decoded) return undefined
      const bytes = Buffer.from(decoded).subarray(0, earlyBytesMax - at)
      reading.readBytes += bytes.length
      if (at === offset && expected && !expected.equals(bytes.subarray(0, expected.length))) {
        return undefined
      }
      // TensorBoard reads its event files while they grow.
      seen.isBinary = bytes.includes(0) && !basename(path).includes('.tfevents.')
      if (seen.isBinary) return undefined
      pieces.push(bytes)
      at += bytes.length
      if (bytes.length === 0 || at >= Math.min(sizeBytes, response.size))
        return Buffer.concat(pieces)
    }
    return expected && pieces.length > 0 ? Buffer.concat(pieces) : undefined
  }
  if (start && start.length > pieceBytes && sizeBytes > start.length) {
    const offset = start.length - overlapBytes
    const rest = await readFrom(offset, start.subarray(offset))
    if (rest) return Buffer.concat([start.subarray(0, offset), rest])
  }
  if (seen.isBinary || sizeBytes > wholeBytesMax) return 'no'
  if (sizeBytes > reading.readsLeft * pieceBytes) return 'later'
  return (await readFrom(0)) ?? (seen.isBinary ? 'no' : 'later')
}

function parentOf(path: string): string {
  return path.includes('/') ? dirname(path) : ''
}
