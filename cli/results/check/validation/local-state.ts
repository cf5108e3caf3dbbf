// Compares the paths that a run has used with their present state at its home, for the verdict.

import { readFile } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import {
  directoryModeOf,
  epochUsOf,
  fileModeOf,
} from '../../../../protocol/rules/jobs/file-attributes.ts'
import {
  isAppend,
  linesBytesMax,
  linesDigestOf,
} from '../../../../protocol/rules/jobs/redirections.ts'
import { streamNames } from '../../../../protocol/rules/jobs/results.ts'
import {
  ancestorsOf,
  generatedStartupFiles,
  isInside,
  isRootPath,
  treePathOf,
} from '../../../../protocol/rules/jobs/roots.ts'
import { revalidate } from '../../../base/shared-files.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { resultBytes } from '../../download-results.ts'
import { isLocked } from '../../files-in-use.ts'
import { changedPaths, isHarmlessAt, protectionAt, tryPath, type Merge } from '../../merge-state.ts'
import { hasGivenLines, type Step } from '../../plan-merge.ts'
import { localPath, statusOf } from '../../result-paths.ts'
import { fileOf, isAsSent, isSentMode, type Entry, type LocalEntry } from '../../tree-entries.ts'
import { isContainer } from '../misses/harmless-paths.ts'
import { outputTest } from '../misses/job-outputs.ts'
import type { CommitLog } from './commit-log.ts'
import { hasDeleted, type Divergence, type Run, type Uses } from './verdict.ts'

type LocalState = Pick<Run, 'written' | 'deleted' | 'divergences' | 'unlisted' | 'contended'>

const entriesMax = 200_000
/** Conflict copies, partial downloads and generated inputs. */
const ownEntries = /\.gridnode[^/]*$/

export async function localStateOf(
  merge: Merge,
  steps: readonly Step[],
  { uses, log }: { readonly uses: Uses; readonly log: CommitLog },
): Promise<LocalState> {
  const { share, sent, returned, tree, outputFiles } = merge
  const at = (path: string): string => localPath(share, path)
  const counts = (path: string): boolean =>
    // [MISS-8] Such a job has its own directory as it was submitted, and does not change it.
    (!merge.record.returnsOnlyRoots || isRootPath(path)) &&
    !isHarmlessAt(merge, path) &&
    !isContainer(at(path), merge.rules.home) &&
    !streamNames.includes(path) &&
    !isUnder(at(path), share.covered ?? []) &&
    !outputFiles.some((one) => isInside(one, at(path)))
  const changed = new Set(changedPaths(merge).filter(counts))
  const deleted = new Set(
    tree.changes?.deleted.filter(
      (path) => changed.has(path) && (!returned.has(path) || !tree.changes!.complete),
    ),
  )
  const appended = new Set(steps.flatMap(({ path, action }) => (action === 'append' ? path : [])))
  const written = [...changed].filter((path) => !deleted.has(path))
  const parents = new Set(
    merge.uses
      ? written.map((path) => dirname(path)).filter((one) => sent.has(one) && !changed.has(one))
      : [],
  )
  const swept = new Set(sweptBy(merge, uses).filter((path) => counts(path) && !changed.has(path)))
  const ownChange = (path: string): Divergence['own'] => {
    const after = returned.get(path)
    if (deleted.has(path) || swept.has(path)) return 'deletion'
    if (parents.has(path) || isCopyOfTarget(merge, path, changed)) return 'entries'
    if (!after || !(changed.has(path) || uses.has(at(path), 'written'))) return 'nothing'
    if (after.kind === 'directory') return changed.has(path) ? 'directory' : 'nothing'
    if (sent.get(path)?.kind === 'directory') return 'deletion'
    // The merge has no step for a link that the task has replaced with an equal one.
    if (after.kind === 'link' && !changed.has(path)) return 'deletion'
    const evidence = fileOf(after)?.redirection
    if (!appended.has(path) || !isAppend(evidence)) return 'write'
    return evidence === 'header' ? 'header' : 'append'
  }

  const layout = layoutOf(share)
  const used = uses.paths.flatMap((path) => treePathOf(layout, path) || []).filter(counts)
  revalidate(used.map(at))
  const [divergences, contended] = [[] as Divergence[], [] as string[]]
  for (const path of new Set([...changed, ...parents, ...swept, ...used])) {
    // The merge reports a result that cannot be accessed.
    await tryPath(new Map(), path, async () => {
      const [own, local, given] = [ownChange(path), merge.local(path), sent.get(path)]
      if (
        local &&
        own !== 'append' &&
        uses.has(at(path), 'locked') &&
        isLocked(merge, local.status, 'exclusive')
      )
        contended.push(at(path))
      if (!hasMovedOldMode(merge, path, uses) && !(await hasDiverged(merge, path, own))) return
      // No other run in a copy would get such a path either.
      if (!given && !merge.record.snapshot?.hasHome && protectionAt(merge, path)) return
      const before = !given ? 'absent' : fileOf(given)?.sizeBytes === 0 ? 'empty' : 'content'
      divergences.push({
        path: at(path),
        own,
        before,
        hasOtherMode: hasOtherMode(returned.get(path), local),
        epochMs: local?.status.ctimeMs,
        // Most runs need not read the log.
        get isCommitted() {
          return log.has(at(path)) || (!!tree.given && log.has(at(path), 'rejected'))
        },
      })
    })
  }
  return {
    written: written.map(at),
    deleted: [...deleted].filter((path) => !ownEntries.test(path)).map(at),
    divergences,
    contended,
    unlisted: unlistedIn(merge, uses, new Set(changed.size > 0 ? ['.', ...used] : []))
      .filter((path) => counts(path) && !changed.has(path))
      .map((path) => {
        // Copy-back sets the modification time of a directory to the task's.
        const status = statusOf(at(path))
        return { path: at(path), epochMs: status?.isDirectory() ? status.ctimeMs : status?.mtimeMs }
      }),
  }
}

async function hasDiverged(merge: Merge, path: string, own: Divergence['own']): Promise<boolean> {
  const [before, after, local] = [merge.sent.get(path), merge.returned.get(path), merge.local(path)]
  // The run has read a generated file, which never equals the user's.
  if (own === 'nothing' && isGenerated(merge, path) && !(local && isNew(merge, local))) return false
  if (!local || !before) return local ? isNew(merge, local) : before !== undefined
  const [file, { status }] = [fileOf(before), local]
  const hasSize = status.isFile() && status.size === file?.sizeBytes
  // The time that was sent is truncated to microseconds, and this one is rounded.
  const hasTime = Math.abs(epochUsOf(status.mtimeMs) - (file?.modifiedEpochUs ?? Infinity)) <= 1
  // Reading every input again would cost as much as the run's own reads.
  if (own === 'nothing' && hasSize && hasTime) return false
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

function isGenerated({ share, rules }: Merge, path: string): boolean {
  const location = localPath(share, path)
  return dirname(location) === rules.home && generatedStartupFiles.includes(basename(location))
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

/** Returns the local entries that the run would have removed with a directory that it has created again. */
function sweptBy({ share, sent, returned }: Merge, uses: Uses): string[] {
  return [...sent]
    .filter(([path, { kind }]) => kind === 'directory' && returned.get(path)?.kind === kind)
    .filter(([path]) => hasDeleted(uses, localPath(share, path)))
    .flatMap(([path]) => entriesOf(share, path))
    .filter((path) => !sent.has(path) && !ownEntries.test(path))
}

/** An editor replaces a link with a copy of its target, which then lacks the run's change. */
function isCopyOfTarget(merge: Merge, path: string, changed: ReadonlySet<string>): boolean {
  const { share, sent } = merge
  if (sent.get(path)?.kind !== 'link' || !merge.local(path)?.status.isFile()) return false
  const chain = new Set([path])
  for (const one of chain) {
    const link = sent.get(one)
    if (link?.kind !== 'link') break
    const target = treePathOf(layoutOf(share), resolve(localPath(share, one), '..', link.target))
    if (target !== undefined) chain.add(target)
  }
  return [...chain].slice(1).some((one) => changed.has(one))
}

function entriesOf(share: Merge['share'], directory: string): string[] {
  return readableEntries(localPath(share, directory), entriesMax).map(({ name }) =>
    directory === '.' ? name : `${directory}/${name}`,
  )
}

/** An older entry was left out of the snapshot, which MISS-3 judges. */
function isNew({ record }: Merge, { status }: Pick<LocalEntry, 'status'>): boolean {
  const sinceEpochMs = record.snapshot?.epochMs ?? record.submittedEpochMs
  return ((status.isDirectory() && status.birthtimeMs) || status.ctimeMs) >= sinceEpochMs
}

/** Returns the tree paths that only one side has, in those of the directories that the run has listed. */
function unlistedIn(merge: Merge, uses: Uses, directories: ReadonlySet<string>): string[] {
  const { share, sent } = merge
  const listed = new Set(
    [...directories].filter((one) =>
      uses.has(localPath(share, one), 'listed', 'globbed', 'imported'),
    ),
  )
  const present = new Set([...listed].flatMap((one) => entriesOf(share, one)))
  const added = [...present].filter((path) => {
    const location = localPath(share, path)
    const status = sent.has(path) || uses.lists(location) === 'no' ? undefined : statusOf(location)
    return status && isNew(merge, { status })
  })
  const removed = [...sent.keys()].filter((path) => listed.has(dirname(path)) && !present.has(path))
  const isOutput = outputTest(merge.record)
  return [...added, ...removed].filter(
    (path) => !ownEntries.test(path) && !isOutput(localPath(share, path)),
  )
}
