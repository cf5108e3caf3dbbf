// Describes a file tree with a manifest, and identifies it by one hash. The manifest lists each
// file with its size and chunk hashes. Its text is itself split into chunks, which a small root
// document lists. The tree hash is the hash of the root, so it authenticates the entire tree.

import { sha256Hex } from '../../base/crypto.ts'
import { decode, encode, exceedsBytes, fromUtf8 } from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { hash, integer, list, literal, record, shaped, text } from '../../base/shape.ts'
import { divUp } from '../../base/units.ts'
import {
  attributesBytesMax,
  attributesName,
  decodeAttributes,
  directoryModesMax,
  encodeAttributes,
  isBelowLink,
  isLinked,
  isStub,
  linksMax,
  type ChangeSet,
  type DirectoryMode,
  type FileAttributes,
  type ManifestLink,
} from './file-attributes.ts'

export interface ManifestFile extends FileAttributes {
  readonly path: string
  readonly executable: 0 | 1
  readonly sizeBytes: number
  readonly chunks: readonly Hash[]
}

export interface Manifest {
  readonly files: readonly ManifestFile[]
  /** Empty directories only; the others are implied by the file paths. */
  readonly directories: readonly string[]
  /** Files and directories at or below a link are copies of what it points to. */
  readonly links?: readonly ManifestLink[]
  /** An entry does not imply that the tree has the directory. */
  readonly directoryModes?: readonly DirectoryMode[]
  /** Only in the results of a task. */
  readonly changes?: ChangeSet
}

export type TreeEntries = Required<Omit<Manifest, 'changes'>>

/** Lists the chunks that contain a manifest's canonical text. */
interface TreeRoot {
  readonly chunks: readonly Hash[]
  readonly sizeBytes: number
}

type PathError =
  | 'empty'
  | 'too_long'
  | 'absolute'
  | 'empty_name'
  | 'dot'
  | 'dot_dot'
  | 'name_too_long'
  | 'backslash'
  | 'control'
  | 'ill_formed'
  | 'reserved'

/** Reasons in order of precedence. */
export type StageRefusal =
  | { readonly reason: 'malformed'; readonly detail: string }
  | {
      readonly reason: 'too_many'
      readonly what: string
      readonly count: number
      readonly countMax: number
    }
  | { readonly reason: 'bad_path'; readonly path: string; readonly fault: PathError }
  | { readonly reason: 'unsorted'; readonly path: string; readonly before: string }
  | { readonly reason: 'path_conflict'; readonly path: string; readonly above: string }
  | {
      readonly reason: 'size_mismatch'
      readonly path: string
      readonly sizeBytes: number
      readonly chunks: number
    }
  | { readonly reason: 'chunk_conflict'; readonly path: string; readonly hash: Hash }

/** [STAGE-1] Maximum size of an encoded manifest. */
export const manifestBytesMax = 32 * 1024 * 1024
/** Maximum number of chunks that a manifest can list (67 bytes per hash): 2 TB of files. */
export const chunksPerTreeMax = 500_000
/** First path component reserved for gridnode; no manifest may use it. */
export const reservedName = '.gridnode'
/** In that directory: the mode, change time and path of entries before the daemon got access. */
export const originalModesName = 'modes'

export const nameBytesMax = 255
const rootKind = 'gridnode/v1/tree'
const manifestKind = 'gridnode/v1/manifest'

export const rootShape = record({
  /** Chunks of the encoded manifest, whose size is `size_bytes`. */
  chunks: list(hash(), { max: divUp(manifestBytesMax, limits.chunkBytes) }),
  kind: literal(rootKind),
  size_bytes: integer({ min: 1, max: manifestBytesMax }),
})

export const fileShape = record({
  chunks: list(hash(), { max: manifestBytesMax }),
  executable: integer({ min: 0, max: 1 }),
  path: text(),
  size_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})

export const manifestShape = record({
  /** Empty directories only. */
  directories: list(text(), { max: manifestBytesMax }),
  files: list(fileShape, { max: manifestBytesMax }),
  kind: literal(manifestKind),
})

/** [STAGE-4] Sorts '/' before all other characters, so that a directory's entries are adjacent. */
export function comparePaths(left: string, right: string): number {
  const length = left.length < right.length ? left.length : right.length
  for (let i = 0; i < length; i++) {
    const a = left.charCodeAt(i)
    const b = right.charCodeAt(i)
    if (a !== b) return a === slash ? -1 : b === slash ? 1 : a - b
  }
  return left.length - right.length
}

/** [STAGE-3] Validates a relative path. Returns the error, or undefined if the path is valid. */
export function pathErrorOf(path: string): PathError | undefined {
  if (path === '') return 'empty'
  if (exceedsBytes(path, limits.pathBytes)) return 'too_long'
  if (path.startsWith('/')) return 'absolute'
  if (!path.isWellFormed()) return 'ill_formed'
  if (path.includes('\\')) return 'backslash'
  if (controlCharacter.test(path)) return 'control'
  const names = path.split('/')
  for (const name of names) {
    if (name === '') return 'empty_name'
    if (name === '.') return 'dot'
    if (name === '..') return 'dot_dot'
    if (exceedsBytes(name, nameBytesMax)) return 'name_too_long'
  }
  return names[0] === reservedName ? 'reserved' : undefined
}

/** Builds a manifest from files in any order. Paths must be unique. */
export function manifestOf(found: Manifest): Outcome<Manifest, StageRefusal> {
  const directories = found.directories.toSorted(comparePaths)
  const files = found.files.filter(({ path }) => path !== attributesName).toSorted(byPath)
  const links = found.links?.toSorted(byPath) ?? []
  const directoryModes = found.directoryModes?.toSorted(byPath).slice(0, directoryModesMax) ?? []
  return checkManifest({
    files,
    directories,
    ...(links.length > 0 && { links }),
    ...(directoryModes.length > 0 && { directoryModes }),
    ...(found.changes && { changes: found.changes }),
  })
}

function byPath(left: { readonly path: string }, right: { readonly path: string }): number {
  return comparePaths(left.path, right.path)
}

/** Returns the tree as it is written to disk, with links in place of their copies. */
export function withoutLinkCopies(manifest: Manifest): Manifest {
  const { files, directories, links = [] } = manifest
  if (links.length === 0) return manifest
  const paths = new Set(links.map(({ path }) => path))
  return {
    ...manifest,
    files: files.filter(({ path }) => !isLinked(path, paths)),
    directories: directories.filter((path) => !isLinked(path, paths)),
    links: links.filter(({ path }) => !isBelowLink(path, paths)),
  }
}

/** Returns the tree without times, modes and links, for a site that does not support them. */
export function withoutAttributes({ files, directories }: Manifest): Manifest {
  return {
    files: files.map(({ path, executable, sizeBytes, chunks }) => ({
      path,
      executable,
      sizeBytes,
      chunks,
    })),
    directories,
  }
}

/** Returns the distinct chunks of the files, each with its length in bytes. */
export function chunksOf(manifest: Manifest): Map<Hash, number> {
  const chunks = new Map<Hash, number>()
  for (const file of manifest.files) {
    file.chunks.forEach((hash, index) => chunks.set(hash, chunkLength(file.sizeBytes, index)))
  }
  return chunks
}

/** [STAGE-6] Returns the length of chunk `index` of a file. */
export function chunkLength(sizeBytes: number, index: number): number {
  const rest = sizeBytes - index * limits.chunkBytes
  return rest < limits.chunkBytes ? rest : limits.chunkBytes
}

/** Returns the total size of the files on disk. Repeated chunks count each time. */
export function sizeOf(manifest: Manifest): number {
  return manifest.files.reduce((sum, file) => sum + file.sizeBytes, 0)
}

/** Returns the size that a job or report states for a tree: its files plus its attributes. */
export function packedSizeOf(manifest: Manifest): number {
  return sizeOf(manifest) + (attributesOf(manifest)?.length ?? 0)
}

/** Encodes the attributes, unless the tree is already at the file limit. */
function attributesOf(manifest: Manifest): Uint8Array | undefined {
  const { files, directories, links = [], directoryModes, changes } = manifest
  const isFull = files.length + directories.length >= limits.filesPerManifest
  return isFull ? undefined : encodeAttributes(files, links, directoryModes, changes)
}

export interface PackedTree {
  readonly treeHash: Hash
  /**
   * Chunks to store in addition to the file chunks: the attributes, the manifest, then the root.
   */
  readonly chunks: readonly { readonly hash: Hash; readonly bytes: Uint8Array }[]
}

/** Encodes a manifest and computes the tree hash. */
export function packTree(manifest: Manifest): Outcome<PackedTree, StageRefusal> {
  const attributes = attributesOf(manifest)
  // Without its attributes, an offered file would be named and a private one empty.
  if ((!attributes || attributes.length > attributesBytesMax) && manifest.files.some(isStub)) {
    const count = manifest.files.length + manifest.directories.length + 1
    return attributes
      ? tooMany('bytes of attributes', attributes.length, attributesBytesMax)
      : tooMany('files and directories', count, limits.filesPerManifest)
  }
  const attributePieces = attributes ? piecesOf(attributes) : []
  const files = !attributes
    ? manifest.files
    : [
        ...manifest.files,
        {
          path: attributesName,
          executable: 0,
          sizeBytes: attributes.length,
          chunks: attributePieces.map((piece) => piece.hash),
        },
      ].toSorted(byPath)
  const bytes = new TextEncoder().encode(
    encode({
      directories: manifest.directories,
      files: files.map((file) => ({
        chunks: file.chunks,
        executable: file.executable,
        path: file.path,
        size_bytes: file.sizeBytes,
      })),
      kind: manifestKind,
    }),
  )
  if (bytes.length > manifestBytesMax) {
    return tooMany('bytes of manifest', bytes.length, manifestBytesMax)
  }
  const pieces = piecesOf(bytes)
  const root = new TextEncoder().encode(
    encode({
      chunks: pieces.map((piece) => piece.hash),
      kind: rootKind,
      size_bytes: bytes.length,
    }),
  )
  const treeHash = sha256Hex(root)
  return ok({ treeHash, chunks: [...attributePieces, ...pieces, { hash: treeHash, bytes: root }] })
}

function piecesOf(bytes: Uint8Array): PackedTree['chunks'] {
  const pieces: { hash: Hash; bytes: Uint8Array }[] = []
  for (let at = 0; at < bytes.length; at += limits.chunkBytes) {
    const piece = bytes.subarray(at, at + limits.chunkBytes)
    pieces.push({ hash: sha256Hex(piece), bytes: piece })
  }
  return pieces
}

/** Finds the attributes file in the result of `unpackManifest`. */
export function attributesFileOf({ files }: Manifest): ManifestFile | undefined {
  return files.find(
    ({ path, sizeBytes }) => path === attributesName && sizeBytes <= attributesBytesMax,
  )
}

/** Replaces the attributes file with the attributes that it contains, if they are valid. */
export function applyAttributes(unpacked: Manifest, content: Uint8Array): Manifest {
  const { directories } = unpacked
  const files = unpacked.files.filter(({ path }) => path !== attributesName)
  const attributes = decodeAttributes(content, files)
  if (!attributes || checkLinks(attributes.links)) return { files, directories }
  const { links, directoryModes, changes } = attributes
  const hasModes = directoryModes.length > 0 && !checkOrder(directoryModes.map(({ path }) => path))
  return {
    files: files.map((file, at) => ({ ...file, ...attributes.files[at] })),
    directories,
    ...(changes && {
      changes: changes.deleted.some(pathErrorOf) ? { complete: false, deleted: [] } : changes,
    }),
    ...(hasModes && { directoryModes }),
    ...(links.length > 0 && { links }),
  }
}

/** Parses a root. The caller has verified its hash. */
export function unpackRoot(bytes: Uint8Array): Outcome<TreeRoot, StageRefusal> {
  const decoded = decodeBytes(bytes, limits.chunkBytes)
  if (!decoded.ok) return decoded
  const root = shaped(rootShape, decoded.value)
  if (!root.ok) return root
  const { chunks, size_bytes: sizeBytes } = root.value
  if (chunks.length !== divUp(sizeBytes, limits.chunkBytes)) {
    return refuse({ reason: 'size_mismatch', path: '(root)', sizeBytes, chunks: chunks.length })
  }
  return ok({ chunks, sizeBytes })
}

/** Parses a manifest from its concatenated chunks. The caller has verified their hashes. */
export function unpackManifest(root: TreeRoot, bytes: Uint8Array): Outcome<Manifest, StageRefusal> {
  if (bytes.length !== root.sizeBytes) {
    const detail = `the manifest is ${bytes.length} bytes, but its root specifies ${root.sizeBytes}`
    return refuse({ reason: 'malformed', detail })
  }
  const decoded = decodeBytes(bytes, manifestBytesMax)
  if (!decoded.ok) return decoded
  const manifest = shaped(manifestShape, decoded.value)
  if (!manifest.ok) return manifest
  return checkManifest({
    directories: manifest.value.directories,
    files: manifest.value.files.map((file) => ({
      path: file.path,
      executable: file.executable === 1 ? 1 : 0,
      sizeBytes: file.size_bytes,
      chunks: file.chunks,
    })),
  })
}

/** Formats a refusal as one line for a user or a log. */
export function describeStageRefusal(refusal: StageRefusal): string {
  switch (refusal.reason) {
    case 'malformed':
      return `invalid manifest: ${refusal.detail}`
    case 'too_many':
      return `${refusal.count} ${refusal.what} exceed the limit of ${refusal.countMax}`
    case 'bad_path':
      return `path ${quote(refusal.path)} ${pathErrorTexts[refusal.fault]}`
    case 'unsorted':
      return `${quote(refusal.path)} after ${quote(refusal.before)}: duplicate or out of order`
    case 'path_conflict':
      return `${quote(refusal.path)} conflicts with the file or empty directory ${quote(refusal.above)}`
    case 'size_mismatch':
      return (
        `${quote(refusal.path)}: size of ${refusal.sizeBytes} bytes does not match ` +
        `${refusal.chunks} chunks`
      )
    case 'chunk_conflict':
      return `${quote(refusal.path)}: chunk ${refusal.hash} has a different length in an earlier file`
  }
}

const slash = 0x2f
const controlCharacter = /[\u0000-\u001f\u007f-\u009f]/

export const pathErrorTexts: Readonly<Record<PathError, string>> = {
  empty: 'is empty',
  too_long: `is longer than ${limits.pathBytes} bytes`,
  absolute: "is absolute; specify it relative to the job's directory",
  empty_name: "has an empty component ('//' or a trailing '/')",
  dot: "has a '.' component; remove it",
  dot_dot: "has a '..' component and could escape the job's directory",
  name_too_long: `has a component longer than ${nameBytesMax} bytes`,
  backslash: 'contains a backslash',
  control: 'contains a control character (such as a newline or a tab)',
  ill_formed: 'is not well-formed Unicode',
  reserved: `starts with '${reservedName}', which is reserved for gridnode`,
}

/** [STAGE-2] Validates the file count, paths, chunks and links of a manifest. */
function checkManifest(manifest: Manifest): Outcome<Manifest, StageRefusal> {
  const { files, directories, links = [] } = manifest
  // Links require one more entry, for the attributes file.
  const count = files.length + directories.length + Math.min(1, links.length)
  if (count > limits.filesPerManifest) {
    return tooMany('files and directories', count, limits.filesPerManifest)
  }
  const refusal =
    checkPaths(
      files.map((file) => file.path),
      directories,
    ) ??
    checkChunks(files) ??
    checkLinks(links)
  return refusal ? refuse(refusal) : ok(manifest)
}

function checkLinks(links: readonly ManifestLink[]): StageRefusal | undefined {
  if (links.length > linksMax) {
    return { reason: 'too_many', what: 'symbolic links', count: links.length, countMax: linksMax }
  }
  const paths = links.map(({ path }) => path)
  return checkOrder(paths)
}

function checkOrder(paths: readonly string[]): StageRefusal | undefined {
  for (const path of paths) {
    const fault = pathErrorOf(path)
    if (fault) return { reason: 'bad_path', path, fault }
  }
  for (let i = 1; i < paths.length; i++) {
    const before = paths[i - 1] ?? ''
    const path = paths[i] ?? ''
    if (comparePaths(before, path) >= 0) return { reason: 'unsorted', path, before }
  }
  return undefined
}

function checkPaths(
  files: readonly string[],
  directories: readonly string[],
): StageRefusal | undefined {
  const refusal = checkOrder(files) ?? checkOrder(directories)
  if (refusal) return refusal
  // [STAGE-5] In this order a path's descendants directly follow it, so comparing neighbors
  // suffices.
  const all = directories.length === 0 ? files : [...files, ...directories].toSorted(comparePaths)
  for (let i = 1; i < all.length; i++) {
    const above = all[i - 1] ?? ''
    const path = all[i] ?? ''
    if (path === above || path.startsWith(`${above}/`)) {
      return { reason: 'path_conflict', path, above }
    }
  }
  return undefined
}

/** [STAGE-7] Checks that chunk counts and lengths are consistent with the file sizes. */
function checkChunks(files: readonly ManifestFile[]): StageRefusal | undefined {
  const lengths = new Map<Hash, number>()
  for (const { path, sizeBytes, chunks } of files) {
    if (chunks.length !== divUp(sizeBytes, limits.chunkBytes)) {
      return { reason: 'size_mismatch', path, sizeBytes, chunks: chunks.length }
    }
    for (const [index, hash] of chunks.entries()) {
      const length = chunkLength(sizeBytes, index)
      const known = lengths.get(hash)
      if (known === undefined) lengths.set(hash, length)
      else if (known !== length) return { reason: 'chunk_conflict', path, hash }
    }
  }
  return undefined
}

function decodeBytes(bytes: Uint8Array, bytesMax: number): Outcome<unknown, StageRefusal> {
  if (bytes.length > bytesMax) return tooMany('bytes', bytes.length, bytesMax)
  const content = fromUtf8(bytes)
  if (content === undefined) return refuse({ reason: 'malformed', detail: 'not valid UTF-8' })
  return decode(content, { bytesMax })
}

function tooMany(what: string, count: number, countMax: number): Outcome<never, StageRefusal> {
  return refuse({ reason: 'too_many', what, count, countMax })
}

function quote(path: string): string {
  return JSON.stringify(path.length > 200 ? `${path.slice(0, 200)}…` : path)
}
