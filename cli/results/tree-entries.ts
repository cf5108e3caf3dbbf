// Presents the three versions that a merge compares in one form: the entries that were sent, those
// that the task returned, and the local ones.

import { readlinkSync, type Stats } from 'node:fs'
import { dirname, isAbsolute } from 'node:path'
import { withheldDigest, type ResultTree, type TreeListing } from '../../protocol/api/batch.ts'
import {
  attributesName,
  epochUsOf,
  isBelowLink,
  knownTimeOf,
  type FileTime,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { failure } from '../base/failure.ts'
import { resultMode } from '../base/file-modes.ts'
import { resolveLinks, withDirectoriesAbove } from '../submit/local-paths.ts'
import { digestNow } from '../submit/share/file-hashes.ts'
import type { Destination } from '../submit/share/share.ts'
import type { ResultFile } from './download-results.ts'
import { safePath, statusOf } from './result-paths.ts'

/** A file as the task received it. A stored listing may lack the size and the mode. */
export interface SentFile {
  readonly path: string
  readonly digest: string
  readonly executable: boolean
  readonly modifiedEpochUs?: number | undefined
  readonly sizeBytes: number | undefined
  readonly mode?: number | undefined
  /** A local file with this content, if the home does not have it. */
  readonly backup?: string
}

export type Entry<File = SentFile> =
  | { readonly kind: 'file'; readonly file: File }
  | { readonly kind: 'link'; readonly target: string; readonly time?: FileTime }
  | { readonly kind: 'directory'; readonly mode: number | undefined }

/** By tree path, including every ancestor. */
export type Entries<File = SentFile> = ReadonlyMap<string, Entry<File>>

/** An entry that the task created or changed, and the tree path at which it is applied. */
export interface Change {
  readonly path: string
  readonly before: Entry | undefined
  readonly after: Entry<ResultFile>
}

/** A local entry as it was when the merge first examined it. */
export interface LocalEntry {
  readonly location: string
  readonly status: Stats
  /** A link that was created after the snapshot, and so was not sent as a copy. */
  readonly isNewLink: boolean
  /** Follows a link. */
  digest(): Promise<string | undefined>
}

/** Returns undefined if the path does not exist, or is below a link or a file. */
export type LocalTree = (path: string) => LocalEntry | undefined

/** Omits the copies that a tree has at and below its links. */
export function entriesOf<File extends SentFile>(
  tree: Omit<TreeListing, 'files'> & { readonly files: readonly File[] },
): Entries<File> {
  const links = new Map(tree.links?.map(({ path, target }) => [path, target]))
  const modes = new Map(tree.directoryModes?.map(({ path, mode }) => [path, mode]))
  const entries = new Map<string, Entry<File>>()
  const add = (path: string, entry: Entry<File>): void => {
    if (path !== '.' && path !== attributesName && !isBelowLink(path, links))
      entries.set(path, entry)
  }
  for (const file of tree.files) add(file.path, { kind: 'file', file })
  const parents = [...entries.keys(), ...links.keys()].map((path) => dirname(path))
  for (const path of withDirectoriesAbove([...parents, ...tree.directories])) {
    add(path, { kind: 'directory', mode: modes.get(path) })
  }
  for (const { path, target, ...time } of tree.links ?? [])
    add(path, { kind: 'link', target, ...(time.modifiedEpochUs && { time: knownTimeOf(time) }) })
  return entries
}

/** A host that returns no links has given its task the copies instead. */
export function sentEntries(
  listing: TreeListing,
  { links, changes }: Pick<ResultTree, 'links' | 'changes'>,
): Entries {
  const files = listing.files.map(([path, digest, executable, time, sizeBytes, mode]) => ({
    path,
    digest,
    executable: executable === 1,
    modifiedEpochUs: time || undefined,
    sizeBytes,
    mode: mode || undefined,
  }))
  return entriesOf({ ...listing, files, ...(!links && !changes && { links: [] }) })
}

export function fileOf<File>(entry: Entry<File> | undefined): File | undefined {
  return entry?.kind === 'file' ? entry.file : undefined
}

/** Identifies the type and content of an entry, without its mode or time. */
export function versionOf(entry: Entry | undefined): string {
  if (entry?.kind === 'file') return `file ${entry.file.digest}`
  return entry?.kind === 'link' ? `link ${entry.target}` : (entry?.kind ?? '')
}

export function localEntry(location: string, snapshotEpochMs = Infinity): LocalEntry | undefined {
  const status = statusOf(location)
  let digest: Promise<string | undefined> | undefined
  if (!status) return undefined
  const isNewLink = status.isSymbolicLink() && status.ctimeMs > snapshotEpochMs
  return { location, status, isNewLink, digest: () => (digest ??= digestNow(location)) }
}

export function openLocalTree(share: Destination, snapshotEpochMs?: number): LocalTree {
  const known = new Map<string, LocalEntry | undefined>()
  return (path) => {
    if (!known.has(path)) {
      const location = safePath(share, path)
      known.set(path, location === undefined ? undefined : localEntry(location, snapshotEpochMs))
    }
    return known.get(path)
  }
}

/** Returns whether a local entry has the type and content of `entry`. */
export async function isSame(
  local: LocalEntry | undefined,
  entry: Entry | undefined,
): Promise<boolean> {
  if (!local || !entry) return !local && !entry
  const { location, status } = local
  if (entry.kind === 'directory') return status.isDirectory()
  if (entry.kind === 'link') {
    return status.isSymbolicLink() && readlinkSync(location) === entry.target
  }
  const { digest, sizeBytes = status.size } = entry.file
  if (!status.isFile() || status.size !== sizeBytes) return false
  return isWithheld(entry) ? hasSentTime(status, entry.file) : (await local.digest()) === digest
}

export function isWithheld(entry: Entry | undefined): boolean {
  return fileOf(entry)?.digest === withheldDigest
}

/** The time that was sent is truncated to microseconds, and this one is rounded. */
export function hasSentTime({ mtimeMs }: Stats, file: SentFile | undefined): boolean {
  return Math.abs(epochUsOf(mtimeMs) - (file?.modifiedEpochUs ?? Infinity)) <= 1
}

/** Like `isSame`, but a local link may have been sent with an equivalent target, or as a copy. */
export async function isAsSent(local: LocalEntry, sent: Entry | undefined): Promise<boolean> {
  if (await isSame(local, sent)) return true
  if (!local.status.isSymbolicLink() || !sent || sent.kind === 'directory') return false
  if (sent.kind === 'file')
    return !local.isNewLink && (await local.digest().catch(() => '')) === sent.file.digest
  const target = isAbsolute(sent.target) ? sent.target : `${dirname(local.location)}/${sent.target}`
  return resolveLinks(target).real === resolveLinks(local.location).real
}

/** An inherited entry has reached the local directory as a result, with the restrictions of those. */
export function isSentMode({ sent, local }: Record<'sent' | 'local', number>): boolean {
  return local === sent || local === resultMode({ mode: sent, executable: false })
}

/**
 * Call this just before an entry is replaced or deleted, because comparing all files takes time.
 *
 * @throws `busy` if the entry has changed; the next attempt then finds the conflict
 */
export function requireUnchanged(
  location: string,
  local: Pick<LocalEntry, 'status'> | undefined,
): void {
  const [now, then] = [statusOf(location), local?.status]
  if (!now || (now.ino === then?.ino && now.size === then.size && now.mtimeMs === then.mtimeMs))
    return
  throw failure('busy', `${location} changed during the copy`)
}
