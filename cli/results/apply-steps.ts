// Applies the planned steps of a merge to the local directory.
//
// Invariants: an entry is in the undo log before it is replaced. An entry appears atomically,
// unless the task has changed it in place. Files appear last, in the order in which the task wrote them.

import {
  constants,
  copyFileSync,
  linkSync,
  mkdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  type Stats,
} from 'node:fs'
import { ignoring } from '../../node/system/failure.ts'
import { setFileTimeSync, setLinkTime } from '../../node/system/file-times.ts'
import {
  directoryModeOf,
  epochUsOf,
  fileModeOf,
  isNewer,
  type FileTime,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { ownUmask, resultMode, setGroup, setMode, setPermissions } from '../base/file-modes.ts'
import { isOwn } from '../submit/local-paths.ts'
import { noteResult } from '../submit/share/file-hashes.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import type { Downloads, ResultFile } from './download-results.ts'
import { isChangedInPlace, isForeign } from './foreign-files.ts'
import { inodeOf, linkTo } from './linked-results.ts'
import { isHarmlessAt, protectionAt, reasonLines, tryPath, type Merge } from './merge-state.ts'
import { movedEntries } from './moved-entries.ts'
import type { NewEntries, NewEntry } from './new-entries.ts'
import type { Step } from './plan-merge.ts'
import {
  localPath,
  parentsOf,
  partBeside,
  safePath,
  statusOf,
  treeParentsOf,
} from './result-paths.ts'
import { hasLeftItsLinks, noteSeparatedLinks, separate } from './separated-links.ts'
import {
  fileOf,
  isAsSent,
  isSame,
  isSentMode,
  requireUnchanged,
  type LocalEntry,
  type SentFile,
} from './tree-entries.ts'
import { displacedEntry } from './undo-log.ts'

interface Prepared {
  /** The downloaded file. */
  readonly part: string
  readonly nowEpochUs: number
  readonly created: NewEntry | undefined
}

/** The mode of a directory at a host that did not receive its mode. */
const defaultDirectoryMode = 0o755
const goneDirectoryText = "the task's mode was not applied, because the path is no directory here"
const foreignAttributeText =
  "the task's mode or time was not applied, because the path belongs to another user"
const withheldModeText =
  "the task's mode was not fully applied, because another task or program also changed the mode"

export async function applySteps(
  merge: Merge,
  steps: readonly Step[],
  { downloads, newEntries }: { readonly downloads: Downloads; readonly newEntries: NewEntries },
  sources: ReadonlyMap<string, LocalEntry> = new Map(),
): Promise<void> {
  if (steps.length === 0) return
  const moved = movedEntries(merge)
  const ordered = steps.toSorted(inWrittenOrder)
  const displaced = displacedBy(merge, ordered)
  merge.undo.add(displaced.map((path) => displacedEntry(merge, path)))
  const publishers: (readonly [string, () => Promise<void> | void])[] = []
  const parts = new Set<string>()
  // Results may lack file times. Equal times ensure that no file is older than its source.
  const nowEpochUs = merge.context.terminal.nowEpochMs() * 1_000
  for (const step of ordered) {
    await tryPath(merge.unapplied, step.origin ?? step.path, async () => {
      createDirectories(merge, step, moved, newEntries)
      const file = fileOf(step.after)
      let part = file && step.action !== 'keep' ? await downloads.partOf(file) : ''
      // A file of a directory that is kept whole has two destinations.
      if (part && parts.has(part)) copyFileSync(part, (part += '+'), constants.COPYFILE_FICLONE)
      parts.add(part)
      const source = sources.get(step.path)
      if (source && linkTo(source, `${part}=`)) {
        return void publishers.push([step.path, () => replace(merge, step, `${part}=`)])
      }
      const from = newEntries.movedFrom.get(step.path) ?? step.origin ?? step.path
      const original = merge.local(from)?.status ?? moved.get(step.path)
      const created = part ? newEntries.at(step.origin ?? step.path) : undefined
      if (part && original?.isFile() && !created?.isFresh) setGroup(part, original.gid)
      const publish = publisherOf(merge, step, { part, nowEpochUs, created })
      publishers.push([step.origin ?? step.path, publish])
    })
  }
  for (const [path, publish] of publishers) {
    await tryPath(merge.unapplied, path, publish)
  }
}

/**
 * Orders by change time, because `mv` and `cp -p` preserve the modification time. Files of one clock
 * tick are ordered by size, because a file that signals completion is small.
 */
function inWrittenOrder(first: Step, second: Step): number {
  const [a, b] = [fileOf(first.after), fileOf(second.after)]
  if (!a || !b) return Number(a !== undefined) - Number(b !== undefined)
  const timeOf = (file: ResultFile): number => file.changedEpochUs ?? file.modifiedEpochUs ?? 0
  return timeOf(a) - timeOf(b) || b.sizeBytes - a.sizeBytes
}

/** Returns the sent files and links that the steps change, or replace with a directory. */
function displacedBy({ share, sent, local, outputFiles }: Merge, steps: readonly Step[]): string[] {
  const paths = steps.flatMap(({ path, action }) =>
    action === 'keep' ? [] : [...treeParentsOf(share, path), path],
  )
  return [...new Set(paths)].filter((path) => {
    const entry = sent.has(path) ? local(path) : undefined
    return entry?.status.isDirectory() === false && !outputFiles.includes(entry.location)
  })
}

function createDirectories(
  merge: Merge,
  { path, origin = path, after }: Step,
  moved: ReadonlyMap<string, Stats>,
  newEntries: NewEntries,
): void {
  const { share } = merge
  const needed = (one: string): string[] => [
    ...treeParentsOf(share, one),
    ...(after.kind === 'directory' ? [one] : []),
  ]
  const [origins, usual] = [needed(origin), 0o777 & ~ownUmask()]
  mkdirSync(parentsOf(share, path)[0]!, { recursive: true })
  for (const [at, directory] of needed(path).entries()) {
    const location = localPath(share, directory)
    const status = statusOf(location)
    if (status && !status.isDirectory()) {
      requireUnchanged(location, merge.sent.has(directory) ? merge.local(directory) : undefined)
      unlinkSync(location)
    }
    const original = moved.get(directory)
    const entry = merge.returned.get(origins[at] ?? '')
    const left = entry?.kind === 'directory' ? entry.mode : undefined
    const part = partBeside(merge, location, 'directory')
    if (!status?.isDirectory()) {
      const mode = left === undefined ? left : (newEntries.at(origins[at]!)?.mode ?? left)
      // A repeated merge does not change an existing directory. One whose mode or group mkdir may
      // not set is therefore completed under a temporary name.
      const isPlain = !original && left === mode && (mode ?? usual) === usual
      if (isPlain) createDirectory(location, mode)
      else publishDirectory(createDirectory(part, mode, original), location)
    }
    if (statusOf(part)) rmdirSync(part)
  }
}

function createDirectory(path: string, mode: number | undefined, original?: Stats): string {
  mkdirSync(path, { recursive: true })
  if (original?.isDirectory()) {
    setGroup(path, original.gid)
    setMode(path, (original.mode & 0o7777) | 0o700)
  }
  if (mode !== undefined) setPermissions(path, directoryModeOf(mode))
  return path
}

/** Keeps a directory that another task has created in the meantime. */
function publishDirectory(part: string, location: string): void {
  try {
    if (!statusOf(location)?.isDirectory()) renameSync(part, location)
  } catch (error) {
    if (!statusOf(location)?.isDirectory()) throw error
  }
}

/** Prepares a step, and returns the function that makes it visible. */
function publisherOf(
  merge: Merge,
  step: Step,
  { part, nowEpochUs, created }: Prepared,
): () => Promise<void> | void {
  const { path, origin = path, after } = step
  const location = localPath(merge.share, path)
  if (after.kind !== 'file') {
    if (after.kind === 'directory') return () => undefined
    if (step.action === 'keep') return () => touchLink(location, after)
    return async () => {
      const link = partBeside(merge, location, 'link')
      rmSync(link, { force: true })
      symlinkSync(after.target, link)
      await setLinkTime(link, after.time ?? {})
      replace(merge, step, link)
    }
  }
  const [{ file }, before] = [after, fileOf(merge.sent.get(origin))]
  if (step.action === 'keep') return () => touch(location, file, before)
  const status = merge.local(origin)?.status
  // A plain run would have opened the file that exists here, and left its mode.
  const keepsMode = step.action === 'append' && !before && created?.isFresh && status?.isFile()
  const mode = keepsMode ? status!.mode & 0o777 : modeFor(file, before, status, created)
  if (step.action === 'append') return () => step.append(mode)
  setFileTimeSync(part, { modifiedEpochUs: nowEpochUs, ...file })
  setPermissions(part, mode)
  return () => {
    const written = file.chunks && statSync(part, { bigint: true })
    replace(merge, step, part)
    if (written) noteResult(merge.context.terminal, location, written, file.chunks)
  }
}

function replace({ share, local }: Merge, { path, aside }: Step, source: string): void {
  const location = localPath(share, path)
  requireUnchanged(location, local(path))
  if (aside !== undefined) keepAside(location, localPath(share, aside))
  renameSync(source, location)
}

/** A link also receives what a local program still writes to the file. */
function keepAside(location: string, aside: string): void {
  if (statusOf(aside)?.ino === statusOf(location)?.ino) return
  try {
    linkSync(location, aside)
  } catch (error) {
    // Some file systems have no hard links.
    if (statusOf(aside)) throw error
    renameSync(location, aside)
  }
}

export function noteInexactResults(merge: Merge, steps: readonly Step[]): void {
  noteRestrictedModes(merge)
  noteBrokenLinks(merge, steps)
  noteSeparatedLinks(merge)
}

/** Writing in place would change files that the job does not name. */
function noteBrokenLinks(merge: Merge, steps: readonly Step[]): void {
  const { uses, share, local } = merge
  const broken = new Map<string, string>()
  const isReplaced = (path: string): boolean => !!uses && hasDeleted(uses, localPath(share, path))
  const names = Map.groupBy(
    steps.filter(({ path }) => local(path)?.status.isFile() && local(path)!.status.nlink > 1),
    ({ path }) => inodeOf(local(path)!),
  )
  // As after `program >result; ln -f result latest`.
  const isRelinked = (path: string, { linkGroup }: ResultFile): boolean =>
    linkGroup !== undefined &&
    names.get(inodeOf(local(path)!))!.filter((one) => fileOf(one.after)?.linkGroup === linkGroup)
      .length === local(path)!.status.nlink
  for (const { path, action, before, after, aside } of steps) {
    const status = merge.local(path)?.status
    const isRewritten = action === 'write' && fileOf(before) && fileOf(after)
    if (!status || !isRewritten || aside !== undefined) continue
    // The task has replaced the file too.
    if (isReplaced(path)) continue
    if (status.isSymbolicLink()) broken.set(path, 'so the target of the symbolic link is unchanged')
    else if (status.isFile() && status.nlink > 1 && !isRelinked(path, fileOf(after)!))
      broken.set(path, 'so its other hard links are unchanged')
    else if (isChangedInPlace(merge, local(path)!) && isForeign(local(path)!))
      broken.set(path, 'so it no longer belongs to the other user')
    else if (isChangedInPlace(merge, local(path)!) && !isHarmlessAt(merge, path))
      broken.set(path, 'because it cannot be opened for writing')
  }
  merge.notes.push(...reasonLines(merge, broken).map((line) => `replaced by a new file, ${line}`))
}

/**
 * Reports the modes that cannot be applied. Returns the function that applies the times and modes of
 * the entries whose content the task has not changed.
 */
export async function planAttributes(merge: Merge): Promise<() => Promise<void>> {
  const updates = new Map<string, () => Promise<void> | void>()
  const { share, rules, sent, tree } = merge
  const withheld = new Map<string, string>()
  const noteMode = (path: string, { wanted, set }: { wanted: number; set: number }): void => {
    if (set !== wanted) withheld.set(path, withheldModeText)
  }
  // Without the record, an older time may be that of the host's cached copy.
  const isBackdatedAt = (path: string, before: FileTime, after: FileTime): boolean =>
    isNewer(before, after) && !!merge.uses?.has(localPath(share, path), 'written')
  for (const [path, after] of merge.returned) {
    const before = sent.get(path)
    if (after.kind === 'link' && before?.kind === 'link') {
      const [given = {}, left = {}] = [before.time, after.time]
      const hasNewTime = isBackdatedAt(path, given, left) || isNewer(left, given)
      if (after.target !== before.target || !hasNewTime || protectionAt(merge, path)) continue
      await tryPath(merge.unapplied, path, async () => {
        const local = merge.local(path)
        if (!local?.status.isSymbolicLink() || !(await isAsSent(local, before))) return
        if (!isOwn(local.status) && process.getuid?.() !== 0)
          withheld.set(path, foreignAttributeText)
        else updates.set(path, () => touchLink(local.location, after, given))
      })
    } else if (after.kind === 'file' && before?.kind === 'file') {
      const isRewritten = after.file.digest !== before.file.digest
      const isBackdated = isBackdatedAt(path, before.file, after.file)
      const hasNewTime = isBackdated || isNewer(after.file, before.file)
      const isTouched = hasNewTime || hasNewMode(after.file, before.file)
      const isUnlinked = !isRewritten && hasLeftItsLinks(merge, after.file)
      if (!isUnlinked && !(isRewritten ? hasNewMode(after.file, before.file) : isTouched)) continue
      if (protectionAt(merge, path)) continue
      await tryPath(merge.unapplied, path, async () => {
        const local = merge.local(path)
        if (!local?.status.isFile()) return
        const set = modeFor(after.file, before.file, local.status)
        if (hasNewMode(after.file, before.file) && before.file.mode && after.file.mode) {
          noteMode(path, { wanted: resultMode(after.file), set })
          if (isForeign(local) && (!isRewritten || isChangedInPlace(merge, local)))
            withheld.set(path, foreignAttributeText)
        }
        if (isRewritten) return
        if (hasNewTime && isForeign(local)) withheld.set(path, foreignAttributeText)
        if (isUnlinked && (await isSame(local, after)))
          updates.set(path, () => separate(merge, after.file, set))
        else if (await isSame(local, after))
          updates.set(path, () => {
            touch(local.location, after.file, before.file)
            const hasSentTime = !isNewer(
              { modifiedEpochUs: epochUsOf(local.status.mtimeMs) },
              before.file,
            )
            if (isBackdated && hasSentTime && isOwn(local.status))
              setFileTimeSync(local.location, after.file)
          })
        else updates.set(path, () => setMode(local.location, set))
      })
    } else if (after.kind === 'directory' && before?.kind === 'directory') {
      const { mode } = after
      if (mode === undefined || (before.mode ?? mode) === mode) continue
      if (mode === defaultDirectoryMode && !tree.changes) continue
      if (protectionAt(merge, path) || rules.isIgnored(localPath(share, path), true)) continue
      await tryPath(merge.unapplied, path, () => {
        const location = safePath(share, path)
        const status = location === undefined ? undefined : statusOf(location)
        if (!status?.isDirectory()) {
          withheld.set(path, goneDirectoryText)
          return
        }
        const wanted = resultMode({ mode, executable: true })
        const set = mergedMode({ sent: before.mode!, local: directoryModeOf(status.mode), wanted })
        updates.set(path, () => setPermissions(location!, set))
        noteMode(path, { wanted, set })
        if (isForeign({ location: location! })) withheld.set(path, foreignAttributeText)
      })
    }
  }
  merge.notes.push(...reasonLines(merge, withheld))
  return async () => {
    for (const [path, update] of updates) await tryPath(merge.unapplied, path, update)
  }
}

/** The owner keeps access, so that later results can be merged and earlier files restored. */
function noteRestrictedModes(merge: Merge): void {
  const { files, directoryModes = [] } = merge.tree
  const restricted = [
    ...directoryModes.filter(({ actualMode }) => actualMode !== undefined),
    ...files.filter(({ isReadDenied }) => isReadDenied),
  ].filter(({ path }) => {
    const kind = merge.returned.get(path)?.kind ?? 'link'
    return kind !== 'link' && !protectionAt(merge, path)
  })
  const text = 'the owner keeps permissions that the task removed'
  merge.notes.push(...reasonLines(merge, new Map(restricted.map(({ path }) => [path, text]))))
}

function hasNewMode(file: ResultFile, before: SentFile): boolean {
  const isKnown = file.mode !== undefined && before.mode !== undefined
  return isKnown ? file.mode !== before.mode : file.executable !== before.executable
}

/** An existing file keeps its local mode, unless the task has changed the mode. */
function modeFor(
  file: ResultFile,
  before: SentFile | undefined,
  status: Stats | undefined,
  created?: NewEntry,
): number {
  const own = created?.mode ?? resultMode(file)
  if (!status?.isFile() || (before && created?.isFresh)) return own
  const local = status.mode & 0o777
  // The task did not see this file, so neither side's restrictions are lifted.
  if (!before) return own & (local | 0o111)
  if (!hasNewMode(file, before)) return local
  if (file.mode !== undefined && before.mode !== undefined) {
    return mergedMode({ sent: before.mode, local: fileModeOf(local), wanted: own })
  }
  return file.executable ? local | ((local & 0o444) >> 2) : local & ~0o111
}

/**
 * If both sides have changed a mode, the task only removes permissions. Its `chmod +x` cannot be
 * distinguished from `chmod 755`, which would expose a file that the owner has made private.
 */
function mergedMode({ sent, local, wanted }: Record<'sent' | 'local' | 'wanted', number>): number {
  return isSentMode({ sent, local }) ? wanted : local & ~(sent & ~wanted)
}

/** Keeps a later time, unless that is the one with which the link was sent. */
async function touchLink(location: string, { time }: { time?: FileTime }, given?: FileTime) {
  const status = statusOf(location)
  if (!time || !status?.isSymbolicLink()) return
  const local = { modifiedEpochUs: epochUsOf(status.mtimeMs) }
  if (isNewer(time, local) || (given && !isNewer(local, given)))
    await setLinkTime(location, time, status.atimeMs).catch(ignoring('EPERM'))
}

/** Updates a file that already has the task's content, such as a stamp file of make(1). */
function touch(location: string, file: ResultFile, before: SentFile | undefined): void {
  const { modifiedEpochUs: time } = file
  const status = statusOf(location)
  if (!status?.isFile()) return
  const mode = modeFor(file, before, status)
  if (mode !== (status.mode & 0o777)) setMode(location, mode)
  if (time === undefined || status.mtimeMs * 1_000 >= time || !isOwn(status)) return
  if (before?.digest !== file.digest || isNewer(file, before)) setFileTimeSync(location, file)
}
