// Downloads the directory of a finished task that its host keeps [RUN-18], through `peek` requests.
//
// Invariants: the host's listings are not trusted. No file is replaced, no link is followed, and a
// file gets its name only when it is complete.

import { constants, lstatSync, mkdirSync, readlinkSync, renameSync, symlinkSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { inParallel } from '../../node/system/parallel.ts'
import { writeAll } from '../../node/system/write-all.ts'
import type { PeekResponse } from '../../protocol/api/requests.ts'
import { fromBase64, sha256, toHex } from '../../protocol/base/crypto.ts'
import {
  keptPathErrorOf,
  parseKeptListing,
  type KeptEntry,
} from '../../protocol/rules/jobs/data/kept-listing.ts'
import { outsideFiles } from '../../protocol/rules/jobs/data/outside-writes.ts'
import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import { matchOutputs, type OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { ancestorsOf, isInside, rootsDirectory } from '../../protocol/rules/jobs/roots.ts'
import { failure } from '../base/failure.ts'
import { partPrefix } from '../submit/share/select-files.ts'

interface Download {
  /** Identifies the task, so that only its own partial files are continued. */
  readonly name: string
  readonly into: string
  /** Empty for all files. */
  readonly patterns: readonly OutputPattern[]
  read(path: string, offset: number): Promise<PeekResponse>
  onProgress(progress: Progress): void
}

interface Progress {
  files: number
  sizeBytes: number
  readonly skipped: { readonly path: string; readonly why: string }[]
}

interface Found extends KeptEntry {
  /** The paths at the host, and below the local directory. */
  readonly source: string
  readonly path: string
}

/** A host keeps fewer for one user. */
const entriesMax = 2_000_000
const filesInFlight = 8
/** Shared by the files in flight. */
const piecesInFlight = 8

export async function downloadKept(
  download: Download,
): Promise<Progress & { readonly unmatched: readonly string[] }> {
  const { into, patterns } = download
  const progress: Progress = { files: 0, sizeBytes: 0, skipped: [] }
  const all = await listAll(download)
  const matched =
    patterns.length === 0
      ? undefined
      : matchOutputs(patterns, {
          files: all.filter(({ kind }) => kind !== 'directory').map(({ path }) => path),
          directories: [],
        })
  const selected = new Set(matched?.files)
  mkdirSync(into, { recursive: true })
  let active = 0
  const width = (): number => Math.ceil(piecesInFlight / active)
  await inParallel(
    matched ? all.filter(({ path }) => selected.has(path)) : all,
    filesInFlight,
    async (entry) => {
      active++
      const why = await save(download, entry, { progress, width })
      active--
      if (why !== undefined) progress.skipped.push({ path: entry.path, why })
      else if (entry.kind !== 'directory') progress.files++
      download.onProgress(progress)
    },
  )
  return { ...progress, unmatched: matched?.missing ?? [] }
}

async function listAll(download: Download): Promise<Found[]> {
  const found: Found[] = []
  const pending = ['']
  let listed = 0
  for (const directory of pending) {
    for (let offset = 0, isEnd = false; !isEnd;) {
      const response = await download.read(directory, offset)
      const page = response.kind === 'directory' ? parseKeptListing(response.entries) : undefined
      if (!page || (listed += page.length) > entriesMax) throw unexpected(directory)
      ;[offset, isEnd] = [offset + page.length, page.length === 0]
      for (const entry of page) {
        const source = directory === '' ? entry.name : `${directory}/${entry.name}`
        if (entry.kind === 'directory' && !keptPathErrorOf(source)) pending.push(source)
        const path = isInside(source, reservedName) ? ownPathOf(source, entry) : source
        if (path !== undefined) found.push({ ...entry, source, path })
      }
    }
  }
  return found
}

/** Of `.gridnode`, the streams and the writes outside the roots are results, but no mount point is. */
function ownPathOf(source: string, { kind, name, sizeBytes }: KeptEntry): string | undefined {
  if (kind !== 'file' || sizeBytes === 0) return undefined
  if (isInside(source, outsideFiles)) return rootsDirectory + source.slice(outsideFiles.length)
  return dirname(source) === reservedName && streamNames.includes(name) ? source : undefined
}

interface Transfer {
  readonly progress: Progress
  width(): number
}

/** Returns why the entry was not saved, or undefined if it was, now or by an earlier download. */
async function save(
  download: Download,
  entry: Found,
  transfer: Transfer,
): Promise<string | undefined> {
  const { kind, path, target } = entry
  if (keptPathErrorOf(entry.source)) return 'its name cannot be transferred'
  if (kind === 'other' && target === undefined)
    return 'it is a special file, or its name is not UTF-8'
  for (const parent of [...ancestorsOf(path), ...(kind === 'directory' ? [path] : [])]) {
    const status = lstatSync(join(download.into, parent), { throwIfNoEntry: false })
    if (!status) mkdirSync(join(download.into, parent))
    else if (!status.isDirectory()) return `${parent} exists, and is not a directory`
  }
  if (kind === 'directory') return undefined
  const local = join(download.into, path)
  const existing = lstatSync(local, { throwIfNoEntry: false })
  if (existing) {
    const isSame = existing.isSymbolicLink()
      ? readlinkSync(local) === target
      : existing.size === entry.sizeBytes &&
        Math.abs(existing.mtimeMs - entry.modifiedEpochMs) < 1_000
    if (isSame && kind === 'file') transfer.progress.sizeBytes += entry.sizeBytes
    return isSame ? undefined : 'a different file exists'
  }
  if (target !== undefined) {
    symlinkSync(target, local)
    return undefined
  }
  const id = toHex(sha256(Buffer.from(`${download.name}/${entry.source}`)))
  const part = join(dirname(local), partPrefix + id.slice(0, 32))
  await receive(download, entry, { ...transfer, part })
  if (lstatSync(local, { throwIfNoEntry: false })) return 'a different file exists'
  renameSync(part, local)
  return undefined
}

async function receive(
  download: Download,
  { source, sizeBytes, modifiedEpochMs, mode }: Found,
  transfer: Transfer & { readonly part: string },
): Promise<void> {
  const { progress, part } = transfer
  const { O_CREAT, O_NOFOLLOW, O_WRONLY } = constants
  await using file = await open(part, O_CREAT | O_NOFOLLOW | O_WRONLY, 0o600)
  let offset = (await file.stat()).size
  progress.sizeBytes += offset
  // The first response shows how much the host sends at a time.
  for (let pieceBytes = 0; offset < sizeBytes;) {
    const length = pieceBytes === 0 ? 1 : transfer.width()
    const offsets = Array.from({ length }, (_, at) => offset + at * pieceBytes).filter(
      (one) => one < sizeBytes,
    )
    const pieces = await Promise.all(offsets.map((one) => download.read(source, one)))
    for (const [at, piece] of pieces.entries()) {
      const bytes = piece.kind === 'file' && piece.size === sizeBytes && fromBase64(piece.bytes)
      if (!bytes || bytes.length === 0 || offset + bytes.length > sizeBytes)
        throw unexpected(source)
      await writeAll(file, bytes, offset)
      pieceBytes = bytes.length
      offset += bytes.length
      progress.sizeBytes += bytes.length
      if (offsets[at + 1] !== offset) break
    }
    download.onProgress(progress)
  }
  await file.chmod((mode & 0o755) | 0o600)
  await file.utimes(new Date(), new Date(modifiedEpochMs))
}

function unexpected(path: string): Error {
  return failure(
    'malformed',
    `unexpected response from the host for ${JSON.stringify(path || '.')}`,
  )
}
