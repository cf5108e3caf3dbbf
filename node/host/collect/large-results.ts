// Collects the large files of a task without writing them again: a linked input is recognized
// [FILE-4], and a new file becomes an entry of the data cache by a hard link [FILE-5].

import type { BigIntStats } from 'node:fs'
import { lstat, open, type FileHandle } from 'node:fs/promises'
import { modeOf, resultModeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { readAll } from '../../staging/confined.ts'
import { fileChanged } from '../../staging/external-files.ts'
import { splitFile } from '../../staging/split-file.ts'
import type { LargeResults } from '../../staging/tree-builder.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { hashChunk } from '../../web/chunk-hash.ts'
import { isUsersFile, largeThresholds } from '../data/large-inputs.ts'
import { acquireFile, resultNameOf } from '../data/obtain-files.ts'
import { linkAsOwner } from '../files/account-links.ts'
import { isStagedAs, type StagedFile } from '../files/staged-files.ts'
import type { HostParts, Work } from '../tranche-work.ts'

export function largeResultsOf(
  parts: HostParts,
  work: Work,
  { staged, signal }: { readonly staged: readonly StagedFile[]; readonly signal: AbortSignal },
): LargeResults {
  const byInode = new Map(staged.map((one) => [one.inode, one]))
  const byPath = new Map(staged.map((one) => [one.file.path, one]))
  /** A symbolic link leads to the same file again. */
  const adopted = new Map<bigint, Promise<ManifestFile | undefined>>()
  // A home keeps its results in the chunk store.
  const mayAdopt = parts.data.sharesFiles && work.tranche.home !== parts.site
  return {
    bytesMin: largeThresholds.fileBytes,
    linkedInput(stats) {
      const input = byInode.get(String(stats.ino))
      if (!input || !isStagedAs(input, stats)) return undefined
      const modifiedEpochUs = Math.round(input.modifiedEpochMs * 1_000)
      return { modifiedEpochUs, ...input.file, ...resultModeOf(modeOf(input.file)) }
    },
    async add(handle, path) {
      const [stats, input] = [await handle.stat({ bigint: true }), byPath.get(path)]
      const [sizeBytes, executable] = [Number(stats.size), stats.mode & 0o100n ? 1 : 0] as const
      if (input?.file.sizeBytes === sizeBytes && (await isCopyOf(parts, handle, input)))
        return { path, executable, sizeBytes, chunks: input.file.chunks }
      if (!mayAdopt || sizeBytes < largeThresholds.totalBytes || !isUsersFile(path))
        return undefined
      // Through another link, the file could be changed later.
      if (stats.nlink === 1n && !adopted.has(stats.ino))
        adopted.set(stats.ino, adopt(parts, work, { handle, path, stats, signal }))
      const file = await adopted.get(stats.ino)
      return file && { ...file, path }
    },
  }
}

async function isCopyOf({ store }: HostParts, copy: FileHandle, input: StagedFile) {
  await using original = await open(input.path)
  for (let at = 0; at < input.file.sizeBytes;) {
    const offset = at
    const length = await store.buffers.lend(async (buffer) => {
      const [a, b] = [buffer.subarray(0, buffer.length / 2), buffer.subarray(buffer.length / 2)]
      const read = await Promise.all([readAll(original, a, offset), readAll(copy, b, offset)])
      return a.subarray(0, read[0]).equals(b.subarray(0, read[1])) ? read[0] : 0
    })
    if (length === 0) return false
    at += length
  }
  return true
}

interface Result {
  readonly handle: FileHandle
  readonly path: string
  readonly stats: BigIntStats
  readonly signal: AbortSignal
}

/** Returns undefined if the cache cannot take the file. */
async function adopt(
  { data, store, logger }: HostParts,
  { tranche, document }: Work,
  { handle, path, stats, signal }: Result,
): Promise<ManifestFile | undefined> {
  const sink = {
    buffers: store.buffers,
    hashOf: (bytes: Buffer) => hashChunk(bytes),
    put: async () => signal.throwIfAborted(),
  }
  // The cache would sync the file afterwards.
  const [file] = await Promise.all([splitFile(handle, path, sink), handle.sync()])
  const [own, uid] = [await data.files(tranche.home, document), Number(stats.uid)]
  try {
    await acquireFile({ cache: data.cache, own, store }, file, {
      name: resultNameOf(own, file, uid),
      owner: tranche.id,
      isLink: true,
      signal,
      async fill(target, stop) {
        await linkAsOwner({ path: `/proc/${process.pid}/fd/${handle.fd}`, uid }, target, stop)
        const { ino, size, mtimeNs } = await lstat(target, { bigint: true })
        if (ino !== stats.ino || size !== stats.size || mtimeNs !== stats.mtimeNs)
          throw fileChanged()
      },
    })
    return file
  } catch (error) {
    if (!['cache_full', 'no_links', 'ENOSPC', 'EDQUOT'].includes(codeOf(error))) throw error
    logger.info('a large result is copied to the spool', {
      tranche: tranche.id,
      why: messageOf(error),
    })
    return undefined
  }
}
