// [SPACE-7] Moves the files of a closed chunk store to another directory, on any file system.
//
// Invariant: a file is deleted only after its copy is durable, so a move can be repeated or reversed
// after a crash at any point.

import * as fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { toHex } from '../../../protocol/base/crypto.ts'
import { entropy } from '../../system/entropy.ts'
import { codeOf, ignoreAbsent, ignoring } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'
import { openDiskReserve } from '../disk-reserve.ts'

interface Move {
  readonly from: string
  readonly to: string
  readonly signal?: AbortSignal | undefined
  /** Called after each file. */
  onProgress(progress: { readonly bytes: number; readonly percent: number }): void
}

/** Names the site that owns a chunk store outside its data directory. */
export const ownerFileName = 'site'
const concurrency = 8

/** Files that a chunk store does not create stay where they are. */
export async function moveSpool({ from, to, signal, onProgress }: Move): Promise<void> {
  await fs.mkdir(join(to, 'partial'), { recursive: true, mode: 0o700 })
  if (await isSameDirectory(from, to)) return
  const reserve = await openDiskReserve(to)
  const list = async (part: string): Promise<string[]> =>
    (await fs.readdir(join(from, part)).catch(ignoreAbsent)) ?? []
  const groups = (await list('chunks')).filter((name) => /^[0-9a-f]{2}$/.test(name))
  const parts = ['owners', ...groups.map((name) => `chunks/${name}`)]
  let bytes = 0
  for (const [index, part] of parts.entries()) {
    const names = await list(part)
    if (names.length > 0) await fs.mkdir(join(to, part), { recursive: true, mode: 0o700 })
    await inParallel(names, concurrency, async (name) => {
      signal?.throwIfAborted()
      const [source, target] = [join(from, part, name), join(to, part, name)]
      const { size } = await fs.stat(source)
      await fs.rename(source, target).catch(async (error: unknown) => {
        if (codeOf(error) !== 'EXDEV') throw error
        using _ = await reserve.claim(size)
        const partial = join(to, 'partial', name)
        await fs.copyFile(source, partial)
        await sync(partial)
        await fs.rename(partial, target)
      })
      bytes += size
      onProgress({ bytes, percent: Math.floor((100 * index) / parts.length) })
    })
    if (names.length > 0)
      for (const path of [join(to, part), dirname(join(to, part)), to]) await sync(path)
    await inParallel(names, concurrency, (name) => fs.rm(join(from, part, name), { force: true }))
    await removeIfEmpty(join(from, part))
  }
  for (const name of ['partial', 'closed', 'kept-since', ownerFileName])
    await fs.rm(join(from, name), { recursive: true, force: true })
  for (const path of [join(from, 'chunks'), from]) await removeIfEmpty(path)
}

/** Two mounts of one export have different device numbers, so this creates a file in `writable`. */
export async function isSameDirectory(other: string, writable: string): Promise<boolean> {
  const name = `.probe-${toHex(entropy.randomBytes(8))}`
  await fs.writeFile(join(writable, name), '')
  try {
    return (await fs.lstat(join(other, name)).catch(ignoreAbsent)) !== undefined
  } finally {
    await fs.rm(join(writable, name))
  }
}

/** A mount point and a symbolic link stay. */
export async function removeIfEmpty(path: string): Promise<void> {
  await fs
    .rmdir(path)
    .catch(ignoring('ENOENT', 'ENOTEMPTY', 'EEXIST', 'EBUSY', 'ENOTDIR', 'EACCES', 'EROFS'))
}

async function sync(path: string): Promise<void> {
  await using handle = await fs.open(path)
  await handle.sync()
}
