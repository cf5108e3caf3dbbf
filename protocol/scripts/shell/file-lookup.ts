// Gives a scan cached and bounded access to the file system, and records the first limit that the
// scan reaches. A file that cannot be read is treated as missing.

import { systemDirectories } from '../../rules/jobs/roots.ts'
import { dirname, join } from './posix-path.ts'
import type { FileAccess, FileStatus, ScanRequest } from './scan-result.ts'
import { compilePattern, isFixed, matches, star } from './values.ts'

export interface Lookup {
  readonly statuses: Map<string, FileStatus | undefined>
  readonly listings: Map<string, readonly string[]>
  readonly texts: Map<string, string | undefined>
  readonly used: Partial<Record<Resource, number>>
  incomplete: string | undefined
  isTruncated: boolean
  readonly isBrief: boolean
  readonly files: FileAccess
}

const limits = {
  words: 400_000,
  'file lookups': 50_000,
  'directory entries': 100_000,
  'pattern comparisons': 1_000_000,
  'followed files': 2000,
  'bytes of text': 32 * 1024 * 1024,
  paths: 20_000,
  commands: 20_000,
}

type Resource = keyof typeof limits

export const fileBytesMax = 256 * 1024
export const pathLengthMax = 4096
const stepsPerWord = 128
const briefDivisor = 8
const entriesMax = 50_000
const matchesMax = 10_000

const noFiles: FileAccess = {
  uid: undefined,
  mayFollow: () => false,
  statusOf: () => undefined,
  textOf: () => undefined,
  namesIn: () => [],
  realPathOf: (path) => path,
}

export function newLookup({ files = noFiles, isBrief = false }: ScanRequest): Lookup {
  const caches = { statuses: new Map(), listings: new Map(), texts: new Map() }
  return { ...caches, used: {}, incomplete: undefined, isTruncated: false, isBrief, files }
}

export function markIncomplete(lookup: Lookup, reason: string): void {
  lookup.incomplete ??= reason
}

export function markTruncated(lookup: Lookup, reason: string): void {
  markIncomplete(lookup, reason)
  lookup.isTruncated = true
}

/** Counts the use of a resource, and returns whether it is still within its limit. */
export function spend(lookup: Lookup, resource: Resource, amount = 1): boolean {
  lookup.used[resource] = (lookup.used[resource] ?? 0) + amount
  const limit = limits[resource] / (lookup.isBrief ? briefDivisor : 1)
  if (lookup.used[resource] <= limit) return true
  const mark = resource === 'words' || resource === 'bytes of text' ? markTruncated : markIncomplete
  mark(lookup, `more than ${limit} ${resource}`)
  return false
}

/** Counts the worst case of a search in a string. Only a brief scan limits it. */
export function spendSteps(lookup: Lookup, steps: number): boolean {
  return !lookup.isBrief || spend(lookup, 'words', Math.floor(steps / stepsPerWord))
}

export function statusOf(lookup: Lookup, path: string): FileStatus | undefined {
  if (lookup.statuses.has(path)) return lookup.statuses.get(path)
  if (!isFixed(path) || !spend(lookup, 'file lookups')) return undefined
  const status = lookup.files.statusOf(path)
  lookup.statuses.set(path, status)
  return status
}

export function isDirectory(lookup: Lookup, path: string): boolean {
  return statusOf(lookup, path)?.isDirectory() === true
}

export function isFile(lookup: Lookup, path: string): boolean {
  return statusOf(lookup, path)?.isFile() === true
}

/** Returns the contents of a small text file that the scan may read. */
export function textOf(lookup: Lookup, path: string): string | undefined {
  if (lookup.texts.has(path)) return lookup.texts.get(path)
  const status = systemDirectories.test(path) ? undefined : statusOf(lookup, path)
  if (!status?.isFile() || status.size > fileBytesMax || !lookup.files.mayFollow(path))
    return undefined
  if (!spend(lookup, 'followed files') || !spend(lookup, 'bytes of text', status.size)) {
    return undefined
  }
  const contents = lookup.files.textOf(path)
  const text = contents?.includes('\0') ? undefined : contents
  lookup.texts.set(path, text)
  return text
}

/** Checks whether `path` is in a system directory, a conda prefix or a virtual environment. */
export function isInstalled(lookup: Lookup, path: string): boolean {
  if (systemDirectories.test(path)) return true
  for (let at = dirname(path); at !== dirname(at); at = dirname(at)) {
    const has = (name: string): boolean => statusOf(lookup, join(at, name)) !== undefined
    if (has('conda-meta') || has('pyvenv.cfg')) return true
  }
  return false
}

export function entriesOf(lookup: Lookup, directory: string): readonly string[] {
  const cached = lookup.listings.get(directory)
  if (cached) return cached
  const names: string[] = []
  lookup.listings.set(directory, names)
  if (!isDirectory(lookup, directory)) return names
  for (const name of lookup.files.namesIn(directory)) {
    if (names.length >= entriesMax) {
      markIncomplete(lookup, `more than ${entriesMax} entries in ${directory}`)
      break
    }
    if (!spend(lookup, 'directory entries')) break
    names.push(name)
  }
  names.sort((a, b) => (a < b ? -1 : 1))
  return names
}

/** Returns the existing paths that match a normalized absolute pattern. */
export function pathsMatching(lookup: Lookup, pattern: string): readonly string[] {
  let paths: readonly string[] = ['/']
  let isListed = true
  for (const component of pattern.split('/').slice(1)) {
    isListed = !isFixed(component)
    if (component === star + star) paths = paths.flatMap((path) => treeOf(lookup, path))
    else if (isListed) paths = childrenMatching(lookup, paths, component)
    else paths = paths.map((path) => join(path, component))
    if (paths.length > matchesMax) {
      markIncomplete(lookup, `more than ${matchesMax} matches of a pattern`)
      paths = paths.slice(0, matchesMax)
    }
  }
  return isListed ? paths : paths.filter((path) => statusOf(lookup, path))
}

/** Returns `top` and the paths below it, down to `depthMax` levels. */
export function treeOf(lookup: Lookup, top: string, depthMax = 16): readonly string[] {
  const found = [{ path: top, depth: 0 }]
  for (const { path, depth } of found) {
    if (depth >= depthMax || !spend(lookup, 'pattern comparisons')) continue
    if (found.length > matchesMax) {
      markIncomplete(lookup, `more than ${matchesMax} files below ${top}`)
      break
    }
    for (const name of entriesOf(lookup, path)) {
      found.push({ path: join(path, name), depth: depth + 1 })
    }
  }
  return found.map(({ path }) => path)
}

function childrenMatching(
  lookup: Lookup,
  directories: readonly string[],
  component: string,
): readonly string[] {
  const pattern = compilePattern(component)
  const includesHidden = component.startsWith('.')
  return directories.flatMap((directory) => {
    const names = entriesOf(lookup, directory)
    if (!spend(lookup, 'pattern comparisons', names.length + 1)) return []
    return names
      .filter((name) => (includesHidden || !name.startsWith('.')) && matches(pattern, name))
      .map((name) => join(directory, name))
  })
}
