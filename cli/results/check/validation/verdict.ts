// [VALID-1] Decides whether a run in a copy of the files counts, from its record, its changes and the
// present state at its home. This file accesses no files. All paths are absolute.
//
// Invariant: the verdict depends on the order of events, and never on what a file is called.

import type { FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import { ancestorsOf } from '../../../../protocol/rules/jobs/roots.ts'

export interface Verdict {
  readonly code:
    | 'unrecorded'
    | 'missed'
    | 'withheld'
    | 'lost_update'
    | 'stale_read'
    | 'foreign_deletion'
    | 'unapplied'
  /** A clause that follows "it". */
  readonly text: string
  /** The next run is likely to count, so the script's later jobs may leave. */
  readonly isTransient?: true
}

export interface Uses extends FileUses {
  /** Returns the position of the last listing that would have shown this path, or -1. */
  listedAt(path: string): number
}

/** A path that the run has used or listed, and that is no longer as the run received it. */
export interface Divergence {
  readonly path: string
  /** What the run has found there. */
  readonly before: 'absent' | 'empty' | 'content'
  /** What the run has left there. `header`: it appended, after a header if the file was missing. `entries`: it wrote in this directory, through this link, or to a file that is now read-only. */
  readonly own: 'nothing' | 'append' | 'header' | 'write' | 'directory' | 'deletion' | 'entries'
  /** The run's entry is empty, so it tells other programs only that it exists. */
  readonly isMarker?: boolean
  /** The run's file has the content of an input that it has read. */
  readonly isCopy?: boolean
  /** What the home has there. `equal`: the same bytes as the run has left. */
  readonly now: 'absent' | 'equal' | 'other'
  /** The file has another mode than the run's. A write keeps the mode, but `rm` and `cp -p` do not. */
  readonly hasOtherMode?: boolean
  /** The change was not later than this. */
  readonly epochMs: number
  /** `task`: another task of the run's array. `run`: any other run in a copy. `other`: the owner, or a job in place. */
  readonly author: 'task' | 'run' | 'other'
}

export interface Run {
  /** `waived`: the job does not need a complete record, and has none. */
  readonly record: 'complete' | 'incomplete' | 'absent' | 'waived'
  readonly uses: Uses
  /** [MISS-3] As a clause. */
  readonly miss: string | undefined
  /** The new and changed files and links, and the deleted entries. */
  readonly written: readonly string[]
  readonly deleted: readonly string[]
  readonly divergences: readonly Divergence[]
  /** The files that it has locked, and that a local program has locked now. */
  readonly contended: readonly string[]
  /** The position of its first change or lock that another job could have seen. */
  readonly firstWriteAt: number
  /** From this time on, its scheduler could have started it. */
  readonly eligibleEpochMs: number
  /** Absent if the job is to run on its files as they were when it became eligible. */
  readonly startedEpochMs: number | undefined
}

type Shown = (path: string) => string

export const changeKinds = ['written', 'appended', 'created', 'deleted', 'locked'] as const

/** Returns undefined if the run is valid. */
export function verdictOf(run: Run, shown: Shown = (path) => path): Verdict | undefined {
  const { record, uses, miss, divergences } = run
  if (miss !== undefined) return { code: 'missed', text: miss }
  if (record === 'absent')
    return { code: 'unrecorded', text: 'ran without a record of its files', isTransient: true }
  if (record === 'incomplete') {
    const text =
      'has only a partial record of its files; GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off accepts such runs'
    return { code: 'unrecorded', text }
  }
  const foreign = record === 'complete' && run.deleted.find((path) => !hasDeleted(uses, path))
  if (foreign) {
    const text = `lost ${shown(foreign)} to another program at that site`
    return { code: 'foreign_deletion', text, isTransient: true }
  }
  const [locked] = run.contended
  if (locked) return { code: 'lost_update', text: `locked ${shown(locked)}, as has a program here` }

  const lost = divergences.find(lostUpdateTest(run))
  if (lost) {
    const [path, isNew] = [shown(lost.path), lost.before === 'absent']
    const text = `${isNew ? 'created' : 'changed'} ${path}, as did another job or program in the meantime`
    const isTransient = isNew && lost.own !== 'write' && !uses.has(lost.path, 'claimed')
    return { code: 'lost_update', text, ...(isTransient && { isTransient }) }
  }
  const stale = divergences.find((one) => one.own === 'nothing' && isStale(run, one))
  if (!stale) return undefined
  const text = `did not see the change that another job or program made to ${shown(stale.path)}`
  return { code: 'stale_read', text, ...(stale.author === 'other' && { isTransient: true }) }
}

/**
 * [VALID-4] Judges a run without its results, by what had changed when it started.
 *
 * @param mayContinue the task may yet write a path that it has only tested
 */
export function verdictAtStart(run: Run, mayContinue: boolean, shown?: Shown): Verdict | undefined {
  const { uses, startedEpochMs, eligibleEpochMs } = run
  const needsResults = ({ path, before }: Divergence): boolean =>
    (before === 'absent' || !uses.has(path, 'opened')) &&
    (uses.has(path, ...changeKinds) || (mayContinue && uses.has(path, 'missing', 'examined')))
  const divergences = run.divergences.filter(
    (one) => one.epochMs < (startedEpochMs ?? eligibleEpochMs) && !needsResults(one),
  )
  return verdictOf({ ...run, divergences, record: 'waived', contended: [] }, shown)
}

export function hasDeleted(uses: FileUses, path: string): boolean {
  return [path, ...ancestorsOf(path)].some((one) => uses.has(one, 'deleted'))
}

/** [VALID-4] [VALID-5] Returns whether the run should have seen a change to a path that it left alone. */
function isStale(run: Run, { path, before, now, epochMs, author }: Divergence): boolean {
  const { uses, firstWriteAt, eligibleEpochMs, startedEpochMs } = run
  const precedes = (position: number): boolean =>
    epochMs <
    (startedEpochMs === undefined
      ? eligibleEpochMs
      : Math.max(startedEpochMs, uses.epochMsAt(position)))
  if (before === 'absent' && uses.has(path, 'missing', 'unwritable')) return true
  const readAt = uses.positionOf(path, 'opened', 'examined')
  // Users edit a program while it runs, but another job may have depended on this run.
  if (readAt >= 0 && (author !== 'other' || precedes(readAt))) return true
  const listedAt = before === 'absent' || now === 'absent' ? uses.listedAt(path) : -1
  if (listedAt < 0) return false
  if (listedAt > firstWriteAt) return true
  // The scheduler could have started both runs together.
  const isConcurrent = author === 'task' || (author === 'run' && epochMs >= eligibleEpochMs)
  return !isConcurrent && precedes(listedAt)
}

/** [VALID-3] Returns a test of whether what the run has left at a path may depend on what it found there. */
function lostUpdateTest(run: Run): (divergence: Divergence) => boolean {
  const { uses, record, divergences, written } = run
  const common = new Set(divergences.map(({ path }) => path))
  const hasOwnResult = written.some((path) => !common.has(path))
  const colliding = new Set(
    divergences.flatMap(({ path, own, now }) =>
      own === 'write' && now === 'other' ? ancestorsOf(path) : [],
    ),
  )
  return ({ path, before, own, now, isMarker, isCopy, hasOtherMode, author }) => {
    const has = (...kinds: Parameters<Uses['positionOf']>[1][]): boolean => uses.has(path, ...kinds)
    const wasSought = has('missing') || (before === 'absent' && uses.listedAt(path) >= 0)
    switch (own) {
      case 'nothing':
        return has('claimed')
      case 'header':
        return false
      case 'entries':
        return true
      case 'append':
        return has('examined', 'missing')
      case 'directory': {
        // Programs ignore the failure of mkdir(2) for a common directory, and obey it for a claim.
        const mayBeClaim = record === 'complete' && (wasSought || !has('ensured'))
        return has('claimed') || (mayBeClaim && (!!isMarker || colliding.has(path)))
      }
      case 'deletion': {
        // The deletion of a file can claim it.
        const isCleanup = now === 'absent' && has('ensured') && !has('written')
        const wasSeen = has('opened', 'examined', 'claimed', 'locked') || uses.listedAt(path) >= 0
        return wasSeen || wasSought || (hasDeleted(uses, path) && !isCleanup)
      }
      case 'write':
    }
    // cp(1) creates a file exclusively, but not to claim it.
    if (has('locked') || (has('claimed') && !(now === 'equal' && isCopy && !isMarker))) return true
    if (hasOtherMode && has('deleted', 'examined')) return true
    if (before !== 'absent' && has('opened')) return true
    if (now === 'equal') return !!isMarker && wasSought
    if (has('examined') || (has('appended') && !has('written'))) return true
    if (!wasSought && !has('opened')) return false
    // Tasks that start together all find the file absent. One that has no other result has chosen a free name.
    return !(author === 'task' && before === 'absent' && hasOwnResult && !has('opened'))
  }
}
