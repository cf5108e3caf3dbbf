// Decides what becomes of each change of a task, by comparing it with the sent and the local entry.
// The rule is the same for files, links and directories: the task's entry replaces a local one that
// is still as it was sent. Otherwise it is stored as a conflict copy.
//
// Invariant: planning changes no local file, and an interrupted merge gets an equivalent plan.

import { readFile } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { conflictCopyNames } from '../../protocol/rules/jobs/inherit.ts'
import { linesDigestOf } from '../../protocol/rules/jobs/redirections.ts'
import { readableEntries } from '../submit/share/select-files.ts'
import { readReceipt, writeReceipt } from './append-output.ts'
import {
  planAppend,
  planExtension,
  planRewrite,
  type AppendResult,
  type Candidate,
} from './append-results.ts'
import { openCommitLog } from './check/validation/commit-log.ts'
import type { Downloads } from './download-results.ts'
import { databaseOf, isInUse } from './files-in-use.ts'
import { requireChangeable } from './foreign-files.ts'
import { isHarmlessAt, protectionAt, tryPath, type Merge } from './merge-state.ts'
import { localPath, safePath, seriesName, treeParentsOf } from './result-paths.ts'
import { fileOf, isAsSent, isSame, type Change, type LocalEntry } from './tree-entries.ts'

/**
 * `keep`: the local entry already equals the task's. `defer`: it replaces a directory, which must be
 * deleted first. `origin` is the path at which the task wrote a conflict copy. `aside` receives the
 * local version.
 */
export type Step = Change & { readonly origin?: string; readonly aside?: string } & (
    | { readonly action: 'keep' | 'write' | 'defer' }
    | { readonly action: 'append'; readonly append: AppendResult; readonly isExtension?: true }
  )

type Verdict = Step | (Change & { readonly action: 'conflict'; readonly problem: string })

/** Returns the names of a job's existing conflict copies, given the local path of the first. */
type CopyLists = (first: string) => readonly string[]

const siblingsMax = 100_000

export async function planMerge(
  merge: Merge,
  changes: readonly Change[],
  downloads: Downloads,
): Promise<Step[]> {
  const verdicts: Verdict[] = []
  for (const change of changes) {
    await tryPath(merge.unapplied, change.path, async () => {
      const placed = await besideObstacle(merge, change)
      if (placed) verdicts.push(await judge(merge, placed, downloads))
    })
  }
  const steps: Step[] = []
  for (const one of await withWholeDirectories(merge, verdicts)) {
    const step = one.action === 'conflict' ? await planConflictCopy(merge, one, one.problem) : one
    if (step) steps.push(step)
  }
  return steps
}

async function judge(merge: Merge, change: Change, downloads: Downloads): Promise<Verdict> {
  const { path, before, after } = change
  const local = merge.local(path)
  const target = safePath(merge.share, path)
  const isFile =
    after.kind === 'file' && target !== undefined && (!before || before.kind === 'file')
  const candidate = isFile && {
    ...after,
    before: fileOf(before),
    part: await downloads.partOf(after.file),
    target,
  }
  const append = candidate && (await planAppend(merge, candidate))
  if (append) {
    requireChangeable(merge, local, { isAppend: true })
    return { ...change, action: 'append', append }
  }
  // An interrupted attempt may have replaced the file.
  const asides = local && merge.supersedes && readReceipt(merge.records, asideKey(merge, path))
  for (const aside of asides?.split('\n') ?? [])
    if (aside && merge.local(aside)) noteAside(merge, path, aside)
  if (await isSame(local, after)) return { ...change, action: 'keep' }
  const conflict = (problem: string): Verdict => {
    merge.refused.add(path)
    return isHarmlessAt(merge, path) && local
      ? { ...change, action: 'keep' }
      : { ...change, action: 'conflict', problem }
  }
  const supersedes = (): boolean => isFile && merge.supersedes?.(target) === true
  if (!local && before?.kind === 'file' && after.kind === 'file') {
    // A write after the deletion would not have kept the mode of the old file.
    const { mode } = after.file
    const hasOldMode =
      mode && mode === before.file.mode && mode !== (0o666 & ~(merge.record.umask ?? 0o022))
    if (hasOldMode || !supersedes()) return conflict('was deleted by another task or program')
  }
  const rewrite = candidate && (await planRewrite(merge, candidate))
  if (
    local &&
    !rewrite &&
    !(await isAsSent(local, before)) &&
    !(await hasGivenLines(change, local))
  ) {
    if (
      !before &&
      local.status.ctimeMs < (merge.record.snapshot?.epochMs ?? merge.record.submittedEpochMs)
    )
      return conflict('exists but was not sent with the job')
    const mayReplace =
      local.status.isFile() &&
      (local.status.mode & 0o200) !== 0 &&
      !isHarmlessAt(merge, path) &&
      supersedes() &&
      !(await isInUse(merge, path))
    if (mayReplace) requireChangeable(merge, local)
    return (
      (mayReplace && candidate && (await overLocalVersion(merge, change, candidate))) ||
      conflict('was also changed by another task or program')
    )
  }
  if (await isInUse(merge, path)) return conflict('is in use by another program')
  const extend =
    (candidate && (await isSame(local, before)) && (await planExtension(merge, candidate))) ||
    rewrite
  requireChangeable(merge, local, { isAppend: !!extend })
  if (extend) return { ...change, action: 'append', append: extend, isExtension: true }
  return { ...change, action: local?.status.isDirectory() ? 'defer' : 'write' }
}

/** [VALID-3] Beyond the limit on copies, only a result that `fetch` still has may be replaced. */
async function overLocalVersion(
  merge: Merge,
  change: Change,
  candidate: Candidate,
): Promise<Step | undefined> {
  const local = merge.local(change.path)!
  const aside = conflictCopyNames(change.path, merge).find((name) => {
    const other = merge.local(name)
    return other ? other.status.ino === local.status.ino : !merge.returned.has(name)
  })
  if (aside === undefined) {
    const isResult = openCommitLog(merge.context.terminal).has(local.location)
    return isResult ? { ...change, action: 'write' } : undefined
  }
  const key = asideKey(merge, change.path)
  writeReceipt(merge.records, key, `${readReceipt(merge.records, key) ?? ''}\n${aside}`)
  noteAside(merge, change.path, aside)
  const append = await planRewrite(merge, candidate, localPath(merge.share, aside))
  return append
    ? { ...change, action: 'append', append, isExtension: true }
    : { ...change, action: 'write', aside }
}

function asideKey({ record, task }: Merge, path: string) {
  return { record, task, key: JSON.stringify(['aside', path]) }
}

function noteAside({ share, remarks }: Merge, path: string, aside: string): void {
  remarks.push(
    `${localPath(share, path)} was also written by another task or program, whose version is now in ${localPath(share, aside)}`,
  )
}

/** Lines that earlier tasks appended may be in another order than in the file that was inherited. */
export async function hasGivenLines(
  { before, after }: Change,
  local: LocalEntry,
): Promise<boolean> {
  const lines = fileOf(after)?.givenLines
  const { status, location } = local
  if (!lines || !status.isFile() || status.size !== fileOf(before)?.sizeBytes) return false
  return linesDigestOf(await readFile(location, 'latin1')) === lines
}

/**
 * Redirects a result below a local file or link, unless the task has replaced that entry. A host that
 * could write through a link could replace any file at its destination.
 */
async function besideObstacle(merge: Merge, change: Change): Promise<Change | undefined> {
  const { share, local, conflicts } = merge
  const obstacle = treeParentsOf(share, change.path).find(
    (path) => local(path)?.status.isDirectory() === false,
  )
  if (obstacle === undefined) return change
  if (await isReplaceable(merge, obstacle)) return change
  const below = change.path.slice(obstacle.length)
  const beside = conflictCopyNames(obstacle, merge).find((one) => safePath(share, one + below))
  if (beside === undefined) return noteCrowded(merge, obstacle)
  const problem = local(obstacle)!.status.isSymbolicLink()
    ? 'through the symbolic link'
    : 'in place of the file'
  const text =
    `results are not written ${problem} ${localPath(share, obstacle)}; they are ` +
    `stored in ${localPath(share, beside)}/ instead`
  if (conflicts.at(-1) !== text) conflicts.push(text)
  return { path: beside + below, before: undefined, after: change.after }
}

/** Returns whether a directory of the task may take the place of this local file or link. */
export async function isReplaceable(merge: Merge, path: string): Promise<boolean> {
  return (
    !protectionAt(merge, path) &&
    (await isAsSent(merge.local(path)!, merge.sent.get(path))) &&
    !(await isInUse(merge, path))
  )
}

/**
 * Stores a new directory with a conflict whole, because its files belong together. Those without a
 * conflict also go to their own paths, as on a shared file system, unless each task would have chosen
 * another name there.
 */
async function withWholeDirectories(merge: Merge, all: readonly Verdict[]): Promise<Verdict[]> {
  const { share, sent, returned } = merge
  const copies = new Map<string, string | undefined>()
  const existing = openCopyLists()
  for (const { path } of all.filter(({ action }) => action === 'conflict')) {
    const created = treeParentsOf(share, path).filter(
      (one) => returned.has(one) && !sent.has(one) && !protectionAt(merge, dirname(one)),
    )
    const directory = created.findLast((one) => isFirstFreeName(merge, one)) ?? created.at(-1)
    if (directory === undefined || copies.has(directory)) continue
    copies.set(directory, directoryCopyOf(merge, directory, existing))
  }
  const verdicts: Verdict[] = []
  const used = new Set<string>()
  for (const one of all) {
    const directory = copies.size > 0 && treeParentsOf(share, one.path).find((at) => copies.get(at))
    if (!directory || (one.action !== 'conflict' && !isFirstFreeName(merge, directory))) {
      verdicts.push(one)
    }
    if (!directory) continue
    used.add(directory)
    const path = copies.get(directory)! + one.path.slice(directory.length)
    await tryPath(merge.unapplied, one.path, async () => {
      const step = await copyAt(merge, one, path)
      if (step) verdicts.push(step)
      else merge.unapplied.set(one.path, 'because its conflict copy was changed')
    })
  }
  for (const directory of used) {
    merge.conflicts.push(
      `${localPath(share, directory)}/ was also created by another task or program, with other ` +
        `contents; this task's version is in ${localPath(share, copies.get(directory)!)}/`,
    )
  }
  return verdicts
}

/** Recognizes `version_0`, or `run8` beside `run7`, unless the job itself states the name. */
function isFirstFreeName({ sent, record }: Merge, directory: string): boolean {
  const [, stem, digits = ''] = seriesName.exec(directory) ?? []
  if (stem === undefined || record.seriesNames?.includes(basename(directory))) return false
  const previous = String(Number(digits) - 1)
  const names = [previous, previous.padStart(digits.length, '0')]
  return Number(digits) <= 1 || names.some((one) => sent.has(stem + one))
}

/** Returns undefined if the job has reached its limit on copies of a directory that tasks share. */
function directoryCopyOf(merge: Merge, directory: string, existing: CopyLists): string | undefined {
  const names = conflictCopyNames(directory, merge)
  const own = merge.isArray ? `${names[0]}_${merge.task}` : names[0]!
  if (isFirstFreeName(merge, directory)) return own
  const others = existing(localPath(merge.share, names[0]!)).filter(
    (name) => name !== basename(own),
  )
  return others.length < names.length ? own : undefined
}

/** Lists each parent once, because thousands of its directories may have a conflict. */
function openCopyLists(): CopyLists {
  const parents = new Map<string, Map<string, string[]>>()
  return (first) => {
    const parent = dirname(first)
    if (!parents.has(parent)) {
      const names = readableEntries(parent, siblingsMax).map(({ name }) => name)
      parents.set(
        parent,
        Map.groupBy(names, (name) => name.replace(/(?<=\d)[-_]\d+$/, '')),
      )
    }
    return parents.get(parent)!.get(basename(first)) ?? []
  }
}

/** @param problem a phrase that follows the path */
export function planConflictCopy(
  merge: Merge,
  change: Change,
  problem: string,
): Promise<Step | undefined> {
  const { share } = merge
  const { path } = change
  // SQLite finds a journal by the name of its database.
  const main = databaseOf(merge, path)
  return tryPath(merge.unapplied, path, async () => {
    for (const name of merge.crowded.has(path) ? [] : conflictCopyNames(main, merge)) {
      const other = main === path ? undefined : merge.local(name)
      if (other && !(await isSame(other, merge.returned.get(main)))) continue
      const step = await copyAt(merge, change, name + path.slice(main.length))
      if (!step) continue
      merge.conflicts.push(
        `${localPath(share, path)} ${problem}; this task's version is in ${localPath(share, step.path)}`,
      )
      return step
    }
    return noteCrowded(merge, path)
  })
}

/** Returns undefined if the path has other content. */
async function copyAt(merge: Merge, change: Change, path: string): Promise<Step | undefined> {
  const { after, path: origin } = change
  const [local, own] = [merge.local(path), merge.returned.get(path)]
  const isTaken = local ? !(await isSame(local, after)) : own !== undefined
  if (isTaken || safePath(merge.share, path) === undefined) return undefined
  return { path, origin, before: undefined, after, action: local ? 'keep' : 'write' }
}

function noteCrowded({ share, job, crowded, notes, unapplied }: Merge, path: string): undefined {
  unapplied.set(path, '')
  if (crowded.has(path)) return
  crowded.add(path)
  notes.push(
    `too many tasks changed ${localPath(share, path)} to keep a copy for each; download all ` +
      `versions with 'gridnode fetch ${job}'`,
  )
}
