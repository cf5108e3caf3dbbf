// What must be true of a ledger after whatever happened to the program that wrote it or to its
// files: everything that was told is there, the log verifies, and it goes on as one history.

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

/** The lines of a program's output that it had finished. */
export function toldIn(output: string): Told[] {
  return [...output.matchAll(/^(committed|marked) (\d+) ([0-9a-f]{64})\n/gm)].map((line) => ({
    kind: line[1] as Told['kind'],
    size: Number(line[2]),
    root: line[3] as string,
  }))
}

/**
 * Opens the directory again and fails unless it goes on from all that was told. Gives the size that
 * was found. Throws a StoreError when the store refuses.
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
 * Fails unless all that was told is there with the very bytes, the log goes on, and a stranger who
 * has nothing but its export finds nothing wrong with it. Throws a StoreError when something cannot
 * be read.
 */
export async function goesOnFrom(
  writer: Writer,
  told: readonly Told[],
  scratch: string,
): Promise<number> {
  await verifies(writer.store, scratch)
  const roots = await rootsOf(writer.store)
  const found = writer.head()
  assert.equal(roots.length - 1, found.size, 'the head counts the entries')
  assert.equal(roots[found.size], found.root, 'the head commits to the entries')
  for (const { kind, size, root: rootHash } of told) {
    assert.equal(roots[size], rootHash, `${kind} ${size} is there as it was told`)
  }
  // Another run says other things: a second history could not pass for the first.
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

/** The root at each size from 0 on, from the stored entries alone. */
async function rootsOf(store: Store): Promise<string[]> {
  let frontier = emptyFrontier
  const roots = [toHex(root(frontier))]
  for await (const [, note] of store.range('ledgerEntries', entryKey(0), entryKey(1_000_000))) {
    frontier = append(frontier, Buffer.from(note as string)).frontier
    roots.push(toHex(root(frontier)))
  }
  return roots
}
