// [STAGE-12] Detects a scratch cleaner with a file that is as old as the oldest input of a tranche.
// It is beside the task directories, so nothing that a task does to its own files affects it.

import { constants, type FileHandle } from 'node:fs/promises'
import { ignoreAbsent } from '../system/failure.ts'
import { below, createFile, makeDirectory, openDirectories, openDirectory } from './confined.ts'
import { callsOf } from './file-calls.ts'

export interface FileTimes {
  readonly accessedEpochMs: number
  readonly modifiedEpochMs: number
}

/** `unknown`: the whole sentinel directory is gone. */
export type SentinelState = 'intact' | 'removed' | 'unknown'

export const sentinelName = 'sentinel'
const yearMs = 365 * 24 * 3_600_000
const { O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants

export async function placeSentinel(
  spool: FileHandle,
  tranche: string,
  oldest: FileTimes,
): Promise<void> {
  await using directory = await openDirectories(spool, [tranche, sentinelName], makeDirectory)
  const write = async (name: string, times: FileTimes): Promise<void> => {
    await using file = await createFile(directory, name, 0o644)
    await file.writeFile(
      'gridnode discards the results of these tasks if a cleaner removes this file.\n',
    )
    await file.utimes(times.accessedEpochMs / 1_000, times.modifiedEpochMs / 1_000)
  }
  const future = oldest.accessedEpochMs + yearMs
  await write('oldest', oldest)
  // Cleaners also remove empty directories.
  await write('newest', { accessedEpochMs: future, modifiedEpochMs: future })
}

export async function sentinelState(spool: FileHandle, tranche: string): Promise<SentinelState> {
  await using directory = await openDirectories(
    spool,
    [tranche, sentinelName],
    openDirectory,
  ).catch(ignoreAbsent)
  if (!directory) return 'unknown'
  // Unlike stat(2), open(2) makes an NFS client ask the server.
  await using file = await callsOf(directory)
    .open(below(directory, 'oldest'), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    .catch(ignoreAbsent)
  return file ? 'intact' : 'removed'
}
