// Store errors, each with a code for the caller and a message for the administrator.

import { codeOf, Failure } from '../system/failure.ts'

type StoreCode =
  /** Another process has the database open. */
  | 'LOCKED'
  /** A record or an entire commit differs from what was written. */
  | 'CORRUPT'
  /** The disk is full; the commit has no effect. */
  | 'DISK_FULL'
  /** The database is older than what this site has published to its peers. */
  | 'QUARANTINE'
  /** The daemon has only just started; a later retry will succeed. */
  | 'EARLY'
  /** The database was written by an incompatible version of this program. */
  | 'VERSION'
  /** Any other file system or database error. */
  | 'STORE_FAILED'
  /** The export directory already exists, or the ledger is empty. */
  | 'EXPORT_REFUSED'

export class StoreError extends Failure<StoreCode> {
  override readonly name = 'StoreError'
}

/** Converts a database or file system error to a StoreError. */
export function storeError(error: unknown, doing: string): StoreError {
  if (error instanceof StoreError) return error
  const codes = chainOf(error).map(({ code }) => code)
  const texts = chainOf(error)
    .map(({ message }) => message)
    .join(': ')
  // LevelDB has one code for every failure to lock, and gives errno only as text.
  const lacksLocks = /not implemented|not supported|no locks available/i.test(texts)
  if (codes.includes('LEVEL_LOCKED') && lacksLocks) {
    return new StoreError(
      'STORE_FAILED',
      `${doing}: ${texts}; the data directory needs a file ` +
        'system with POSIX locks (on Lustre, the mount option flock)',
      error,
    )
  }
  if (codes.includes('LEVEL_LOCKED')) {
    return new StoreError(
      'LOCKED',
      `${doing}: another gridnode process has it open; stop that process, or use a different ` +
        'data directory',
      error,
    )
  }
  if (
    codes.includes('ENOSPC') ||
    codes.includes('EDQUOT') ||
    /no space left|quota exceeded/i.test(texts)
  ) {
    return new StoreError(
      'DISK_FULL',
      `${doing}: the disk is full; free some space and restart (no acknowledged data was lost)`,
      error,
    )
  }
  // An empty table cannot be mapped into memory.
  const isEmptyTable = /\.(ldb|sst): Invalid argument/.test(texts)
  if (codes.includes('LEVEL_CORRUPTION') || /corruption/i.test(texts) || isEmptyTable) {
    return new StoreError(
      'CORRUPT',
      `${doing}: the database is damaged (${texts}); check the disk, stop the daemon, and ` +
        "run 'gridnode admin repair --rebuild'",
      error,
    )
  }
  return new StoreError('STORE_FAILED', `${doing}: ${texts}`, error)
}

function chainOf(error: unknown): { readonly code: string; readonly message: string }[] {
  const chain: { code: string; message: string }[] = []
  for (let at = error; at instanceof Error && chain.length < 8; at = at.cause) {
    chain.push({ code: codeOf(at), message: at.message })
  }
  return chain.length > 0 ? chain : [{ code: '', message: String(error) }]
}
