// Sizes the database's write buffer, and the free space that other writers leave for it.
//
// Most records of a job are overwritten within minutes, so a larger buffer keeps them out of
// LevelDB's tables and compactions. The reserve has to hold two write-ahead logs and the output of
// one compaction, so a small file system gets a small buffer.

import type { StatsFs } from 'node:fs'

interface DiskBudget {
  readonly writeBufferBytes: number
  readonly reserveBytes: number
}

const mebibyte = 2 ** 20
const largeBytesMin = 16 * 2 ** 30

export function diskBudgetOf({ blocks, bsize }: Pick<StatsFs, 'blocks' | 'bsize'>): DiskBudget {
  return blocks * bsize < largeBytesMin
    ? { writeBufferBytes: 4 * mebibyte, reserveBytes: 64 * mebibyte }
    : { writeBufferBytes: 32 * mebibyte, reserveBytes: 256 * mebibyte }
}
