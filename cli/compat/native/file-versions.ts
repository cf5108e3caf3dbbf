// [NATIVE-14] Decides whether a snapshot still has the files that its job would see now. Other jobs
// keep writing to the same directories, so not every change can count.
//
// Invariant: a change is tolerated only if the task's lookups would show that it used the file, or if
// the file is the recent standard output or error of a job and the script does not name it. FORWARD-4
// adds the files that never stop changing.

import { basename, relative } from 'node:path'
import { watchedNameOf } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Outdated } from '../../results/misses/outdated-files.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import type { JobShare } from '../../submit/share/job-share.ts'

export interface FileVersions {
  /** By absolute path: the files, directories, links and layers. */
  readonly versions: ReadonlyMap<string, string>
  /** The names of the files whose reading the host records. */
  readonly watched: readonly string[]
  /** Those of them that are watched only because the tasks of an array may replace such files. */
  readonly results?: readonly string[]
  /** Other tasks of the user may write to the job's directories. */
  readonly hasSiblings: boolean
}

export interface Surroundings {
  readonly isArray?: boolean
  readonly hasSiblings: boolean
  isOutput(path: string): boolean
}

interface Circumstances extends Surroundings {
  /** The task's lookups are recorded, and it can run again after a miss. */
  readonly isChecked: boolean
  /** Other tasks of the array have left with these files. New ones may be their results. */
  readonly isFixed: boolean
  /** A task of the array has started, at any site. */
  readonly hasStarted?: boolean
  /** Whether the task may get the earlier version of a file. */
  ignores?(path: string, isNamed: boolean): boolean
}

export type Comparison =
  | { readonly kind: 'stale'; readonly path: string }
  | { readonly kind: 'usable'; readonly changes: Omit<Outdated, 'epochMs'> }

const watchedMax = 64
const toleratedMax = 20_000
/** Python checks these against their sources. */
const bytecode = /\/__pycache__(\/|$)/

/** A file that has changed since the submission is likely to change again, so it is watched. */
export function fileVersionsOf(
  planned: JobShare,
  around: Surroundings,
  submittedEpochMs: number,
): FileVersions {
  const recent = [...planned.draft.selection.files]
    .filter(([path, { mtimeMs }]) => mtimeMs > submittedEpochMs && !bytecode.test(path))
    .toSorted(([, a], [, b]) => Number(b.mtimeMs - a.mtimeMs))
    .map(([path]) => path)
  const hasSiblings = around.hasSiblings || recent.some((path) => around.isOutput(path))
  // An array's inputs are fixed once a task has left, and its tasks may replace earlier results.
  const namesOf = (paths: readonly string[]): string[] => [
    ...new Set(paths.flatMap((path) => watchedNameOf(basename(path)) ?? [])),
  ]
  const changing = namesOf([...namedPaths(planned).appended, ...recent])
  const results = namesOf(around.isArray ? likelyResults(planned, around) : []).filter(
    (name) => !changing.includes(name),
  )
  const watched = hasSiblings ? [...changing, ...results].slice(0, watchedMax) : []
  return { versions: versionsOf(planned), watched, results, hasSiblings }
}

function likelyResults({ draft }: JobShare, around: Surroundings): string[] {
  const paths = [...draft.selection.files.keys()].filter((path) => !bytecode.test(path))
  const written = new Set(draft.scan.writes.map(({ path }) => path))
  return [
    ...paths.filter((path) => around.isOutput(path) || written.has(path)),
    ...paths.filter((path) => /\d/.test(basename(path))),
  ]
}

export function compareFiles(
  before: FileVersions,
  planned: JobShare,
  { isChecked, isFixed, hasStarted, ignores, ...around }: Circumstances,
): Comparison {
  const [old, current] = [before.versions, versionsOf(planned)]
  const paths = [...new Set([...old.keys(), ...(isFixed ? [] : current.keys())])].filter(
    (path) => old.get(path) !== current.get(path) && !bytecode.test(path),
  )
  const outputs = new Set(paths.filter((path) => around.isOutput(path)))
  const hasSiblings = before.hasSiblings || around.hasSiblings || outputs.size > 0
  const named = namedPaths(planned)
  const results = new Set(around.isArray ? likelyResults(planned, around) : [])
  const isTolerated = (path: string): boolean => {
    const [was, is] = [old.get(path), current.get(path)]
    if (is?.startsWith('layer')) return false
    const name = watchedNameOf(basename(path)) ?? ''
    const isWatched = before.watched.includes(name)
    // The script of an array names the files of all its tasks, and the record shows which one a task
    // reads. It does not show a test for a file's existence, so a removal always counts.
    if (named.certain.has(path) || (was !== undefined && before.results?.includes(name))) {
      const isReplaced = [was, is].every((one) => one?.startsWith('file'))
      return isReplaced && results.has(path) && isWatched && isChecked && hasStarted === true
    }
    // An input such as `mesh.e1` can be named like an output.
    if (outputs.has(path)) return was === undefined || isWatched
    if (!isChecked || !hasSiblings) return false
    // A word such as `out.$SLURM_JOB_ID` also matches the files of other tasks.
    const isLikelyInput = named.guessed.has(path) && !/\d/.test(relative(planned.share.root, path))
    return !isLikelyInput && (was === undefined || (isWatched && was.startsWith('file')))
  }
  const stale =
    paths.find((path) => !isTolerated(path) && !ignores?.(path, named.certain.has(path))) ??
    paths[toleratedMax]
  if (stale !== undefined) return { kind: 'stale', path: stale }
  const entries = paths.filter((path) => old.has(path) !== current.has(path) && !outputs.has(path))
  const matches = entries.filter((path) => old.has(path) || named.guessed.has(path))
  return { kind: 'usable', changes: { paths, entries, matches } }
}

function versionsOf({ draft: { selection }, layers, share }: JobShare): Map<string, string> {
  const versions = new Map<string, string>()
  for (const path of selection.directories) versions.set(path, 'directory')
  for (const [path, { size, mode, mtimeNs, ctimeNs }] of selection.files) {
    // The record does not show that a program was run.
    const kind = (mode & 0o100n) === 0n ? 'file' : 'program'
    versions.set(path, `${kind} ${size} ${mtimeNs} ${ctimeNs}`)
  }
  for (const { path, target } of share.links) versions.set(path, `link ${target}`)
  for (const [path, { target }] of selection.links) versions.set(path, `link ${target}`)
  for (const { path, key } of layers) versions.set(path, `layer ${key}`)
  return versions
}

/** The copy-back adds what a task has appended to the file as it is by then. */
function namedPaths({
  draft: { scan },
}: JobShare): Record<'certain' | 'guessed' | 'appended', Set<string>> {
  const writes = Map.groupBy(scan.writes, ({ path }) => path)
  const [certain, guessed, appended] = [new Set<string>(), new Set<string>(), new Set<string>()]
  for (const { path, use, isGuess } of scan.paths) {
    const isAppended = writes.get(path)?.every(({ mode }) => mode === 'append')
    if (use === 'parent' || (use === 'write' && isGuess)) continue
    const group = isAppended ? appended : isGuess ? guessed : certain
    group.add(path).add(resolveLinks(path).real)
  }
  return { certain, guessed, appended }
}
