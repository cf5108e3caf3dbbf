// Lists the directory of a batch job at the moment of its submission, so that a task at any site
// sees it under the same path. Other programs may change it at the same time. A file that vanishes
// while it is read is left out, and a growing one is taken up to its present length.
//
// Invariants: paths that `.gridnodeignore` names are neither sent nor copied back. Links stay
// links, with copies of what they point to inside for released hosts. Everything else that is left
// out is reported.

import { existsSync, statSync, type BigIntStats } from 'node:fs'
import { lstat, readdir, realpath, stat } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { formatBytes, parseBytes } from '../../../protocol/base/units.ts'
import {
  epochUsOf,
  linksMax,
  type ManifestLink,
} from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  faultTexts,
  pathFault,
  type Manifest,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import { ownSoftwareFix } from '../../../protocol/scripts/script-warnings.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { ChunkPlace } from '../../submit/inputs.ts'
import { readLink, type FoundLink } from '../../submit/links.ts'
import { isSoftware, systemDirectories, withDirectoriesAbove } from '../../submit/path-warnings.ts'
import { hashOf, isGone, openHashes, readHashes } from './file-hashes.ts'
import { ignoreName, readIgnored, type Ignores } from './ignore-file.ts'
import { pathsNamed } from './named-paths.ts'

export interface Share {
  /** Absolute, without links. */
  readonly root: string
  readonly bytesMax: number
  /**
   * The parts that are sent, relative to the root, with the job's own directory first. Undefined:
   * all of it.
   */
  readonly parts?: readonly string[]
  readonly ignores: Ignores
}

/** A path that is not sent, and the reason. */
export interface LeftBehind {
  readonly path: string
  readonly why: string
}

export interface Listing {
  readonly manifest: Manifest
  readonly chunks: Map<Hash, ChunkPlace>
  readonly left: readonly LeftBehind[]
}

/** The beginning of the names of files that are being copied back. */
export const partPrefix = '.gridnode-part-'

const bytesMaxDefault = 4 * 2 ** 30
const filesAtOnce = 8

/**
 * Chooses the directory to send: the nearest one at or above `cwd` with a `.gridnodeignore`, else
 * `cwd` itself, with the files outside of it that `script` names. $GRIDNODE_SHARE names another
 * directory above.
 */
export async function openShare(cwd: string, terminal: Terminal, script = ''): Promise<Share> {
  const here = await realpath(cwd)
  const named = terminal.env['GRIDNODE_SHARE']
  const top = named ? await realpath(resolve(cwd, named)) : marked(here)
  const root = top ?? here
  if (root !== here && !here.startsWith(root + sep)) {
    throw usageFailure(`GRIDNODE_SHARE is ${root}, and the job's directory ${here} is not in it`)
  }
  if (isTooMuch(root, terminal)) {
    throw usageFailure(
      `a job's directory travels with it, and ${root} is too much: work in a directory of the ` +
        `project's own, or put a ${ignoreName} there that names what stays`,
    )
  }
  const bound = terminal.env['GRIDNODE_SHARE_BYTES']
  const bytesMax = bound ? parseBytes(bound) : bytesMaxDefault
  if (bytesMax === undefined) {
    throw usageFailure(`GRIDNODE_SHARE_BYTES: expected a size such as 20GiB, got '${bound}'`)
  }
  const whole = { root, bytesMax, ignores: readIgnored(root) }
  if (top !== undefined || script === '') return whole
  const beside = pathsNamed(script, here, (directory) => isTooMuch(directory, terminal))
  if (beside.paths.length === 0) return whole
  const parts = [here, ...beside.paths].map((path) => relative(beside.root, path))
  return { root: beside.root, bytesMax, parts, ignores: readIgnored(beside.root) }
}

/** Whether a directory is more than one job may take. */
function isTooMuch(directory: string, { env }: Pick<Terminal, 'env'>): boolean {
  const home = resolve(env['HOME'] || homedir())
  return (
    directory === '/' ||
    directory === '/tmp' ||
    systemDirectories.test(directory) ||
    (directory === home && !existsSync(join(directory, ignoreName)))
  )
}

/** The share of a submitted job, only to find out what it leaves out. */
export function shareAt(root: string): Share {
  return { root, bytesMax: bytesMaxDefault, ignores: readIgnored(root) }
}

function marked(from: string): string | undefined {
  for (let at = from; at !== '/'; at = dirname(at)) {
    const status = statSync(join(at, ignoreName), { throwIfNoEntry: false })
    // Only the user or root may decide which files are sent.
    if (status?.isFile() && (status.uid === process.getuid?.() || status.uid === 0)) return at
  }
  return undefined
}

/** The directory as it is now. */
export async function listShare(
  share: Share,
  terminal: Pick<Terminal, 'env' | 'nowEpochMs'>,
): Promise<Listing> {
  const found: Found = {
    files: new Map(),
    directories: new Set(),
    links: new Map(),
    left: [],
    bytes: 0,
  }
  await walk(share, share.parts?.[0] ?? '', found)
  for (const part of share.parts?.slice(1) ?? []) await takeNamed(share, part, found)
  const listed = [...found.files]
  const cache = await openHashes(share.root, terminal)
  const chunks = new Map<Hash, ChunkPlace>()
  const files: ManifestFile[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    for (let file = listed[next++]; file; file = listed[next++]) {
      const [name, listedStats] = file
      const path = join(share.root, name)
      const hashed = await hashOf(path, listedStats, cache)
      if (!hashed) continue
      const { hashes, stats } = hashed
      const sizeBytes = Number(stats.size)
      hashes.forEach((hash, index) => {
        const start = index * limits.chunkBytes
        const bytes = Math.min(limits.chunkBytes, sizeBytes - start)
        if (!chunks.has(hash)) chunks.set(hash, { kind: 'file', path, start, bytes })
      })
      const executable = (stats.mode & 0o100n) === 0n ? 0 : 1
      const modifiedEpochUs = epochUsOf(Number(stats.mtimeNs / 1_000n) / 1_000)
      files.push({ path: name, executable, sizeBytes, chunks: hashes, modifiedEpochUs })
    }
  }
  await Promise.all(Array.from({ length: filesAtOnce }, worker))
  await cache.save()
  const directories = [...found.directories]
  const links = linksOf(share, found)
  return { manifest: { files, directories, links }, chunks, left: found.left }
}

/** A link to a file that is not sent under its own name is sent as a copy only. */
function linksOf({ root }: Share, found: Found): readonly ManifestLink[] {
  if (found.links.size === 0) return []
  const sent = withDirectoriesAbove([...found.files.keys(), ...found.directories])
  return [...found.links].flatMap(([path, { place, kind, target, real }]) => {
    const isCopy =
      place === 'inside' && sent.has(path) && kind !== 'missing' && !sent.has(relative(root, real))
    return isCopy ? [] : { path, target }
  })
}

/** The hash of a file's content, as the node has it for results. */
export function digestOf(chunks: readonly Hash[]): string {
  return sha256Hex(chunks.join(','))
}

/** The hash of a file's present content; undefined when there is no such file. */
export async function digestNow(path: string): Promise<string | undefined> {
  try {
    if (!(await stat(path)).isFile()) return undefined
    const read = await readHashes(path)
    return read && digestOf(read.hashes)
  } catch (error) {
    if (isGone(error)) return undefined
    throw error
  }
}

interface Found {
  readonly files: Map<string, BigIntStats>
  /** Empty directories. */
  readonly directories: Set<string>
  readonly links: Map<string, FoundLink>
  readonly left: LeftBehind[]
  bytes: number
}

/** @param real where a link to this directory leads, from the root; no further one is followed */
async function walk(share: Share, path: string, found: Found, real?: string): Promise<void> {
  const directory = join(share.root, path)
  let entries
  try {
    entries = await readdir(directory, { withFileTypes: true })
  } catch (error) {
    if (isGone(error)) return
    throw failure('no_input', `${directory} cannot be listed: ${(error as Error).message}`)
  }
  if (entries.length === 0 && path !== '') found.directories.add(path)
  for (const entry of entries) {
    const below = path === '' ? entry.name : `${path}/${entry.name}`
    const isDirectory = entry.isSymbolicLink() ? undefined : entry.isDirectory()
    if (entry.name.startsWith(partPrefix) || share.ignores(below, isDirectory)) continue
    const realBelow = real === undefined ? undefined : `${real}/${entry.name}`
    // A link must not be a way around the ignore file, unless it names the ignored directory.
    if (realBelow && share.ignores(realBelow, isDirectory) && !share.ignores(real!, true)) continue
    const whole = join(directory, entry.name)
    const fault = pathFault(below)
    const leave = (why: string): number => found.left.push({ path: whole, why })
    if (fault) leave(`the path ${faultTexts[fault]}`)
    else if (await isUnreadable(whole)) leave('its name is not in UTF-8')
    else if (entry.isDirectory()) await walk(share, below, found, realBelow)
    else if (entry.isFile()) await take(share, below, found)
    else if (!entry.isSymbolicLink()) leave('it is neither a file nor a directory')
    else await takeLink(share, below, found, real !== undefined)
  }
}

/**
 * Whether a file cannot be found by its listed name. A name that is not UTF-8 is listed with other
 * characters.
 */
async function isUnreadable(path: string): Promise<boolean> {
  if (!path.includes('\ufffd')) return false
  return lstat(path).then(() => false, isGone)
}

/** @param isCopy whether the link is in a linked directory */
async function takeLink(share: Share, path: string, found: Found, isCopy: boolean): Promise<void> {
  const whole = join(share.root, path)
  const link = readLink(whole, share.root)
  const { place, kind, real } = link
  const leave = (why: string): void => void found.left.push({ path: whole, why })
  if (place === 'inside' && kind === 'file') await take(share, path, found)
  if (isCopy) return
  if (place === 'inside' && kind === 'directory' && !whole.startsWith(real + sep)) {
    await walk(share, path, found, relative(share.root, real))
  }
  if (place === 'outside' && isSoftware(real, '/')) {
    leave(`it is a link to ${real}, which is software of this site; ${ownSoftwareFix}`)
  } else if (place === 'outside') {
    leave(
      `it is a link out of ${share.root}, to ${real}${
        kind === 'directory' ? '; the job finds an empty directory' : ''
      }`,
    )
  }
  if (place === 'outside' && kind === 'directory') found.directories.add(path)
  else if (found.links.size < linksMax) found.links.set(path, link)
  else if (kind !== 'file' || place !== 'inside') leave(`there are more than ${linksMax} links`)
}

/** Adds a path outside of the job's directory that the script names, unless it is too much. */
async function takeNamed(share: Share, path: string, found: Found): Promise<void> {
  const {
    bytes,
    files: { size },
    directories: { size: directories },
  } = found
  try {
    const status = await stat(join(share.root, path))
    if (share.ignores(path, status.isDirectory())) return
    if (status.isDirectory()) await walk(share, path, found)
    else await take(share, path, found)
  } catch (error) {
    if (isGone(error)) return
    found.bytes = bytes
    for (const name of [...found.files.keys()].slice(size)) found.files.delete(name)
    for (const name of [...found.directories].slice(directories)) found.directories.delete(name)
    const why = 'it is named in the script, and is too much or cannot be read'
    found.left.push({ path: join(share.root, path), why })
  }
}

async function take(share: Share, path: string, found: Found): Promise<void> {
  let stats: BigIntStats
  try {
    stats = await stat(join(share.root, path), { bigint: true })
  } catch (error) {
    if (isGone(error)) return
    throw error
  }
  if (!stats.isFile() || found.files.has(path)) return
  found.bytes += Number(stats.size)
  if (found.bytes > share.bytesMax || found.files.size >= limits.filesPerManifest) {
    throw failure(
      'share_too_large',
      `${share.root} holds more than ${formatBytes(share.bytesMax)} or ` +
        `${limits.filesPerManifest} files; name what stays in ${ignoreName}, or raise ` +
        'GRIDNODE_SHARE_BYTES',
    )
  }
  found.files.set(path, stats)
}
