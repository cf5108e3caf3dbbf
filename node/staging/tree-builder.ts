// Builds a manifest from files and stores their chunks. A file that cannot be read or exceeds a
// limit is listed as a problem, so that the other files are still returned. Only a full spool
// aborts the build.

import type { BigIntStats, Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import {
  epochUsOf,
  fileTimeOf,
  isBelowLink,
  isNewer,
  linksMax,
  resultModeOf,
  type ChangeSet,
  type FileAttributes,
  type ManifestLink,
} from '../../protocol/rules/jobs/file-attributes.ts'
import {
  describeStageRefusal,
  manifestOf,
  type Manifest,
  type ManifestFile,
  type StageRefusal,
} from '../../protocol/rules/jobs/manifest.ts'
import { hasSameContent, streamNames } from '../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../protocol/rules/jobs/roots.ts'
import type { Overflow } from '../../protocol/rules/jobs/unreturned.ts'
import { codeOf } from '../system/failure.ts'
import type { ChunkStore } from './chunk-store.ts'
import { reopenForReading } from './confined.ts'
import { StagingError } from './staging-error.ts'
import type { Problem } from './walk.ts'

/** [FILE-4] Keeps the large files of a task in the data cache instead of the chunk store. */
export interface LargeResults {
  /** No smaller file is concerned. */
  readonly bytesMin: number
  /** Returns the input to which a file is a link, as the task has seen it. */
  linkedInput(stats: BigIntStats): ManifestFile | undefined
  /** Returns undefined if the chunk store must take the file. @throws FILE_CHANGED */
  add(file: FileHandle, path: string): Promise<ManifestFile | undefined>
}

interface BuildOptions {
  readonly large?: LargeResults | undefined
  readonly store: Pick<ChunkStore, 'addFile'>
  /**
   * Size limit for new and changed files. The standard streams have a separate limit of this size.
   */
  readonly bytesMax: number
  /** The files that the task started with. */
  readonly inputs?: Manifest | undefined
  /** Omits unchanged inputs from the tree. */
  readonly isChangedOnly?: boolean | undefined
  /** [SUPPLY-5] The tree is a checkpoint, from which a later run gets its stubs. */
  readonly baseline?: { readonly isCheckpoint?: boolean } | undefined
  /** Omits only the unchanged inputs of the job's roots. */
  readonly omitsUnchangedRoots?: boolean | undefined
}

export interface BuiltTree {
  readonly manifest: Manifest
  /** The first few files that were omitted from the manifest, and their total number. */
  readonly problems: readonly Problem[]
  readonly problemCount: number
  readonly overflow?: Overflow
}

export interface TreeBuilder {
  /** @throws SPOOL_FULL */
  file(path: string, handle: FileHandle, stats: Stats): Promise<void>
  /** Adds a file whose chunks are already stored. */
  stored(file: ManifestFile): void
  emptyDirectory(path: string): void
  /** Returns whether the task started with this link. */
  link(link: ManifestLink): boolean
  problem(problem: Problem): void
  /**
   * @param changes becomes incomplete if there was a problem
   * @throws TREE_TOO_LARGE, PATH_REFUSED
   */
  finish(changes?: ChangeSet): BuiltTree
}

const problemsMax = 1_000
const filesMax = limits.filesPerManifest - streamNames.length

export function openTreeBuilder(options: BuildOptions): TreeBuilder {
  const { store, bytesMax, isChangedOnly = false } = options
  const inputs = new Map(options.inputs?.files.map((file) => [file.path, file]))
  const inputLinks = new Map(options.inputs?.links?.map((link) => [link.path, link]))
  const files = new Map<string, ManifestFile>()
  const directories = new Set<string>()
  const links = new Map<string, ManifestLink>()
  const linkGroupOf = openLinkGroups()
  const problems: Problem[] = []
  /** Each path counts once. Invalid names may differ although their decoded paths are equal. */
  const reported = new Set<string>()
  const [found, admitted] = [
    { files: 0, bytes: 0, streams: 0 },
    { files: 0, bytes: 0, streams: 0 },
  ]
  let [problemCount, hasOverflow, hasChangeSet] = [0, false, false]
  const problem = (one: Problem): void => {
    if (one.reason !== 'name' && reported.has(one.path)) return
    reported.add(one.path)
    if (++problemCount <= problemsMax) problems.push(one)
  }
  const exceeds = (path: string): void =>
    problem({ path, reason: 'limit', problem: 'exceeds the result limit' })
  const admit = (path: string, sizeBytes: number): boolean => {
    const isStream = streamNames.includes(path)
    const [kind, count] = isStream ? (['streams', 0] as const) : (['bytes', 1] as const)
    found[kind] += sizeBytes
    found.files += count
    // An input displaces a new file when the tree is finished.
    const isFull = !isStream && !inputs.has(path) && admitted.files >= filesMax
    if (admitted[kind] + sizeBytes > bytesMax || isFull) {
      hasOverflow = true
      exceeds(path)
      return false
    }
    admitted[kind] += sizeBytes
    admitted.files += count
    return true
  }
  const stored = (file: ManifestFile): void => {
    const input = streamNames.includes(file.path) ? undefined : inputs.get(file.path)
    const isUnchanged = input !== undefined && hasSameContent(input, file)
    // A result that repeats an earlier one is still a result.
    const mayOmit =
      (isChangedOnly && !isNewer(file, input)) ||
      (options.omitsUnchangedRoots && isRootPath(file.path) && !file.linkGroup)
    if ((isUnchanged && mayOmit) || (file.withheldBytes && !options.baseline?.isCheckpoint)) return
    if (admit(file.path, isUnchanged ? 0 : file.sizeBytes)) files.set(file.path, file)
  }
  const entriesOver = (): number => {
    // A full tree has no attributes, so modes and deletions would be lost without a message.
    const attributes = hasChangeSet || problemCount + links.size > 0 ? 1 : 0
    return files.size + directories.size + attributes - limits.filesPerManifest
  }
  /** Removes what a stream replaces, and then new entries until the tree is within the limits. */
  const trim = (): void => {
    const streams = new Set(streamNames.filter((name) => files.has(name)))
    for (const entries of [files, links, directories]) {
      for (const path of entries.keys()) {
        if (!isBelowLink(path, streams)) continue
        entries.delete(path)
        problem({ path, reason: 'stream_name', problem: 'is below the name of a standard stream' })
      }
    }
    for (const path of links.size > linksMax ? [...links.keys()].reverse() : []) {
      if (links.size > linksMax && !inputLinks.has(path) && links.delete(path)) exceeds(path)
    }
    if (entriesOver() <= 0) return
    hasOverflow = true
    const given = new Set([...inputs.keys(), ...(options.inputs?.directories ?? [])])
    const paths = [...files.keys(), ...directories].filter((path) => !streams.has(path)).reverse()
    // Inputs go last, and only if they alone leave no entries for the streams and the attributes.
    for (const path of [...paths.filter((one) => !given.has(one)), ...paths]) {
      if (entriesOver() <= 0) break
      if (files.delete(path) || directories.delete(path)) exceeds(path)
    }
  }
  return {
    problem,
    stored,
    async file(path, handle, stats) {
      const large = stats.size >= (options.large?.bytesMin ?? 0) ? options.large : undefined
      const exact = await handle.stat({ bigint: true })
      const linked = large?.linkedInput(exact)
      if (linked) return stored({ ...linked, path })
      // A file with the size of its input must be read to determine whether it has changed.
      const input = inputs.get(path)
      const mayBeInput = input?.sizeBytes === stats.size
      if (!mayBeInput && !admit(path, stats.size)) return
      try {
        await using open = await reopenForReading(handle)
        const cached = await large?.add(open, path)
        const content = cached ?? (await store.addFile(open, path, input?.chunks))
        const file = { ...withAttributes(content, stats, fileTimeOf(exact)), ...linkGroupOf(exact) }
        if (mayBeInput) stored(file)
        else files.set(path, file)
      } catch (error) {
        const code = codeOf(error)
        if (code === 'EACCES' || code === 'EPERM') {
          problem({ path, reason: 'unreadable', problem: `cannot be read (${code})` })
        } else if (code === 'FILE_CHANGED') {
          problem({ path, reason: 'changed', problem: 'changed while it was being read' })
        } else {
          throw error
        }
      }
    },
    emptyDirectory(path) {
      directories.add(path)
    },
    link(link) {
      const input = inputLinks.get(link.path)
      const isInput = input?.target === (link.actualTarget ?? link.target)
      if (links.size >= linksMax && !inputLinks.has(link.path)) exceeds(link.path)
      else if (!(isInput && isChangedOnly && !isNewer(link, input))) links.set(link.path, link)
      return isInput
    },
    finish(changes) {
      hasChangeSet = changes !== undefined
      trim()
      const complete = problemCount === 0 && changes?.complete !== false
      const manifest = manifestFrom(files, directories, {
        links: [...links.values()],
        ...(changes && { changes: { ...changes, complete } }),
      })
      if (!manifest.ok) {
        const code = manifest.refusal.reason === 'too_many' ? 'TREE_TOO_LARGE' : 'PATH_REFUSED'
        throw new StagingError(code, describeStageRefusal(manifest.refusal))
      }
      const overflow = {
        bytes: Math.max(found.bytes, found.streams),
        bytes_max: bytesMax,
        files: found.files,
        files_max: filesMax,
      }
      return { manifest: manifest.value, problems, problemCount, ...(hasOverflow && { overflow }) }
    },
  }
}

/** Inode numbers can exceed the safe integers. */
function openLinkGroups() {
  const groups = new Map<string, number>()
  return ({ dev, ino, nlink }: BigIntStats): Pick<ManifestFile, 'linkGroup'> => {
    if (nlink < 2) return {}
    const key = `${dev} ${ino}`
    if (!groups.has(key)) groups.set(key, groups.size + 1)
    return { linkGroup: groups.get(key)! }
  }
}

/** Adds times and mode, except to streams, so that identical output yields identical trees. */
export function withAttributes(
  file: ManifestFile,
  stats: Stats,
  time: FileAttributes,
): ManifestFile {
  if (streamNames.includes(file.path)) return file
  return {
    ...file,
    ...time,
    changedEpochUs: epochUsOf(stats.ctimeMs),
    ...resultModeOf(stats.mode),
  }
}

/** Builds a manifest from the collected entries. `directories` may include non-empty ones. */
export function manifestFrom(
  files: ReadonlyMap<string, ManifestFile>,
  directories: ReadonlySet<string>,
  attributes: Pick<Manifest, 'links' | 'directoryModes' | 'changes'> = {},
): Outcome<Manifest, StageRefusal> {
  const nonEmpty = ancestorsOf([...files.keys(), ...directories])
  const empty = [...directories].filter((path) => !nonEmpty.has(path) && !files.has(path))
  return manifestOf({ files: [...files.values()], directories: empty, ...attributes })
}

/** Returns the paths of the files, links and empty directories. */
export function pathsOf({ files, directories, links = [] }: Manifest): string[] {
  return [...[...files, ...links].map(({ path }) => path), ...directories]
}

/** Returns every directory that contains one of `paths`. */
export function ancestorsOf(paths: readonly string[]): Set<string> {
  const ancestors = new Set<string>()
  for (const path of paths) {
    let at = path.lastIndexOf('/')
    while (at > 0 && !ancestors.has(path.slice(0, at))) {
      ancestors.add(path.slice(0, at))
      at = path.lastIndexOf('/', at - 1)
    }
  }
  return ancestors
}
