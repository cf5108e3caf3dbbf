// Stores the text of the newest snapshots in `snapshots/<size>` in the data directory. Invariants:
// a file with its final name is complete. Readers verify its text against the ledger.

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory } from '../system/files.ts'
import { temporaryName } from '../system/generation.ts'

export interface SnapshotFiles {
  /** Returns the stored sizes in ascending order. */
  sizes(): number[]
  /** Returns undefined if there is no snapshot of that size. A text may have gigabytes. */
  pathOf(size: number): string | undefined
  /** Writes a snapshot durably, and deletes the oldest ones beyond the limit. */
  write(size: number, text: string | AsyncIterable<string>): Promise<void>
}

export const snapshotsDirectory = 'snapshots'
const filesMax = 4

export function openSnapshotFiles(directory: string): SnapshotFiles {
  const sizes = (): number[] => {
    if (!existsSync(directory)) return []
    return readdirSync(directory)
      .filter((name) => /^(0|[1-9][0-9]{0,15})$/.test(name))
      .map(Number)
      .sort((a, b) => a - b)
  }
  const write: SnapshotFiles['write'] = async (size, text) => {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    // The name is constant, so that the next write replaces what a crash has left.
    const partial = temporaryName(join(directory, 'next'))
    try {
      await writeFile(partial, text, { mode: 0o600, flush: true })
      renameSync(partial, join(directory, String(size)))
    } finally {
      rmSync(partial, { force: true })
    }
    syncDirectory(directory)
    for (const old of sizes().slice(0, -filesMax)) rmSync(join(directory, String(old)))
  }
  let tail: Promise<void> = Promise.resolve()
  return {
    sizes,
    pathOf(size) {
      const path = join(directory, String(size))
      return existsSync(path) ? path : undefined
    },
    write: (size, text) => (tail = tail.catch(() => undefined).then(() => write(size, text))),
  }
}
