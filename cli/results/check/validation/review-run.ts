// [COMMIT-1] Gives the merge of a run its verdict, before the merge changes any file.
//
// Invariant: a receipt marks a merge that has begun, because its own changes would invalidate its run.

import { dirname, relative } from 'node:path'
import type { ResultTree, TaskLookups } from '../../../../protocol/api/batch.ts'
import { fileUsesOf, type FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import {
  listingKinds,
  isComplete,
  type Lookup,
} from '../../../../protocol/rules/jobs/data/lookups.ts'
import { isInside, treePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { attempt, isOwn, resolveLinks } from '../../../submit/local-paths.ts'
import { isHarmless } from '../../../submit/share/harmless-paths.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { lockedReceipt, writeReceipt } from '../../append-output.ts'
import { openMerge } from '../../merge-results.ts'
import { changedPaths, type Merge, type MergeTask, type Task } from '../../merge-state.ts'
import type { Step } from '../../plan-merge.ts'
import { openRecords } from '../../records.ts'
import { localPath, statusOf } from '../../result-paths.ts'
import { outputFilesOf } from '../../write-streams.ts'
import { findMisses, missText, type Miss, type SentJob } from '../misses/find-misses.ts'
import { outputTest } from '../misses/job-outputs.ts'
import { noticedBy } from '../misses/listings.ts'
import { openOutdated } from '../misses/outdated-files.ts'
import { withheldVerdict } from '../misses/withheld-variables.ts'
import { openCommitLog, type CommitLog } from './commit-log.ts'
import { localStateOf } from './local-state.ts'
import {
  hasDeleted,
  verdictAtStart,
  verdictOf,
  type Run,
  type Uses,
  type Verdict,
} from './verdict.ts'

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
  const job = { ...one, startedEpochMs }
  const uses = usesOf(lookups ?? { entries, exitCode: 0 })
  const outputs = outputFilesOf(one).flatMap(({ target, appends }) => {
    const path = resolveLinks(target).real
    // [MISS-13] A file to which the job appends has more than the output of this run.
    const hasRead = uses.has(path, 'opened') || (appends && uses.has(path, 'streamed'))
    const hasLacked = uses.has(path, 'missing') && !uses.has(path, 'appended')
    return !uses.has(path, 'written') && (hasRead || hasLacked) ? path : []
  })
  const found = lookups && !stage ? findMisses({ ...lookups, ...(given && { given }) }, job) : []
  const misses = found.filter(({ path }) => !outputs.includes(path))
  const shown = shownIn(record)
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
      // The verdict rejects a run whose file depends on the one that it replaces.
      supersedes: (path) =>
        one.hasSucceeded && uses.has(path, 'written') && (mayRunInPlace || log.has(path)),
    }),
    async verdictOn(merge, steps) {
      if (stage === 'applied') return undefined
      if (!stage && followsRejected)
        return { code: 'stale_read', text: 'started after a job whose run did not count' }
      const lack = stage ? undefined : withheldVerdict(context, uses, job, shown)
      if (lack) return lack
      const state = await runOf(merge, steps, { ...one, uses, log })
      const run: Run = {
        ...state,
        record: recordStateOf(one, entries),
        miss: misses[0] ? missText(misses, job) : undefined,
        ...(stage && { divergences: state.divergences.filter(({ author }) => author !== 'other') }),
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
      if (record.snapshot?.array) log.add(applied.map(at), `task ${record.snapshot.key}`)
      log.add(rejected.map(at), 'rejected')
    },
  }
}

/** [VALID-4] [VAR-14] Judges a task that is running or has failed, apart from its misses. */
export async function verdictSoFar(
  task: MergeTask,
  { row, sent }: Pick<Task, 'row' | 'sent'>,
  lookups: TaskLookups,
  mayContinue: boolean,
): Promise<Verdict | undefined> {
  const { given } = lookups
  const nothing = { files: [], directories: [], links: [], ...(given && { given }) }
  const [uses, log] = [usesOf(lookups), openCommitLog(task.context.terminal)]
  const lack = withheldVerdict(task.context, uses, { ...task, sent }, shownIn(task.record))
  if (lack) return lack
  const merge = openMerge(task, given ?? sent, nothing)
  const run = await runOf(merge, [], { row, sent, uses, log })
  return verdictAtStart(
    { ...run, record: 'waived', miss: undefined },
    mayContinue,
    shownIn(task.record),
  )
}

async function runOf(
  merge: Merge,
  steps: readonly Step[],
  { row, sent, uses, log }: Pick<Task, 'row' | 'sent'> & { uses: Uses; log: CommitLog },
): Promise<Omit<Run, 'record' | 'miss'>> {
  const { context, record, task } = merge
  const { hasHome, array } = record.snapshot ?? {}
  const { startedEpochMs = 0 } = row.taskRows.find((other) => other.task === task)!
  const isOutput = outputTest(record)
  const eligibleEpochMs =
    array === 'throttled' ? startedEpochMs : (row.eligibleEpochMs ?? row.submittedEpochMs)
  const isConcurrentOutput = (location: string): boolean => {
    const status = isOutput(location) && statusOf(location)
    if (!status) return false
    return array !== undefined || (status.birthtimeMs || status.ctimeMs) >= eligibleEpochMs
  }
  const outdated = openOutdated(context).get(row.job)?.[task]
  const sources = { uses, log, snapshot: sent, outdated, isConcurrentOutput, startedEpochMs }
  const followsTask = row.taskRows.some(
    (other) => other.task !== task && (other.endedEpochMs ?? Infinity) <= startedEpochMs,
  )
  return {
    ...(await localStateOf(merge, steps, { ...sources, followsTask })),
    uses,
    eligibleEpochMs,
    startedEpochMs: hasHome ? startedEpochMs : undefined,
  }
}

function shownIn({ directory }: Task['record']): (path: string) => string {
  return (path) => (isInside(path, directory) && relative(directory, path)) || path
}

function usesOf(lookups: TaskLookups): Uses {
  const uses = fileUsesOf(lookups.entries.map(withRealPath))
  const tests = new Map<string, Uses['listedAt']>()
  const testOf = (directory: string): Uses['listedAt'] => {
    const listings = listingKinds
      .filter((kind) => uses.has(directory, kind))
      .map((kind) => ({
        at: uses.positionOf(directory, kind),
        notices: noticedBy({ kind }),
      }))
    return (path) => Math.max(-1, ...listings.map(({ at, notices }) => (notices(path) ? at : -1)))
  }
  return { ...uses, listedAt: (path) => tests.getOrInsertComputed(dirname(path), testOf)(path) }
}

function withRealPath(lookup: Lookup): Lookup {
  const isAsNamed = lookup.kind === 'missing' || lookup.kind === 'unwritable'
  return isAsNamed ? { ...lookup, path: resolveLinks(lookup.path).real } : lookup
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
