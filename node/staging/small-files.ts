// Implements the fast path that writes, collects and deletes job directories with a few small
// files, as nearly all tasks of large arrays have, in as few system calls as possible. The calls
// block, so they run in a dedicated thread (small-files-worker.ts).
//
// Invariants: as in confined.ts, each step goes from one open directory to the next, and no link is
// followed. Anything unusual (large files, links, special files, invalid names, an existing
// directory, any failure) leaves the entire task to the general path: place.ts, collect.ts and
// removal.ts, which also report the errors.

import {
  chmodSync,
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  lchownSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmdirSync,
  statfsSync,
  unlinkSync,
  type Stats,
} from 'node:fs'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  fileTimeOf,
  resultDirectoryAt,
  stagedModeOf,
  type ChangeSet,
  type DirectoryMode,
  type FileTime,
} from '../../protocol/rules/jobs/file-attributes.ts'
import {
  packTree,
  pathErrorOf,
  reservedName,
  withoutAttributes,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { setFileTimeSync } from '../system/file-times.ts'
import { writeAllSync } from '../system/write-all.ts'
import { below, O_PATH, pathOf, type Opened } from './confined.ts'
import { openOutputFilter, type OutputFilter } from './output-filter.ts'
import { hasStubMode } from './stubs.ts'
import { manifestFrom, withAttributes } from './tree-builder.ts'

export interface SmallFile extends FileTime {
  readonly path: string
  readonly bytes: Uint8Array
  readonly mode: number
}

export interface PlaceSmall {
  readonly tranche: string
  /** The tasks, each with the files specific to it. */
  readonly tasks: readonly { readonly task: number; readonly files: readonly SmallFile[] }[]
  /** Files common to all tasks. */
  readonly files: readonly SmallFile[]
  readonly directories: readonly string[]
  readonly directoryModes?: readonly DirectoryMode[] | undefined
  /** The account that finally owns all files. */
  readonly account?: { readonly uid: number; readonly gid: number }
  /** Minimum disk space that must remain free. */
  readonly freeBytesMin: number
}

export interface CollectSmall {
  readonly tranche: string
  readonly task: number
  /** The original text of the output patterns. */
  readonly patterns: readonly string[]
  readonly bytesMax: number
  /** Whether the tree includes file times and modes. */
  readonly attributes?: boolean | undefined
  readonly changes?: ChangeSet | undefined
}

export interface SmallTree {
  readonly treeHash: Hash
  readonly manifest: Manifest
  /** Every chunk of the tree, including its manifest. */
  readonly chunks: ReadonlyMap<Hash, Uint8Array>
  readonly missing: readonly string[]
}

/** Limits for inputs that are written for many tasks at a time. */
export const smallBytes = 256 * 1024
export const smallEntries = 64
/**
 * Limits for the results of one task, which block other requests for a few tens of milliseconds.
 */
const collectedBytes = 2 * 1024 * 1024
/** Only the tree builder handles a tree near the limit of files. */
export const collectedEntries = Math.min(1_024, limits.filesPerManifest / 2)

/** An open file or directory, closed at the end of its block. */
export interface ScopedDescriptor extends Opened, Disposable {}

/** Thrown to abandon the fast path. */
export class NotSmall extends Error {}

const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOCTTY, O_NOFOLLOW, O_NONBLOCK } = constants
const { O_RDONLY, O_WRONLY } = constants

/** Opens a descriptor for a `using` declaration. */
export function openScoped(path: string | Buffer, flags: number, mode?: number): ScopedDescriptor {
  const fd = openSync(path, flags, mode)
  return { fd, [Symbol.dispose]: () => closeSync(fd) }
}

export function directoryIn(at: Opened, name: string | Buffer): ScopedDescriptor {
  return openScoped(below(at, name), O_PATH | O_DIRECTORY | O_NOFOLLOW)
}

/** Runs `work`; returns undefined if it throws NotSmall or a system error. Bugs are rethrown. */
export function tryFastPath<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    if (error instanceof NotSmall || codeOf(error) !== '') return undefined
    throw error
  }
}

/** Creates task directories. Returns the tasks that are left to the general path. */
export function placeSmall(root: Opened, request: PlaceSmall): number[] {
  const { tranche, tasks, files, freeBytesMin } = request
  const bytes = files.reduce((sum, file) => sum + file.bytes.length, 0) * tasks.length
  const all = tasks.map(({ task }) => task)
  const done = tryFastPath(() => {
    const { bavail, bsize } = statfsSync(pathOf(root))
    if (bytes + freeBytesMin > bavail * bsize) throw new NotSmall()
    ensureDirectory(root, tranche)
    using parent = directoryIn(root, tranche)
    // The umask may have left the directory inaccessible to the account.
    if (request.account) chmodSync(pathOf(parent), 0o711)
    return tasks.map((one) => tryFastPath(() => placeOne(parent, one, request)) === true)
  })
  return all.filter((_, index) => done?.[index] !== true)
}

function placeOne(
  parent: ScopedDescriptor,
  { task, files }: PlaceSmall['tasks'][number],
  request: PlaceSmall,
): boolean {
  const { account } = request
  // This fails for an existing directory, whose contents cannot be trusted.
  mkdirSync(below(parent, String(task)), 0o755)
  using directory = directoryIn(parent, String(task))
  const createdPaths = new Set<string>()
  inside(directory, [reservedName], createdPaths, () => undefined)
  for (const path of request.directories)
    inside(directory, path.split('/'), createdPaths, () => undefined)
  for (const file of [...request.files, ...files]) {
    const names = file.path.split('/')
    inside(directory, names.slice(0, -1), createdPaths, (at) => {
      using created = openScoped(
        below(at, names.at(-1)!),
        O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW,
        file.mode,
      )
      writeAllSync(created.fd, file.bytes, 0)
      setTime(created, file)
      // The umask may have removed bits.
      fchmodSync(created.fd, file.mode)
      if (account) fchownSync(created.fd, account.uid, account.gid)
    })
  }
  for (const one of request.directoryModes ?? []) {
    if (!createdPaths.has(one.path)) continue
    inside(directory, one.path.split('/'), createdPaths, (at) => {
      chmodSync(pathOf(at), stagedModeOf(one))
      setFileTimeSync(pathOf(at), one, clock.systemNow())
    })
  }
  if (!account) return true
  // Ownership changes from the inside out, so the account never controls a parent in use.
  for (const path of [...createdPaths].reverse()) {
    const names = path.split('/')
    inside(directory, names.slice(0, -1), createdPaths, (at) =>
      lchownSync(below(at, names.at(-1)!), account.uid, account.gid),
    )
  }
  chmodSync(pathOf(directory), 0o700)
  lchownSync(below(parent, String(task)), account.uid, account.gid)
  return true
}

/** Runs `work` in a subdirectory, creating any missing directories along the path. */
function inside(
  at: ScopedDescriptor,
  [name, ...others]: readonly string[],
  createdPaths: Set<string>,
  work: (at: ScopedDescriptor) => void,
  before = '',
): void {
  if (name === undefined) return work(at)
  const path = before + name
  if (!createdPaths.has(path)) {
    mkdirSync(below(at, name), 0o755)
    createdPaths.add(path)
  }
  using next = directoryIn(at, name)
  inside(next, others, createdPaths, work, `${path}/`)
}

export function ensureDirectory(at: Opened, name: string): void {
  try {
    mkdirSync(below(at, name), 0o755)
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error
  }
}

/** Sets the modification time. The access time is current, because scratch cleaners go by it. */
export function setTime(file: ScopedDescriptor, time: FileTime): void {
  setFileTimeSync(file.fd, time, clock.systemNow())
}

interface Gathering {
  readonly filter: OutputFilter
  readonly files: Map<string, ManifestFile>
  readonly directories: Set<string>
  readonly directoryModes: DirectoryMode[]
  readonly chunks: Map<Hash, Uint8Array>
  readonly bytesMax: number
  bytes: number
  entries: number
  topMode: number
}

export function collectSmall(root: Opened, request: CollectSmall): SmallTree | undefined {
  const { tranche, task, patterns: globs, bytesMax } = request
  const patterns = parseOutputPatterns(globs)
  if (!patterns.ok) return undefined
  const all: Gathering = {
    filter: openOutputFilter(patterns.value, true),
    files: new Map(),
    directories: new Set(),
    directoryModes: [],
    chunks: new Map(),
    bytesMax: Math.min(bytesMax, collectedBytes),
    bytes: 0,
    entries: 0,
    topMode: 0,
  }
  return tryFastPath(() => {
    using parent = directoryIn(root, tranche)
    using directory = directoryIn(parent, String(task))
    all.topMode = fstatSync(directory.fd).mode
    if (globs.length > 0) gather(all, directory, '')
    using own = directoryIn(directory, reservedName)
    if ((all.topMode & fstatSync(own.fd).mode & 0o500) !== 0o500) {
      throw new NotSmall()
    }
    for (const name of streamNames) addStream(all, own, name)
    const found = manifestFrom(all.files, all.directories, {
      directoryModes: all.directoryModes,
      ...(request.changes && { changes: request.changes }),
    })
    if (!found.ok) throw new NotSmall()
    const manifest = request.attributes === true ? found.value : withoutAttributes(found.value)
    const packed = packTree(manifest)
    if (!packed.ok) throw new NotSmall()
    const { treeHash, chunks } = packed.value
    for (const { hash, bytes } of chunks) all.chunks.set(hash, bytes)
    return { treeHash, manifest, chunks: all.chunks, missing: all.filter.missing() }
  })
}

/** Adds a stream if it exists. A scheduler may write both streams to one file. */
function addStream(all: Gathering, own: ScopedDescriptor, name: string): void {
  let found: ScopedDescriptor
  try {
    found = openScoped(below(own, name), O_PATH | O_NOFOLLOW)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return
    throw error
  }
  using stream = found
  addFile(all, stream, name)
}

function gather(all: Gathering, directory: ScopedDescriptor, path: string): void {
  const names = readdirSync(pathOf(directory), { encoding: 'buffer' })
  if (names.length === 0 && path !== '' && all.filter.takes(path, 'directory')) {
    all.directories.add(path)
    all.filter.note(path, 'directory')
  }
  for (const name of names) {
    if (++all.entries > collectedEntries) throw new NotSmall()
    const child = `${path === '' ? '' : `${path}/`}${name.toString()}`
    if (!all.filter.enters(child)) continue
    if (!Buffer.from(name.toString()).equals(name) || pathErrorOf(child)) throw new NotSmall()
    using found = openScoped(below(directory, name), O_PATH | O_NOFOLLOW)
    const stats = fstatSync(found.fd)
    if (stats.isDirectory()) {
      using inner = directoryIn(directory, name)
      const before = all.files.size + all.directories.size
      gather(all, inner, child)
      if (all.files.size + all.directories.size === before) continue
      all.directoryModes.push(
        resultDirectoryAt(child, fstatSync(found.fd, { bigint: true }), all.topMode),
      )
    } else if (stats.isSymbolicLink() || all.filter.isShadowed(child)) throw new NotSmall()
    else if (all.filter.takes(child, 'file')) addFile(all, found, child)
  }
}

function addFile(all: Gathering, found: ScopedDescriptor, path: string): void {
  const stats = fstatSync(found.fd)
  all.bytes += stats.size
  if (all.bytes > all.bytesMax) throw new NotSmall()
  all.files.set(path, readSmallFile(found, { path, stats, chunks: all.chunks }))
  all.filter.note(path, 'file')
}

/** Reads a file of at most one chunk and adds its bytes to `chunks`. */
export function readSmallFile(
  found: ScopedDescriptor,
  {
    path,
    stats,
    chunks,
  }: {
    readonly path: string
    readonly stats: Stats
    readonly chunks: Map<Hash, Uint8Array>
  },
): ManifestFile {
  const { size, mode, mtimeMs } = stats
  if ((mode & constants.S_IFMT) !== constants.S_IFREG) throw new NotSmall()
  // [HOST-10] Only the general path finds the other names of a file.
  if (stats.nlink > 1) throw new NotSmall()
  // [SUPPLY-5] Only it has the inputs.
  if (hasStubMode(stats)) throw new NotSmall()
  const executable = (mode & 0o100) === 0 ? 0 : 1
  const attributed = (hashes: readonly Hash[]): ManifestFile =>
    withAttributes({ path, executable, sizeBytes: size, chunks: hashes }, stats, timeOf(found))
  if (size === 0) return attributed([])
  using open = openScoped(pathOf(found), O_RDONLY | O_NONBLOCK | O_NOCTTY)
  const bytes = new Uint8Array(size)
  const after = readSync(open.fd, bytes) === size ? fstatSync(open.fd) : undefined
  if (after?.size !== size || after.mtimeMs !== mtimeMs) throw new NotSmall()
  const hash = sha256Hex(bytes)
  chunks.set(hash, bytes)
  return attributed([hash])
}

function timeOf({ fd }: ScopedDescriptor) {
  return fileTimeOf(fstatSync(fd, { bigint: true }))
}

/** Deletes task directories. Returns the tasks that are left to the general path. */
export function removeSmall(
  root: Opened,
  { tranche, tasks }: { tranche: string; tasks: readonly number[] },
): number[] {
  const left = tryFastPath(() => {
    using parent = directoryIn(root, tranche)
    return tasks.filter((task) => tryFastPath(() => removeOne(parent, String(task), 0)) !== true)
  })
  return left ?? [...tasks]
}

const depthMax = 8

function removeOne(parent: ScopedDescriptor, name: string | Buffer, depth: number): true {
  {
    using directory = directoryIn(parent, name)
    const entries = readdirSync(pathOf(directory), { encoding: 'buffer', withFileTypes: true })
    if (entries.length > collectedEntries || depth > depthMax) throw new NotSmall()
    for (const entry of entries) {
      if (entry.isDirectory()) removeOne(directory, entry.name, depth + 1)
      else unlinkSync(below(directory, entry.name))
    }
  }
  rmdirSync(below(parent, name))
  return true
}
