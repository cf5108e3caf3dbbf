// Searches the small text files of a directory for secrets. The versions of the files without one
// are cached, so that a repeated submission opens only those that have changed.

import { closeSync, constants, readSync, statSync, type BigIntStats } from 'node:fs'
import { changedEpochMsOf, fileVersion, isQuiet } from '../../../node/packing/file-version.ts'
import { inspectedBytesMax, inspectedText } from '../../../node/packing/private-files.ts'
import { roleOf, rulesVersion, secretIn, type Secret } from '../../../node/packing/secret-text.ts'
import { openUntimedSync } from '../../../node/packing/untimed-reads.ts'
import { BoundedMap } from '../../../node/system/bounded-map.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../local-paths.ts'
import {
  cacheFilesMin,
  readCacheFile,
  rememberedFilesMax,
  writeCacheFile,
} from '../share/file-hashes.ts'

/** Disposal saves the cache. */
export interface Inspection extends Disposable {
  /** @param path a real path */
  secretOf(path: string, stats?: BigIntStats): Secret | undefined
}

const buffer = Buffer.allocUnsafe(inspectedBytesMax)
const remembered = new BoundedMap<string, true>(rememberedFilesMax)

/** @param permitted the real paths of the files that the user sends deliberately */
export function openInspection(
  root: string,
  terminal: Pick<Terminal, 'env' | 'nowEpochMs'>,
  permitted: readonly string[],
): Inspection {
  const cacheKey = `inspected ${rulesVersion} ${root}`
  const nowEpochMs = terminal.nowEpochMs()
  const clean: string[] = []
  let cached: ReadonlySet<unknown> | undefined
  let uncached = 0
  return {
    secretOf(path, stats = attempt(() => statSync(path, { bigint: true, throwIfNoEntry: false }))) {
      if (!stats || stats.size === 0n || stats.size > inspectedBytesMax) return undefined
      if (!stats.isFile() || permitted.includes(path)) return undefined
      const role = roleOf(path)
      const key = `${role} ${fileVersion(stats)}`
      cached ??= new Set(attempt(() => readCacheFile<string[]>(terminal, cacheKey)?.values()))
      if (!cached.has(key) && !remembered.has(`${key} ${path}`)) {
        const text = attempt(() => readText(path))
        // A file that cannot be read cannot be sent either.
        if (text === undefined) return undefined
        const secret = secretIn(text, role)
        if (secret || !isQuiet(changedEpochMsOf(stats), nowEpochMs)) return secret
        remembered.set(`${key} ${path}`, true)
        uncached++
      }
      clean.push(key)
      return undefined
    },
    [Symbol.dispose]() {
      if (uncached >= cacheFilesMin) writeCacheFile(terminal, cacheKey, clean)
    },
  }
}

/** Returns '' for a binary file. */
function readText(path: string): string {
  const descriptor = openUntimedSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const bytes = buffer.subarray(0, readSync(descriptor, buffer))
    return inspectedText(bytes)
  } finally {
    closeSync(descriptor)
  }
}
