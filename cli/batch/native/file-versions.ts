// [NATIVE-14] Decides whether a snapshot still has the files that its job would see now. Other jobs
// keep writing to the same directories, so not every change can count.
//
// Invariant: a change is tolerated only if the task's lookups would show that it used the file, or if
// the file is the recent standard output or error of a job and the script does not name it. FORWARD-4
// adds the files that never stop changing.

import { basename, dirname, relative } from 'node:path'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { isFixed as isFixedPath } from '../../../protocol/scripts/shell/values.ts'
import { forAnyJob } from '../../results/check/misses/job-outputs.ts'
import type { Outdated } from '../../results/check/misses/outdated-files.ts'
import { resolveLinks, withDirectoriesAbove } from '../../submit/local-paths.ts'
import type { JobShare } from '../../submit/plan/job-share.ts'
import { isHarmless } from '../../submit/share/harmless-paths.ts'

export interface FileVersions {
  /** By absolute path: the files, directories, links and layers. */
  readonly versions: ReadonlyMap<string, string>
  /** The files that changed between the submission and the snapshot, as `forAnyJob` names them. The key is released. */
  readonly watched: readonly string[]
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
  /** Other tasks of the array have left with these files. The check finds new ones by their age. */
  readonly isFixed: boolean
  /** A task of the array has started, at any site. */
  readonly hasStarted?: boolean
  /** Whether the task may get the earlier version of a file. */
  ignores?(path: string, isNamed: boolean): boolean
}

export type Comparison =
  | { readonly kind: 'stale'; readonly path: string }
  | { readonly kind: 'usable'; readonly changes: Omit<Outdated, 'epochMs'> }

const toleratedMax = 20_000

export function fileVersionsOf(
  planned: JobShare,
  around: Surroundings,
  submittedEpochMs: number,
): FileVersions {
  const recent = [...planned.draft.selection.files].flatMap(([path, { mtimeMs }]) =>
    mtimeMs > submittedEpochMs ? path : [],
  )
  const hasSiblings = around.hasSiblings || recent.some((path) => around.isOutput(path))
  return {
    versions: versionsOf(planned),
    watched: [...new Set(recent.map(forAnyJob))],
    hasSiblings,
  }
}

/** A new snapshot costs less than a discarded run, so only the likely results of other jobs are tolerated. */
export function compareFiles(
  before: FileVersions,
  planned: JobShare,
  { isChecked, isFixed, hasStarted, ignores, ...around }: Circumstances,
): Comparison {
  const { scan, rules } = planned.draft
  const [old, current] = [before.versions, versionsOf(planned)]
  const [oldVersion, currentVersion] = [withParents(old), withParents(current)]
  const paths = [...new Set([...old.keys(), ...(isFixed ? [] : current.keys())])].filter(
    (path) => oldVersion(path) !== currentVersion(path) && !isHarmless(path, rules.home),
  )
  const outputs = new Set(paths.filter((path) => around.isOutput(path)))
  const hasSiblings = before.hasSiblings || around.hasSiblings || outputs.size > 0
  const named = namedPaths(planned)
  const [busy, written] = [new Set(before.watched), new Set(scan.writes.map(({ path }) => path))]
  const isTolerated = (path: string): boolean => {
    const [was, is] = [old.get(path), current.get(path)]
    if (is?.startsWith('layer') || (was !== undefined && !was.startsWith('file'))) return false
    // The script of an array names the files of all its tasks, which replace those of an earlier run.
    const isResult = outputs.has(path) || written.has(path) || /\d/.test(basename(path))
    if (around.isArray && hasStarted && isChecked && isResult && was && is) return true
    if (named.certain.has(path)) return false
    const isBusy =
      was === undefined || busy.has(forAnyJob(path)) || (!!is && named.appended.has(path))
    // An input such as `mesh.e1` can be named like an output.
    if (outputs.has(path)) return isBusy
    // A word such as `out.$SLURM_JOB_ID` also matches the files of other tasks.
    const isLikelyInput = named.guessed.has(path) && !/\d/.test(relative(planned.share.root, path))
    return isChecked && hasSiblings && isBusy && !isLikelyInput
  }
  const stale =
    paths.find((path) => !isTolerated(path) && !ignores?.(path, named.certain.has(path))) ??
    paths[toleratedMax]
  if (stale !== undefined) return { kind: 'stale', path: stale }
  return { kind: 'usable', changes: { paths } }
}

/** A selection lists a directory only while it is empty, but its first entry does not remove it. */
function withParents(versions: FileVersions['versions']): (path: string) => string | undefined {
  const parents = withDirectoriesAbove(Array.from(versions.keys(), dirname))
  return (path) => versions.get(path) ?? (parents.has(path) ? 'directory' : undefined)
}

function versionsOf({ draft: { selection }, layers, share }: JobShare): Map<string, string> {
  const versions = new Map<string, string>()
  for (const path of selection.directories) versions.set(path, 'directory')
  for (const [path, { size, mode, mtimeNs, ctimeNs }] of selection.files) {
    // A changed program is no result of another job.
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
  const [certain, guessed] = [new Set<string>(), new Set<string>()]
  const appended = new Set(appendedFilesOf(scan))
  for (const { path, use, isGuess } of scan.paths) {
    if (use === 'parent' || (use === 'write' && isGuess)) continue
    const { real } = resolveLinks(path)
    const group = appended.has(real) ? appended : isGuess ? guessed : certain
    group.add(path).add(real)
  }
  return { certain, guessed, appended }
}

/** Returns the real paths of the files to which the script only appends, perhaps after a header. */
function appendedFilesOf({ writes }: Scan): string[] {
  return [...Map.groupBy(writes, ({ path }) => path)]
    .filter(([path, all]) => isFixedPath(path) && all.some(({ mode }) => mode === 'append'))
    .filter(([, all]) => all.every(({ mode }) => mode === 'append' || mode === 'header'))
    .map(([path]) => resolveLinks(path).real)
}
