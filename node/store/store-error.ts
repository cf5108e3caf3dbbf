// Errors of the store, each with a code for the caller and a sentence for the administrator.

import { codeOf, Failure } from '../system/failure.ts'

export type StoreCode =
  /** Another process has the database open. */
  | 'LOCKED'
  /** A record, or a whole commit, is not what was written. */
  | 'CORRUPT'
  /** The disk has no room; nothing of the commit counts. */
  | 'DISK_FULL'
  /** The database is older than what this site has told its peers. */
  | 'QUARANTINE'
  /** The process has only just started; it works later. */
  | 'EARLY'
  /** Written by another version of this program. */
  | 'VERSION'
  /** Anything else that the file system or the database says. */
  | 'STORE_FAILED'
  /** The directory of an export is there already, or its ledger is empty. */
  | 'EXPORT_REFUSED'

export class StoreError extends Failure<StoreCode> {
  override readonly name = 'StoreError'
}

/** The error of a database or file operation as the caller should see it. */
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
      `${doing}: another gridnode has it open; stop that one first, ` +
        'or start this one with a data directory of its own',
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
      `${doing}: the disk is full; make room and start again, ` +
        'nothing that was acknowledged is lost',
      error,
    )
  }
  // An empty table cannot be mapped into memory.
  const isEmptyTable = /\.(ldb|sst): Invalid argument/.test(texts)
  if (codes.includes('LEVEL_CORRUPTION') || /corruption/i.test(texts) || isEmptyTable) {
    return new StoreError(
      'CORRUPT',
      `${doing}: the database is damaged (${texts}); check the ` +
        'disk, keep a copy of the directory, and do not go on with this one',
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
