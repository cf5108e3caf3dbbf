// Merges the changes that a task made in its copy of the directory into the local directory. This
// is a three-way comparison by content: as sent to the task, as the task left it, and as it is now.
//
// Invariants: a locally modified file is not overwritten; the task's version is stored next to it
// as a conflict copy. Files are written atomically. Nothing is written outside the directory, not
// even through the user's own links. Every file that is not copied is reported.

import { lstat, mkdir, readlink, rm, rmdir, symlink, utimes } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { ResultTree, TreeListing } from '../../../node/http/api/batch.ts'
import {
  attributesName,
  isBelowLink,
  isLinked,
  isNewer,
  linkDestination,
  utimeOf,
} from '../../../protocol/rules/jobs/file-attributes.ts'
import { conflictCopyNames } from '../../../protocol/rules/jobs/inherit.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { withDirectoriesAbove } from '../../submit/path-warnings.ts'
import { writeAtomically } from './atomic-write.ts'
import { ignoreName } from './ignore-file.ts'
import { digestNow, type Share } from './share.ts'

export interface Merge {
  readonly context: Context
  readonly share: Share
  readonly job: string
  readonly task: number
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  /** Files that have reached this job's limit on conflict copies, and links already reported. */
  readonly crowded: Set<string>
  /** Messages for the user about files that were not copied; `conflicts` lists the conflicts. */
  readonly notes: string[]
  readonly conflicts: string[]
}

type ResultFile = ResultTree['files'][number]

const pathsNamedMax = 5

/** @param tree the task's results, excluding the standard streams */
export async function mergeResults(merge: Merge, tree: ResultTree): Promise<void> {
  const { share, job, notes } = merge
  const sent = new Map(
    merge.sent.files.map(([path, digest, executable, time]) => [
      path,
      { digest, executable: executable === 1, modifiedEpochUs: time || undefined },
    ]),
  )
  const links = await mergeLinks(merge, tree)
  const ignored: string[] = []
  const untimed: string[] = []
  for (const file of tree.files.toSorted(markersLast)) {
    if (isLinked(file.path, links) || file.path === attributesName) continue
    const before = sent.get(file.path)
    if (before?.digest === file.digest && before.executable === file.executable) {
      if (isNewer(file, before)) await touch(merge, file)
    } else if (isProtected(share, file.path)) ignored.push(file.path)
    else {
      const into = await mergeFile(merge, file, before?.digest)
      if (into !== undefined && file.modifiedEpochUs === undefined) untimed.push(into)
    }
  }
  // Older hosts send no file times. Equal times ensure that no file is older than its source.
  const now = new Date(merge.context.terminal.nowEpochMs())
  for (const path of untimed) await utimes(path, now, now)
  if (ignored.length > 0) {
    const more = ignored.length - pathsNamedMax
    notes.push(
      `not copied back because of ${ignoreName}: ` +
        `${ignored.slice(0, pathsNamedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}; ` +
        `download them with 'gridnode fetch ${job}'`,
    )
  }
  const left = withDirectoriesAbove([...tree.files.map(({ path }) => path), ...tree.directories])
  await removeDeleted(merge, left)
  await mergeDirectories(merge, tree, left)
}

/** Sorts hidden files last, because some of them signal task completion to other programs. */
function markersLast(a: { readonly path: string }, b: { readonly path: string }): number {
  const isHidden = ({ path }: { readonly path: string }): number => Number(/(^|\/)\./.test(path))
  return isHidden(a) - isHidden(b)
}

/**
 * Returns whether tasks are forbidden to change the path. Otherwise a host could cause the next job
 * to send it ignored files.
 */
function isProtected(share: Share, path: string): boolean {
  return basename(path) === ignoreName || share.ignores(path, false)
}

/** Updates the time of a file that the task only touched, as make(1) does with a stamp file. */
async function touch({ share }: Merge, file: ResultFile): Promise<void> {
  const { modifiedEpochUs: time } = file
  const target = time === undefined ? undefined : await safePath(share.root, file.path)
  const status = target === undefined ? undefined : await lstat(target).catch(() => undefined)
  if (!target || !status?.isFile() || status.mtimeMs * 1_000 >= time!) return
  if ((await digestNow(target)) === file.digest)
    await utimes(target, utimeOf(time!), utimeOf(time!))
}

/** Copies back one file. Returns the path that was written, if any. */
async function mergeFile(
  merge: Merge,
  file: ResultFile,
  sentDigest: string | undefined,
): Promise<string | undefined> {
  const {
    share: { root },
    job,
    crowded,
    notes,
    conflicts,
  } = merge
  const direct = await safePath(root, file.path)
  const target = direct ?? (await pathBesideLink(merge, file.path))
  const expected = direct === undefined ? undefined : sentDigest
  const now = target && (await digestNow(target))
  if (now === file.digest && expected !== file.digest) {
    await touch(merge, file)
    return undefined
  }
  if (target !== undefined && now === expected && !(await isNonFile(target, now))) {
    return fetchInto(merge, file, target)
  }
  if (crowded.has(file.path)) return undefined
  const into = await conflictCopyPath(merge, file)
  const path = join(root, file.path)
  if (into === undefined) {
    crowded.add(file.path)
    notes.push(
      `too many tasks changed ${path} to keep a copy for each; download all versions with ` +
        `'gridnode fetch ${job}'`,
    )
    return undefined
  }
  conflicts.push(
    target === undefined
      ? `cannot write ${path}: a path component is not a directory; the job's version is in ` +
          `${into}`
      : `${path} was changed both locally and by the job; the job's version is in ${into}`,
  )
  return fetchInto(merge, file, into)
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
  if (!tree.links) return placed
  const sent = new Map(merge.sent.links?.map(({ path, target }) => [path, target]))
  const left = new Map(tree.links.map(({ path, target }) => [path, target]))
  const results = withDirectoriesAbove([...tree.files.map(({ path }) => path), ...tree.directories])
  const known = withDirectoriesAbove([
    ...merge.sent.files.map(([path]) => path),
    ...merge.sent.directories,
    ...sent.keys(),
  ])
  for (const [path, target] of sent) {
    const location = left.has(path) ? undefined : await safePath(share.root, path)
    if (location && (await readlink(location).catch(() => '')) === target) await rm(location)
  }
  for (const link of tree.links) {
    const { path, target } = link
    if (isBelowLink(path, left)) continue
    const location = await safePath(share.root, path)
    if (sent.get(path) === target || (await readlink(location ?? '').catch(() => '')) === target) {
      placed.add(path)
      continue
    }
    const to = linkDestination(link)
    // Skip a link that points outside the directory; the host has already reported it.
    if (to === undefined || isProtected(share, path)) continue
    const status = location === undefined ? undefined : await lstat(location).catch(() => undefined)
    const isFree =
      location !== undefined && (!status || (status.isSymbolicLink() && sent.has(path)))
    const isUnsent = !known.has(to) && (await lstat(join(share.root, to)).catch(() => undefined))
    const isResult =
      to === '' || ((results.has(to) || left.has(to)) && !isUnsent && !share.ignores(to))
    if (isFree && isResult) {
      await mkdir(dirname(location), { recursive: true })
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
async function removeDeleted({ share, sent }: Merge, left: ReadonlySet<string>): Promise<void> {
  for (const [path, digest] of sent.files) {
    if (left.has(path) || path === 'stdout' || path === 'stderr') continue
    if (isProtected(share, path)) continue
    const target = await safePath(share.root, path)
    if (target === undefined || (await digestNow(target)) !== digest) continue
    await rm(target, { force: true })
    await removeEmpty(share.root, dirname(path), left)
  }
}

/** Removes the parent directories that are now empty and that the task also removed. */
async function removeEmpty(
  root: string,
  directory: string,
  left: ReadonlySet<string>,
): Promise<void> {
  for (let at = directory; at !== '.' && !left.has(at); at = dirname(at)) {
    try {
      await rmdir(join(root, at))
    } catch {
      return
    }
  }
}

async function mergeDirectories(
  { share: { root }, sent }: Merge,
  tree: ResultTree,
  left: ReadonlySet<string>,
): Promise<void> {
  const before = new Set(sent.directories)
  for (const path of tree.directories) {
    const location = before.has(path) ? undefined : await safePath(root, path)
    if (location !== undefined) await mkdir(location, { recursive: true }).catch(() => undefined)
  }
  for (const path of before) {
    const location = left.has(path) ? undefined : await safePath(root, path)
    if (location !== undefined) await rmdir(location).catch(() => undefined)
  }
}

/** Resolves a path below the root. Returns undefined if a parent component is a link or a file. */
async function safePath(root: string, path: string): Promise<string | undefined> {
  let at = root
  for (const name of path.split('/').slice(0, -1)) {
    at = join(at, name)
    const status = await lstat(at).catch(() => undefined)
    if (status && !status.isDirectory()) return undefined
  }
  return join(root, path)
}

/**
 * Redirects a file below a link such as `results -> /scratch/ada/run` to a directory next to the
 * link. A host that could write through the link could replace any file at its destination.
 */
async function pathBesideLink(
  { share: { root }, job, crowded, notes }: Merge,
  path: string,
): Promise<string | undefined> {
  const names = path.split('/')
  for (let count = 1; count < names.length; count++) {
    const link = names.slice(0, count).join('/')
    if (!(await lstat(join(root, link)).catch(() => undefined))?.isSymbolicLink()) continue
    const beside = conflictCopyNames(link, job)[0]!
    if (!crowded.has(`${link}/`)) {
      notes.push(
        `results are not written through the symbolic link ${join(root, link)}; they are ` +
          `stored in ${join(root, beside)}/ instead`,
      )
    }
    crowded.add(`${link}/`)
    return safePath(root, [beside, ...names.slice(count)].join('/'))
  }
  return undefined
}

/** Returns whether the path exists but is not a regular file. */
async function isNonFile(target: string, digest: string | undefined): Promise<boolean> {
  if (digest !== undefined) return false
  return (await lstat(target).catch(() => undefined)) !== undefined
}

/**
 * Returns a path for a conflict copy that is unused or already has the same content. Returns
 * undefined if other tasks have used all candidate names.
 */
async function conflictCopyPath(
  merge: Merge,
  { path, digest }: ResultFile,
): Promise<string | undefined> {
  const { root } = merge.share
  for (const name of conflictCopyNames(path, merge.job)) {
    const location =
      (await safePath(root, name)) ??
      (await pathBesideLink(merge, name)) ??
      join(root, name.replaceAll('/', '_'))
    const now = await digestNow(location)
    if (now === digest || (now === undefined && !(await isNonFile(location, now)))) return location
  }
  return undefined
}

async function fetchInto(
  { context, job, task }: Merge,
  file: ResultFile,
  into: string,
): Promise<string> {
  await mkdir(dirname(into), { recursive: true })
  await writeAtomically(into, file.executable ? 0o777 : 0o666, async (handle) => {
    let size = 0
    const pieces = context.client().bytes(`/v1/jobs/${job}/tree/file`, { task, path: file.path })
    for await (const piece of pieces) {
      await handle.writeFile(piece)
      size += piece.length
    }
    if (size !== file.sizeBytes) {
      throw failure(
        'cut_short',
        `incomplete download of ${file.path}: received ${size} of ${file.sizeBytes} bytes`,
      )
    }
    const { modifiedEpochUs: time } = file
    if (time !== undefined) await handle.utimes(utimeOf(time), utimeOf(time))
  })
  return into
}
