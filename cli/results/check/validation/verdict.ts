// [VALID-1] Decides whether a run in a copy of the files counts, from its record, its changes and the
// present state at its home. This file accesses no files. All paths are absolute.

import { basename, dirname, extname } from 'node:path'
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
  /** Whether the run has listed the directory of a path and would have noticed it, or has a pattern for it. */
  lists(path: string): 'no' | 'noticed' | 'selected'
}

export interface LocalChange {
  readonly path: string
  /** Absent for a deletion. */
  readonly epochMs?: number | undefined
}

/** A path that the run has used, and that is no longer as the run received it. */
export interface Divergence extends LocalChange {
  /** What the run has left there. `header`: it appended, after a header if the file was missing. `entries`: it wrote in this directory, or through this link. */
  readonly own: 'nothing' | 'append' | 'header' | 'write' | 'directory' | 'deletion' | 'entries'
  /** What the run has found there. */
  readonly before: 'absent' | 'empty' | 'content'
  /** The file has another mode than the run's. A write keeps the mode, but `rm` and `cp -p` do not. */
  readonly hasOtherMode?: boolean
  /** The local state is the result of another run. */
  readonly isCommitted: boolean
}

export interface Run {
  /** `waived`: the job does not need a complete record, and has none. */
  readonly record: 'complete' | 'incomplete' | 'absent' | 'waived'
  readonly uses: Uses
  /** A doubt then costs one run at the home. Otherwise the reruns would invalidate each other again. */
  readonly mayRunInPlace: boolean
  /** Where its script started. */
  readonly directory?: string
  /** Its source code shows that it accepts a directory that already exists. */
  readonly acceptsDirectories?: boolean
  /** [MISS-3] As a clause. */
  readonly miss: string | undefined
  /** The new and changed entries, and the deleted ones. */
  readonly written: readonly string[]
  readonly deleted: readonly string[]
  readonly divergences: readonly Divergence[]
  /** The entries that others have added to, or removed from, the directories that it has listed. */
  readonly unlisted: readonly LocalChange[]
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
    divergences.find((one) => one.own !== 'directory' && isLostUpdate(run, one)) ??
    divergences.find(({ own, path }) => {
      if (own !== 'directory') return false
      // Programs ignore the failure of mkdir(2) for a common directory, and obey it for a claim.
      const mayBeClaim = dependsOn(run, path, 'absent') || !uses.has(path, 'ensured')
      const isAccepted = !run.mayRunInPlace || run.acceptsDirectories || uses.has(path, 'ensured')
      const isCommon = filled.has(path) && !collides && isAccepted
      return uses.has(path, 'claimed') || (record === 'complete' && mayBeClaim && !isCommon)
    })
  if (lost) {
    const [path, isNew] = [shown(lost.path), lost.before === 'absent']
    const text = `${isNew ? 'created' : 'changed'} ${path}, as did another job or program in the meantime`
    const isTransient = isNew && lost.own !== 'write' && !uses.has(lost.path, 'claimed')
    return { code: 'lost_update', text, ...(isTransient && { isTransient }) }
  }

  const series = new Set(run.written.map(seriesOf))
  const peers = new Set(
    divergences.length > 0 ? run.written.flatMap((one) => peerNamesOf(one, run)) : [],
  )
  const stale = divergences.find(({ path, own, before, isCommitted, epochMs = Infinity }) => {
    if (own !== 'nothing') return false
    if (before === 'absent') {
      const soughtAt = uses.positionOf(path, 'missing')
      // A second run would find the owner's stop file at its start, and do nothing.
      const isPeer =
        series.has(seriesOf(path)) || peerNamesOf(path, run).some((one) => peers.has(one))
      return soughtAt >= 0 && (isCommitted || isPeer || epochMs < uses.epochMsAt(soughtAt))
    }
    const readAt = uses.positionOf(path, 'opened', 'examined')
    // [VALID-4] A later edit by the owner follows the run, but another job may have depended on the run.
    const wasDue = epochMs < uses.epochMsAt(readAt) || series.has(seriesOf(path))
    return readAt >= 0 && (isCommitted || (run.mayRunInPlace && wasDue))
  })
  const unseen = stale?.path ?? unlistedPeer(run, series)
  if (unseen === undefined) return undefined
  const text = `did not see the change that another job or program made to ${shown(unseen)}`
  return { code: 'stale_read', text }
}

/** Returns whether what the run has left at a path may depend on what it found there. */
export function dependsOn(
  { uses, mayRunInPlace }: Pick<Run, 'uses' | 'mayRunInPlace'>,
  path: string,
  before: Divergence['before'],
): boolean {
  return (
    // cp(1) and mv(1) examine the file that they replace.
    (uses.has(path, 'examined') && (mayRunInPlace || before !== 'content')) ||
    uses.has(path, 'opened', 'missing', 'claimed', 'locked') ||
    (uses.has(path, 'appended') && !uses.has(path, 'written')) ||
    (before === 'absent' && uses.lists(path) !== 'no')
  )
}

export function hasDeleted(uses: FileUses, path: string): boolean {
  return [path, ...ancestorsOf(path)].some((one) => uses.has(one, 'deleted'))
}

/** [VALID-3] */
function isLostUpdate({ uses, mayRunInPlace }: Run, divergence: Divergence): boolean {
  const { path, own, before, epochMs, hasOtherMode } = divergence
  if (own === 'write' && hasOtherMode && uses.has(path, 'deleted', 'examined')) return true
  if (own === 'header' || own === 'entries') return own === 'entries'
  if (own === 'append') {
    if (mayRunInPlace && uses.has(path, 'examined', 'locked')) return true
    return before !== 'content' && uses.has(path, 'missing', 'examined')
  }
  if (own === 'nothing') return uses.has(path, 'claimed')
  const isGone = epochMs === undefined
  if (dependsOn({ uses, mayRunInPlace }, path, before) || (isGone && uses.has(path, 'examined')))
    return true
  // The deletion of a file can claim it.
  const isCleanup =
    isGone && uses.has(path, 'ensured') && !uses.has(path, 'written') && uses.lists(path) === 'no'
  return own === 'deletion' && hasDeleted(uses, path) && !isCleanup
}

/** [VALID-5] Tasks that list each other's results must see them. A search for inputs need not. */
function unlistedPeer(
  { uses, written, deleted, unlisted, directory }: Run,
  series: ReadonlySet<string>,
): string | undefined {
  if (unlisted.length === 0) return undefined
  const changed = new Set([...written, ...deleted])
  const firstChanges = new Map<string, number>()
  for (const path of changed) {
    const at = uses.positionOf(path, 'written', 'appended', 'created', 'deleted')
    for (const kind of kindsOf(path))
      firstChanges.set(kind, Math.min(at, firstChanges.get(kind) ?? at))
  }
  const searched = new Set(
    uses.paths.flatMap((path) => {
      const isInput = !changed.has(path) && !series.has(seriesOf(path))
      const listedAt = uses.positionOf(dirname(path), 'listed', 'globbed', 'imported')
      return isInput && uses.positionOf(path, 'opened') > listedAt ? dirname(path) : []
    }),
  )
  return unlisted.find(({ path, epochMs = 0 }) => {
    const [parent, listing] = [dirname(path), uses.lists(path)]
    const changedAt = Math.min(...kindsOf(path).map((kind) => firstChanges.get(kind) ?? Infinity))
    if (listing === 'no' || changedAt === Infinity) return false
    const listedAt = uses.positionOf(parent, 'listed', 'globbed', 'imported')
    // Many scripts begin with `ls`, and would not have seen a later entry at their home either.
    const wasEarly =
      parent === directory && listedAt < changedAt && uses.epochMsAt(listedAt) < epochMs
    return listing === 'selected' || !(wasEarly || searched.has(parent))
  })?.path
}

function seriesOf(path: string): string {
  return path.replaceAll(/\d+/g, '0')
}

/** Markers of other jobs have the same name in another directory, or a similar one in the same. */
function peerNamesOf(path: string, { directory }: Run): string[] {
  const parent = dirname(path)
  const kinds = kindsOf(path).filter((kind) => kind !== '*' || parent !== directory)
  return [basename(path), ...kinds.map((kind) => `${parent}/${kind}`)]
}

/** Results of one kind share their stem or their extension. */
function kindsOf(path: string): string[] {
  const name = seriesOf(basename(path))
  const extension = extname(name)
  return [`${basename(name, extension)}.*`, `*${extension}`]
}
