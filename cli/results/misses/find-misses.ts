// [MISS-3] Determines which of the lookups that a host has recorded would have had another result at
// the home. This runs in the user's own process, and reads no file's content.

import { lstatSync, type Dirent } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { TaskLookups, TreeListing } from '../../../protocol/api/batch.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { projectInTmp } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { absolutePathOf, isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { printable } from '../../base/output.ts'
import {
  attempt,
  mayAccess,
  resolveLinks,
  statusOf,
  withDirectoriesAbove,
} from '../../submit/local-paths.ts'
import type { PathRules } from '../../submit/share/path-rules.ts'
import { readableEntries } from '../../submit/share/select-files.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import type { JobRecord } from '../records.ts'
import { weightOf, type Surroundings, type Weight } from './harmless-paths.ts'
import { usedOutdated, type Outdated } from './outdated-files.ts'

export interface Miss extends Lookup {
  /** False if it counts only because the task has failed. */
  readonly isCertain: boolean
  /** The path of the lookup, which may lead through links, or be the directory of `path`. */
  readonly named: string
}

export interface SentJob {
  readonly record: Pick<JobRecord, 'root' | 'directories' | 'covered' | 'snapshot' | 'after'>
  readonly sent: TreeListing
  readonly startedEpochMs?: number | undefined
  readonly outdated?: Outdated | undefined
  readonly rules: PathRules
}

interface Check extends SentJob, Surroundings {
  /** The paths that the task had when it started. */
  readonly seen: ReadonlySet<string>
  /** The job's directory, and those from which it has a Python file. */
  readonly scriptDirectories: ReadonlySet<string>
  entriesLeft: number
}

const missesMax = 8
const entriesPerDirectoryMax = 20_000
const entriesMax = 200_000
/** The exit codes of a shell for a command that it cannot run. */
const notFoundCodes = [126, 127]
const temporaryDirectories = /^(\/var)?\/tmp(\/|$)/

/** Returns the first misses, the certain ones before the others. */
export function findMisses(lookups: TaskLookups, job: SentJob): Miss[] {
  const { record, sent, rules } = job
  const { exitCode, given } = lookups
  const entries = inOwnHome(lookups.entries, job)
  const changed = job.outdated && usedOutdated(entries, job.outdated, record.snapshot?.matched)
  if (changed) return [{ kind: 'read', path: changed, named: changed, isCertain: true }]
  const { links = [], searched = [] } = record.snapshot ?? {}
  const layers = record.covered ?? []
  // A file that was sent but not given has been deleted by a parent job.
  const names = [sent, ...(given ? [given] : [])].flatMap((one) => [
    ...one.files.map(([path]) => path),
    ...one.directories,
    ...(one.links ?? []).map(({ path }) => path),
  ])
  const own = names.map((path) => absolutePathOf(record.root, path))
  const mounted = [record.root, ...(record.directories ?? []), ...layers, ...links]
  const check: Check = {
    ...job,
    home: rules.home,
    layers,
    searched,
    created: entries.flatMap(({ kind, path }) => (kind === 'created' ? resolve(path) : [])),
    seen: withDirectoriesAbove([...own, ...mounted]),
    scriptDirectories: new Set([
      record.root,
      ...own.filter((one) => one.endsWith('.py')).map((one) => dirname(one)),
    ]),
    entriesLeft: entriesMax,
  }
  const counts = (weight: Weight): boolean =>
    weight === 'always' ||
    (weight === 'failed' && exitCode !== 0) ||
    (weight === 'not_found' && notFoundCodes.includes(exitCode))
  const misses = new Map<string, Miss>()
  for (const lookup of entries) {
    const [path, weight] = judge(lookup, check) ?? ['', 'never']
    const kind = lookup.kind === 'denied' ? 'unwritable' : lookup.kind
    const miss: Miss = { kind, path, named: lookup.path, isCertain: weight === 'always' }
    if (counts(weight)) misses.set(path, miss)
  }
  // A program that fails has usually looked for the file last.
  const all = [...misses.values()].toReversed()
  return all.toSorted((a, b) => Number(b.isCertain) - Number(a.isCertain)).slice(0, missesMax)
}

/** A task whose HOME is that of the host's account would have looked in the user's. */
function inOwnHome(entries: readonly Lookup[], { record, rules }: SentJob): readonly Lookup[] {
  const other = resolve(entries.find(({ kind }) => kind === 'home')?.path ?? '/')
  const own = [record.root, ...(record.directories ?? []), ...(record.covered ?? [])]
  if (other === '/' || other === rules.home) return entries
  return entries.map(({ kind, path }) => {
    // A sandbox may use /tmp as the home directory too.
    const isInHome = other === '/tmp' ? path.startsWith('/tmp/.') : isInside(path, other)
    const isMoved = isInHome && !isUnder(path, own)
    return { kind, path: isMoved ? rules.home + path.slice(other.length) : path }
  })
}

function judge({ kind, path }: Lookup, check: Check): readonly [string, Weight] | undefined {
  if (kind === 'globbed') {
    const found = judge({ kind: 'listed', path }, check)
    // The scan has expanded a pattern of the script there, and its matches were sent.
    const isExpected = found?.[1] === 'always' && check.record.snapshot?.matched?.includes(path)
    return isExpected ? [found[0], 'failed'] : found
  }
  if (kind === 'denied') {
    const { real } = resolveLinks(path)
    // The job's directory has the modes of the home, or those that the task has set.
    const isOwn = isInside(real, check.record.root) && !isUnder(real, check.layers)
    return isOwn ? undefined : judge({ kind: 'unwritable', path }, check)
  }
  if (kind === 'traced') return [path, 'always']
  if (!['missing', 'listed', 'imported', 'unwritable'].includes(kind)) return undefined
  if (kind !== 'listed' && kind !== 'imported' && check.seen.has(path)) return undefined
  const { real, links } = resolveLinks(path)
  if (isLocalToNode(real, check)) return undefined
  // Another program may have made the same calls, but hardly for the directory of a script.
  if (kind === 'imported' && check.scriptDirectories.has(real)) {
    const [module, weight] = firstUnsent(real, check, mayBeModule) ?? []
    return module === undefined ? undefined : [module, weight === 'always' ? 'failed' : weight!]
  }
  if (kind === 'listed' || kind === 'imported') return firstUnsent(real, check)
  if (kind === 'unwritable') return [real, weightOfWrite(real, check)]
  if (!isOlder(real, check)) return undefined
  // The task has removed it, unless a link that leads to it was not sent.
  const unsent = check.seen.has(real) ? links.find((one) => !check.seen.has(one.path))?.path : real
  // A task that creates a directory would otherwise have resumed from its contents, if it has any.
  const isReplaced = check.created.includes(real) && readableEntries(real, 1).length === 0
  if (unsent === undefined || isReplaced) return undefined
  return [unsent, weightOf(unsent, check)]
}

/** Programs tolerate a failed write to a cache or beside an input, but a script may lose a result. */
function weightOfWrite(path: string, check: Check): Weight {
  const { created, seen } = check
  const parent = dirname(path)
  const isWritable = mayAccess(statusOf(path) ? path : parent, 'write')
  if (!isWritable || weightOf(path, check) === 'never' || created.includes(path)) return 'never'
  const lacksParent = !seen.has(parent) && !created.includes(parent) && isOlder(parent, check)
  const isResult = lacksParent && !path.includes('/.') && weightOf(parent, check) === 'always'
  return isResult ? 'always' : 'failed'
}

function isLocalToNode(path: string, { record, home }: Check): boolean {
  if (path === '/' || systemDirectories.test(path)) return true
  if (!temporaryDirectories.test(path)) return false
  const projects = [record.root, home].flatMap((one) => projectInTmp(`${one}/.`) ?? [])
  return !isUnder(path, [...projects, record.root, ...(record.directories ?? [])])
}

/** A file that has appeared since the snapshot may be the result of another task, or of a parent. */
function isOlder(path: string, { record, rules, startedEpochMs, outdated }: Check): boolean {
  const status = attempt(() => lstatSync(path, { throwIfNoEntry: false }))
  if (!status || (status.isDirectory() && rules.isEarlyDirectory(path))) return false
  const createdMs = status.birthtimeMs || (status.isDirectory() ? 0 : status.mtimeMs)
  const { epochMs = Infinity } = outdated ?? record.snapshot ?? {}
  return createdMs < ((record.after && startedEpochMs) ?? epochMs)
}

/** What is absent from a directory that was sent whole, the user has excluded or is private. */
function firstUnsent(
  directory: string,
  check: Check,
  isWanted = (_: Dirent) => true,
): readonly [string, Weight] | undefined {
  const { record, rules, layers, seen } = check
  if (isUnder(directory, [...(record.snapshot?.whole ?? []), ...layers])) return undefined
  // The host has its own entries in such directories as /home and /scratch.
  if (isInside(dirname(rules.home), directory) || dirname(directory) === '/') return undefined
  const entries = readableEntries(directory, Math.min(entriesPerDirectoryMax, check.entriesLeft))
  check.entriesLeft -= entries.length
  for (const entry of entries) {
    const path = `${directory}/${entry.name}`
    if (entry.name.startsWith('.') || entry.name === '__pycache__' || seen.has(path)) continue
    if (!isWanted(entry) || isIgnored(path, check) || !isOlder(path, check)) continue
    const weight = weightOf(path, check)
    return [path, weight === 'always' || weight === 'never' ? weight : 'not_found']
  }
  return undefined
}

/** An invalid ignore file, which may be in any directory, must not stop the checks of all jobs. */
function isIgnored(path: string, { rules }: Pick<SentJob, 'rules'>): boolean {
  return attempt(() => rules.isIgnored(path, statusOf(path)?.isDirectory())) ?? false
}

function mayBeModule(entry: Dirent): boolean {
  return !entry.isFile() || /\.(pyc?|so)$/.test(entry.name)
}

/** Returns a clause such as "needed ~/data/x.csv, which was not sent". */
export function missText(
  [first, ...others]: readonly Miss[],
  job: SentJob,
  { advises = true } = {},
): string {
  const { kind, path, isCertain } = first!
  if (kind === 'traced')
    return 'used a debugger or a leak checker, which needs GRIDNODE_BATCH_CHECK=off'
  const shown = (one: string): string => shownPath(one, job.rules.home)
  if (kind === 'read') return `may have used ${shown(path)}, which changed while it was queued`
  if (kind === 'unwritable') {
    if (!isCertain) return `failed, and could not write ${shown(path)}`
    const word = shownPath(dirname(path), job.rules.home, shellWord)
    return `could not write ${shown(path)}; to allow that, add '#GRID --share ${word}'`
  }
  const more = others.length > 0 ? ', among others' : ''
  const what =
    kind === 'listed' || kind === 'imported' || kind === 'globbed'
      ? `${isCertain ? '' : 'failed, and '}listed ${shown(dirname(path))}, of which ${shown(path)} was not sent${more}`
      : `${isCertain ? 'needed' : 'failed, and may have needed'} ${shown(path)}, which was not sent${more}`
  return advises ? what + adviceFor(first!, job) : what
}

/** Returns '' unless an entry of `--share` would provide the path. */
function adviceFor({ path, named }: Miss, { record, rules }: SentJob): string {
  if (rules.privacyOf(path) || isIgnored(path, { rules })) return ''
  const { real } = resolveLinks(named)
  if (real === record.root || isInside(rules.home, real) || dirname(real) === '/') return ''
  // The links on the way are sent only if the entry leads through them.
  const shared = resolveLinks(resolve(named)).real === real ? resolve(named) : real
  const word = shownPath(shared, rules.home, shellWord)
  // Of a writable directory, a job gets only the files that it names, unless it is above the job's.
  return statusOf(real)?.isDirectory() && !isInside(record.root, real)
    ? `; to send it read-only, add '#GRID --share ${word},readonly'`
    : `; to send it, add '#GRID --share ${word}'`
}

function shownPath(path: string, home: string, quoted = (text: string) => text): string {
  if (path === home) return '~'
  return printable(isInside(path, home) ? `~${quoted(path.slice(home.length))}` : quoted(path))
}

/** Returns the notes for a task whose results are applied, because it could not run again. */
export function missNotes(lookups: TaskLookups, job: SentJob): string[] {
  const misses = findMisses(lookups, job)
  if (misses.length > 0) return [`its results may be wrong: it ${missText(misses, job)}`]
  return lookups.entries.some(({ kind }) => kind === 'incomplete')
    ? ['it looked up too many paths to check that it had all its files']
    : []
}
