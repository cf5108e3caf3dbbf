// Walks a part of a share, and selects the files that each task gets a copy of. Other programs may
// modify the directory concurrently, so a file that disappears is skipped.
//
// Invariants: the cost of a walk is bounded by its limits, whatever the size of the directory.
// Links are preserved; a gateway site has none, so targets inside the part are also selected as copies.
// Every omitted path is listed, unless the user's pattern files exclude it.

import { lstatSync, opendirSync, statSync, type BigIntStats, type Dirent } from 'node:fs'
import { basename, dirname } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { isLinked, linksMax } from '../../../protocol/rules/jobs/file-attributes.ts'
import { pathErrorOf, pathErrorTexts, reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { readLink, type FoundLink } from '../links.ts'
import { attempt, resolveLinks } from '../local-paths.ts'
import { isMissingFile } from './file-hashes.ts'
import type { PathRules } from './path-rules.ts'
import { credentialReason } from './private-paths.ts'
import { withStepRecords } from './step-records.ts'

/**
 * A file or directory, by its real path. Of a directory, tasks get everything (`whole`), its
 * smallest entries and the outline of the others (`small`), or nothing (`empty`).
 */
export interface Part {
  readonly path: string
  readonly extent: 'whole' | 'small' | 'empty'
  /** The job stays at its home because of this file, so it is copied whatever it contains. */
  readonly isKeptAtHome?: boolean
  /** [MISS-5] The job names only a program in this directory, so a host cannot ask for more. */
  readonly isUnnamed?: boolean
  /** See step-records.ts. */
  readonly recordsDirectory?: string
}

/** A path that is not sent, and the reason. */
export interface OmittedPath {
  readonly path: string
  readonly why: string
}

/** All keys are absolute paths. */
export interface Selection {
  readonly files: Map<string, BigIntStats>
  readonly directories: Set<string>
  readonly links: Map<string, FoundLink>
  readonly omitted: OmittedPath[]
  /** Entries that are too large for a `small` part. */
  readonly withheld: string[]
  bytes: number
  /** The part of `bytes` that does not count toward `bytesMax`. */
  namedBytes: number
}

export interface Selector {
  readonly rules: PathRules
  /** Mount points, which are not entered. */
  readonly covered: ReadonlySet<string>
  readonly bytesMax: number
  /** [SPACE-3] The files at and below these paths count toward `namedBytesMax` instead. */
  readonly named?: ReadonlySet<string>
  readonly namedBytesMax?: number | undefined
  /** The files of all parts so far. */
  readonly selection: Selection
}

interface Walk extends Selector {
  /** The links into this directory are copied. */
  readonly root: string
  readonly found: Selection
  readonly room: { bytes: number; entries: number }
  /** Whether `.gridnoderesults` applies. It does not within a directory that the job names. */
  readonly skipsResults: boolean
}

/** Name prefix of the temporary files that are written during copy-back. */
export const partPrefix = '.gridnode-part-'
export const smallBytesMax = 8 * 2 ** 20
const smallEntriesMax = 2_000
/** Limit on the entries that are examined to find those of a `small` part. */
const examinedMax = 20_000
const outlineMax = 1_000
const listedMax = 2 * limits.filesPerManifest

export function emptySelection(): Selection {
  return {
    files: new Map(),
    directories: new Set(),
    links: new Map(),
    omitted: [],
    withheld: [],
    bytes: 0,
    namedBytes: 0,
  }
}

/**
 * Adds a part to the selection, and returns what was added. Returns undefined and adds nothing if
 * the selection would exceed its limits.
 *
 * @throws CommandFailure `no_input` if a directory cannot be listed
 */
export function addPart(
  selector: Selector,
  { path, extent, recordsDirectory, isKeptAtHome }: Part,
): Selection | undefined {
  const { selection, bytesMax } = selector
  const rules = withStepRecords(selector.rules, recordsDirectory)
  const entries = limits.filesPerManifest - selection.files.size - selection.directories.size
  const walk: Walk = {
    ...selector,
    rules,
    root: path,
    found: emptySelection(),
    room: { bytes: bytesMax - selection.bytes + selection.namedBytes, entries },
    ...(extent === 'small' && { namedBytesMax: 0 }),
    skipsResults: !rules.isResult(path, true),
  }
  const status = statusNow(path)
  if (!status?.isDirectory()) addFile(walk, path)
  else if (extent === 'whole') walkDirectory(walk, path)
  else if (extent === 'small') addSmallEntries(walk)
  else walk.found.directories.add(path)
  if (isFull(walk)) return undefined
  if (!isKeptAtHome) removeSecrets(walk)
  merge(selection, walk.found)
  return walk.found
}

/** This follows the walk, so that no file of a part that is too large is opened. */
function removeSecrets({ found, rules, root }: Walk): void {
  using inspection = rules.inspect(root)
  const links = new Set([...found.links.keys()].map((path) => path.slice(root.length + 1)))
  for (const [path, status] of found.files) {
    const isCopy = links.size > 0 && isLinked(path.slice(root.length + 1), links)
    if (!inspection.secretOf(isCopy ? resolveLinks(path).real : path, status)) continue
    found.files.delete(path)
    found.links.delete(path)
    found.bytes -= Number(status.size)
    found.omitted.push({ path, why: credentialReason })
    if (path !== root) found.directories.add(dirname(path))
  }
}

function isFull({ room }: Walk): boolean {
  return room.bytes < 0 || room.entries < 0
}

function merge(into: Selection, from: Selection): void {
  for (const [path, status] of from.files) into.files.set(path, status)
  for (const path of from.directories) into.directories.add(path)
  for (const [path, link] of from.links) into.links.set(path, link)
  for (const one of from.omitted) into.omitted.push(one)
  for (const path of from.withheld) into.withheld.push(path)
  into.bytes += from.bytes
  into.namedBytes += from.namedBytes
}

function addSmallEntries(walk: Walk): void {
  const { root, found } = walk
  found.directories.add(root)
  let examined = 0
  const listed = entriesOf(root, examinedMax)
  if (listed.length === examinedMax) found.withheld.push(root)
  const measured = listed.map((entry) => {
    const entries = Math.min(smallEntriesMax, examinedMax - examined)
    const own = { ...walk, found: emptySelection(), room: { bytes: smallBytesMax, entries } }
    addEntry(own, root, entry)
    const count = entries - own.room.entries
    examined += count
    return { entry, count, found: isFull(own) ? undefined : own.found }
  })
  const room = {
    bytes: Math.min(smallBytesMax, walk.room.bytes),
    entries: Math.min(examinedMax, walk.room.entries),
  }
  const bytesOf = (one: (typeof measured)[number]): number => one.found?.bytes ?? smallBytesMax + 1
  const large: string[] = []
  for (const one of measured.toSorted((a, b) => bytesOf(a) - bytesOf(b))) {
    if (one.found && one.found.bytes <= room.bytes && one.count <= room.entries) {
      room.bytes -= one.found.bytes
      room.entries -= one.count
      merge(found, one.found)
    } else {
      found.withheld.push(`${root}/${one.entry.name}`)
      if (one.entry.isDirectory()) large.push(`${root}/${one.entry.name}`)
    }
  }
  addOutline(walk, large)
}

/** Adds directories without their files, breadth first, because a job may write into them. */
function addOutline({ found, rules, covered }: Walk, directories: readonly string[]): void {
  const queue = [...directories]
  let examined = 0
  for (const directory of queue.slice(0, outlineMax)) found.directories.add(directory)
  for (const directory of queue) {
    const entries = examined < examinedMax ? readableEntries(directory, smallEntriesMax) : []
    examined += entries.length
    for (const entry of entries) {
      const path = `${directory}/${entry.name}`
      if (queue.length >= outlineMax) return
      if (!entry.isDirectory() || covered.has(path) || pathErrorOf(entry.name)) continue
      if (rules.isIgnored(path, true) || rules.privacyOf(path)) continue
      found.directories.add(path)
      queue.push(path)
    }
  }
}

/**
 * @param real the resolved path, if the directory was reached through a link; further links to
 * directories are not followed
 */
function walkDirectory(walk: Walk, directory: string, real?: string): void {
  const entries = entriesOf(directory, listedMax)
  // Ignored entries use no capacity, so the remaining ones could otherwise be lost.
  if (entries.length === listedMax) walk.room.entries = -1
  const count = (): number => walk.found.files.size + walk.found.directories.size
  const before = count()
  for (const entry of entries) {
    if (isFull(walk)) return
    addEntry(walk, directory, entry, real)
  }
  if (count() > before) return
  walk.found.directories.add(directory)
  walk.room.entries--
}

function addEntry(walk: Walk, directory: string, entry: Dirent, real?: string): void {
  const { rules, found } = walk
  const { name } = entry
  const path = `${directory}/${name}`
  const isDirectory = entry.isSymbolicLink() ? undefined : entry.isDirectory()
  if (name.startsWith(partPrefix) || name === rootsDirectory || walk.covered.has(path)) return
  // Programs keep their caches and settings there.
  if (directory === rules.home && name.startsWith('.') && !name.startsWith('.gridnode')) return
  if (rules.isIgnored(path, isDirectory)) return
  const realPath = real === undefined ? undefined : `${real}/${name}`
  // A link must not bypass the ignore file, unless it points directly to an ignored directory.
  if (realPath && rules.isIgnored(realPath, isDirectory) && !rules.isIgnored(real!, true)) return
  if (realPath && walk.covered.has(realPath)) return
  if (isPrivate(walk, path, realPath ?? path)) return
  const problem = pathErrorOf(directory === walk.root || name !== reservedName ? name : '_')
  const omit = (why: string): void => void found.omitted.push({ path, why })
  if (problem) omit(`the path ${pathErrorTexts[problem]}`)
  else if (name.includes('\ufffd') && !lstatSync(path, { throwIfNoEntry: false })) {
    omit('its name is not valid UTF-8')
  } else if (entry.isSymbolicLink()) addLink(walk, path, real !== undefined)
  else if (walk.skipsResults && rules.isResult(path, isDirectory)) {
    if (isDirectory) addOutline(walk, [path])
  } else if (isDirectory) walkDirectory(walk, path, realPath)
  else if (entry.isFile()) addFile(walk, path)
  else omit('it is neither a file nor a directory')
}

function isPrivate({ rules, found }: Walk, path: string, real: string): boolean {
  const privacy = rules.privacyOf(real)
  if (privacy === 'credential') found.omitted.push({ path, why: credentialReason })
  if (privacy === 'startup') found.omitted.push({ path, why: 'it is a shell start-up file' })
  return privacy !== undefined
}

/** @param isCopy whether the link is in a linked directory */
function addLink(walk: Walk, path: string, isCopy: boolean): void {
  const { found, rules, selection } = walk
  let link: FoundLink
  try {
    link = readLink(path, walk.root)
  } catch (error) {
    if (isMissingFile(error)) return
    throw error
  }
  const { place, kind, real } = link
  if (kind !== 'missing' && isPrivate(walk, path, real)) return
  const isCopied =
    place === 'inside' &&
    ![...walk.covered].some((one) => isInside(real, one)) &&
    !(walk.skipsResults && (rules.isResult(real) || rules.isResult(path)))
  if (isCopied && kind === 'file') addFile(walk, path)
  if (isCopy) return
  if (isCopied && kind === 'directory' && !isInside(dirname(path), real))
    walkDirectory(walk, path, real)
  if (found.links.size + selection.links.size < linksMax) found.links.set(path, link)
  else if (!isCopied || kind !== 'file') {
    found.omitted.push({ path, why: `there are more than ${linksMax} links` })
  }
}

function addFile(walk: Walk, path: string): void {
  const { found, selection, room, named, namedBytesMax = 0 } = walk
  if (selection.files.has(path) || found.files.has(path)) return
  const status = statusNow(path)
  if (!status?.isFile() || basename(path).startsWith(partPrefix)) return
  found.files.set(path, status)
  const size = Number(status.size)
  found.bytes += size
  const fits = selection.bytes + found.bytes <= namedBytesMax
  if (fits && named && isAtOrBelow(path, named)) found.namedBytes += size
  else room.bytes -= size
  room.entries--
}

function isAtOrBelow(path: string, paths: ReadonlySet<string>): boolean {
  return paths.has(path) || (path !== '/' && isAtOrBelow(dirname(path), paths))
}

function statusNow(path: string): BigIntStats | undefined {
  try {
    return statSync(path, { bigint: true, throwIfNoEntry: false })
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw failure('no_input', `cannot read ${path}: ${messageOf(error)}`)
  }
}

/** Returns the first entries of a directory, or none if it does not exist. */
export function entriesOf(directory: string, countMax: number): Dirent[] {
  const entries: Dirent[] = []
  try {
    using listing = opendirSync(directory, { bufferSize: 256 })
    for (let entry; entries.length < countMax && (entry = listing.readSync());) entries.push(entry)
  } catch (error) {
    if (!isMissingFile(error))
      throw failure('no_input', `cannot list ${directory}: ${messageOf(error)}`)
  }
  return entries
}

/** Like `entriesOf`, but returns none for a directory that the user cannot list. */
export function readableEntries(directory: string, countMax: number): Dirent[] {
  return attempt(() => entriesOf(directory, countMax)) ?? []
}
