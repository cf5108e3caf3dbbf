// [DATA-12] Records the time since which the chunk store has retained everything that was used.

import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const fileName = 'kept-since'

/** A store that has never removed a chunk has retained everything since it was created. */
export async function readKeptSince(directory: string): Promise<number> {
  const text = await readFile(join(directory, fileName), 'utf8').catch(() => '')
  if (/^\d{1,15}\n$/.test(text)) return Number(text)
  return Math.floor((await stat(directory)).birthtimeMs)
}

/** The time only guides placement, so a full disk must not fail the garbage collection. */
export async function writeKeptSince(directory: string, epochMs: number): Promise<void> {
  const options = { mode: 0o600 }
  await writeFile(join(directory, fileName), `${epochMs}\n`, options).catch(() => undefined)
}
