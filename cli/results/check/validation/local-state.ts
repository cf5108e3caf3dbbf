// Compares the paths that a run has used with their present state at its home, for the verdict.

import { readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { TreeListing } from '../../../../protocol/api/batch.ts'
import { listingKinds } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { directoryModeOf, fileModeOf } from '../../../../protocol/rules/jobs/file-attributes.ts'
import { linesBytesMax, linesDigestOf } from '../../../../protocol/rules/jobs/redirections.ts'
import { ancestorsOf, treePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import { revalidate } from '../../../base/shared-files.ts'
import { attempt } from '../../../submit/local-paths.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { resultBytes } from '../../download-results.ts'
import { isLocked } from '../../files-in-use.ts'
import { tryPath, type Merge } from '../../merge-state.ts'
import { hasGivenLines, type Step } from '../../plan-merge.ts'
import { localPath, statusOf } from '../../result-paths.ts'
import {
  fileOf,
  hasSentTime,
  isAsSent,
  isSame,
  isSentMode,
  sentEntries,
  versionOf,
  type Entry,
  type LocalEntry,
} from '../../tree-entries.ts'
import type { Outdated } from '../misses/outdated-files.ts'
import type { CommitLog } from './commit-log.ts'
import { entriesOf, ownChangesOf, ownEntries } from './own-changes.ts'
import { changeKinds, type Divergence, type Run, type Uses } from './verdict.ts'

type LocalState = Pick<Run, 'written' | 'deleted' | 'divergences' | 'contended' | 'firstWriteAt'>

interface Sources {
  readonly uses: Uses
  readonly log: CommitLog
  /** The job's inputs, without the files of its parents. */
  readonly snapshot: TreeListing
  readonly outdated: Outdated | undefined
  readonly startedEpochMs: number
  /** Another task of its array had ended when the run started. */
  readonly followsTask: boolean
  /** Recognizes the standard output and error of jobs that could have started after the run. */
  readonly isConcurrentOutput: (location: string) => boolean
}

export async function localStateOf(
  merge: Merge,
  steps: readonly Step[],
  sources: Sources,
): Promise<LocalState> {
  const { share, sent, returned } = merge
  const { uses, isConcurrentOutput } = sources
  const { counts, paths, written, deleted, ownChange } = ownChangesOf(merge, steps, uses)
  const { isInherited, epochMsOf, authorOf } = originsOf(merge, sources)
  const at = (path: string): string => localPath(share, path)
  const layout = layoutOf(share)
  const used = uses.paths.flatMap((path) => treePathOf(layout, path) || []).filter(counts)
  revalidate(used.map(at))
  const unlisted = unlistedIn(merge, uses, new Set(['.', ...used])).filter(
    (path) => counts(path) && !isConcurrentOutput(at(path)),
  )
  const filled = new Set(written.map((path) => dirname(path)))
  const read = new Set(
    used.flatMap((path) => (uses.has(at(path), 'opened') && fileOf(sent.get(path))?.digest) || []),
  )
  const [divergences, contended] = [[] as Divergence[], [] as string[]]
  for (const path of new Set([...paths, ...used, ...unlisted])) {
    // The merge reports a result that cannot be accessed.
    await tryPath(new Map(), path, async () => {
      const [own, local, location] = [ownChange(path), merge.local(path), at(path)]
      if (
        local &&
        own !== 'append' &&
        uses.has(location, 'locked') &&
        isLocked(merge, local.status, 'exclusive')
      )
        contended.push(location)
      // `ls -l` and `find` examine every entry.
      if (
        own === 'nothing' &&
        !uses.has(location, 'opened', 'missing') &&
        isConcurrentOutput(location)
      )
        return
      const [given, after] = [sent.get(path), returned.get(path)]
      const hasNewMode = hasOtherMode(given, local) && !isInherited(path)
      // The merge keeps a new mode, unless that would have denied the write.
      const isDenied = hasNewMode && own !== 'nothing' && !(local!.status.mode & 0o200)
      const isChanged = (hasNewMode && own === 'nothing') || hasMovedOldMode(merge, path, uses)
      // Its listings have shown the name, and any other use is a miss.
      const isUnsent = !given && own === 'nothing' && uses.has(location, 'unsent')
      if (isUnsent ? local : !isDenied && !isChanged && !(await hasDiverged(merge, path, own)))
        return
      const file = fileOf(after)
      const isEqual = own === 'write' && (await isSame(local, after))
      divergences.push({
        path: location,
        before:
          !given && !isUnsent ? 'absent' : fileOf(given)?.sizeBytes === 0 ? 'empty' : 'content',
        own: isDenied ? 'entries' : own,
        isMarker: own === 'directory' ? !filled.has(path) : !file?.sizeBytes,
        isCopy: !!file && read.has(file.digest),
        now: !local ? 'absent' : isEqual ? 'equal' : 'other',
        hasOtherMode: hasOtherMode(after, local),
        epochMs: epochMsOf(path),
        // Most runs need not read the log.
        get author() {
          return authorOf(path)
        },
      })
    })
  }
  // Either job would have created a common directory.
  const common = new Set(
    divergences.flatMap(({ path, before }) =>
      before === 'absent' && uses.has(path, 'created') ? path : [],
    ),
  )
  const firstWriteAt = used
    .map(at)
    .filter((location) => !common.has(location))
    .flatMap((location) => changeKinds.map((kind) => uses.positionOf(location, kind)))
    .reduce((first, one) => (one < 0 ? first : Math.min(first, one)), Infinity)
  return {
    written: written.filter((path) => returned.get(path)?.kind !== 'directory').map(at),
    deleted: [...deleted].filter((path) => !ownEntries.test(path)).map(at),
    divergences,
    contended,
    firstWriteAt,
  }
}

/** Tells when and by whom a path was changed at the home. */
function originsOf(merge: Merge, sources: Sources) {
  const { log, snapshot, outdated, startedEpochMs, followsTask } = sources
  const { share, sent, tree, record } = merge
  const at = (path: string): string => localPath(share, path)
  const changedEarly = new Set(outdated?.paths)
  const submitted = tree.given ? sentEntries(snapshot, tree) : sent
  const isInherited = (path: string): boolean =>
    versionOf(submitted.get(path)) !== versionOf(sent.get(path))
  const epochMsOf = (path: string): number => {
    // A parent's result may not have arrived at the home.
    if (isInherited(path)) return Infinity
    return changedEarly.has(at(path))
      ? outdated!.epochMs
      : changeTimeOf(at(path), merge.local(path))
  }
  const { array, key } = record.snapshot ?? {}
  const authorOf = (path: string): Divergence['author'] => {
    const location = at(path)
    // A throttle makes a task wait for those that have ended before its start. A later task may
    // have replaced their file since, so its time does not suffice.
    const mayOverlap =
      array === 'throttled' ? !followsTask && epochMsOf(path) >= startedEpochMs : !!array
    if (mayOverlap && log.has(location, `task ${key}`)) return 'task'
    return log.has(location) || (tree.given && log.has(location, 'rejected')) ? 'run' : 'other'
  }
  return { isInherited, epochMsOf, authorOf }
}

/** A directory changes with its entries, and so it has the latest time at which one can have gone. */
function changeTimeOf(location: string, local: LocalEntry | undefined): number {
  if (!local) return attempt(() => statusOf(dirname(location)))?.ctimeMs ?? Infinity
  return (local.status.isDirectory() && local.status.birthtimeMs) || local.status.ctimeMs
}

async function hasDiverged(merge: Merge, path: string, own: Divergence['own']): Promise<boolean> {
  const [before, after, local] = [merge.sent.get(path), merge.returned.get(path), merge.local(path)]
  if (!local || !before) return local ? isNew(merge, local) : before !== undefined
  const [file, { status }] = [fileOf(before), local]
  const hasSize = status.isFile() && status.size === file?.sizeBytes
  // Reading every input again would cost as much as the run's own reads.
  if (own === 'nothing' && hasSize && hasSentTime(status, file)) return false
  if (await isAsSent(local, before)) return false
  if (after && (await hasGivenLines({ path, before, after }, local))) return false
  const result = fileOf(after)
  // [INHERIT-7] The lines of earlier tasks may have another order in the file that was inherited.
  if (
    !merge.tree.given ||
    !hasSize ||
    result?.digest !== file.digest ||
    status.size > linesBytesMax
  )
    return true
  const inherited = (await buffer(resultBytes(merge, result))).toString('latin1')
  return linesDigestOf(inherited) !== linesDigestOf(await readFile(local.location, 'latin1'))
}

function hasOtherMode(entry: Entry | undefined, local: LocalEntry | undefined): boolean {
  const sent = entry?.kind === 'directory' ? entry.mode : fileOf(entry)?.mode
  if (!sent || !local || local.status.isSymbolicLink()) return false
  const modeOf = local.status.isDirectory() ? directoryModeOf : fileModeOf
  return !isSentMode({ sent, local: modeOf(local.status.mode) })
}

/** The merge keeps a local change of a mode only at the entry's own path. */
function hasMovedOldMode(merge: Merge, path: string, uses: Uses): boolean {
  if (!hasOtherMode(merge.sent.get(path), merge.local(path))) return false
  const location = localPath(merge.share, path)
  // The file is new, or the source of a hard link.
  if (uses.has(location, 'opened', 'deleted') && uses.has(location, 'written')) return true
  return [location, ...ancestorsOf(location)].some(
    // Between file systems, mv copies and then deletes.
    (one) => uses.has(one, 'deleted') && uses.has(one, 'opened', 'listed'),
  )
}

/** An older entry was left out of the snapshot, which MISS-3 judges. */
function isNew({ record }: Merge, local: LocalEntry): boolean {
  return (
    changeTimeOf(local.location, local) >= (record.snapshot?.epochMs ?? record.submittedEpochMs)
  )
}

/** Returns the tree paths that only one side has, in those of the directories that the run has listed. */
function unlistedIn(
  { share, sent }: Merge,
  uses: Uses,
  directories: ReadonlySet<string>,
): string[] {
  const listed = new Set(
    [...directories].filter((one) => uses.has(localPath(share, one), ...listingKinds)),
  )
  const present = new Set([...listed].flatMap((one) => entriesOf(share, one)))
  const given = new Set([...sent.keys()].filter((path) => listed.has(dirname(path))))
  return [...present.symmetricDifference(given)].filter(
    (path) => !ownEntries.test(path) && uses.listedAt(localPath(share, path)) >= 0,
  )
}
