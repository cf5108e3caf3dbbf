// Merges the changes that one task made in its copy of the directory into the directory here. Three
// states are compared by content: as the task got it, as the task left it, and as it is now.
//
// Invariants: a file that has changed here in the meantime is not overwritten: the task's file is
// put beside it. A file appears complete or not at all. Nothing is written outside of the
// directory, not even through a link of the user. Everything that is not copied is reported.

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
import { besideNames } from '../../../protocol/rules/jobs/inherit.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { withDirectoriesAbove } from '../../submit/path-warnings.ts'
import { writeWhole } from './atomic-write.ts'
import { ignoreName } from './ignore-file.ts'
import { digestNow, type Share } from './share.ts'

export interface Merge {
  readonly context: Context
  readonly share: Share
  readonly job: string
  readonly task: number
  /** The directory as the task got it. */
  readonly sent: TreeListing
  /** Files with as many versions as this job may add, and links that were reported. */
  readonly crowded: Set<string>
  /** Messages for the user: about files that are not copied, and about conflicts. */
  readonly notes: string[]
  readonly conflicts: string[]
}

type ResultFile = ResultTree['files'][number]

const pathsNamedMax = 5

/** @param tree without the standard streams */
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
  // A released host sends no times. With equal times no file is older than its source.
  const now = new Date(merge.context.terminal.nowEpochMs())
  for (const path of untimed) await utimes(path, now, now)
  if (ignored.length > 0) {
    const more = ignored.length - pathsNamedMax
    notes.push(
      `not copied back because of ${ignoreName}: ` +
        `${ignored.slice(0, pathsNamedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}; ` +
        `'gridnode fetch ${job}' gets them`,
    )
  }
  const left = withDirectoriesAbove([...tree.files.map(({ path }) => path), ...tree.directories])
  await removeGone(merge, left)
  await mergeDirectories(merge, tree, left)
}

/** Sorts hidden files last: some of them tell other programs that a task is done. */
function markersLast(a: { readonly path: string }, b: { readonly path: string }): number {
  const isHidden = ({ path }: { readonly path: string }): number => Number(/(^|\/)\./.test(path))
  return isHidden(a) - isHidden(b)
}

/** No task may change these. Otherwise a site could make the next job send it ignored files. */
function isProtected(share: Share, path: string): boolean {
  return basename(path) === ignoreName || share.ignores(path, false)
}

/** The task has changed only the time of the file, as make(1) does with a stamp file. */
async function touch({ share }: Merge, file: ResultFile): Promise<void> {
  const { modifiedEpochUs: time } = file
  const target = time === undefined ? undefined : await placeFor(share.root, file.path)
  const status = target === undefined ? undefined : await lstat(target).catch(() => undefined)
  if (!target || !status?.isFile() || status.mtimeMs * 1_000 >= time!) return
  if ((await digestNow(target)) === file.digest)
    await utimes(target, utimeOf(time!), utimeOf(time!))
}

/** Returns the path that was written. */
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
  const direct = await placeFor(root, file.path)
  const target = direct ?? (await placeBesideLink(merge, file.path))
  const expected = direct === undefined ? undefined : sentDigest
  const now = target && (await digestNow(target))
  if (now === file.digest && expected !== file.digest) {
    await touch(merge, file)
    return undefined
  }
  if (target !== undefined && now === expected && !(await isOther(target, now))) {
    return fetchInto(merge, file, target)
  }
  if (crowded.has(file.path)) return undefined
  const into = await besidePath(merge, file)
  const path = join(root, file.path)
  if (into === undefined) {
    crowded.add(file.path)
    notes.push(
      `more tasks changed ${path} than there are versions beside it; ` +
        `'gridnode fetch ${job}' has those of all`,
    )
    return undefined
  }
  conflicts.push(
    target === undefined
      ? `${path} cannot be written, because a file is in its path; the job's is ${into}`
      : `${path} was changed here while the job changed it too; the job's is ${into}`,
  )
  return fetchInto(merge, file, into)
}

/**
 * Creates and removes links as the task did. A new link must point to a result of the same task,
 * so that a host cannot make the user's programs read or write other files.
 *
 * @returns the links that are in place, whose copies in the tree are not needed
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
    const place = left.has(path) ? undefined : await placeFor(share.root, path)
    if (place && (await readlink(place).catch(() => '')) === target) await rm(place)
  }
  for (const link of tree.links) {
    const { path, target } = link
    if (isBelowLink(path, left)) continue
    const place = await placeFor(share.root, path)
    if (sent.get(path) === target || (await readlink(place ?? '').catch(() => '')) === target) {
      placed.add(path)
      continue
    }
    const to = linkDestination(link)
    // The host has reported a link that leaves the directory.
    if (to === undefined || isProtected(share, path)) continue
    const status = place === undefined ? undefined : await lstat(place).catch(() => undefined)
    const isFree = place !== undefined && (!status || (status.isSymbolicLink() && sent.has(path)))
    const isUnsent = !known.has(to) && (await lstat(join(share.root, to)).catch(() => undefined))
    const isResult =
      to === '' || ((results.has(to) || left.has(to)) && !isUnsent && !share.ignores(to))
    if (isFree && isResult) {
      await mkdir(dirname(place), { recursive: true })
      await rm(place, { force: true })
      await symlink(target, place)
      known.add(path)
      placed.add(path)
    } else if (!results.has(path)) {
      notes.push(
        `the symbolic link ${path} -> ${target} was not created: ${
          isFree ? 'it points to something that is not among the results' : 'its name is taken'
        }`,
      )
    }
  }
  return placed
}

/** Removes the files that the task has deleted, unless they were changed here. */
async function removeGone({ share, sent }: Merge, left: ReadonlySet<string>): Promise<void> {
  for (const [path, digest] of sent.files) {
    if (left.has(path) || path === 'stdout' || path === 'stderr') continue
    if (isProtected(share, path)) continue
    const target = await placeFor(share.root, path)
    if (target === undefined || (await digestNow(target)) !== digest) continue
    await rm(target, { force: true })
    await removeEmpty(share.root, dirname(path), left)
  }
}

/** Removes directories that the task has emptied, too. */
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
    const place = before.has(path) ? undefined : await placeFor(root, path)
    if (place !== undefined) await mkdir(place, { recursive: true }).catch(() => undefined)
  }
  for (const path of before) {
    const place = left.has(path) ? undefined : await placeFor(root, path)
    if (place !== undefined) await rmdir(place).catch(() => undefined)
  }
}

/** The path below the root. Undefined when a link or a file is on the way. */
async function placeFor(root: string, path: string): Promise<string | undefined> {
  let at = root
  for (const name of path.split('/').slice(0, -1)) {
    at = join(at, name)
    const status = await lstat(at).catch(() => undefined)
    if (status && !status.isDirectory()) return undefined
  }
  return join(root, path)
}

/**
 * The place for a file below a link such as `results -> /scratch/ada/run`: a directory beside the
 * link. A host that could write through the link could replace any file there.
 */
async function placeBesideLink(
  { share: { root }, job, crowded, notes }: Merge,
  path: string,
): Promise<string | undefined> {
  const names = path.split('/')
  for (let count = 1; count < names.length; count++) {
    const link = names.slice(0, count).join('/')
    if (!(await lstat(join(root, link)).catch(() => undefined))?.isSymbolicLink()) continue
    const beside = besideNames(link, job)[0]!
    if (!crowded.has(`${link}/`)) {
      notes.push(
        `results are not written through the symbolic link ${join(root, link)}; the ` +
          `job's files for it are in ${join(root, beside)}/`,
      )
    }
    crowded.add(`${link}/`)
    return placeFor(root, [beside, ...names.slice(count)].join('/'))
  }
  return undefined
}

/** Whether a directory, or anything else but a file, is there. */
async function isOther(target: string, digest: string | undefined): Promise<boolean> {
  if (digest !== undefined) return false
  return (await lstat(target).catch(() => undefined)) !== undefined
}

/**
 * A free name beside the file, or one that has this very content. Undefined when other tasks have
 * taken all names.
 */
async function besidePath(merge: Merge, { path, digest }: ResultFile): Promise<string | undefined> {
  const { root } = merge.share
  for (const name of besideNames(path, merge.job)) {
    const place =
      (await placeFor(root, name)) ??
      (await placeBesideLink(merge, name)) ??
      join(root, name.replaceAll('/', '_'))
    const now = await digestNow(place)
    if (now === digest || (now === undefined && !(await isOther(place, now)))) return place
  }
  return undefined
}

async function fetchInto(
  { context, job, task }: Merge,
  file: ResultFile,
  into: string,
): Promise<string> {
  await mkdir(dirname(into), { recursive: true })
  await writeWhole(into, file.executable ? 0o777 : 0o666, async (handle) => {
    let size = 0
    const pieces = context.client().bytes(`/v1/jobs/${job}/tree/file`, { task, path: file.path })
    for await (const piece of pieces) {
      await handle.writeFile(piece)
      size += piece.length
    }
    if (size !== file.sizeBytes) {
      throw failure('cut_short', `${file.path} came with ${size} of ${file.sizeBytes} bytes`)
    }
    const { modifiedEpochUs: time } = file
    if (time !== undefined) await handle.utimes(utimeOf(time), utimeOf(time))
  })
  return into
}
