// Records which chunks each owner (a job or a tranche) still needs: in small files with a hash on
// each line, `NAME`, `NAME~2` and so on. Only the last one is written anew until it is full, so the
// results of thousands of tasks cost little each.
//
// Invariants: a file is replaced whole and synced before `retain` answers. Changes keep the order
// of their calls, and those that wait for the same owner are written together. If a file cannot be
// read, no garbage is collected. An owner's files are deleted from the last to the first.

import { open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import { codeOf } from '../system/failure.ts'
import { StagingError } from './staging-error.ts'

export interface ChunkOwners {
  retain(owner: string, hashes: Iterable<Hash>): Promise<void>
  /** Keeps only these of the owner's chunks. */
  narrow(owner: string, hashes: ReadonlySet<Hash>): Promise<void>
  release(owner: string): Promise<void>
  list(): Promise<string[]>
  /** All chunks that owners have retained by calls before this one. */
  readAll(): Promise<Set<Hash>>
}

const ownerPattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/
/** A file with as many hashes gets no more. */
const fullCount = 1_000
/** Owners whose last file is remembered. */
const rememberedMax = 256

/** An owner's last file as it is on the disk. */
interface Last {
  readonly number: number
  readonly hashes: Set<Hash>
}

/** Hashes that wait to be written together. */
interface Group {
  readonly hashes: Set<Hash>
  readonly written: Promise<void>
}

/** `partial` is a directory on the same file system for files that are not complete. */
export function openChunkOwners(place: { directory: string; partial: string }): ChunkOwners {
  let tail: Promise<unknown> = Promise.resolve()
  const oneAtATime = <T>(work: () => Promise<T>): Promise<T> => {
    const result = tail.then(work)
    tail = result.catch(() => undefined)
    return result
  }
  /** In the order in which they were written to. */
  const remembered = new Map<string, Last>()
  const waiting = new Map<string, Group>()
  const read = async (name: string): Promise<Set<Hash> | undefined> => {
    try {
      return hashesIn(await readFile(join(place.directory, name), 'utf8'), place, name)
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined
      throw error
    }
  }
  const findLast = async (owner: string): Promise<number> => {
    let number = 1
    while (await isThere(join(place.directory, fileName(owner, number + 1)))) number++
    return number
  }
  const readLast = async (owner: string): Promise<Last> => {
    const number = await findLast(owner)
    return { number, hashes: (await read(fileName(owner, number))) ?? new Set() }
  }
  const remember = (owner: string, last: Last): void => {
    remembered.delete(owner)
    remembered.set(owner, last)
    const [oldest] = remembered.keys()
    if (remembered.size > rememberedMax && oldest !== undefined) remembered.delete(oldest)
  }
  const replace = (name: string, hashes: Set<Hash>): Promise<void> =>
    replaceFile(join(place.directory, name), join(place.partial, `owner-${name}`), hashes)
  const write = async (owner: string, more: Set<Hash>): Promise<void> => {
    const last = remembered.get(owner) ?? (await readLast(owner))
    const fresh = [...more].filter((hash) => !last.hashes.has(hash))
    if (fresh.length === 0) return remember(owner, last)
    const isFull = last.hashes.size >= fullCount
    const number = last.number + (isFull ? 1 : 0)
    const hashes = new Set(isFull ? fresh : [...last.hashes, ...fresh])
    await replace(fileName(owner, number), hashes)
    remember(owner, { number, hashes })
  }
  const removeDownTo = async (owner: string, first: number): Promise<void> => {
    const number = remembered.get(owner)?.number ?? (await findLast(owner))
    remembered.delete(owner)
    for (let at = number; at >= first; at--) {
      await rm(join(place.directory, fileName(owner, at)), { force: true })
    }
  }
  /** Calls of `retain` from now on run after `work`. */
  const afterAllOf = (owner: string, work: () => Promise<void>): Promise<void> => {
    assert(ownerPattern.test(owner), `owner of chunks is a plain name: ${owner}`)
    waiting.delete(owner)
    return oneAtATime(work)
  }
  const list = async (): Promise<string[]> => {
    const names = await readdir(place.directory)
    return [...new Set(names.map((name) => name.replace(/~.*/s, '')))]
  }
  return {
    async retain(owner, hashes) {
      assert(ownerPattern.test(owner), `owner of chunks is a plain name: ${owner}`)
      let group = waiting.get(owner)
      if (!group) {
        const own = new Set<Hash>()
        const written = oneAtATime(() => {
          if (waiting.get(owner)?.hashes === own) waiting.delete(owner)
          return write(owner, own)
        })
        waiting.set(owner, (group = { hashes: own, written }))
      }
      for (const hash of hashes) group.hashes.add(hash)
      await group.written
    },
    narrow: (owner, hashes) =>
      afterAllOf(owner, async () => {
        const number = await findLast(owner)
        remembered.delete(owner)
        const kept = new Set<Hash>()
        for (let at = 1; at <= number; at++) {
          for (const hash of (await read(fileName(owner, at))) ?? []) {
            if (hashes.has(hash)) kept.add(hash)
          }
        }
        if (kept.size > 0) await replace(fileName(owner, 1), kept)
        await removeDownTo(owner, kept.size > 0 ? 2 : 1)
      }),
    release: (owner) => afterAllOf(owner, () => removeDownTo(owner, 1)),
    list,
    readAll: () =>
      oneAtATime(async () => {
        const retained = new Set<Hash>()
        for (const name of await readdir(place.directory)) {
          for (const hash of (await read(name)) ?? []) retained.add(hash)
        }
        return retained
      }),
  }
}

function fileName(owner: string, number: number): string {
  return number === 1 ? owner : `${owner}~${number}`
}

async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path)
    return true
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return false
    throw error
  }
}

function hashesIn(text: string, place: { directory: string }, name: string): Set<Hash> {
  const hashes = new Set<Hash>()
  for (const line of text.split('\n')) {
    if (line === '') continue
    const hash = parseHash(line)
    if (!hash) {
      const what = `${join(place.directory, name)} is damaged: expected chunk hashes, a line each`
      throw new StagingError('SPOOL_BROKEN', `${what}; remove it if job ${name} is over`)
    }
    hashes.add(hash)
  }
  return hashes
}

async function replaceFile(path: string, partial: string, hashes: Set<Hash>): Promise<void> {
  const file = await open(partial, 'w', 0o600)
  try {
    await file.writeFile(`${[...hashes].join('\n')}\n`)
    await file.datasync()
  } finally {
    await file.close()
  }
  await rename(partial, path)
}
