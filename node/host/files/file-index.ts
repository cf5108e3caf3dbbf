// [FILE-2] Lists the large files that each user has in the data cache, with their chunks. A user's list
// is a file of JSON lines, which is read at its first use and then compacted.
//
// Invariant: the index is not authority. A file that it lacks, or whose size or time differs, is hashed
// before any of its bytes are used.

import type { Stats } from 'node:fs'
import { appendFile, mkdir, open, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { decode, encode } from '../../../protocol/base/encoding.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import * as shape from '../../../protocol/base/shape.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import {
  chunkLength,
  manifestBytesMax,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import type { DataCache } from '../../data/interface.ts'
import { readAll } from '../../staging/confined.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { ignoreAbsent, ignoring } from '../../system/failure.ts'
import { hashChunk } from '../../web/chunk-hash.ts'

export interface UserFiles {
  /** Returns the name of a cache entry of this user. Each `variant` has its own inode. */
  nameOf(file: ManifestFile, variant: string): string
  /**
   * Records that the entry has this content while it has this status. A result is found only
   * through the index, so its line must be durable.
   * @throws ENOSPC and EDQUOT, for a result
   */
  add(name: string, file: ManifestFile, stats: Stats, isResult?: boolean): Promise<void>
  isUnchanged(name: string, stats: Stats): boolean
  /** As in the chunk store. A chunk that its receiver verifies is hashed only if its file has changed. */
  readInto(hash: Hash, buffer: Buffer, isForPeer?: boolean): Promise<number | undefined>
}

export type FileIndex = (
  home: string,
  user: Pick<JobDocument, 'user' | 'key'>,
) => Promise<UserFiles>

const lineShape = shape.record({
  name: shape.hash(),
  size: shape.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  time: shape.integer({ min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }),
  /** The first digits of each hash. */
  chunks: shape.text({ bytesMax: manifestBytesMax }),
})
type Line = shape.Shaped<typeof lineShape>

const keyDigits = 12
/** About 2 TB in 80 MB of memory. Older files beyond it are hashed again at their next use. */
const chunksPerUserMax = 500_000
const usersMax = 16

export function openFileIndex(cacheDirectory: string, cache: Pick<DataCache, 'pathOf'>): FileIndex {
  /** A list that a tranche still uses must not be read a second time. */
  const inUse = new Map<string, WeakRef<UserFiles>>()
  const recent = new BoundedMap<string, Promise<UserFiles>>(usersMax)
  const load = async (scope: string): Promise<UserFiles> => {
    for (const [one, files] of inUse) if (!files.deref()) inUse.delete(one)
    const files =
      inUse.get(scope)?.deref() ??
      (await readUserFiles(join(cacheDirectory, 'contents'), scope, cache))
    inUse.set(scope, new WeakRef(files))
    return files
  }
  return (home, { user, key }) => {
    const scope = sha256Hex(JSON.stringify([home, user, key]))
    const files = recent.get(scope) ?? load(scope)
    files.catch(() => recent.delete(scope))
    recent.refresh(scope, files)
    return files
  }
}

async function readUserFiles(
  directory: string,
  scope: string,
  cache: Pick<DataCache, 'pathOf'>,
): Promise<UserFiles> {
  const path = join(directory, scope)
  const lines = new Map<string, Line>()
  const places = new Map<string, (readonly [Line, number])[]>()
  let [count, countMax] = [0, 0]
  const insert = (line: Line): void => {
    lines.delete(line.name)
    lines.set(line.name, line)
    for (let at = 0; at < line.chunks.length; at += keyDigits, count++) {
      const key = line.chunks.slice(at, at + keyDigits)
      const known = places.get(key) ?? places.set(key, []).get(key)!
      if (known.at(-1)?.[0] !== line) known.push([line, at / keyDigits])
    }
  }
  // Each line starts with its separator, so that an incomplete one does not damage the next.
  const textOf = (line: Line): string => `\n${encode(line)}`
  const compact = async (): Promise<void> => {
    let left = chunksPerUserMax * keyDigits
    const kept = [...lines.values()]
      .reverse()
      .filter((one) => cache.pathOf(one.name) && (left -= one.chunks.length) >= 0)
      .reverse()
    for (const all of [lines, places]) all.clear()
    count = 0
    for (const line of kept) insert(line)
    countMax = 2 * count + 10_000
    if (kept.length === 0) return rm(path, { force: true })
    await writeFile(`${path}.new`, kept.map(textOf).join(''), { mode: 0o600, flush: true })
    await rename(`${path}.new`, path)
  }
  for (const text of (await readFile(path, 'utf8').catch(ignoreAbsent))?.split('\n') ?? []) {
    const decoded = decode(text, { bytesMax: manifestBytesMax })
    const line = decoded.ok ? shape.shaped(lineShape, decoded.value) : decoded
    if (line.ok) lines.set(line.value.name, line.value)
  }
  await compact().catch(ignoreFull)
  let written: Promise<unknown> = Promise.resolve()
  const isUnchanged = (name: string, { size, mtimeMs }: Stats): boolean =>
    lines.get(name)?.size === size && Math.abs(lines.get(name)!.time - mtimeMs) < 1
  return {
    isUnchanged,
    nameOf: ({ executable, sizeBytes, chunks }, variant) =>
      sha256Hex(JSON.stringify([scope, variant, executable, sizeBytes, chunks])),
    add(name, file, { mtimeMs }, isResult = false) {
      const chunks = file.chunks.map((hash) => hash.slice(0, keyDigits)).join('')
      const line = { name: name as Hash, size: file.sizeBytes, time: Math.round(mtimeMs), chunks }
      insert(line)
      const saved = written.then(async () => {
        await mkdir(directory, 0o700).catch(ignoring('EEXIST'))
        await (count > countMax
          ? compact()
          : appendFile(path, textOf(line), { mode: 0o600, flush: isResult }))
      })
      written = saved.catch(() => undefined)
      return isResult ? saved : saved.catch(ignoreFull)
    },
    async readInto(hash, buffer, isForPeer) {
      for (const [line, index] of places.get(hash.slice(0, keyDigits))?.toReversed() ?? []) {
        const entry = cache.pathOf(line.name)
        await using file = entry ? await open(entry).catch(ignoring('ENOENT', 'EACCES')) : undefined
        if (!file) continue
        const bytes = buffer.subarray(0, chunkLength(line.size, index))
        if ((await readAll(file, bytes, index * limits.chunkBytes)) < bytes.length) continue
        if (isForPeer && isUnchanged(line.name, await file.stat())) return bytes.length
        if ((await hashChunk(bytes)) === hash) return bytes.length
      }
      return undefined
    },
  }
}

/** An input that is not listed costs only a verification after the next restart. */
const ignoreFull = ignoring('ENOSPC', 'EDQUOT')
