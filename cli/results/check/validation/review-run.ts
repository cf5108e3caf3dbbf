// [COMMIT-1] Gives the merge of a run its verdict, before the merge changes any file.
//
// Invariant: a receipt marks a merge that has begun, because its own changes would invalidate its run.

import { basename, dirname, relative } from 'node:path'
import type { ResultTree, TaskLookups } from '../../../../protocol/api/batch.ts'
import { fileUsesOf, type FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import { isComplete, type Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { isInside, treePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { attempt, isOwn, resolveLinks } from '../../../submit/local-paths.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { lockedReceipt, writeReceipt } from '../../append-output.ts'
import { changedPaths, type Merge, type MergeTask, type Task } from '../../merge-state.ts'
import type { Step } from '../../plan-merge.ts'
import { openRecords } from '../../records.ts'
import { localPath, statusOf } from '../../result-paths.ts'
import { outputFilesOf } from '../../write-streams.ts'
import {
  findMisses,
  homeOnlyKinds,
  missText,
  type Miss,
  type SentJob,
} from '../misses/find-misses.ts'
import { isHarmless } from '../misses/harmless-paths.ts'
import { notedOutputTest } from '../misses/job-outputs.ts'
import { listingKinds, noticedBy } from '../misses/listings.ts'
import { openOutdated } from '../misses/outdated-files.ts'
import { selectionIn } from '../misses/script-patterns.ts'
import { viewOf, type TaskView } from '../misses/task-view.ts'
import { usedVariable, variableAdvice } from '../misses/withheld-variables.ts'
import { openCommitLog } from './commit-log.ts'
import { acceptsDirectories } from './common-directories.ts'
import { localStateOf } from './local-state.ts'
import { dependsOn, hasDeleted, verdictOf, type Run, type Uses, type Verdict } from './verdict.ts'

export interface Review extends Pick<MergeTask, 'uses' | 'supersedes'> {
  readonly job: SentJob
  readonly misses: readonly Miss[]
  /** Messages about results that exist only at the host, or that could not be made there. */
  readonly strays: readonly string[]
  /** An earlier attempt has applied a part of the results. */
  readonly isBegun: boolean
  /** [COMMIT-4] */
  readonly followsRejected: boolean
  verdictOn(merge: Merge, steps: readonly Step[]): Promise<Verdict | undefined>
  begin(): void
  /** Marks the paths that the run has changed, so that other runs which have read them are invalid. */
  end(merge: Merge, isApplied: boolean): void
}

export function openReview(context: Context, one: Task, tree: ResultTree): Review {
  const { record, row, task } = one
  const [records, log] = [openRecords(context.terminal), openCommitLog(context.terminal)]
  const { lookups, given } = tree
  const { tranche, startedEpochMs } = row.taskRows.find((other) => other.task === task)!
  const key = { record, task, key: `commit ${tranche}` }
  const stage = lockedReceipt(records, key)
  const entries = lookups?.entries ?? []
  const mayRunInPlace = record.snapshot?.hasHome === true
  const job = {
    ...one,
    startedEpochMs,
    outdated: openOutdated(context).get(row.job)?.[task],
    isOtherOutput: notedOutputTest(context),
  }
  const uses = usesOf(lookups ?? { entries, exitCode: 0 }, job)
  const outputs = outputFilesOf(one)
    .map(({ target }) => resolveLinks(target).real)
    .filter((path) => !uses.has(path, 'written'))
    .filter(
      (path) =>
        uses.has(path, 'opened') || (uses.has(path, 'missing') && !uses.has(path, 'appended')),
    )
  const found = lookups && !stage ? findMisses({ ...lookups, ...(given && { given }) }, job) : []
  // A task whose outcome is decided can no longer return.
  const misses = found.filter(({ kind, path }) =>
    homeOnlyKinds.includes(kind) ? one.isUncommitted : !outputs.includes(path),
  )
  const shown = (path: string): string =>
    (isInside(path, record.directory) && relative(record.directory, path)) || path
  const eligibleEpochMs = row.eligibleEpochMs ?? row.submittedEpochMs
  const followsRejected = (record.after ?? []).some(
    (parent) => parent !== '' && (records.get(parent)?.rejectedEpochMs ?? 0) >= eligibleEpochMs,
  )
  return {
    job,
    misses,
    followsRejected,
    isBegun: stage !== undefined,
    strays: [
      ...outputs.map(
        (path) => `only a job that runs in place can use its output file ${shown(path)}`,
      ),
      ...straysOf(job, uses),
    ],
    ...(isComplete(entries) && {
      uses,
      supersedes: (path, wasSent) =>
        one.hasSucceeded &&
        uses.has(path, 'written') &&
        !dependsOn({ uses, mayRunInPlace }, path, wasSent ? 'content' : 'absent') &&
        (mayRunInPlace || log.has(path)),
    }),
    async verdictOn(merge, steps) {
      if (stage === 'applied') return undefined
      if (!stage && followsRejected)
        return { code: 'stale_read', text: 'started after a job whose run did not count' }
      const { secrets = [] } = record.snapshot ?? {}
      const places = { layers: record.covered ?? [], home: one.rules.home }
      const used = stage ? undefined : usedVariable(uses, secrets, places)
      if (used) {
        const text = `lacked the variable ${used.name}, which ${shown(used.path)} mentions; ${variableAdvice(used.name)}`
        // The next job of the script may have other variables.
        return { code: 'withheld', text, isTransient: true }
      }
      const state = await localStateOf(merge, steps, { uses, log })
      const run: Run = {
        ...state,
        uses,
        mayRunInPlace,
        directory: record.directory,
        acceptsDirectories:
          state.divergences.some(({ own }) => own === 'directory') &&
          acceptsDirectories(merge, uses),
        record: recordStateOf(one, entries),
        miss: misses[0]?.isCertain ? missText(misses, job) : undefined,
        ...(state.unlisted.length > 0 &&
          (stage || !(mayRunInPlace || one.isLast())) && { unlisted: [] }),
        ...(stage && { divergences: state.divergences.filter(({ isCommitted }) => isCommitted) }),
      }
      const verdict = verdictOf(run, shown)
      // A task that has failed promises nothing, and the next one needs its checkpoint.
      return verdict?.code === 'stale_read' && !one.hasSucceeded ? undefined : verdict
    },
    begin() {
      if (!stage) writeReceipt(records, key, 'begun')
    },
    end(merge, isApplied) {
      if (isApplied) writeReceipt(records, key, 'applied')
      const { applied = [], rejected = [] } = Object.groupBy(changedPaths(merge), (path) =>
        isApplied && !merge.refused.has(path) && !merge.unapplied.has(path)
          ? 'applied'
          : 'rejected',
      )
      const at = (path: string): string => localPath(record, path)
      log.add(applied.map(at))
      log.add(rejected.map(at), 'rejected')
    },
  }
}

function usesOf(lookups: TaskLookups, job: SentJob): Uses {
  const uses = fileUsesOf(lookups.entries.map(withRealPath))
  const tests = new Map<string, Uses['lists']>()
  let view: TaskView | undefined
  const testOf = (directory: string): Uses['lists'] => {
    const kind = listingKinds.find((one) => uses.has(directory, one))
    if (!kind) return () => 'no'
    const notices = noticedBy({ kind, path: directory }, (view ??= viewOf(lookups, job)))
    const { selects } = selectionIn(directory, job.record.snapshot?.patterns)
    return (path) => (!notices(path) ? 'no' : selects(basename(path)) ? 'selected' : 'noticed')
  }
  const lists: Uses['lists'] = (path) => tests.getOrInsertComputed(dirname(path), testOf)(path)
  return { ...uses, lists }
}

function withRealPath(lookup: Lookup): Lookup {
  return lookup.kind === 'missing' ? { ...lookup, path: resolveLinks(lookup.path).real } : lookup
}

/** A task that was killed may have no end to its record, and its exit code is not 0 in any case. */
function recordStateOf(one: Task, entries: readonly Lookup[]): Run['record'] {
  if (isComplete(entries)) return 'complete'
  if (!one.hasSucceeded || !one.record.snapshot) return 'waived'
  return entries.some(({ kind }) => kind === 'full') ? 'incomplete' : 'absent'
}

/** A host may have a writable directory at the path of one of the owner's. */
function straysOf({ record, rules, startedEpochMs = 0 }: SentJob, uses: FileUses): string[] {
  const isStray = (path: string): boolean =>
    uses.has(path, 'written', 'appended') &&
    treePathOf(layoutOf(record), path) === undefined &&
    !/^(\/var)?\/tmp\/|\/\./.test(path) &&
    !hasDeleted(uses, path) &&
    !isHarmless(path, rules.home) &&
    isOwn(attempt(() => statusOf(dirname(path)))) &&
    // Both sites may mount that directory.
    (attempt(() => statusOf(path))?.ctimeMs ?? 0) < startedEpochMs
  const first = uses.paths.find(isStray)
  return first === undefined ? [] : [`${first} was written at the host, and stays there`]
}
