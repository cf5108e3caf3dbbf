// Collects the input files of a job and hashes them in chunks, in bounded memory. upload.ts sends
// them to the daemon. A file that changes in between is an error.
//
// Symbolic links named on the command line are followed. Within a directory, links to its own
// contents and to system files are preserved. Other links are rejected, so that no file is sent by
// mistake.

import {
  closeSync,
  existsSync,
  readdirSync,
  readlinkSync,
  readSync,
  statSync,
  type Stats,
} from 'node:fs'
import { realpath } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join, normalize, resolve } from 'node:path'
import { openUntimed, openUntimedSync } from '../../node/packing/untimed-reads.ts'
import { bundledBytesMax } from '../../protocol/api/chunk-bundle.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  directoryModeOf,
  fileModeOf,
  fileTimeOf,
  isBelowLink,
  type DirectoryMode,
  type ManifestLink,
} from '../../protocol/rules/jobs/file-attributes.ts'
import {
  chunkLength,
  describeStageRefusal,
  manifestOf,
  packedSizeOf,
  packTree,
  pathErrorOf,
  pathErrorTexts,
  reservedName,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import type { InputOption } from '../../protocol/scripts/options/job-options.ts'
import { failure, usageFailure } from '../base/failure.ts'
import type { LiveLine } from '../base/progress.ts'
import { hashChunks } from './hash-chunks.ts'
import { readLink } from './links.ts'
import { isLink, resolveLinks, withDirectoriesAbove } from './local-paths.ts'
import type { Hashes } from './share/file-hashes.ts'

/** An input, and the directory to which its path is relative. */
export interface PlacedInput extends InputOption {
  readonly from: string
  /** Another input may contain this one, as with `--in data --each 'data/*'`. */
  readonly mayRepeat?: true
  /** A link that leaves the input is replaced by its target if that is below one of these real paths. */
  readonly linkTargets?: readonly string[]
}

export interface Snapshot {
  /** Empty when there are no inputs. */
  readonly treeHash: Hash | ''
  readonly sizeBytes: number
  readonly manifest: Manifest
  readonly files: number
  /** The location from which each distinct chunk can be read again. */
  readonly chunks: ReadonlyMap<Hash, ChunkLocation>
}

export type ChunkLocation =
  | { readonly kind: 'file'; readonly path: string; readonly start: number; readonly bytes: number }
  | { readonly kind: 'memory'; readonly content: Uint8Array }

/** Describes bytes that no file has, and adds the locations of their chunks. */
export function inMemory(
  whole: Uint8Array,
  chunks: Map<Hash, ChunkLocation>,
): Pick<ManifestFile, 'sizeBytes' | 'chunks'> {
  const hashes: Hash[] = []
  for (let at = 0; at < whole.length; at += limits.chunkBytes) {
    const content = whole.subarray(at, at + limits.chunkBytes)
    hashes.push(sha256Hex(content))
    chunks.set(hashes.at(-1)!, { kind: 'memory', content })
  }
  return { sizeBytes: whole.length, chunks: hashes }
}

interface FoundFile {
  readonly source: string
  readonly path: string
  readonly executable: 0 | 1
  readonly sizeBytes: number
  readonly modifiedEpochUs?: number
  readonly modifiedExtraNs?: number
  readonly mode?: number
}

interface Found {
  readonly files: FoundFile[]
  readonly directories: string[]
  readonly links: ManifestLink[]
  readonly directoryModes: DirectoryMode[]
}

interface DirectoryInput {
  readonly root: string
  isWithheld(path: string, isLink: boolean): boolean
  /** Adds the target of a link that leaves the directory, or throws. */
  follow(link: string, path: string, real: string): Promise<void>
}

/** Decides by its real path whether to leave out a file of an input directory, and reports it. */
export type Withholds = (real: string, source: string, input: string) => boolean

/** Small files are cached in memory up to this total, so that they are read only once. */
const cachedBytesMax = 32 * 1024 * 1024

/** Lists the files of the inputs without reading them. */
export async function findInputs(
  inputs: readonly PlacedInput[],
  withholds: Withholds = () => false,
): Promise<Found> {
  const found: Found = { files: [], directories: [], links: [], directoryModes: [] }
  const sources = new Map(
    inputs
      .filter((input) => !input.mayRepeat)
      .map((input) => [nameOf(input), resolve(input.from, input.path)]),
  )
  for (const input of inputs) {
    if (input.mayRepeat && isIncluded(input, sources)) continue
    await findInput(input, found, withholds)
  }
  checkUnique(found)
  if (found.directories.length === 0) return found
  // One input may be placed in an empty directory of another.
  const paths = [...found.files, ...found.links].map(({ path }) => path)
  const filled = withDirectoriesAbove([...paths, ...found.directories].map(dirname))
  return { ...found, directories: found.directories.filter((path) => !filled.has(path)) }
}

/** Returns whether another input, given by name and source, already contains this one. */
function isIncluded(input: PlacedInput, sources: ReadonlyMap<string, string>): boolean {
  const names = nameOf(input).split('/')
  return [...names, ''].some((_, count) => {
    const above = sources.get(names.slice(0, count).join('/'))
    return (
      above !== undefined && join(above, ...names.slice(count)) === resolve(input.from, input.path)
    )
  })
}

export function totalBytes(files: readonly { readonly sizeBytes: number }[]): number {
  return files.reduce((sum, file) => sum + file.sizeBytes, 0)
}

/** Hashes the files, and adds the locations of their chunks to `chunks`. */
export async function hashInputs(
  found: readonly FoundFile[],
  chunks: Map<Hash, ChunkLocation>,
  line: LiveLine,
  cache?: Hashes,
): Promise<ManifestFile[]> {
  const total = totalBytes(found)
  const files: ManifestFile[] = []
  let [done, cachedBytes] = [0, 0]
  const onBytes = (bytes: number): void => {
    done += bytes
    line.transfer('reading', Math.min(done, total), total)
  }
  for (const file of found) {
    if (file.sizeBytes > bundledBytesMax) files.push(await hashFile(file, chunks, onBytes, cache))
    else {
      const isCached = cachedBytes + file.sizeBytes <= cachedBytesMax
      if (isCached) cachedBytes += file.sizeBytes
      files.push(hashSmall(file, chunks, isCached))
      onBytes(file.sizeBytes)
    }
  }
  line.clear()
  return files
}

/**
 * Builds the snapshot for files that have been hashed. Adds the chunks of the manifest itself to
 * `chunks`.
 */
export function packSnapshot(manifest: Manifest, chunks: Map<Hash, ChunkLocation>): Snapshot {
  const checked = manifestOf(manifest)
  if (!checked.ok) throw failure('bad_inputs', `inputs: ${describeStageRefusal(checked.refusal)}`)
  const packed = packTree(checked.value)
  if (!packed.ok) throw failure('bad_inputs', `inputs: ${describeStageRefusal(packed.refusal)}`)
  for (const { hash, bytes } of packed.value.chunks) {
    chunks.set(hash, { kind: 'memory', content: bytes })
  }
  return {
    treeHash: packed.value.treeHash,
    sizeBytes: packedSizeOf(checked.value),
    manifest: checked.value,
    files: checked.value.files.length,
    chunks,
  }
}

/**
 * Returns a predicate: whether a path in the job's directory is, or contains, an uploaded file or a
 * link.
 */
export function sentPaths({ files, directories, links = [] }: Manifest): (path: string) => boolean {
  const linked = new Set(links.map(({ path }) => path))
  const all = withDirectoriesAbove([...files.map(({ path }) => path), ...directories, ...linked])
  return (path) => all.has(path || '.') || isBelowLink(path, linked)
}

/** Returns the path of an input within the job's directory, or '' for the directory itself. */
export function nameOf(input: PlacedInput): string {
  const plain = normalize(input.name ?? input.path).replace(/\/+$/, '')
  if (plain === '.') return ''
  if (input.name !== undefined) return plain
  return isAbsolute(plain) || plain.startsWith('..') ? basename(plain) : plain
}

/** @param outer the real paths of the directories whose links have led to this input */
async function findInput(
  input: PlacedInput,
  found: Found,
  withholds: Withholds,
  outer: readonly string[] = [],
): Promise<void> {
  const source = resolve(input.from, input.path)
  const status = statusOf(source, input.path)
  const name = nameOf(input)
  const problem = name === '' ? undefined : pathErrorOf(name)
  if (problem || (name === '' && !status.isDirectory())) {
    throw usageFailure(
      `input ${input.path} cannot be named '${input.name ?? input.path}' in the job's ` +
        `directory (it ${problem === undefined ? 'is a file' : pathErrorTexts[problem]}); ` +
        'rename it with ' +
        `--in ${input.path}=NAME`,
    )
  }
  if (!status.isDirectory()) return addFile(source, name, status, found)
  const root = await realpath(source)
  const isWithheld = (path: string, isSymbolicLink: boolean): boolean =>
    withholds(
      isSymbolicLink ? resolveLinks(path).real : root + path.slice(source.length),
      path,
      root,
    )
  if (outer.some((one) => isInside(one, root))) {
    throw failure('bad_inputs', `input ${source} is a symbolic link loop`)
  }
  const follow = (link: string, path: string, real: string): Promise<void> => {
    const { linkTargets } = input
    if (linkTargets?.some((one) => isInside(real, one))) {
      return findInput({ ...input, path: link, name: path }, found, withholds, [...outer, root])
    }
    throw failure(
      'bad_inputs',
      `${link} is a symbolic link that points outside ` +
        (linkTargets
          ? `${linkTargets.join(' and ')}: ${real}`
          : `the input: ${real}. Remove it, replace it with its target, or add the target with --in PATH=NAME.`),
    )
  }
  return findInDirectory(source, name, { root, isWithheld, follow }, found)
}

/** Uses synchronous calls, which are many times faster than the thread pool for small files. */
function statusOf(source: string, shown: string): Stats {
  try {
    return statSync(source)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') {
      if (isLink(source)) {
        throw failure('no_input', `${source} is a broken symbolic link to ${readlinkSync(source)}`)
      }
      if (source.includes('\uFFFD')) {
        const what = `the name of input ${source} is not valid UTF-8 (it may be Latin-1)`
        throw failure('bad_inputs', `${what}; rename it, for example with 'convmv'`)
      }
      throw failure('no_input', `input ${shown}${shown === source ? '' : ` (${source})`} not found`)
    }
    if (code === 'ELOOP') throw failure('no_input', `input ${source} is a symbolic link loop`)
    throw failure('no_input', `cannot read input ${shown}: ${(cause as Error).message}`)
  }
}

async function findInDirectory(
  directory: string,
  name: string,
  input: DirectoryInput,
  found: Found,
): Promise<void> {
  const entries = readdirSync(directory, { withFileTypes: true })
  let isEmpty = true
  const mode = directoryModeOf(statusOf(directory, directory).mode)
  if (name !== '') found.directoryModes.push({ path: name, mode })
  for (const entry of entries) {
    const source = join(directory, entry.name)
    const path = name === '' ? entry.name : `${name}/${entry.name}`
    // [CHILD-2] In a task, this directory has the files of the host, including the task's token.
    if (entry.name === reservedName && existsSync(join(source, 'token'))) continue
    if (input.isWithheld(source, entry.isSymbolicLink())) continue
    isEmpty = false
    if (entry.isDirectory()) {
      await findInDirectory(source, path, input, found)
    } else if (!entry.isSymbolicLink() || (await addLink(source, path, input, found))) {
      addFile(source, path, statusOf(source, source), found)
    }
  }
  if (isEmpty && name !== '') found.directories.push(name)
}

/** Adds a link. Returns whether to also send a copy of its target, for hosts that ignore links. */
async function addLink(
  source: string,
  path: string,
  { root, follow }: DirectoryInput,
  found: Found,
): Promise<boolean> {
  // Throws a descriptive error for a broken link.
  statusOf(source, source)
  const { place, kind, target, real } = readLink(source, root)
  if (place === 'outside') await follow(source, path, real)
  else found.links.push({ path, target })
  return place === 'inside' && kind !== 'directory'
}

function addFile(source: string, path: string, status: Stats, found: Found): void {
  if (!status.isFile()) {
    throw failure('bad_inputs', `input ${source} is neither a file nor a directory`)
  }
  if (found.files.length + found.directories.length >= limits.filesPerManifest) {
    throw failure(
      'bad_inputs',
      `more than ${limits.filesPerManifest} input files; pack them into an archive first`,
    )
  }
  const executable = (status.mode & 0o100) === 0 ? 0 : 1
  const time = fileTimeOf(statSync(source, { bigint: true }))
  const mode = fileModeOf(status.mode)
  found.files.push({ source, path, executable, sizeBytes: status.size, ...time, mode })
}

function checkUnique(found: Found): void {
  const sources = new Map<string, string>()
  for (const { path, source } of found.files) {
    const other = sources.get(path)
    if (other !== undefined) {
      throw usageFailure(
        `two inputs have the name '${path}' in the job's directory: ${other} and ${source}; ` +
          'rename one with --in PATH=NAME',
      )
    }
    sources.set(path, source)
  }
}

function hashSmall(
  { source, ...file }: FoundFile,
  locations: Map<Hash, ChunkLocation>,
  isCached: boolean,
): ManifestFile {
  const { sizeBytes } = file
  const content = Buffer.alloc(sizeBytes)
  const fd = openUntimedSync(source)
  try {
    for (let done = 0; done < sizeBytes;) {
      const bytesRead = readSync(fd, content, done, sizeBytes - done, done)
      if (bytesRead === 0) throw inputChangedError(source)
      done += bytesRead
    }
  } finally {
    closeSync(fd)
  }
  if (sizeBytes === 0) return { ...file, chunks: [] }
  const hash = sha256Hex(content)
  if (!locations.has(hash)) {
    locations.set(
      hash,
      isCached
        ? { kind: 'memory', content }
        : { kind: 'file', path: source, start: 0, bytes: sizeBytes },
    )
  }
  return { ...file, chunks: [hash] }
}

async function hashFile(
  { source, ...file }: FoundFile,
  locations: Map<Hash, ChunkLocation>,
  onBytes: (bytes: number) => void,
  cache: Hashes | undefined,
): Promise<ManifestFile> {
  await using handle = await openUntimed(source)
  const stats = await handle.stat({ bigint: true })
  // Of a growing file, only the listed part is sent.
  const isWhole = Number(stats.size) === file.sizeBytes
  const known = isWhole ? cache?.get(source, stats) : undefined
  const chunks = known ?? (await hashChunks(handle, file.sizeBytes, onBytes))
  if (!chunks) throw inputChangedError(source)
  if (known) onBytes(file.sizeBytes)
  else if (isWhole) cache?.set(source, stats, chunks)
  for (const [index, hash] of chunks.entries()) {
    const [start, bytes] = [index * limits.chunkBytes, chunkLength(file.sizeBytes, index)]
    locations.getOrInsert(hash, { kind: 'file', path: source, start, bytes })
  }
  return { ...file, chunks }
}

export function inputChangedError(path: string): Error {
  return failure('inputs_changed', `${path} changed while it was being read; submit the job again`)
}
