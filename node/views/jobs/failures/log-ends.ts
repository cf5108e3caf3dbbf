// Reads and caches the ends of the logs of failed tasks.

import { buffer } from 'node:stream/consumers'
import type { LogTail } from '../../../../protocol/api/jobs.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import type { ChunkStore } from '../../../staging/chunk-store.ts'
import { loadPackedTree } from '../../../staging/stored-tree.ts'
import { BoundedMap } from '../../../system/bounded-map.ts'
import { fileBytes } from '../job-streams.ts'
import { errorLine, logLines } from './error-line.ts'

/** Has no fields if the task printed nothing. */
export interface LogEnd {
  readonly tail?: LogTail
  readonly message?: string | undefined
  readonly isMissing?: true
}

const linesMax = 5
/** Enough for the exception above a long stack trace. */
const tailBytes = 16_384
const tailLinesMax = 200
const manifestBytesPerFile = 200
const readBytesMax = 64 * 2 ** 20

/** Keyed by the hash of a result tree, so an entry never becomes stale. */
const cache = new BoundedMap<Hash, LogEnd>(8_192)

/**
 * Returns a reader for one request. It returns undefined once it has read its limit; later requests
 * get further, because cached logs do not count.
 */
export function logEndReader(store: ChunkStore): (tree: Hash) => Promise<LogEnd | undefined> {
  const budget = { bytes: readBytesMax }
  return async (tree) => {
    if (cache.has(tree) || budget.bytes <= 0) return cache.get(tree)
    try {
      // Without a copy, each line would keep the text that it was cut from in memory.
      const end = structuredClone(await readEnd(store, tree, budget))
      cache.set(tree, end)
      return end
    } catch {
      // A damaged spool must not hide the job's status; `logs` reports the damage.
      return { isMissing: true }
    }
  }
}

async function readEnd(store: ChunkStore, tree: Hash, budget: { bytes: number }): Promise<LogEnd> {
  const { files } = (await loadPackedTree(store, tree)).manifest
  budget.bytes -= files.length * manifestBytesPerFile
  // Job scripts often merge stderr into stdout.
  for (const stream of ['stderr', 'stdout'] as const) {
    const file = files.find(({ path }) => path === stream)
    if (!file) continue
    budget.bytes -= Math.min(file.sizeBytes, limits.chunkBytes)
    const from = Math.max(0, file.sizeBytes - tailBytes)
    const lines = logLines((await buffer(fileBytes(store, file, from))).toString())
    if (lines.length === 0) continue
    const message = errorLine(lines.slice(-tailLinesMax))
    return { tail: { stream, lines: lines.slice(-linesMax) }, message }
  }
  return {}
}
