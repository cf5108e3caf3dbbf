// Merges the changes that a task made in its copy of the directory into the local directory. This
// is a three-way comparison by content: as sent to the task, as the task left it, and as it is now.
//
// Invariants: a locally modified file is not overwritten; what the task appended is appended to it,
// and any other version is stored next to it as a conflict copy. Files appear in the order in which
// the task wrote them, after all have been downloaded. Nothing is written outside the job's writable
// roots, not even through the user's own links. Every file that is not copied is reported.

import { mkdirSync, renameSync, utimesSync } from 'node:fs'
import { readFile, readlink, rm, rmdir, symlink } from 'node:fs/promises'
import { dirname, isAbsolute, normalize } from 'node:path'
import type { ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import {
  attributesName,
  isBelowLink,
  isLinked,
  isNewer,
  linkDestination,
  utimeOf,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { conflictCopyNames } from '../../protocol/rules/jobs/inherit.ts'
import { linesDigestOf } from '../../protocol/rules/jobs/redirections.ts'
import { isInside, treePathOf } from '../../protocol/rules/jobs/roots.ts'
import { resultMode, setDirectoryMode, setMode } from '../base/file-modes.ts'
import { withDirectoriesAbove } from '../submit/local-paths.ts'
import { digestNow } from '../submit/share/file-hashes.ts'
import { layoutOf, protectionOf, type Destination } from '../submit/share/share.ts'
import { planAppend, type SentFile } from './append-results.ts'
import {
  openDownloads,
  type Downloads,
  type ResultFile,
  type TaskSource,
} from './download-results.ts'
import type { JobRecord } from './records.ts'
import { localPath, safePath, statusOf } from './result-paths.ts'

export interface Merge extends TaskSource {
  readonly record: JobRecord
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  /** The real paths of the files that have received the task's standard output and error. */
  readonly outputFiles: readonly string[]
  /** Files that have reached this job's limit on conflict copies, and links already reported. */
  readonly crowded: Set<string>
  /** Messages for the user about files that were not copied; `conflicts` lists the conflicts. */
  readonly notes: string[]
  readonly conflicts: string[]
}

/** Makes one result visible. */
type Publish = () => Promise<void> | void

const pathsNamedMax = 5
/** The mode of a directory at a host that did not receive its mode. */
const defaultDirectoryMode = 0o755

/** @param tree the task's results, excluding the standard streams */
export async function mergeResults(given: Merge, results: ResultTree): Promise<void> {
  const merge = { ...given, sent: withinRoots(given, given.sent) }
  const tree = withinRoots(given, results)
  const notesBefore = merge.notes.length

  const sent = new Map(
    merge.sent.files.map(
      ([path, digest, executable, time, sizeBytes, mode]): [string, SentFile] => [
        path,
        {
          digest,
          executable: executable === 1,
          modifiedEpochUs: time || undefined,
          sizeBytes,
          mode: mode || undefined,
        },
      ],
    ),
  )
  const touched = tree.files.filter((file) => {
    const before = sent.get(file.path)
    if (file.path === attributesName) return false
    return before?.digest !== file.digest || isNewer(file, before) || hasNewMode(file, before)
  })
  const isChanged = (file: ResultFile): boolean => sent.get(file.path)?.digest !== file.digest
  const allowed = touched.filter(({ path }) => !protectionAt(merge, path)).toSorted(inWrittenOrder)
  const links = await publishFiles(merge, tree, { files: allowed, sent })
  const changed = touched.filter((file) => isChanged(file) && !isLinked(file.path, links))
  noteProtected(merge, changed)
  const left = pathsOf(results)
  // A missing file may have moved to a path that was not returned or not applied.
  const isApplied =
    merge.notes.length === notesBefore &&
    merge.conflicts.length === 0 &&
    !changed.some(({ path }) => merge.crowded.has(path))
  if (isApplied && !results.unreturned) return removeDeleted(merge, left)
  const kept = [...sent.keys()].filter((path) => !left.has(path) && !protectionAt(merge, path))
  if (kept.length === 0) return
  merge.notes.push(
    `not deleted, because the results are incomplete: ${kept.slice(0, pathsNamedMax).join(', ')}`,
  )
}

function noteProtected(merge: Merge, files: readonly ResultFile[]): void {
  const byReason = Map.groupBy(files, ({ path }) => protectionAt(merge, path))
  for (const reason of ['ignored', 'outside'] as const) {
    const paths = (byReason.get(reason) ?? []).map(({ path }) =>
      reason === 'ignored' ? path : localPath(merge.share, path),
    )
    if (paths.length === 0) continue
    const more = paths.length - pathsNamedMax
    merge.notes.push(
      `not copied back ${reason === 'ignored' ? 'because of .gridnodeignore' : 'to directories that the job does not name (see --share)'}: ` +
        `${paths.slice(0, pathsNamedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}; ` +
        `download them with 'gridnode fetch ${merge.job}'`,
    )
  }
}

/** Removes the directories and links that are outside the writable roots. Files are reported instead. */
function withinRoots<Tree extends ResultTree | TreeListing>(merge: Merge, tree: Tree): Tree {
  const isWithin = (path: string): boolean => protectionAt(merge, path) !== 'outside'
  return {
    ...tree,
    directories: tree.directories.filter(isWithin),
    ...(tree.links && { links: tree.links.filter(({ path }) => isWithin(path)) }),
    ...(tree.directoryModes && {
      directoryModes: tree.directoryModes.filter(({ path }) => isWithin(path)),
    }),
  }
}

/** Returns the links that now exist. */
async function publishFiles(
  merge: Merge,
  tree: ResultTree,
  { files, sent }: { files: readonly ResultFile[]; sent: ReadonlyMap<string, SentFile> },
): Promise<ReadonlySet<string>> {
  const changed = files.filter(({ path, digest }) => sent.get(path)?.digest !== digest)
  using downloads = openDownloads(merge, changed)
  const allLinks = new Set(tree.links?.map(({ path }) => path))
  await downloads.add(changed.filter(({ path }) => !isLinked(path, allLinks)))
  const links = await mergeLinks(merge, tree)
  await downloads.add(changed.filter(({ path }) => !isLinked(path, links)))
  createDirectories(merge, tree, changed)
  // Older hosts send no file times. Equal times ensure that no file is older than its source.
  const nowEpochUs = merge.context.terminal.nowEpochMs() * 1_000
  const steps: Publish[] = []
  for (const file of files.filter(({ path }) => !isLinked(path, links))) {
    const step = await planFile(merge, { file, before: sent.get(file.path), downloads, nowEpochUs })
    if (step) steps.push(step)
  }
  for (const step of steps) await step()
  return links
}

/**
 * Orders by change time, because `mv` and `cp -p` preserve the modification time. Files of one clock
 * tick are ordered by size, because a file that signals completion is small.
 */
function inWrittenOrder(a: ResultFile, b: ResultFile): number {
  const timeOf = (file: ResultFile): number => file.changedEpochUs ?? file.modifiedEpochUs ?? 0
  return timeOf(a) - timeOf(b) || b.sizeBytes - a.sizeBytes
}

function pathsOf({ files, directories }: ResultTree): ReadonlySet<string> {
  return withDirectoriesAbove([...files.map(({ path }) => path), ...directories])
}

function hasNewMode(file: ResultFile, before: SentFile): boolean {
  const isKnown = file.mode !== undefined && before.mode !== undefined
  return isKnown ? file.mode !== before.mode : file.executable !== before.executable
}

/** An existing file keeps its local mode, unless the task has changed the mode. */
function modeFor({ file, before }: FileMerge, target: string): number {
  const status = statusOf(target)
  if (!status?.isFile()) return resultMode(file)
  const local = status.mode & 0o777
  // The task did not see this file, so neither side's restrictions are lifted.
  if (!before) return resultMode(file) & (local | 0o111)
  if (!hasNewMode(file, before)) return local
  if (file.mode !== undefined && before.mode !== undefined) return resultMode(file)
  return file.executable ? local | ((local & 0o444) >> 2) : local & ~0o111
}

function protectionAt({ share, rules }: Merge, path: string) {
  return protectionOf(share, rules, localPath(share, path))
}

interface FileMerge {
  readonly file: ResultFile
  readonly before: SentFile | undefined
  readonly downloads: Downloads
  readonly nowEpochUs: number
}

/** Decides what becomes of one file. Returns undefined if there is nothing to do. */
async function planFile(merge: Merge, one: FileMerge): Promise<Publish | undefined> {
  const { file, before, downloads } = one
  const direct = safePath(merge.share, file.path)
  if (before?.digest === file.digest) {
    const isSame = direct !== undefined && (await digestNow(direct)) === file.digest
    return isSame ? () => touch(one, direct) : undefined
  }
  const target = direct ?? pathBesideLink(merge, file.path)
  if (target === undefined) return planConflict(merge, one, 'blocked')
  const expected = direct === undefined ? undefined : before
  const part = await downloads.partOf(file)
  const isOutputFile = merge.outputFiles.includes(target)
  const append = await planAppend(merge, { file, before: expected, part, target, isOutputFile })
  if (append) return () => append(modeFor(one, target))
  const now = await digestNow(target)
  if (now === file.digest) return () => touch(one, target)
  const isUnchanged =
    now === undefined
      ? !expected && !statusOf(target)
      : now === expected?.digest || (await hasGivenLines(one, target))
  return isUnchanged ? planRename(one, target) : planConflict(merge, one, 'changed')
}

/** Lines that earlier tasks appended may be in another order than in the file that was inherited. */
async function hasGivenLines({ file, before }: FileMerge, target: string): Promise<boolean> {
  if (!file.givenLines || statusOf(target)?.size !== before?.sizeBytes) return false
  return linesDigestOf(await readFile(target, 'latin1')) === file.givenLines
}

/** Updates a file that already has the task's content, such as a stamp file of make(1). */
function touch(one: FileMerge, target: string): void {
  const { modifiedEpochUs: time } = one.file
  const status = statusOf(target)
  if (!status?.isFile()) return
  const mode = modeFor(one, target)
  if (mode !== (status.mode & 0o777)) setMode(target, mode)
  if (time === undefined || status.mtimeMs * 1_000 >= time) return
  if (!one.before || one.before.digest !== one.file.digest || isNewer(one.file, one.before)) {
    utimesSync(target, utimeOf(time), utimeOf(time))
  }
}

async function planRename(one: FileMerge, into: string, modeOf = into): Promise<Publish> {
  const part = await one.downloads.partOf(one.file)
  const time = utimeOf(one.file.modifiedEpochUs ?? one.nowEpochUs)
  utimesSync(part, time, time)
  setMode(part, modeFor(one, modeOf))
  mkdirSync(dirname(into), { recursive: true })
  return () => renameSync(part, into)
}

async function planConflict(
  merge: Merge,
  one: FileMerge,
  reason: 'blocked' | 'changed',
): Promise<Publish | undefined> {
  const { share, job, crowded, notes, conflicts } = merge
  const { file } = one
  if (crowded.has(file.path)) return undefined
  const into = await conflictCopyPath(merge, file)
  const path = localPath(share, file.path)
  if (into === undefined) {
    crowded.add(file.path)
    notes.push(
      `too many tasks changed ${path} to keep a copy for each; download all versions with ` +
        `'gridnode fetch ${job}'`,
    )
    return undefined
  }
  const problem =
    reason === 'blocked'
      ? `cannot write ${path}: a path component is not a directory`
      : `${path} was also changed by another task or program`
  conflicts.push(`${problem}; this task's version is in ${into}`)
  return planRename(one, into, path)
}

/**
 * Creates and removes links as the task did. A new link must point to a result of the same task, so
 * that a host cannot redirect the user's programs to other files.
 *
 * @returns the links that now exist; their copies in the tree are not needed
 */
async function mergeLinks(merge: Merge, tree: ResultTree): Promise<ReadonlySet<string>> {
  const { share, notes } = merge
  const placed = new Set<string>()
  const modes = modesOf(tree)
  if (!tree.links) return placed
  const sent = new Map(merge.sent.links?.map(({ path, target }) => [path, target]))
  const left = new Map(tree.links.map(({ path, target }) => [path, target]))
  const results = pathsOf(tree)
  const known = withDirectoriesAbove([
    ...merge.sent.files.map(([path]) => path),
    ...merge.sent.directories,
    ...sent.keys(),
  ])
  for (const [path, target] of sent) {
    const location = left.has(path) ? undefined : safePath(share, path)
    if (location && (await readlink(location).catch(() => '')) === target) await rm(location)
  }
  for (const link of tree.links) {
    const { path, target } = link
    if (isBelowLink(path, left)) continue
    const location = safePath(share, path)
    if (sent.get(path) === target || (await readlink(location ?? '').catch(() => '')) === target) {
      placed.add(path)
      continue
    }
    const isPlain = isAbsolute(target) && normalize(target) === target
    const isToLayer = isPlain && (share.covered?.some((one) => isInside(target, one)) ?? false)
    const to = isToLayer
      ? ''
      : isPlain
        ? treePathOf(layoutOf(share), target)
        : linkDestination(link)
    // Skip a link that points outside the roots; the host has already reported it.
    if (to === undefined || protectionAt(merge, path)) continue

    const status = location === undefined ? undefined : statusOf(location)
    const isFree =
      location !== undefined && (!status || (status.isSymbolicLink() && sent.has(path)))
    const isUnsent = !known.has(to) && statusOf(localPath(share, to))
    const isResult =
      to === '' ||
      ((results.has(to) || left.has(to)) &&
        !isUnsent &&
        !merge.rules.isIgnored(localPath(share, to)))
    if (isFree && isResult) {
      createParents(share, dirname(path), modes)
      await rm(location, { force: true })
      await symlink(target, location)
      known.add(path)
      placed.add(path)
    } else if (!results.has(path)) {
      notes.push(
        `the symbolic link ${path} -> ${target} was not created: ` +
          `${isFree ? 'its target is not among the results' : 'the path already exists'}`,
      )
    }
  }
  return placed
}

/** Removes the files that the task deleted, unless they were modified locally. */
async function removeDeleted(merge: Merge, left: ReadonlySet<string>): Promise<void> {
  const { share, sent } = merge

  for (const [path, digest] of sent.files) {
    if (left.has(path) || path === 'stdout' || path === 'stderr') continue
    if (protectionAt(merge, path)) continue
    const target = safePath(share, path)
    if (target === undefined || (await digestNow(target)) !== digest) continue
    await rm(target, { force: true })
    await removeEmpty(share, dirname(path), left)
  }
  for (const path of sent.directories) {
    const location = left.has(path) ? undefined : safePath(share, path)
    if (location !== undefined) await rmdir(location).catch(() => undefined)
  }
}

/** Removes the parent directories that are now empty and that the task also removed. */
async function removeEmpty(
  share: Destination,
  directory: string,
  left: ReadonlySet<string>,
): Promise<void> {
  for (let at = directory; at !== '.' && !left.has(at); at = dirname(at)) {
    try {
      await rmdir(localPath(share, at))
    } catch {
      return
    }
  }
}

function modesOf({ directoryModes }: ResultTree): ReadonlyMap<string, number> {
  return new Map(directoryModes?.map(({ path, mode }) => [path, mode]))
}

/** Creates a directory and its parents, unless a file or link is in the way. */
function createParents(share: Destination, path: string, modes: ReadonlyMap<string, number>): void {
  const location = safePath(share, path)
  if (path === '.' || location === undefined || statusOf(location)) return
  createParents(share, dirname(path), modes)
  const mode = modes.get(path)
  mkdirSync(location, { recursive: true, mode: resultMode({ mode, executable: true }) })
  if (mode !== undefined) setDirectoryMode(location, mode)
}

/** Creates the task's new directories, and applies the modes that it has changed. */
function createDirectories(
  { share, rules, sent }: Merge,
  tree: ResultTree,
  files: readonly ResultFile[],
): void {
  const modes = modesOf(tree)
  const links = new Set(tree.links?.map(({ path }) => path))
  const before = new Set(sent.directories)
  const needed = new Set([
    ...files.map(({ path }) => dirname(path)),
    ...tree.directories.filter((path) => !before.has(path)),
  ])
  for (const path of needed) if (!isLinked(path, links)) createParents(share, path, modes)
  for (const { path, mode: sentMode } of sent.directoryModes ?? []) {
    const mode = modes.get(path) ?? sentMode
    if (mode === sentMode || mode === defaultDirectoryMode) continue
    if (rules.isIgnored(localPath(share, path), true)) continue
    const location = safePath(share, path)
    if (location !== undefined) setDirectoryMode(location, mode)
  }
}

/**
 * Redirects a file below a link such as `results -> /scratch/ada/run` to a directory next to the
 * link. A host that could write through the link could replace any file at its destination.
 */
function pathBesideLink({ share, job, crowded, notes }: Merge, path: string): string | undefined {
  const names = path.split('/')
  for (let count = 1; count < names.length; count++) {
    const link = names.slice(0, count).join('/')
    if (!statusOf(localPath(share, link))?.isSymbolicLink()) continue
    const beside = conflictCopyNames(link, job)[0]!
    if (!crowded.has(`${link}/`)) {
      notes.push(
        `results are not written through the symbolic link ${localPath(share, link)}; they are ` +
          `stored in ${localPath(share, beside)}/ instead`,
      )
    }
    crowded.add(`${link}/`)
    return safePath(share, [beside, ...names.slice(count)].join('/'))
  }
  return undefined
}

/**
 * Returns a path for a conflict copy that is unused or already has the same content. Returns
 * undefined if other tasks have used all candidate names.
 */
async function conflictCopyPath(
  merge: Merge,
  { path, digest }: ResultFile,
): Promise<string | undefined> {
  const { share } = merge
  for (const name of conflictCopyNames(path, merge.job)) {
    const location =
      safePath(share, name) ??
      pathBesideLink(merge, name) ??
      localPath(share, name.replaceAll('/', '_'))
    if (!statusOf(location) || (await digestNow(location)) === digest) return location
  }
  return undefined
}
