// [MISS-3] Describes what a task had when it started and what it did, for the rules of this directory.

import { lstatSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import type { TaskLookups, TreeListing } from '../../../../protocol/api/batch.ts'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { absolutePathOf, isInside, treePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import { attempt, statusOf, withDirectoriesAbove } from '../../../submit/local-paths.ts'
import type { PathRules } from '../../../submit/share/path-rules.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import type { JobRecord } from '../../records.ts'

export interface SentJob {
  readonly record: Pick<JobRecord, 'root' | 'directories' | 'covered' | 'snapshot' | 'after'> &
    Partial<Pick<JobRecord, 'streams' | 'directory' | 'name' | 'inPlace' | 'top' | 'umask'>>
  readonly sent: TreeListing
  readonly startedEpochMs?: number | undefined
  readonly rules: PathRules
}

export interface TaskView extends SentJob {
  readonly entries: readonly Lookup[]
  /** The entries about the directory of the host's account, with the user's paths. */
  readonly inOtherHome: readonly Lookup[]
  readonly given: TreeListing | undefined
  readonly layers: readonly string[]
  /** The paths that the task had when it started, except those in layers. */
  readonly seen: ReadonlySet<string>
  /** The names of the files that it has read or run, in any directory. */
  readonly openedNames: ReadonlySet<string>
  /** Returns the normalized paths of the entries of one kind. */
  pathsOf(kind: Lookup['kind']): ReadonlySet<string>
}

export function viewOf({ entries: recorded, given }: TaskLookups, job: SentJob): TaskView {
  const { record, sent } = job
  const { entries, inOtherHome } = inOwnHome(recorded, job)
  const layers = record.covered ?? []
  // A file that was sent but not given has been deleted by a parent job.
  const own = [sent, ...(given ? [given] : [])]
    .flatMap((one) => [
      ...one.files.map(([path]) => path),
      ...one.directories,
      ...(one.links ?? []).map(({ path }) => path),
    ])
    .map((path) => absolutePathOf(record.root, path))
  const mounted = [record.root, ...(record.directories ?? []), ...layers]
  const byKind = new Map<Lookup['kind'], Set<string>>()
  for (const { kind, path } of entries)
    byKind.getOrInsertComputed(kind, () => new Set()).add(resolve(path))
  return {
    ...job,
    entries,
    inOtherHome,
    given,
    layers,
    seen: withDirectoriesAbove([...own, ...mounted, ...(record.snapshot?.links ?? [])]),
    openedNames: new Set(Array.from(byKind.get('opened') ?? [], (path) => basename(path))),
    pathsOf: (kind) => byKind.get(kind) ?? new Set(),
  }
}

/** A task whose HOME is that of the host's account would have looked in the user's. */
function inOwnHome(
  entries: readonly Lookup[],
  { record, rules }: SentJob,
): Pick<TaskView, 'entries' | 'inOtherHome'> {
  const other = resolve(entries.find(({ kind }) => kind === 'home')?.path ?? '/')
  const own = [record.root, ...(record.directories ?? []), ...(record.covered ?? [])]
  if (other === '/' || other === rules.home) return { entries, inOtherHome: [] }
  // The host's own setup tests whether its account has a home directory.
  const ofTask = entries.filter(({ kind, path }) => kind !== 'missing' || path !== other)
  const inOtherHome: Lookup[] = []
  const mapped = ofTask.map(({ kind, path }) => {
    // A sandbox may use /tmp as the home directory too.
    const isInHome = other === '/tmp' ? path.startsWith('/tmp/.') : isInside(path, other)
    if (!isInHome || isUnder(path, own)) return { kind, path }
    inOtherHome.push({ kind, path: rules.home + path.slice(other.length) })
    return inOtherHome.at(-1)!
  })
  return { entries: mapped, inOtherHome }
}

/**
 * Returns whether a path exists and could have been sent. The verdict judges what has appeared among
 * the job's own files since the snapshot [VALID-4].
 */
export function wasAvailable(path: string, { record, rules, layers }: TaskView): boolean {
  const status = attempt(() => lstatSync(path, { throwIfNoEntry: false }))
  if (!status || (status.isDirectory() && rules.isEarlyDirectory(path))) return false
  const createdMs = status.birthtimeMs || (status.isDirectory() ? 0 : status.mtimeMs)
  return (
    createdMs < (record.snapshot?.epochMs ?? Infinity) ||
    treePathOf(layoutOf(record), path) === undefined ||
    isUnder(path, layers)
  )
}

/** An invalid ignore file, which may be in any directory, must not stop the checks of all jobs. */
export function isIgnored(path: string, { rules }: Pick<SentJob, 'rules'>): boolean {
  return attempt(() => rules.isIgnored(path, statusOf(path)?.isDirectory())) ?? false
}
