// Stores the high-water mark, the newest head that this site has published, in a file outside the
// database. A database that is older than its mark (a restored backup, a lost write) would make an
// honest site contradict itself, so it is rejected with QUARANTINE. Invariant: the mark is durable
// before its checkpoint is published.

import { readFileSync, renameSync } from 'node:fs'
import { dirname } from 'node:path'
import { fromHex, sameBytes, sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import { frontierAt, root } from '../../protocol/base/merkle.ts'
import { hash, hex, integer, record, shaped, text } from '../../protocol/base/shape.ts'
import { logOrigin } from '../../protocol/rules/ledger/statement.ts'
import { nodeKey, type LedgerHead } from '../../protocol/rules/ledger/tables.ts'
import { codeOf } from '../system/failure.ts'
import { syncDirectory, writeSynced } from '../system/files.ts'
import { temporaryName } from '../system/generation.ts'
import { rebuildAdvice } from './damage/damage.ts'
import { derivedHashes } from './damage/ledger-check.ts'
import type { Store } from './level.ts'
import { StoreError, storeError } from './store-error.ts'

/** File name in the data directory, next to the database. */
export const markName = 'ledger.mark'

/** A head that was published to another site. */
export interface Mark {
  readonly origin: string
  readonly size: number
  /** 64 hexadecimal digits. */
  readonly root: string
}

const markShape = record({
  origin: text({ bytesMax: 255 }),
  size: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  root: hex({ bytes: 32 }),
  check: hash(),
})
const markBytesMax = 1_024

export function markOf(head: LedgerHead): Mark {
  const { site, federation, epoch, frontier } = head
  return {
    origin: logOrigin(site, federation, epoch),
    size: frontier.size,
    root: toHex(root(frontier)),
  }
}

/** Writes the mark durably. Call it after the commit and before the checkpoint is published. */
export function raiseMark(path: string, mark: Mark): void {
  const { origin, size, root: rootHash } = mark
  const text = encode({ origin, size, root: rootHash, check: checkOf(mark) })
  const fresh = temporaryName(path)
  try {
    writeSynced(fresh, Buffer.from(text), { flag: 'w', mode: 0o600 })
    renameSync(fresh, path)
    syncDirectory(dirname(path))
  } catch (error) {
    throw storeError(error, `writing the high-water mark ${path}`)
  }
}

/** Raises the mark to this head unless it is already there. Never lowers it. */
export function raiseMarkTo(path: string, mark: Mark): void {
  const before = readMark(path)
  if (before?.origin === mark.origin && before.size >= mark.size) {
    if (before.size === mark.size && before.root === mark.root) return
    throw new StoreError(
      'QUARANTINE',
      `the high-water mark ${path} records that ${before.size} entries of ${mark.origin} with ` +
        `root ${before.root} were published, but the database has ${mark.size} with root ` +
        `${mark.root}`,
    )
  }
  raiseMark(path, mark)
}

/**
 * Returns the mark, or undefined if none was ever written. Throws CORRUPT if the file is damaged.
 */
export function readMark(path: string): Mark | undefined {
  let content: string
  try {
    content = readFileSync(path, 'utf8')
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw storeError(error, `reading the high-water mark ${path}`)
  }
  const value = decode(content, { bytesMax: markBytesMax })
  const found = value.ok ? shaped(markShape, value.value) : value
  if (!found.ok || found.value.check !== checkOf(found.value)) {
    throw new StoreError('CORRUPT', `the high-water mark ${path} is damaged; ${rebuildAdvice}`)
  }
  const { origin, size, root: rootHash } = found.value
  return { origin, size, root: rootHash }
}

/**
 * Compares the database with its mark. Throws QUARANTINE if published entries were lost or changed.
 */
export async function checkMark(
  path: string,
  store: Pick<Store, 'get'>,
  head: LedgerHead | undefined,
): Promise<void> {
  const mark = readMark(path)
  if (!mark) return
  const quarantine = (what: string): StoreError =>
    new StoreError(
      'QUARANTINE',
      `${what}. The database was restored from a backup or has lost writes. Continuing would ` +
        'contradict what peers have seen, so the ledger stays closed. Keep an unmodified copy of ' +
        'the directory. Restore the newest copy of db/ if it is available; otherwise start a new ' +
        'epoch from the remaining data: gridnode billing ledger recover',
    )
  const shown =
    `the high-water mark ${path} records that ${mark.size} entries of ${mark.origin} were ` +
    'published'
  if (!head) throw quarantine(`${shown}, but the database has no ledger`)
  if (markOf(head).origin !== mark.origin) {
    throw quarantine(`${shown}, but the database contains ${markOf(head).origin}`)
  }
  if (head.frontier.size < mark.size) {
    throw quarantine(`${shown}, but the database has only ${head.frontier.size}`)
  }
  const marked = fromHex(mark.root)
  if (!marked || !sameBytes(await rootAt(store, mark.size), marked)) {
    throw quarantine(`${shown}, but the first ${mark.size} entries of the database differ`)
  }
}

/** Computes the root hash of the first `size` entries from stored tree nodes. */
async function rootAt(store: Pick<Store, 'get'>, size: number): Promise<Uint8Array> {
  const places: [level: number, index: number][] = []
  frontierAt(size, (level, index) => {
    places.push([level, index])
    return new Uint8Array(32)
  })
  // A damaged node must not keep the daemon, which repairs it, from starting.
  const hashAt = derivedHashes(store)
  const peaks: Uint8Array[] = []
  for (const place of places) {
    const node = await hashAt(...place)
    if (!node) {
      throw new StoreError('CORRUPT', `tree node ${nodeKey(...place)} is missing from the database`)
    }
    peaks.push(node)
  }
  return root({ size, peaks })
}

function checkOf({ origin, size, root: rootHash }: Mark): string {
  return sha256Hex(`${origin}\n${size}\n${rootHash}\n`)
}
