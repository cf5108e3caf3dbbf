// Checks a ledger after any failure of its writer or its files: every acknowledged entry exists,
// and the log verifies and continues without a fork.

import { join } from 'node:path'
import { directoryFiles } from '../../cli/verify/log-files.ts'
import { verifyLogs } from '../../cli/verify/verify.ts'
import { exportLedger } from '../../node/store/ledger-export.ts'
import type { Store } from '../../node/store/level.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { append, emptyFrontier, root } from '../../protocol/base/merkle.ts'
import { entryKey } from '../../protocol/rules/ledger/tables.ts'
import { assert } from '../harness.ts'
import { founders, openWriter, type Told, type Writer } from './writer.ts'

/** Returns the complete lines of a program's output. */
export function toldIn(output: string): Told[] {
  return [...output.matchAll(/^(committed|marked) (\d+) ([0-9a-f]{64})\n/gm)].map((line) => ({
    kind: line[1] as Told['kind'],
    size: Number(line[2]),
    root: line[3] as string,
  }))
}

/**
 * Reopens the directory, and fails unless the ledger continues from everything that was
 * acknowledged. Returns the size that was found. Throws a StoreError if the store refuses to open.
 */
export async function goesOn(
  directory: string,
  told: readonly Told[],
  scratch: string,
): Promise<number> {
  const writer = await openWriter(directory)
  try {
    return await goesOnFrom(writer, told, scratch)
  } finally {
    await writer.close()
  }
}

/**
 * Fails unless every acknowledged entry exists with the same bytes, the log can be extended, and
 * its export verifies on its own. Throws a StoreError if a read fails.
 */
export async function goesOnFrom(
  writer: Writer,
  told: readonly Told[],
  scratch: string,
): Promise<number> {
  await verifies(writer.store, scratch)
  const roots = await rootsOf(writer.store)
  const found = writer.head()
  assert.equal(roots.length - 1, found.size, 'the size of the head is the number of entries')
  assert.equal(roots[found.size], found.root, 'the head commits to the entries')
  for (const { kind, size, root: rootHash } of told) {
    assert.equal(roots[size], rootHash, `${kind} ${size} is stored as it was acknowledged`)
  }
  // Each run issues different statements, so that a fork cannot pass for the original history.
  await writer.say(999_999_000 + found.size)
  await writer.say(999_999_500 + found.size)
  writer.mark()
  await verifies(writer.store, scratch)
  return found.size
}

let exports = 0

async function verifies(store: Store, scratch: string): Promise<void> {
  const target = join(scratch, `export-${exports++}`)
  await exportLedger(store, founders()[0].log, target)
  const report = await verifyLogs([directoryFiles(target)])
  assert.equal(report.findings, [])
  assert.equal(report.verdict, 'holds')
}

/** Computes the root at each size from 0, using only the stored entries. */
async function rootsOf(store: Store): Promise<string[]> {
  let frontier = emptyFrontier
  const roots = [toHex(root(frontier))]
  for await (const [, note] of store.range('ledgerEntries', entryKey(0), entryKey(1_000_000))) {
    frontier = append(frontier, Buffer.from(note as string)).frontier
    roots.push(toHex(root(frontier)))
  }
  return roots
}
