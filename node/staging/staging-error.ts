// Defines the errors of file staging, each with a code for the caller.

import { formatBytes } from '../../protocol/base/units.ts'
import { codeOf, Failure } from '../system/failure.ts'

type StagingCode =
  /** The spool's quota or disk is full. */
  | 'SPOOL_FULL'
  /** A required chunk is missing, or was corrupt and has been removed; fetch the tree again. */
  | 'CHUNK_MISSING'
  /** A peer repeatedly sent data that does not match the requested hash. */
  | 'CHUNK_MISMATCH'
  /** The peer does not have a chunk of its own tree. */
  | 'CHUNK_ABSENT'
  /** The peer denied access to a chunk. */
  | 'CHUNK_REFUSED'
  /** A peer's tree violates a staging rule. */
  | 'TREE_REFUSED'
  /** A peer sent an invalid frame. */
  | 'FRAME_BROKEN'
  /** A peer's chunk request cannot be parsed. */
  | 'REQUEST_REFUSED'
  /** The stream ended early. Received chunks are retained, so another fetch resumes from there. */
  | 'TRANSFER_INTERRUPTED'
  /** A file changed while it was being read. */
  | 'FILE_CHANGED'
  /** Too many files or bytes. */
  | 'TREE_TOO_LARGE'
  /** A path cannot be staged: a link that leads outside, a special file, or an invalid name. */
  | 'PATH_REFUSED'
  /** A conflicting entry, such as a symbolic link, exists in a job's directory. */
  | 'PLACE_REFUSED'

export class StagingError extends Failure<StagingCode> {
  override readonly name = 'StagingError'
}

export const lostChunkCause = 'a scratch cleaner has removed it, or it was corrupt'

export function spoolFull(where: string, need: { sizeBytes: number; limit: string }): StagingError {
  const more = need.sizeBytes === 0 ? 'file' : formatBytes(need.sizeBytes)
  return new StagingError(
    'SPOOL_FULL',
    `the spool ${where} is full: another ${more} would exceed ` +
      `${need.limit}; purge finished jobs, wait for others to finish, delete other files on that disk, or raise the limit`,
  )
}

/** Converts a write error for the caller: a full disk is reported as a full spool. */
export function writeError(error: unknown, where: string, sizeBytes: number): unknown {
  const code = codeOf(error)
  if (code !== 'ENOSPC' && code !== 'EDQUOT') return error
  const full = spoolFull(where, {
    sizeBytes,
    limit: code === 'EDQUOT' ? 'the disk quota (EDQUOT)' : 'the free disk space or inodes (ENOSPC)',
  })
  full.cause = error
  return full
}

/** Returns the ENOSPC or EDQUOT among the causes of an error. */
export function diskFullCause(error: unknown): Error | undefined {
  if (!(error instanceof Error)) return undefined
  return ['ENOSPC', 'EDQUOT'].includes(codeOf(error)) ? error : diskFullCause(error.cause)
}

export function quoted(path: string): string {
  return JSON.stringify(path.length > 200 ? `${path.slice(0, 200)}…` : path)
}

export function ignoreStagingError(error: unknown): undefined {
  if (!(error instanceof StagingError)) throw error
}
