// Defines the `roots` key of a job document: the directories other than its own that a task sees at
// their original paths [ROOT-1], and maps between those paths and the job's tree.
//
// Files of the job's directory keep their relative paths in the tree. Files of a writable root are
// below `rootsDirectory`, at their absolute paths. A layer is a read-only root, which the tree
// contains as one archive, as files beside an archive [ROOT-7], or not at all [ROOT-8].

import { sha256Hex } from '../../base/crypto.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import { hash, integer, list, oneOf, record, text, type Shaped } from '../../base/shape.ts'
import { dataDirectory } from './data/data-list.ts'
import { isHomeCache } from './data/outside-writes.ts'
import { comparePaths, pathErrorOf, type Manifest, type ManifestFile } from './manifest.ts'

export const rootsDirectory = '.gridnode-roots'
/** [ROOT-3] Where a task sees the files of its image that its roots cover. No root can be there. */
export const uncoveredImagePath = '/.gridnode/image'
const archivesDirectory = `${dataDirectory}/layers`
export const directoriesMax = 64
export const layersMax = 128
const rootLinksMax = 64
/** All mounts are in one argument of a program, which the kernel limits to 128 KiB. */
const pathsBytesMax = 16_384

/** Every host has its own version of these directories, so nothing is mounted in them. */
export const systemDirectoryNames =
  'bin boot dev etc lib lib32 lib64 libx32 proc run sbin sys usr'.split(' ')
export const systemDirectories = new RegExp(`^/(${systemDirectoryNames.join('|')})(/|$)`)

const path = text({ bytesMax: limits.pathBytes })
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

const layerShape = record({
  path,
  kind: oneOf('directory', 'file'),
  /** Names the archive in the input tree: a tar file, compressed with Zstandard. */
  archive: hash(),
  /** The disk space that the unpacked archive needs. */
  bytes: count,
})
export type Layer = Shaped<typeof layerShape>

export const rootsShape = record({
  /** The value of HOME. It is in the job's directory or in one of `directories`. */
  home: path,
  /** Writable roots. Each task has its own copy. */
  directories: list(path, { max: directoriesMax }),
  /** Hidden paths of the home directory that are results even if they are in a cache. */
  hidden: list(path, { max: directoriesMax }),
  layers: list(layerShape, { max: layersMax }),
  /** Symbolic links, outside all roots, through which the job reaches them. */
  links: list(record({ path, target: path }), { max: rootLinksMax }),
  /** Paths that are not sent. A job that has them runs at its home, and uses the originals. */
  in_place: list(record({ path, kind: oneOf('directory', 'file') }), { max: directoriesMax }),
})
export type Roots = Shaped<typeof rootsShape>

/** The keys of a job that determine where the files of its tree are. */
export interface Layout {
  readonly seen_at: string
  readonly roots?: Pick<Roots, 'directories'> | undefined
}

export function isInside(inner: string, directory: string): boolean {
  return inner === directory || directory === '/' || inner.startsWith(`${directory}/`)
}

/** Returns the directories above a path, outermost first. The root directory is ''. */
export function ancestorsOf(inner: string): string[] {
  const ancestors: string[] = []
  for (let at = inner.indexOf('/'); at >= 0; at = inner.indexOf('/', at + 1)) {
    ancestors.push(inner.slice(0, at))
  }
  return ancestors
}

export function archiveIdOf({ chunks }: Pick<ManifestFile, 'chunks'>): Layer['archive'] {
  return sha256Hex(chunks.join(','))
}

interface Archived {
  readonly archive: string
}

export function archivePath({ archive }: Archived): string {
  return `${archivesDirectory}/${archive}`
}

/** [ROOT-7] Returns the tree directory with the files of a layer that are not in its archive. */
export function layerFilesPath(layer: Archived): string {
  return `${archivePath(layer)}.files`
}

/** Names the archive of such a layer, which lacks those files. */
export function restOf({ archive }: Archived): Archived {
  return { archive: `${archive}.rest` }
}

/** Returns the `archive` of such a layer. The paths of `files` start with the layer's base name. */
export function fileLayerIdOf(
  layer: Pick<Layer, 'path'>,
  files: readonly ManifestFile[],
): Layer['archive'] {
  const sorted = files.toSorted((a, b) => comparePaths(a.path, b.path))
  return sha256Hex(
    [layer.path, ...sorted.flatMap((one) => [one.path, one.chunks.join()])].join('\0'),
  )
}

/** [ROOT-8] Returns the `archive` of a layer that is a data set. @param word its `datasetWord` */
export function datasetIdOf(word: string): Layer['archive'] {
  return sha256Hex(`data set ${word}`)
}

/**
 * [ROOT-6] Returns the tree paths of what distinguishes a layer from an earlier version.
 *
 * @param base the `contentIdOf` that version's archive
 */
export function changesPaths(layer: Archived, base: string) {
  const changed = `${archivePath(layer)}.${base}`
  return { changed, deleted: `${changed}.deleted` }
}

/** Returns the earlier version to which a file of the tree adds the changes of this layer. */
export function baseOfChanges(layer: Archived, treePath: string): string | undefined {
  const base = treePath.slice(-64)
  return treePath === changesPaths(layer, base).changed ? base : undefined
}

export function isArchivePath(treePath: string): boolean {
  return isInside(treePath, archivesDirectory)
}

export function isRootPath(treePath: string): boolean {
  return isInside(treePath, rootsDirectory)
}

/** Returns the tree path of an absolute path: '' for the job's directory, undefined outside. */
export function treePathOf({ seen_at: seenAt, roots }: Layout, absolute: string) {
  if (isInside(absolute, seenAt)) return absolute.slice(seenAt.length + 1)
  const isShared = roots?.directories.some((one) => isInside(absolute, one)) ?? false
  return isShared ? rootsDirectory + absolute : undefined
}

export function absolutePathOf(seenAt: string, treePath: string): string {
  if (isRootPath(treePath)) return treePath.slice(rootsDirectory.length) || '/'
  return treePath === '' ? seenAt : `${seenAt}/${treePath}`
}

/** Returns the directories, layers and links that a task sees in addition to its directory. */
export function rootPaths({
  directories,
  layers,
  links,
}: Pick<Roots, 'directories' | 'links'> & {
  readonly layers: readonly Pick<Layer, 'path'>[]
}): readonly string[] {
  return [...directories, ...[...layers, ...links].map((one) => one.path)]
}

/** [ROOT-2] Returns why a host must not mount these roots, or undefined if they are valid. */
export function rootsError(job: {
  readonly seen_at?: string
  readonly roots?: Omit<Roots, 'layers'> & {
    readonly layers: readonly Pick<Layer, 'path' | 'kind'>[]
  }
  readonly place: string
  readonly data?: { readonly image?: unknown }
}): string | undefined {
  const { seen_at: seenAt, roots } = job
  if (!roots) return undefined
  if (seenAt === undefined) return 'roots require seen_at'
  if (job.data?.image && roots.layers.length + roots.links.length + roots.in_place.length > 0) {
    return 'a job in an image can have only writable roots'
  }
  if (roots.in_place.length > 0 && job.place !== 'home') return 'in_place requires the place home'
  const mounted = [seenAt, ...rootPaths(roots), ...roots.in_place.map((one) => one.path)]
  const invalid = [...mounted, roots.home, ...roots.hidden].find((one) => !isMountPoint(one))
  if (invalid !== undefined) return `invalid root ${JSON.stringify(invalid.slice(0, 200))}`
  const linked = roots.links.map(({ target }) => target)
  if (exceedsBytes([...mounted, ...linked].join(''), pathsBytesMax))
    return 'the paths of the roots are too long'
  if (new Set(mounted).size < mounted.length) return 'two roots have the same path'
  const layout = { seen_at: seenAt, roots }
  if (treePathOf(layout, roots.home) === undefined) return 'the home directory is in no root'
  const isBelow = (inner: string, others: readonly string[]): boolean =>
    others.some((one) => one !== inner && isInside(inner, one))
  const writable = [seenAt, ...roots.directories]
  if (roots.directories.some((one) => isBelow(one, writable))) return 'writable roots are nested'
  const covering = [...roots.layers, ...roots.in_place].map((one) => one.path)
  if ([...writable, roots.home].some((one) => covering.some((other) => isInside(one, other)))) {
    return 'a writable root is inside a layer'
  }
  if (
    mounted.some((one) =>
      isBelow(
        one,
        roots.in_place.map((other) => other.path),
      ),
    )
  ) {
    return 'a root is inside a path that is used in place'
  }
  const leaves = [...roots.layers, ...roots.in_place].filter(({ kind }) => kind === 'file')
  const leafPaths = [...leaves, ...roots.links].map((one) => one.path)
  const isMisplaced =
    mounted.some((one) => isBelow(one, leafPaths)) ||
    roots.links.some((link) => isBelow(link.path, mounted) || !isMountPoint(link.target))
  return isMisplaced ? 'a root is below a file or a link, or a link is inside a root' : undefined
}

/** Returns whether a task may see a root at this path. */
export function isMountPoint(absolute: string): boolean {
  const isWellFormed = absolute.startsWith('/') && pathErrorOf(absolute.slice(1)) === undefined
  const isReserved = /\/\.gridnode(-roots|-data)?(\/|$)|^(\/var)?\/tmp$/.test(absolute)
  return isWellFormed && !isReserved && !systemDirectories.test(absolute)
}

/** Returns whether a path of a task's directory is a mount point, or a cache in the home directory. */
export function isDiscarded(seenAt: string, roots: Roots, treePath: string): boolean {
  if (treePath === rootsDirectory) return false
  const absolute = absolutePathOf(seenAt, treePath)
  if (isRootPath(treePath) && isInside(absolute, seenAt)) return true
  if ([...roots.layers, ...roots.in_place].some((one) => one.path === absolute)) return true
  if (!isHomeCache(roots.home, absolute)) return false
  if (!isRootPath(treePath) && seenAt !== roots.home && isInside(seenAt, roots.home)) return false
  return !roots.hidden.some((one) => isInside(absolute, one) || isInside(one, absolute))
}

/**
 * [INHERIT-8] Moves the files of one job's tree to where another job sees the same absolute paths.
 * Files that the other job cannot see are omitted.
 */
export function rebased(manifest: Manifest, from: Layout, to: Layout): Manifest {
  const moved = (treePath: string): string[] => {
    const found = treePathOf(to, absolutePathOf(from.seen_at, treePath))
    return found === undefined || found === '' ? [] : [found]
  }
  const move = <Entry extends { readonly path: string }>(entries: readonly Entry[]): Entry[] =>
    entries.flatMap((entry) => moved(entry.path).map((one) => ({ ...entry, path: one })))
  return {
    ...manifest,
    files: move(manifest.files),
    directories: manifest.directories.flatMap(moved),
    ...(manifest.changes && {
      changes: { ...manifest.changes, deleted: manifest.changes.deleted.flatMap(moved) },
    }),
    ...(manifest.links && { links: move(manifest.links) }),
    ...(manifest.directoryModes && { directoryModes: move(manifest.directoryModes) }),
  }
}
