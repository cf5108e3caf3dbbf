// Walks a part of a share, and selects the files that each task gets a copy of. Other programs may
// modify the directory concurrently, so a file that disappears is skipped.
//
// Invariants: the cost of a walk is bounded by its limits, whatever the size of the directory.
// Links are preserved; a gateway site has none, so targets inside the part are also selected as copies.
// Every omitted path is listed, unless the user's pattern files exclude it. No stub is opened, and
// no private directory is listed [SUPPLY-1].

import { lstatSync, opendirSync, statSync, type BigIntStats, type Dirent } from 'node:fs'
import { basename, dirname } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { isLinked, linksMax } from '../../../protocol/rules/jobs/file-attributes.ts'
import { pathErrorOf, pathErrorTexts, reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { readLink, type FoundLink } from '../links.ts'
import { attempt, resolveLinks } from '../local-paths.ts'
import { isGitSettings } from '../secrets/git-settings.ts'
import { isMissingFile } from './file-hashes.ts'
import { isHarmless } from './harmless-paths.ts'
import type { PathRules } from './path-rules.ts'
import { credentialReason } from './private-paths.ts'
import { withStepRecords } from './step-records.ts'
import { isAtOrBelow, privacyTexts, type Privacy, type SupplyRule } from './supply.ts'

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
  /** [SUPPLY-1] `large`: the files that do not fit into a `small` part are stubs. `work_tree`: all are. */
  readonly stubs?: Extract<Privacy, 'large' | 'work_tree'>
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
  /** Those of `files` whose content is not sent. They do not count toward `bytes`. */
  readonly stubs: Map<string, Privacy>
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
  /** Absent if the job can run only at its home, where it gets all files. */
  readonly supply?: SupplyRule | undefined
  /** The files of all parts so far. */
  readonly selection: Selection
}

interface Walk extends Selector {
  readonly stubs: Part['stubs']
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
    stubs: new Map(),
    directories: new Set(),
    links: new Map(),
    omitted: [],
    withheld: [],
    bytes: 0,
    namedBytes: 0,
  }
}

export function hasContent({ files, stubs }: Selection, path: string): boolean {
  return files.has(path) && !stubs.has(path)
}

/**
 * Adds a part to the selection, and returns what was added. Returns undefined and adds nothing if
 * the selection would exceed its limits.
 *
 * @throws CommandFailure `no_input` if a directory cannot be listed
 */
export function addPart(
  selector: Selector,
  { path, extent, recordsDirectory, isKeptAtHome, stubs }: Part,
): Selection | undefined {
  const { selection, bytesMax } = selector
  const rules = withStepRecords(selector.rules, recordsDirectory)
  const entries = limits.filesPerManifest - selection.files.size - selection.directories.size
  const walk: Walk = {
    ...selector,
    rules,
    stubs,
    root: path,
    found: emptySelection(),
    room: { bytes: bytesMax - selection.bytes + selection.namedBytes, entries },
    ...(extent === 'small' && { namedBytesMax: 0 }),
    skipsResults: !rules.isResult(path, true),
  }
  const status = statusNow(path)
  if (!status?.isDirectory()) addFile(walk, path)
  else if (extent !== 'empty' && isClosed(walk, path)) walk.found.directories.add(path)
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
    // The listing removes the credentials from git's settings.
    if (found.stubs.has(path) || (path === root && isGitSettings(rules.home, path))) continue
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
  for (const [path, status] of from.files) {
    into.files.set(path, status)
    into.stubs.delete(path)
  }
  for (const [path, privacy] of from.stubs) into.stubs.set(path, privacy)
  for (const path of from.directories) into.directories.add(path)
  for (const [path, link] of from.links) into.links.set(path, link)
  for (const one of from.omitted) into.omitted.push(one)
  for (const path of from.withheld) into.withheld.push(path)
  into.bytes += from.bytes
  into.namedBytes += from.namedBytes
}

function addSmallEntries(walk: Walk): void {
  const { root, found, stubs } = walk
  found.directories.add(root)
  const listed = entriesOf(root, examinedMax)
  if (listed.length === examinedMax) found.withheld.push(root)
  const bytes = Math.min(smallBytesMax, walk.room.bytes)
  const room = {
    bytes: stubs ? Infinity : bytes,
    entries: Math.min(examinedMax, walk.room.entries),
  }
  /** Returns the entries that do not fit. */
  const addFitting = (candidates: readonly Dirent[], entriesMax: number): Dirent[] => {
    let examined = 0
    const measured = candidates.map((entry) => {
      const entries = Math.min(entriesMax, examinedMax - examined)
      const own = { ...walk, found: emptySelection(), room: { bytes: room.bytes, entries } }
      addEntry(own, root, entry)
      const count = entries - own.room.entries
      examined += count
      return { entry, count, own: own.found, fits: !isFull(own) }
    })
    return measured
      .toSorted((a, b) => a.own.bytes - b.own.bytes)
      .flatMap(({ entry, count, own, fits }) => {
        if (!fits || own.bytes > room.bytes || count > room.entries) return entry
        room.bytes -= own.bytes
        room.entries -= count
        merge(found, own)
        return []
      })
  }
  // A directory with many entries must not displace the others, so it gets what they leave.
  const first = addFitting(listed, smallEntriesMax)
  const left = stubs ? addFitting(first, room.entries) : first
  const pathOf = ({ name }: Dirent): string => `${root}/${name}`
  found.withheld.push(...left.map(pathOf))
  addOutline(walk, left.filter((entry) => entry.isDirectory()).map(pathOf))
  if (stubs) keepSmallest(walk, bytes)
}

/** Turns the other files into stubs. Those that the job is known to read come first. */
function keepSmallest({ found, supply, rules, root }: Walk, bytesMax: number): void {
  const files = [...found.files]
    .filter(([path]) => !found.stubs.has(path))
    .map(([path, { size }]) => ({ path, size: Number(size), rank: supply?.isNamed(path) ? 0 : 1 }))
  found.bytes = 0
  for (const { path, size } of files.toSorted((a, b) => a.rank - b.rank || a.size - b.size)) {
    if (found.bytes + size <= bytesMax) found.bytes += size
    else if (isHarmless(path, rules.home)) found.files.delete(path)
    else found.stubs.set(path, 'large')
  }
  const large = [...found.stubs].flatMap(([path, privacy]) => (privacy === 'large' ? path : []))
  const entryOf = (path: string): string => `${root}/${path.slice(root.length + 1).split('/')[0]}`
  found.withheld.push(...new Set(large.map(entryOf)))
}

/** Adds directories without their files, breadth first, because a job may write into them. */
function addOutline(walk: Walk, directories: readonly string[]): void {
  const { found, rules, covered, supply, root } = walk
  const queue = [...directories]
  let examined = 0
  for (const directory of queue.slice(0, outlineMax)) found.directories.add(directory)
  for (const directory of queue) {
    if (examined >= examinedMax || supply?.privacyOf(directory, root)) continue
    const entries = readableEntries(directory, smallEntriesMax)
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
  const entries = isClosed(walk, directory, real) ? [] : entriesOf(directory, listedMax)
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

/** A repository is entered, so that its files become stubs. */
function isClosed({ supply, root, found }: Walk, path: string, real = path): boolean {
  const privacy = supply?.privacyOf(real, path === root ? undefined : root)
  if (privacy && !supply!.hasRecord) found.omitted.push({ path, why: privacyTexts[privacy] })
  return privacy === 'restricted' || (!!privacy && !supply!.hasRecord)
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
  else if (entry.isFile()) addFile(walk, path, realPath)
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
  if (isCopied && kind === 'file') addFile(walk, path, real)
  if (isCopy) return
  if (isCopied && kind === 'directory' && !isInside(dirname(path), real))
    walkDirectory(walk, path, real)
  if (found.links.size + selection.links.size < linksMax) found.links.set(path, link)
  else if (!isCopied || kind !== 'file') {
    found.omitted.push({ path, why: `there are more than ${linksMax} links` })
  }
}

/** @param real the resolved path, if this one leads through a link */
function addFile(walk: Walk, path: string, real = path): void {
  const { found, selection, room, named, namedBytesMax = 0, supply, root, stubs } = walk
  if (hasContent(selection, path) || found.files.has(path)) return
  const status = statusNow(path)
  if (!status?.isFile() || basename(path).startsWith(partPrefix)) return
  const privacy =
    supply?.privacyOf(real, path === root ? undefined : root, status) ??
    (stubs === 'work_tree' ? stubs : undefined)
  // A program does without such a file, but would open its stub.
  if (privacy && (selection.files.has(path) || isHarmless(path, walk.rules.home))) return
  if (privacy && !supply?.hasRecord)
    return void found.omitted.push({ path, why: privacyTexts[privacy] })
  found.files.set(path, status)
  if (!selection.files.has(path)) room.entries--
  if (privacy) return void found.stubs.set(path, privacy)
  const size = Number(status.size)
  found.bytes += size
  const fits = selection.bytes + found.bytes <= namedBytesMax
  if (fits && named && isAtOrBelow(path, named)) found.namedBytes += size
  else room.bytes -= size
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
