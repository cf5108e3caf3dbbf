// Stores the time of the latest export, so that a daemon whose clock is behind after a restart does
// not contradict it [AUDIT-2].

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { replaceFile } from '../system/files.ts'
import { StoreError } from './store-error.ts'

const fileName = 'ledger.exported'

/** Returns 0 if there has been no export. Throws a StoreError CORRUPT. */
export function readLastExport(directory: string): number {
  const path = join(directory, fileName)
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '0\n'
  if (/^\d{1,16}\n$/.test(text)) return Number(text)
  throw new StoreError(
    'CORRUPT',
    `${path} is damaged; check that the clock is correct, and delete the file: rm ${shellWord(path)}`,
  )
}

export function writeLastExport(directory: string, epochMs: number): void {
  replaceFile(join(directory, fileName), `${epochMs}\n`, 0o600)
}
