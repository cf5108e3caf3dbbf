// Stores the times, modes, symbolic links and change set of a tree. Signed statements fix the format of
// a manifest, so these attributes are an extra file in the tree, which a reader removes from it.
//
// Invariant: attributes apply only to the exact list of files for which they were written.

import { sha256Hex } from '../../base/crypto.ts'
import { decode, encode } from '../../base/encoding.ts'
import { compareBytes } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  hash,
  integer,
  list,
  literal,
  openRecord,
  optional,
  shaped,
  text,
} from '../../base/shape.ts'

export interface ManifestLink {
  readonly path: string
  /** The content of the link, as readlink(2) returns it. */
  readonly target: string
  /** The absolute target that a task wrote, if the host has made `target` relative. */
  readonly actualTarget?: string
  readonly modifiedEpochUs?: number
  readonly modifiedExtraNs?: number
}

/** A modification time, if it is known. */
export interface FileTime {
  readonly modifiedEpochUs?: number | undefined
  /** The nanoseconds past that microsecond. Absent for 0. */
  readonly modifiedExtraNs?: number | undefined
}

export interface DirectoryMode {
  readonly path: string
  /** A mode with which the owner can fill the directory: see `directoryModeOf`. */
  readonly mode: number
  /** The mode that a task left, if it restricts the owner. */
  readonly actualMode?: number
  readonly isSetgid?: true
  readonly modifiedEpochUs?: number
  readonly modifiedExtraNs?: number
}

/** [STAGE-11] What a host has verified about the results of a task. */
export interface ChangeSet {
  /** Every write of the task is in the tree, and nothing but the task changed its directory. */
  readonly complete: boolean
  /** The input files, links and directories at whose paths nothing exists anymore. */
  readonly deleted: readonly string[]
}

/** An attribute is absent if it is unknown. */
export interface FileAttributes {
  readonly modifiedEpochUs?: number
  readonly modifiedExtraNs?: number
  /** The status change time of a result, which `mv` and `cp -p` do not preserve. */
  readonly changedEpochUs?: number
  /** See `fileModeOf`. */
  readonly mode?: number
  /** The task has removed the owner's read permission, which `mode` includes. */
  readonly isReadDenied?: true
  /** [HOST-10] The results with the same number are hard links of one file. */
  readonly linkGroup?: number
  /** [SUPPLY-1] A host gets this input only when a task uses it. Files of one owner have the same number. */
  readonly offeredBy?: number
  /** [SUPPLY-1] The size of a private input, whose entry is empty because no host gets its content. */
  readonly withheldBytes?: number
}

interface TimedFile extends FileAttributes {
  readonly path: string
  readonly chunks: readonly string[]
}

interface Attributes {
  readonly files: readonly FileAttributes[]
  readonly links: readonly ManifestLink[]
  readonly directoryModes: readonly DirectoryMode[]
  readonly changes?: ChangeSet
}

/** [STAGE-9] */
export const attributesName = '.gridnode-attributes'
export const linksMax = 10_000
export const directoryModesMax = 50_000
export const attributesBytesMax = 32 * 1024 * 1024

const deletedMax = 2 * limits.filesPerManifest
const deletedBytesMax = attributesBytesMax / 2
const attributesKind = 'gridnode/v1/attributes'
/** Spacing between adjusted times, which preserves their order. */
const stepUs = 1_000

const timesShape = list(integer({ min: 0, max: Number.MAX_SAFE_INTEGER }), {
  max: limits.filesPerManifest,
})
const extraNsShape = integer({ min: 0, max: 999 })
const modeShape = integer({ min: 0, max: 0o777 })

export const attributesShape = openRecord({
  /** Like `modified_us`, for the time of the last status change. It orders the results of a task. */
  changed_us: optional(timesShape),
  /** The change set of a task's results [STAGE-11]. */
  changes: optional(
    openRecord({
      /** 1 if every write of the task is in the tree. */
      complete: integer({ min: 0, max: 1 }),
      /** The inputs that no longer exist. */
      deleted: list(text({ bytesMax: limits.pathBytes }), { max: deletedMax }),
    }),
  ),
  /** The permission bits and times of directories, in the order of their paths. */
  directory_modes: optional(
    list(
      openRecord({
        extra_ns: optional(extraNsShape),
        mode: modeShape,
        modified_us: optional(integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
        path: text({ bytesMax: limits.pathBytes }),
        setgid: optional(integer({ min: 1, max: 1 })),
      }),
      {
        max: directoryModesMax,
      },
    ),
  ),
  /** For each other file in order: the nanoseconds past its `modified_us`. */
  extra_ns: optional(list(extraNsShape, { max: limits.filesPerManifest })),
  /** SHA-256 over all other files: path, a zero byte, chunks joined by commas, a newline. */
  files: hash(),
  kind: literal(attributesKind),
  /** For each other file in order: a number that its hard links share, or 0 if it has none. */
  link_groups: optional(timesShape),
  /** Symbolic links. Files at or below a link's path are copies for sites that ignore links. */
  links: list(
    openRecord({
      /** The absolute target that the task wrote, if `target` is its relative form. */
      actual_target: optional(text({ bytesMax: limits.pathBytes, pattern: /^\/[^\u0000]*$/ })),
      extra_ns: optional(extraNsShape),
      modified_us: optional(integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
      path: text({ bytesMax: limits.pathBytes }),
      target: text({ bytesMax: limits.pathBytes, pattern: /^[^\u0000]+$/ }),
    }),
    { max: linksMax },
  ),
  /** For each other file in order: its permission bits, or 0 if they are unknown. */
  modes: optional(list(modeShape, { max: limits.filesPerManifest })),
  /** For each other file in order: microseconds since 1970, or 0 if the time is unknown. */
  modified_us: timesShape,
  /** For each other file in order: a number for its owner if it is sent only on use [SUPPLY-1], or 0. */
  offered_by: optional(timesShape),
  /** The indexes of the files that the task made unreadable for their owner. */
  read_denied: optional(
    list(integer({ min: 0, max: limits.filesPerManifest }), { max: limits.filesPerManifest }),
  ),
  /** For each other file in order: its real size if it is private and therefore listed as empty, or 0. */
  withheld_bytes: optional(timesShape),
})

/** Sorts the deleted paths. A list that exceeds the limits is truncated, and so incomplete. */
export function changeSetOf({ complete, deleted }: ChangeSet): ChangeSet {
  const encoder = new TextEncoder()
  let bytes = 0
  const listed = deleted
    .toSorted(compareBytes)
    .slice(0, deletedMax)
    .filter((path) => (bytes += encoder.encode(path).length) <= deletedBytesMax)
  return { complete: complete && listed.length === deleted.length, deleted: listed }
}

/** Encodes the attributes file. Returns undefined if there is nothing to store. */
export function encodeAttributes(
  files: readonly TimedFile[],
  links: readonly ManifestLink[],
  directoryModes: readonly DirectoryMode[] = [],
  changes?: ChangeSet,
): Uint8Array | undefined {
  const column = (name: Exclude<keyof FileAttributes, 'isReadDenied'>): number[] | undefined =>
    files.some((file) => file[name]) ? files.map((file) => file[name] ?? 0) : undefined
  const [modified, changed, modes] = [
    column('modifiedEpochUs'),
    column('changedEpochUs'),
    column('mode'),
  ]
  const [offered, withheld] = [column('offeredBy'), column('withheldBytes')]
  const hasColumn = [modified, modes, offered, withheld].some(Boolean)
  if (links.length + directoryModes.length === 0 && !hasColumn && !changes) return undefined
  const groups = column('linkGroup')
  const extraNs = column('modifiedExtraNs')
  const denied = files.flatMap((file, at) => (file.isReadDenied ? at : []))
  return new TextEncoder().encode(
    encode({
      ...(changed && { changed_us: changed }),
      ...(changes && { changes: { complete: Number(changes.complete), deleted: changes.deleted } }),
      ...(directoryModes.length > 0 && {
        directory_modes: directoryModes.map(
          ({ path, mode, actualMode = mode, modifiedEpochUs, modifiedExtraNs, isSetgid }) => ({
            ...(modifiedExtraNs && { extra_ns: modifiedExtraNs }),
            mode: actualMode,
            ...(modifiedEpochUs && { modified_us: modifiedEpochUs }),
            path,
            ...(isSetgid && { setgid: 1 }),
          }),
        ),
      }),
      ...(extraNs && { extra_ns: extraNs }),
      files: hashOfFiles(files),
      kind: attributesKind,
      ...(groups && { link_groups: groups }),
      links: links.map(({ path, target, actualTarget, modifiedEpochUs, modifiedExtraNs }) => ({
        ...(actualTarget && { actual_target: actualTarget }),
        ...(modifiedExtraNs && { extra_ns: modifiedExtraNs }),
        ...(modifiedEpochUs && { modified_us: modifiedEpochUs }),
        path,
        target,
      })),
      ...(modes && { modes }),
      modified_us: modified ?? files.map(() => 0),
      ...(offered && { offered_by: offered }),
      ...(denied.length > 0 && { read_denied: denied }),
      ...(withheld && { withheld_bytes: withheld }),
    }),
  )
}

/** Returns undefined if the content is malformed or was written for other files. */
export function decodeAttributes(
  bytes: Uint8Array,
  files: readonly TimedFile[],
): Attributes | undefined {
  const value = decode(new TextDecoder().decode(bytes), { bytesMax: attributesBytesMax })
  const read = value.ok ? shaped(attributesShape, value.value) : value
  if (!read.ok || read.value.files !== hashOfFiles(files)) return undefined
  const { modified_us: times, changed_us: changed, modes, links, changes } = read.value
  const { extra_ns: extraNs, offered_by: offered, withheld_bytes: withheld } = read.value
  const columns = [times, changed, modes, extraNs, offered, withheld]
  if (columns.some((one) => one && one.length !== files.length)) return undefined
  const [denied, groups] = [new Set(read.value.read_denied), read.value.link_groups]
  return {
    files: times.map((time, at) => ({
      ...knownTimeOf({ modifiedEpochUs: time, modifiedExtraNs: extraNs?.[at] }),
      ...(changed?.[at] ? { changedEpochUs: changed[at] } : {}),
      ...(modes?.[at] ? { mode: fileModeOf(modes[at]) } : {}),
      ...(groups?.[at] ? { linkGroup: groups[at] } : {}),
      ...(denied.has(at) && { isReadDenied: true }),
      ...(offered?.[at] ? { offeredBy: offered[at] } : {}),
      ...(withheld?.[at] ? { withheldBytes: withheld[at] } : {}),
    })),
    links: links.map(({ path, target, actual_target: actualTarget, ...time }) => ({
      path,
      target,
      ...knownTimeOf({ modifiedEpochUs: time.modified_us, modifiedExtraNs: time.extra_ns }),
      ...(actualTarget && { actualTarget }),
    })),
    ...(changes && { changes: { complete: changes.complete === 1, deleted: changes.deleted } }),
    directoryModes: (read.value.directory_modes ?? []).map((one) => ({
      ...directoryModeAt(one.path, one.mode),
      ...(one.setgid && { isSetgid: true }),
      ...knownTimeOf({ modifiedEpochUs: one.modified_us, modifiedExtraNs: one.extra_ns }),
    })),
  }
}

/**
 * Returns the bits of `st_mode` that are transferred: no setuid, setgid or sticky bit. The owner can
 * always read the file, because it must be hashed at the other site.
 */
export function fileModeOf(mode: number): number {
  return (mode & 0o777) | 0o400
}

/** [SUPPLY-1] Returns whether a task starts without the content of an input. */
export function isStub({ offeredBy, withheldBytes }: FileAttributes): boolean {
  return offeredBy !== undefined || withheldBytes !== undefined
}

export function resultModeOf(statMode: number): Pick<FileAttributes, 'mode' | 'isReadDenied'> {
  return { mode: fileModeOf(statMode), ...((statMode & 0o400) === 0 && { isReadDenied: true }) }
}

/** Returns the mode with which a file of a tree is created. */
export function modeOf(file: { readonly executable: number; readonly mode?: number }): number {
  return file.mode ?? (file.executable === 1 ? 0o755 : 0o644)
}

/** Like `fileModeOf`. The owner keeps full access, so that results can be written and removed. */
export function directoryModeOf(mode: number): number {
  return (mode & 0o777) | 0o700
}

export const setgidBit = 0o2000

/** Returns the bits of `st_mode` in which the copy of an input at a host differs from it. */
export function lostBitsOf(statMode: number): number {
  const [mode, isDirectory] = [statMode & 0o7777, (statMode & 0o170000) === 0o40000]
  return isDirectory ? (mode & ~setgidBit) ^ directoryModeOf(mode) : mode & 0o7000
}

export function stagedModeOf({ mode, isSetgid }: DirectoryMode): number {
  return isSetgid ? mode | setgidBit : mode
}

export function directoryModeAt(path: string, statMode: number): DirectoryMode {
  const [mode, actualMode] = [directoryModeOf(statMode), statMode & 0o777]
  return { path, mode, ...(actualMode !== mode && { actualMode }) }
}

/** @param topMode that of the task's directory. If it has the setgid bit, all others inherit it. */
export function resultDirectoryAt(
  path: string,
  stats: { readonly mode: bigint; readonly mtimeNs: bigint },
  topMode: number,
): DirectoryMode {
  const mode = Number(stats.mode)
  const isSetgid = (mode & ~topMode & setgidBit) !== 0
  return { ...directoryModeAt(path, mode), ...fileTimeOf(stats), ...(isSetgid && { isSetgid }) }
}

function hashOfFiles(files: readonly TimedFile[]): string {
  return sha256Hex(files.map(({ path, chunks }) => `${path}\0${chunks.join(',')}\n`).join(''))
}

/** Converts the `mtimeMs` of a file. Times before 1970 count as the earliest known time. */
export function epochUsOf(modifiedEpochMs: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(1, Math.round(modifiedEpochMs * 1_000)))
}

type KnownTime = Pick<FileAttributes, 'modifiedEpochUs' | 'modifiedExtraNs'>

/** Like `epochUsOf`, but exact. */
export function fileTimeOf({ mtimeNs }: { readonly mtimeNs: bigint }): KnownTime {
  const modifiedEpochUs = Math.min(Number.MAX_SAFE_INTEGER, Number(mtimeNs / 1_000n))
  if (modifiedEpochUs < 1) return { modifiedEpochUs: 1 }
  return knownTimeOf({ modifiedEpochUs, modifiedExtraNs: Number(mtimeNs % 1_000n) })
}

/** Returns the keys of an entry's time that have a value. */
export function knownTimeOf({ modifiedEpochUs, modifiedExtraNs }: FileTime): KnownTime {
  return modifiedEpochUs ? { modifiedEpochUs, ...(modifiedExtraNs && { modifiedExtraNs }) } : {}
}

/** Returns false if either time is unknown. Ignores differences that are rounding errors. */
export function isNewer(
  file: { readonly modifiedEpochUs?: number | undefined },
  other: { readonly modifiedEpochUs?: number | undefined } | undefined,
): boolean {
  return (file.modifiedEpochUs ?? 0) >= (other?.modifiedEpochUs ?? Infinity) + stepUs / 2
}

/**
 * Clamps times to `latestEpochUs`, preserving their order. Site clocks differ, and make(1)
 * mishandles files with future timestamps.
 */
export function withTimesUpTo<File extends { readonly modifiedEpochUs?: number }>(
  files: readonly File[],
  latestEpochUs: number,
): readonly File[] {
  if (files.every(({ modifiedEpochUs = 0 }) => modifiedEpochUs <= latestEpochUs)) return files
  const times = new Set(files.flatMap(({ modifiedEpochUs }) => modifiedEpochUs ?? []))
  const moved = new Map<number | undefined, number>()
  let limit = latestEpochUs
  for (const time of [...times].toSorted((a, b) => b - a)) {
    if (time <= limit) break
    moved.set(time, limit)
    limit -= stepUs
  }
  return files.map((file) => {
    const modifiedEpochUs = moved.get(file.modifiedEpochUs)
    return modifiedEpochUs === undefined ? file : { ...file, modifiedEpochUs }
  })
}

/** Checks whether `path` is one of the links or is below one. */
export function isLinked(path: string, links: { has(path: string): boolean }): boolean {
  return links.has(path) || isBelowLink(path, links)
}

export function isBelowLink(path: string, links: { has(path: string): boolean }): boolean {
  for (let at = path.indexOf('/', 1); at > 0; at = path.indexOf('/', at + 1)) {
    if (links.has(path.slice(0, at))) return true
  }
  return false
}

/**
 * Resolves a relative link lexically to a path in the tree; '' is the root. Returns undefined if
 * the link is absolute or leaves the tree.
 */
export function linkDestination({ path, target }: ManifestLink): string | undefined {
  if (target.startsWith('/')) return undefined
  const names = path.split('/').slice(0, -1)
  let hasDescended = false
  for (const name of target.split('/')) {
    if (name === '' || name === '.') continue
    if (name !== '..') {
      names.push(name)
      hasDescended = true
      // After a name that may itself be a link, '..' can lead anywhere.
    } else if (hasDescended || names.pop() === undefined) return undefined
  }
  return names.join('/')
}

/** Like `linkDestination`, for a link at an absolute path. Returns an absolute target unchanged. */
export function absoluteDestination({ path, target }: ManifestLink): string | undefined {
  if (target.startsWith('/')) return target
  const destination = linkDestination({ path: path.slice(1), target })
  return destination === undefined ? undefined : `/${destination}`
}
