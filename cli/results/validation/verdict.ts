// [VALID-1] Decides whether a run in a copy of the files counts, from its record, its changes and the
// present state at its home. This file accesses no files. All paths are absolute.

import { basename, dirname, extname } from 'node:path'
import type { FileUses } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'

export interface Verdict {
  readonly code:
    | 'unrecorded'
    | 'missed'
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
  /** Whether the run has listed the directory of a path, and would have noticed such a name. */
  lists(path: string): boolean
}

/** A path that the run has used, and that is no longer as the run received it. */
export interface Divergence {
  readonly path: string
  /** What the run has left there. `header`: it appended, after a header if the file was missing. */
  readonly own: 'nothing' | 'append' | 'header' | 'write' | 'directory' | 'deletion'
  /** What the run has found there. */
  readonly before: 'absent' | 'empty' | 'content'
  /** The local state is the result of another run. */
  readonly isCommitted: boolean
}

export interface Run {
  /** `waived`: the job does not need a complete record, and has none. */
  readonly record: 'complete' | 'incomplete' | 'absent' | 'waived'
  readonly uses: Uses
  readonly hasHome: boolean
  /** [MISS-3] As a clause. */
  readonly miss: string | undefined
  /** The new and changed entries, and the deleted ones. */
  readonly written: readonly string[]
  readonly deleted: readonly string[]
  readonly divergences: readonly Divergence[]
  /** The entries that others have added to, or removed from, the directories that it has listed. */
  readonly unlisted: readonly string[]
  /** The files that it has locked, and that a local program has locked now. */
  readonly contended: readonly string[]
}

/** Returns undefined if the run is valid. */
export function verdictOf(run: Run, shown = (path: string) => path): Verdict | undefined {
  const { record, uses, miss, divergences } = run
  if (miss !== undefined) return { code: 'missed', text: miss }
  if (record === 'absent')
    return { code: 'unrecorded', text: 'ran without a record of its files', isTransient: true }
  if (record === 'incomplete') {
    const text =
      'has only a partial record of its files; GRIDNODE_BATCH_CHECK=off accepts such runs'
    return { code: 'unrecorded', text }
  }
  const foreign = record === 'complete' && run.deleted.find((path) => !hasDeleted(uses, path))
  if (foreign) {
    const text = `lost ${shown(foreign)} to another program at that site`
    return { code: 'foreign_deletion', text, isTransient: true }
  }
  const [locked] = run.contended
  if (locked) return { code: 'lost_update', text: `locked ${shown(locked)}, as has a program here` }

  const filled = new Set(run.written.map((path) => dirname(path)))
  const collides = divergences.some(({ own }) => own === 'write')
  const lost =
    divergences.find((one) => one.own !== 'directory' && isLostUpdate(uses, one)) ??
    divergences.find(({ own, path }) => {
      if (own !== 'directory') return false
      // Programs ignore the failure of mkdir(2) for a common directory, and obey it for a claim.
      const mayBeClaim = dependsOn(uses, path, 'absent') || !uses.has(path, 'ensured')
      const isCommon = filled.has(path) && !collides
      return uses.has(path, 'claimed') || (record === 'complete' && mayBeClaim && !isCommon)
    })
  if (lost) {
    const [path, isNew] = [shown(lost.path), lost.before === 'absent']
    const text = `${isNew ? 'created' : 'changed'} ${path}, as did another job or program in the meantime`
    const isTransient = isNew && lost.own !== 'write' && !uses.has(lost.path, 'claimed')
    return { code: 'lost_update', text, ...(isTransient && { isTransient }) }
  }

  const series = new Set(run.written.map(seriesOf))
  const stale = divergences.find(({ path, own, before, isCommitted }) => {
    if (own !== 'nothing') return false
    if (before === 'absent') return uses.has(path, 'missing')
    // [VALID-4] An edit by the owner follows the run, but another job may have depended on the run.
    const isFromJob = isCommitted || (run.hasHome && series.has(seriesOf(path)))
    return isFromJob && uses.has(path, 'opened', 'examined')
  })
  const unseen = stale?.path ?? unlistedPeer(run, series)
  if (unseen === undefined) return undefined
  const text = `did not see the change that another job or program made to ${shown(unseen)}`
  return { code: 'stale_read', text }
}

/** Returns whether what the run has left at a path may depend on what it found there. */
export function dependsOn(uses: Uses, path: string, before: Divergence['before']): boolean {
  return (
    uses.has(path, 'opened', 'examined', 'missing', 'claimed', 'locked', 'updated') ||
    (uses.has(path, 'appended') && !uses.has(path, 'written')) ||
    (before === 'absent' && uses.lists(path))
  )
}

export function hasDeleted(uses: FileUses, path: string): boolean {
  return [path, ...ancestorsOf(path)].some((one) => uses.has(one, 'deleted'))
}

/** [VALID-3] */
function isLostUpdate(uses: Uses, { path, own, before }: Divergence): boolean {
  if (own === 'header') return false
  if (own === 'append') return before !== 'content' && uses.has(path, 'missing', 'examined')
  if (own === 'nothing') return uses.has(path, 'claimed')
  return dependsOn(uses, path, before) || (own === 'deletion' && hasDeleted(uses, path))
}

/** [VALID-5] Tasks that list each other's results must see them. A search for inputs need not. */
function unlistedPeer(
  { uses, written, deleted, unlisted }: Run,
  series: ReadonlySet<string>,
): string | undefined {
  if (unlisted.length === 0) return undefined
  const changed = new Set([...written, ...deleted])
  const kinds = new Set([...changed].flatMap(kindsOf))
  const searched = new Set(
    uses.paths.flatMap((path) => {
      const isInput = !changed.has(path) && !series.has(seriesOf(path))
      const listedAt = uses.positionOf(dirname(path), 'listed', 'globbed')
      return isInput && uses.positionOf(path, 'opened') > listedAt ? dirname(path) : []
    }),
  )
  return unlisted.find(
    (path) =>
      !searched.has(dirname(path)) &&
      uses.lists(path) &&
      kindsOf(path).some((one) => kinds.has(one)),
  )
}

function seriesOf(path: string): string {
  return path.replaceAll(/\d+/g, '0')
}

/** Results of one kind share their stem or their extension. */
function kindsOf(path: string): string[] {
  const name = seriesOf(basename(path))
  const extension = extname(name)
  return [`${basename(name, extension)}.*`, `*${extension}`].map((one) => `${dirname(path)}/${one}`)
}
