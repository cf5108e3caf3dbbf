// [HOST-10] Gives the files that a task has moved or linked the inodes that they would have had here.
// A local program may have such a file open, and a link must follow later changes.

import { linkSync, lstatSync, renameSync, rmSync } from 'node:fs'
import { basename } from 'node:path'
import { codeOf } from '../../node/system/failure.ts'
import { setFileTimeSync } from '../../node/system/file-times.ts'
import { isNewer } from '../../protocol/rules/jobs/file-attributes.ts'
import { attempt } from '../submit/local-paths.ts'
import { whyNothingIsDeleted, type Deletions } from './apply-deletions.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import { overwrite, type Downloads, type ResultFile } from './download-results.ts'
import { protectionAt, tryPath, type Merge } from './merge-state.ts'
import type { NewEntries } from './new-entries.ts'
import type { Step } from './plan-merge.ts'
import { localPath, safePath, partBeside } from './result-paths.ts'
import { syncFile } from './sync-results.ts'
import {
  fileOf,
  isSame,
  localEntry,
  requireUnchanged,
  type LocalEntry,
  type SentFile,
} from './tree-entries.ts'

/** The task's own call would have failed in the same way, and `mv` then copies too. */
const unlinkable = ['EXDEV', 'EPERM', 'EMLINK', 'ENOTSUP', 'ENOSYS']
/** Bounds the search among files with the same content, such as empty ones. */
const candidatesMax = 64

/** Returns the local files that lose their names, by the tree paths to which the task has moved them. */
export async function movedFiles(
  merge: Merge,
  steps: readonly Step[],
  deletions: Deletions,
): Promise<ReadonlyMap<string, LocalEntry>> {
  const { sent, uses, share } = merge
  const moved = new Map<string, LocalEntry>()
  if (whyNothingIsDeleted(merge) !== undefined) return moved
  const written = steps.filter(
    ({ action, origin, aside }) => action === 'write' && !origin && !aside,
  )
  const replaced = written.flatMap(({ path }) =>
    uses && hasDeleted(uses, localPath(share, path)) ? path : [],
  )
  const takeSource = openSources(
    [...deletions.paths, ...replaced].flatMap((path) => fileOf(sent.get(path)) ?? []),
  )
  for (const { path, after } of written) {
    const source = after.kind === 'file' && takeSource(after.file)
    if (!source || !mayShareInode(merge, path) || !mayShareInode(merge, source.path)) continue
    // A directory takes that path before the file could be linked.
    if (merge.returned.get(source.path)?.kind === 'directory') continue
    const local = merge.local(source.path)
    if (local?.status.isFile() && (await isSame(local, after))) moved.set(path, local)
  }
  return moved
}

/** Only a move keeps the time. Among equal files, that of a moved directory also keeps its name. */
function openSources(files: readonly SentFile[]): (result: SentFile) => SentFile | undefined {
  const nameOf = ({ digest, path }: SentFile): string => `${digest}/${basename(path)}`
  // Results come in the order of their paths too, and the search starts at the end.
  const all = files.toSorted((a, b) => (a.path < b.path ? 1 : -1))
  const [byName, byContent] = [Map.groupBy(all, nameOf), Map.groupBy(all, ({ digest }) => digest)]
  const taken = new Set<SentFile>()
  const take = (result: SentFile, candidates: SentFile[] = []): SentFile | undefined => {
    while (taken.has(candidates.at(-1)!)) candidates.pop()
    const source = candidates
      .slice(-candidatesMax)
      .findLast(
        (one) =>
          !taken.has(one) &&
          one.path !== result.path &&
          one.mode === result.mode &&
          one.modifiedEpochUs !== undefined &&
          !isNewer(one, result) &&
          !isNewer(result, one),
      )
    if (source) taken.add(source)
    return source
  }
  return (result) =>
    take(result, byName.get(nameOf(result))) ?? take(result, byContent.get(result.digest))
}

/**
 * Holds the files that the task has both moved and changed. Once their old names are gone, the returned
 * function puts the results into them. An interruption therefore loses no more than an inode.
 */
export async function holdChangedFiles(
  merge: Merge,
  steps: readonly Step[],
  { downloads, newEntries }: { readonly downloads: Downloads; readonly newEntries: NewEntries },
): Promise<() => Promise<void>> {
  const held: { file: ResultFile; source: LocalEntry; link: string }[] = []
  for (const { path, action, origin, aside, after } of steps) {
    const from = newEntries.movedFrom.get(path)
    if (!from || action !== 'write' || origin || aside || after.kind !== 'file') continue
    const source = merge.local(from)
    if (source?.status.nlink !== 1 || ![path, from].every((one) => mayShareInode(merge, one)))
      continue
    const link = `${await downloads.partOf(after.file)}~`
    if ((await isSame(source, merge.sent.get(from))) && linkTo(source, link))
      held.push({ file: after.file, source, link })
  }
  return async () => {
    for (const { file, source, link } of held) {
      await tryPath(merge.unapplied, file.path, async () => {
        const location = safePath(merge.share, file.path)
        const local = location === undefined ? undefined : localEntry(location)
        if (lstatSync(link).nlink > 1 || !(await isSame(local, { kind: 'file', file }))) return
        requireUnchanged(link, source)
        await overwrite(link, location!, local!.status.mode & 0o777)
        setFileTimeSync(link, file)
        await syncFile(link)
        requireUnchanged(location!, local)
        renameSync(link, location!)
      })
    }
  }
}

/** A host could otherwise have a later secret or output sent to it under another name. */
function mayShareInode(merge: Merge, path: string): boolean {
  const location = localPath(merge.share, path)
  return (
    !protectionAt(merge, path) &&
    !merge.rules.privacyOf(location) &&
    !merge.receivesOutput(location)
  )
}

/** Makes `path` a further name of a file. Returns false if the file system does not allow that. */
export function linkTo(source: LocalEntry, path: string): boolean {
  requireUnchanged(source.location, source)
  rmSync(path, { force: true })
  try {
    linkSync(source.location, path)
    return true
  } catch (error) {
    if (!unlinkable.includes(codeOf(error))) throw error
    return false
  }
}

/** Joins the results that were one file at the host, once all of them are in place. */
export async function restoreLinks(
  merge: Merge,
  moved: ReadonlyMap<string, unknown>,
): Promise<void> {
  const { share, sent, returned } = merge
  const linked = merge.tree.files.filter(({ path, linkGroup }) => linkGroup && returned.has(path))
  for (const group of Map.groupBy(linked, ({ linkGroup }) => linkGroup).values()) {
    const members: { path: string; local: LocalEntry }[] = []
    for (const file of group.length > 1 ? group : []) {
      const { path } = file
      if (!mayShareInode(merge, path) || merge.refused.has(path)) continue
      const location = attempt(() => safePath(share, path))
      const local = location === undefined ? undefined : localEntry(location)
      if (local && (await isSame(local, { kind: 'file', file }))) members.push({ path, local })
    }
    const isOriginal = ({ path, local }: (typeof members)[number]): boolean =>
      moved.has(path) || (sent.has(path) && merge.local(path)?.status.ino === local.status.ino)
    const first = members.find(isOriginal) ?? members[0]
    for (const { path, local } of members) {
      if (inodeOf(local) === inodeOf(first!.local)) continue
      const part = partBeside(merge, local.location, 'link')
      await tryPath(merge.unapplied, path, () => {
        requireUnchanged(local.location, local)
        if (linkTo(first!.local, part)) renameSync(part, local.location)
      })
    }
  }
}

/** The inode numbers of Lustre exceed the safe integers. */
export function inodeOf({ location }: LocalEntry): string {
  const { dev, ino } = lstatSync(location, { bigint: true })
  return `${dev} ${ino}`
}
