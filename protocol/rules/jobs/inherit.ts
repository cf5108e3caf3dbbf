// Merges the output files of earlier jobs into the inputs of a dependent job. Each version of a
// file has a history: if a task received one version and produced another, the latter is newer.

import { clip } from '../../base/clip.ts'
import { sha256Hex } from '../../base/crypto.ts'
import { shownId, type NumberedJob } from '../../base/decimal-id.ts'
import type { JobId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { isPlaceholder } from './data/inherited-sources.ts'
import {
  isBelowLink,
  isLinked,
  isNewer,
  type DirectoryMode,
  type ManifestLink,
} from './file-attributes.ts'
import {
  manifestOf,
  nameBytesMax,
  type Manifest,
  type ManifestFile,
  type StageRefusal,
} from './manifest.ts'
import type { OutputPattern } from './output-patterns.ts'
import { hasContent, hasSameContent, matchingPaths } from './results.ts'

/** Earlier versions of the files of a merged tree, except those that the owner submitted. */
export type Past = readonly { readonly path: string; readonly versions: readonly string[] }[]

/** The input and output files of a task. */
export interface TaskFiles {
  readonly job: JobId
  readonly number?: number | undefined
  readonly outputs: readonly OutputPattern[]
  /** The inputs as the owner submitted them (`sent`) and as the task received them (`given`). */
  readonly sent: Manifest
  readonly given: Manifest
  readonly past: Past
  readonly left: Manifest
}

export interface Inherited {
  readonly manifest: Manifest
  readonly past: Past
}

/** [INHERIT-7] A file with the lines that several tasks appended. It replaces their versions. */
export interface JoinedFile {
  readonly file: ManifestFile
  readonly versions: readonly ManifestFile[]
}

/** Merges files in the order in which their tasks finished. */
interface Inheritance {
  add(taskFiles: TaskFiles): void
  /** Applies the changes to `sent`. Returns a refusal, such as too_many, if the tree is invalid. */
  over(sent: Manifest, joined?: readonly JoinedFile[]): Outcome<Inherited, StageRefusal>
}

interface Change {
  readonly job: JobId
  readonly number?: number | undefined
  /** The new version of the file. Undefined if the file was deleted. */
  readonly file: ManifestFile | undefined
  readonly version: string
  readonly past: ReadonlySet<string>
}

type Files = ReadonlyMap<string, { readonly file: ManifestFile; readonly version: string }>

/**
 * Limits on the versions per file and on total characters, so that the history fits in one record.
 */
const versionsMax = 32
const pastCharactersMax = 128 * 1024
const absent = ''
/**
 * Maximum conflict copies per file and job: all 100,000 tasks of an array may write `result.csv`.
 */
const conflictCopiesMax = 16
/** Copy-back may extend the name of a conflict copy, as with `-journal`. */
const spareNameBytes = 12
const streams: ReadonlySet<string> = new Set(['stdout', 'stderr'])

export function openInheritance(): Inheritance {
  const changes = new Map<string, Change>()
  const conflicts: { readonly path: string; readonly change: Change }[] = []
  const created = new Set<string>()
  const removed = new Set<string>()
  const erased = new Set<string>()
  const listed = new Map<Manifest, Files>()
  const links: LinkChanges = new Map()
  // Cached, because all tasks of a job have the same inputs.
  const filesOf = (manifest: Manifest): Files => {
    const known = listed.get(manifest) ?? listFiles(manifest)
    listed.set(manifest, known)
    return known
  }
  const add = (path: string, change: Change): void => {
    const known = changes.get(path)
    const newer = known && newerOf(known, change)
    if (!known || newer) changes.set(path, newer ?? change)
    // [INHERIT-2] A deletion is ignored if another task has changed the file.
    else if (!known.file) changes.set(path, change)
    else if (change.file) conflicts.push({ path, change })
  }
  const modes: ModeChanges = new Map()
  const touched = new Map<string, ManifestFile>()
  // A stamp file of make(1) changes only its time, and chmod(1) only the mode.
  const noteTouched = (file: ManifestFile | undefined, given: Files, sent: Files): void => {
    if (!file) return
    const differsFrom = (files: Files): boolean => {
      const before = files.get(file.path)?.file
      return isNewer(file, before) || (!!file.mode && file.mode !== before?.mode)
    }
    // The change of an earlier job passes along the chain, unless a later task has made its own.
    if (differsFrom(given) || (differsFrom(sent) && !touched.has(file.path)))
      touched.set(file.path, file)
  }
  return {
    add(taskFiles) {
      const { job, number, left } = taskFiles
      const [sent, given] = [filesOf(taskFiles.sent), filesOf(taskFiles.given)]
      const past = new Map(taskFiles.past.map(({ path, versions }) => [path, versions]))
      const note = (path: string, file: ManifestFile | undefined): void => {
        if (file && !hasContent(file)) return
        const version = versionOf(file)
        const before = given.get(path)?.version ?? absent
        const first = sent.get(path)?.version ?? absent
        const older = past.get(path)
        if (version === before && version === first && !older) return noteTouched(file, given, sent)
        const all = new Set([...(older ?? []), first, before])
        all.delete(version)
        add(path, { job, number, file, version, past: all })
      }
      const kept = new Set<string>()
      for (const file of left.files) {
        if (streams.has(file.path)) continue
        kept.add(file.path)
        note(file.path, file)
      }
      const missing = taskFiles.given.files
        .map(({ path }) => path)
        .filter((path) => !kept.has(path) && !streams.has(path))
      const gone = removalTest(taskFiles)
      // A task has only a link to an inherited source, and that link is never collected.
      const deleted = new Set(gone(missing).filter((path) => !isPlaceholder(given.get(path)!.file)))
      for (const path of missing) note(path, deleted.has(path) ? undefined : given.get(path)!.file)
      if (taskFiles.sent !== taskFiles.given) {
        for (const path of sent.keys()) {
          if (!given.has(path) && !kept.has(path)) note(path, undefined)
        }
      }
      noteDirectories(taskFiles, gone, { created, removed })
      for (const path of left.changes?.complete ? left.changes.deleted : []) erased.add(path)
      noteLinks(taskFiles, gone, links)
      noteModes(taskFiles, modes)
    },
    over(sent, joined = []) {
      const resolved = new Map(changes)
      for (const { file, versions } of joined) {
        const known = changes.get(file.path)
        if (!known) continue
        // The history is cut at its start, and a later merge compares with the first version.
        const past = new Set([...known.past, ...versions.toReversed().map(versionOf)])
        past.delete(versionOf(file))
        resolved.set(file.path, { ...known, file, version: versionOf(file), past })
      }
      const isJoined = new Set(joined.map(({ file }) => file.path))
      const allModes = new Map(sent.directoryModes?.map((one) => [one.path, one]))
      for (const [path, { mode }] of modes) allModes.set(path, mode)
      const directories = new Set([...sent.directories].filter((path) => !removed.has(path)))
      for (const path of created) directories.add(path)
      // Several tasks together may have emptied a directory that none has seen empty.
      for (const path of erased) {
        const parent = parentDirectories(path)[0]
        if (parent === undefined || erased.has(parent) || removed.has(parent)) continue
        if (!isLinked(parent, links)) directories.add(parent)
      }
      const files = sent.files.map((file) => {
        const later = touched.get(file.path)
        return later && hasSameContent(later, file) && !isNewer(file, later) ? later : file
      })
      return applyChanges(
        {
          ...sent,
          files,
          links: changedLinks(sent, links),
          directoryModes: [...allModes.values()],
        },
        {
          changes: resolved,
          beside: conflicts.filter(({ path }) => !isJoined.has(path)),
          directories,
        },
      )
    },
  }
}

/** Selects, from inputs that a task's results lack, those that the task deleted or replaced. */
type RemovalTest = (absent: readonly string[]) => readonly string[]

/** [INHERIT-1] An input that matches no output pattern was merely not collected. */
function removalTest({ outputs, given, left }: TaskFiles): RemovalTest {
  const { changes } = left
  if (!changes) return (absent) => matchingPaths(outputs, absent)
  const links = new Set(given.links?.map(({ path }) => path))
  const directories = directoriesOf(left)
  // The copy of a replaced link would remain as a file that no job has created.
  if (!changes.complete)
    return (absent) => absent.filter((path) => links.has(path) && directories.has(path))
  const deleted = new Set(changes.deleted)
  const leaves = new Set([...left.files, ...(left.links ?? [])].map(({ path }) => path))
  return (absent) => {
    // The copies below a link follow its target, so the host does not list them.
    const listed = absent.filter((path) => deleted.has(path) || isLinked(path, links))
    const replaced = absent.filter(
      (path) => !isLinked(path, links) && (isLinked(path, leaves) || directories.has(path)),
    )
    return [...matchingPaths(outputs, listed), ...replaced]
  }
}

/** Returns all directories of a tree, including those that are not empty. */
function directoriesOf({ files, directories, links = [] }: Manifest): Set<string> {
  const paths = [...directories, ...[...files, ...links].map(({ path }) => path)]
  return new Set([...directories, ...paths.flatMap(parentDirectories)])
}

function listFiles({ files }: Manifest): Files {
  return new Map(files.map((file) => [file.path, { file, version: versionOf(file) }]))
}

/** Returns a short fingerprint of a file's content and mode. */
function versionOf(file: ManifestFile | undefined): string {
  if (!file) return absent
  if (!hasContent(file)) return privateVersionOf(file)
  const { chunks, executable } = file
  const content = chunks.length === 1 ? chunks[0]! : sha256Hex(chunks.join(','))
  return `${executable}${content.slice(0, 32)}`
}

/** Only its size and time identify a file that is private in one of two jobs. */
function privateVersionOf({ sizeBytes, withheldBytes, modifiedEpochUs }: ManifestFile): string {
  return `p${withheldBytes ?? sizeBytes}-${modifiedEpochUs}`
}

/** Returns whether a change follows the submitted file, although the content of one is unknown. */
function followsPrivate({ file, past }: Change, sent: ManifestFile): boolean {
  return past.has(privateVersionOf(sent)) || (!hasContent(sent) && !!file && !isNewer(sent, file))
}

/** Returns the newer of two changes with their merged history, or undefined if they conflict. */
function newerOf(first: Change, second: Change): Change | undefined {
  const newer =
    second.past.has(first.version) || second.version === first.version
      ? second
      : first.past.has(second.version)
        ? first
        : undefined
  if (!newer) return undefined
  const past = new Set([...first.past, ...second.past])
  past.delete(newer.version)
  return { ...newer, past }
}

type ModeChanges = Map<string, { readonly mode: DirectoryMode; readonly rank: number }>

/** A mode that a task has set overrides an inherited one, and that overrides a submitted one. */
function noteModes({ sent, given, left }: TaskFiles, changes: ModeChanges): void {
  const [original, before] = [sent, given].map(
    ({ directoryModes }) => new Map(directoryModes?.map(({ path, mode }) => [path, mode])),
  )
  for (const mode of left.directoryModes ?? []) {
    const { path } = mode
    const rank = before!.get(path) !== mode.mode ? 2 : original!.get(path) !== mode.mode ? 1 : 0
    if (rank >= (changes.get(path)?.rank ?? 0)) changes.set(path, { mode, rank })
  }
}

/** Each link that a task created or changed; undefined if it was removed. */
type LinkChanges = Map<string, ManifestLink | undefined>

/** Records link changes. If two tasks change a link, the one that finished later wins. */
function noteLinks(
  { sent, given, left, outputs }: TaskFiles,
  gone: RemovalTest,
  changes: LinkChanges,
): void {
  const [original, before, kept] = [linksOf(sent), linksOf(given), linksOf(left)]
  if (original.size + before.size + kept.size === 0) return
  const absentNow = [...before.keys()].filter((path) => !kept.has(path))
  const present = new Set([...left.files.map(({ path }) => path), ...directoriesOf(left)])
  const replaced = matchingPaths(
    outputs,
    absentNow.filter((path) => present.has(path)),
  )
  const removed = new Set([...gone(absentNow), ...replaced])
  if (left.changes?.complete === false) {
    // A link would hide the input that it has replaced.
    const inputs = [...given.files.map(({ path }) => path), ...directoriesOf(given)]
    for (const path of inputs) if (!isLinked(path, before)) kept.delete(path)
  }
  for (const [path, link] of before) if (!kept.has(path) && !removed.has(path)) kept.set(path, link)
  for (const path of [...removed, ...original.keys()])
    if (!kept.has(path)) changes.set(path, undefined)
  for (const [path, link] of kept) {
    const first = original.get(path)
    if (first?.target !== link.target || isNewer(link, first)) changes.set(path, link)
  }
}

function linksOf({ links = [] }: Manifest): Map<string, ManifestLink> {
  return new Map(links.map(({ actualTarget: _, ...link }) => [link.path, link]))
}

function changedLinks(sent: Manifest, changes: LinkChanges): readonly ManifestLink[] {
  return [...new Map([...linksOf(sent), ...changes]).values()].flatMap((link) => link ?? [])
}

/** Records created and removed directories. Manifests list only empty directories. */
function noteDirectories(
  { sent, given, left }: TaskFiles,
  gone: RemovalTest,
  { created, removed }: { created: Set<string>; removed: Set<string> },
): void {
  if ([sent, given, left].every(({ directories }) => directories.length === 0)) return
  const remaining = directoriesOf(left)
  const deleted = new Set(gone(given.directories.filter((path) => !remaining.has(path))))
  const after = new Set([
    ...left.directories,
    ...given.directories.filter((path) => !deleted.has(path)),
  ])
  // The comparison with the submitted tree passes on the changes of earlier jobs.
  const original = new Set(sent.directories)
  for (const path of after) if (!original.has(path)) created.add(path)
  for (const path of deleted) created.delete(path)
  for (const path of [...original, ...deleted]) if (!after.has(path)) removed.add(path)
}

/**
 * Returns the names for conflict copies of a file from `job`, in order of use [INHERIT-2]. A name
 * that would be too long is truncated, and ends with a hash that keeps it distinct.
 */
export function conflictCopyNames(path: string, job: NumberedJob): string[] {
  const suffix = `.gridnode-${shownId(job)}`
  const directory = path.slice(0, path.lastIndexOf('/') + 1)
  const name = path.slice(directory.length)
  const bytesMax =
    Math.min(nameBytesMax, limits.pathBytes - Buffer.byteLength(directory)) -
    `${suffix}-${conflictCopiesMax}`.length -
    spareNameBytes
  const mark = `~${sha256Hex(name).slice(0, 8)}`
  const fits = Buffer.byteLength(name) <= bytesMax
  if (!fits && bytesMax < mark.length) return conflictCopyNames(path.replaceAll('/', '_'), job)
  const first = directory + (fits ? name : clip(name, bytesMax - mark.length) + mark) + suffix
  return Array.from({ length: conflictCopiesMax }, (_, at) =>
    at === 0 ? first : `${first}-${at + 1}`,
  )
}

function applyChanges(
  sent: Manifest,
  {
    changes,
    beside: conflicts,
    directories,
  }: {
    readonly changes: ReadonlyMap<string, Change>
    readonly beside: readonly { readonly path: string; readonly change: Change }[]
    readonly directories: ReadonlySet<string>
  },
): Outcome<Inherited, StageRefusal> {
  const files = new Map(sent.files.map((file) => [file.path, file]))
  const late: { readonly path: string; readonly change: Change }[] = []
  const past: { path: string; versions: string[] }[] = []
  let characters = 0
  const written: { readonly path: string; readonly file: ManifestFile }[] = []
  for (const [path, change] of changes) {
    const own = files.get(path)
    const now = versionOf(own)
    // A file that was not submitted cannot conflict.
    const isKnown =
      !own || now === change.version || change.past.has(now) || followsPrivate(change, own)
    if (!isKnown && change.file) late.push({ path, change })
    if (!isKnown) continue
    if (now !== change.version && change.file) written.push({ path, file: change.file })
    if (now !== change.version) files.delete(path)
    const versions = [...change.past].filter((one) => one !== absent && one !== now)
    if (versions.length === 0 || characters > pastCharactersMax) continue
    characters += path.length + versions.length * 36
    past.push({ path, versions: versions.slice(-versionsMax) })
  }
  const nonEmpty = new Set<string>()
  const markParents = (path: string): void => {
    for (const above of parentDirectories(path)) nonEmpty.add(above)
  }
  for (const path of files.keys()) markParents(path)
  const put = (file: ManifestFile): void => {
    files.set(file.path, file)
    markParents(file.path)
  }
  const isFree = (path: string): boolean =>
    !nonEmpty.has(path) && !parentDirectories(path).some((above) => files.has(above))
  for (const { path, file } of written) {
    if (isFree(path)) put(file)
    else late.push({ path, change: changes.get(path)! })
  }
  // [INHERIT-3] `late` has the first version of each file, `conflicts` the subsequent ones.
  const exhausted = new Set<string>()
  for (const { path, change } of [...late, ...conflicts]) {
    const both = `${change.job} ${path}`
    if (exhausted.has(both)) continue
    const flat = conflictCopyNames(path.replaceAll('/', '_'), change)
    const freeName = conflictCopyNames(path, change)
      .map((name, at) => (isFree(name) ? name : flat[at]!))
      .find((name) => [absent, change.version].includes(versionOf(files.get(name))))
    if (freeName === undefined) exhausted.add(both)
    else put({ ...change.file!, path: freeName })
  }
  const empty = [...directories].filter((path) => isFree(path) && !files.has(path))
  const above = new Set(empty.flatMap(parentDirectories))
  const deepest = empty.filter((path) => !above.has(path))
  const manifest = manifestOf({
    // No host can create a link whose directory has lost its path to a file.
    links: sent.links?.filter(({ path }) => !isBelowLink(path, files)) ?? [],
    directoryModes: sent.directoryModes ?? [],
    files: [...files.values()],
    directories: deepest,
  })
  return manifest.ok ? ok({ manifest: manifest.value, past }) : manifest
}

function parentDirectories(path: string): string[] {
  const found: string[] = []
  for (let at = path.lastIndexOf('/'); at > 0; at = path.lastIndexOf('/', at - 1)) {
    found.push(path.slice(0, at))
  }
  return found
}
