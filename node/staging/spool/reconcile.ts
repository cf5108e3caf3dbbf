// Brings the chunk store's records in line with its directory, after a crash or a restore, and when
// the database is new.

import { existsSync } from 'node:fs'
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseHash, type Hash } from '../../../protocol/base/ids.ts'
import { clock } from '../../system/clock.ts'
import { ignoreAbsent } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { inParallel } from '../../system/parallel.ts'
import type { ChunkFiles } from './chunk-files.ts'
import { isInDatabase, isInFile, type ChunkIndex } from './chunk-index.ts'
import type { ChunkOwners } from './chunk-owners.ts'
import type { RecordBuffer } from './record-buffer.ts'

export interface SpoolParts {
  readonly directory: string
  readonly records: RecordBuffer
  readonly index: ChunkIndex
  readonly owners: ChunkOwners
  readonly files: ChunkFiles
  readonly logger: Pick<Logger, 'info' | 'warn'> | undefined
  readonly signal: AbortSignal
}

const concurrency = 16
const progressMs = 5_000
const closedName = 'closed'

/** Records that the directory matches this revision of the records. A failure costs a scan. */
export async function markClosed({ directory, index }: SpoolParts): Promise<void> {
  const text = `${index.totals().revision}\n`
  await writeFile(join(directory, closedName), text, { mode: 0o600 }).catch(() => undefined)
}

/** Removes the mark of `markClosed`, and returns whether it was valid. */
export async function takeClosedMark({ directory, index }: SpoolParts): Promise<boolean> {
  const path = join(directory, closedName)
  const text = await readFile(path, 'utf8').catch(ignoreAbsent)
  await rm(path, { force: true })
  return text === `${index.totals().revision}\n`
}

/** Indexes all chunks of a spool that the database has not seen. It can be repeated after a crash. */
export async function importSpool(parts: SpoolParts): Promise<void> {
  await reconcileFiles(parts, (groups) => progressLog(parts.logger, groups))
  parts.index.note({ isImported: true })
  await parts.records.flush()
}

/** Adds the files that have no record, and removes the records that have no file. */
export async function reconcileFiles(
  parts: SpoolParts,
  openProgress?: (groups: number) => () => void,
): Promise<void> {
  const { records, index, files, signal } = parts
  const groups = (await readdir(files.directory)).filter((name) => /^[0-9a-f]{2}$/.test(name))
  const groupDone = openProgress?.(groups.length)
  const compare = async (unknown: Set<string>, from: string, to: string): Promise<void> => {
    for await (const key of records.keys('spoolFiles', from, to)) {
      signal.throwIfAborted()
      if (unknown.delete(key)) continue
      const hash = key as Hash
      await index.update([hash], () => {
        // The file may have been written since the directory was listed.
        if (!isInFile(index.get(hash)) || existsSync(files.pathOf(hash))) return
        index.set(hash, { ...index.get(hash), sizeBytes: 0 })
      })
    }
    await inParallel(unknown, concurrency, async (name) => {
      signal.throwIfAborted()
      const hash = parseHash(name)
      if (hash) await adoptFile(parts, hash)
    })
  }
  // Each range also covers the preceding groups that have no directory. `g` follows all digits.
  let from = ''
  for (const group of groups.toSorted()) {
    signal.throwIfAborted()
    await compare(new Set(await readdir(join(files.directory, group))), from, `${group}g`)
    from = `${group}g`
    groupDone?.()
  }
  await compare(new Set(), from, 'g')
}

/** Records the chunk's file, if it exists and the chunk is not recorded as stored. */
export async function adoptFile({ index, files }: SpoolParts, hash: Hash): Promise<void> {
  const found = await stat(files.pathOf(hash)).catch(ignoreAbsent)
  if (!found?.size) return
  const isDuplicate = await index.update([hash], () => {
    const known = index.get(hash)
    if (known.sizeBytes > 0) return isInDatabase(known)
    const usedEpochMs = Math.floor(found.mtimeMs)
    index.set(hash, { ...known, sizeBytes: found.size, isFile: true, usedEpochMs })
    return false
  })
  if (isDuplicate) await rm(files.pathOf(hash), { force: true })
}

/** Returns a function to call after each item. */
function progressLog(logger: SpoolParts['logger'], total: number): () => void {
  let [done, loggedMs] = [0, -Infinity]
  return () => {
    if (++done < total && clock.monotonicMs() - loggedMs < progressMs) return
    loggedMs = clock.monotonicMs()
    logger?.info('indexing the spool', { done, total })
  }
}
