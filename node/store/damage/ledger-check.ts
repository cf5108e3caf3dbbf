// Checks the stored entries, tree nodes and statement numbers of the ledger against its head, which
// is what the site signs. Unlike a checksum, this also detects missing records.
//
// Invariant: only point reads are used, because a damaged block or key can hide intact records from
// an iterator.

import { sameBytes } from '../../../protocol/base/crypto.ts'
import { leafHash, nodeHash, type Frontier, type TreeNode } from '../../../protocol/base/merkle.ts'
import { tileWidth } from '../../../protocol/base/tiles.ts'
import type { PrunedRecord } from '../../../protocol/machine/model/log-records.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import {
  entryKey,
  nodeKey,
  numberKey,
  type LedgerHead,
} from '../../../protocol/rules/ledger/tables.ts'
import { firstDamage, readIntact, type Damage, type RecordReader, type Scan } from './damage.ts'

/** The entries from `first` up to the frontier's size must exist. */
export interface LedgerExtent {
  readonly first: number
  readonly frontier: Frontier
}

export type EntryAt = (index: number) => Promise<string | undefined>
export type HashAt = (level: number, index: number) => Promise<Uint8Array | undefined>

/** The reads share a thread pool with the daemon's commits. */
const concurrentEntries = 32

export async function ledgerExtent(store: RecordReader): Promise<LedgerExtent> {
  const head = (await store.get('ledgerHead', 'head')) as LedgerHead | undefined
  const pruned = (await store.get('pruned', 'own')) as PrunedRecord | undefined
  return { first: pruned?.below ?? 0, frontier: head?.frontier ?? { size: 0, peaks: [] } }
}

export function firstLedgerDamage(store: RecordReader): Promise<Damage | undefined> {
  return firstDamage(ledgerScan(store))
}

/** Checks one bundle at a time. */
export function ledgerScan(store: RecordReader): Scan {
  return async (cursor) => {
    const { frontier } = await ledgerExtent(store)
    const from = Number(cursor)
    const end = Math.min(frontier.size, from + tileWidth)
    const cached = cachingReader(store)
    const found: Damage[] = []
    for (let start = from; start < end; start += concurrentEntries) {
      const indexes = Array.from(
        { length: Math.min(concurrentEntries, end - start) },
        (_, at) => start + at,
      )
      const checks = indexes.flatMap((index) => [
        checkEntry(cached, frontier, index),
        checkNodes(cached, frontier, index),
      ])
      found.push(...(await Promise.all(checks)).flat())
    }
    // Read last, because entries may have been pruned meanwhile.
    const { first } = await ledgerExtent(store)
    return {
      damage: found.filter(({ table, key }) => table !== 'ledgerEntries' || Number(key) >= first),
      next: end < frontier.size ? String(end) : undefined,
    }
  }
}

async function checkEntry(
  store: RecordReader,
  frontier: Frontier,
  index: number,
): Promise<Damage[]> {
  const note = await storedEntry(store, index)
  const entry = { table: 'ledgerEntries', key: entryKey(index) }
  if (note === undefined) return [entry]
  const [hash, leaf] = [leafHash(Buffer.from(note)), await storedNode(store, 0, index)]
  if (leaf && !sameBytes(hash, leaf)) {
    const isRight = await isInTree(frontier, { level: 0, index, hash }, derivedHashes(store))
    return [isRight ? { table: 'ledgerNodes', key: nodeKey(0, index) } : entry]
  }
  const key = numberOf(note)
  if (key === undefined || (await readIntact(store, 'ledgerNumbers', key)) !== undefined) return []
  return [{ table: 'ledgerNumbers', key, entry: index }]
}

/** Checks the nodes whose last leaf is `leaf`. */
async function checkNodes(
  store: RecordReader,
  frontier: Frontier,
  leaf: number,
): Promise<Damage[]> {
  const found: Damage[] = []
  for (let level = 0; (leaf + 1) % 2 ** level === 0; level++) {
    const index = (leaf + 1) / 2 ** level - 1
    const hash = await storedNode(store, level, index)
    const expected = [
      peakAt(frontier, level, index),
      level > 0 ? await fromChildren((...at) => storedNode(store, ...at), level, index) : undefined,
    ]
    if (!hash || expected.some((one) => one && !sameBytes(one, hash))) {
      found.push({ table: 'ledgerNodes', key: nodeKey(level, index) })
    }
  }
  return found
}

/** Returns the key of a statement in `ledgerNumbers`. */
export function numberOf(note: string): string | undefined {
  const parsed = parseStatement(note)
  if (!parsed.ok) return undefined
  const { statement } = parsed.value
  return statement.kind === 'federation'
    ? 'federation'
    : numberKey(statement.from, statement.to, statement)
}

export async function storedEntry(store: RecordReader, index: number): Promise<string | undefined> {
  const note = await readIntact(store, 'ledgerEntries', entryKey(index))
  return typeof note === 'string' ? note : undefined
}

async function storedNode(
  store: RecordReader,
  level: number,
  index: number,
): Promise<Uint8Array | undefined> {
  const hash = await readIntact(store, 'ledgerNodes', nodeKey(level, index))
  return hash instanceof Uint8Array ? hash : undefined
}

/** Returns stored nodes, and computes lost ones from their children or their entry. */
export function derivedHashes(
  store: RecordReader,
  entryAt: EntryAt = (index) => storedEntry(store, index),
): HashAt {
  const hashAt: HashAt = async (level, index) => {
    const stored = await storedNode(store, level, index)
    if (stored) return stored
    if (level > 0) return fromChildren(hashAt, level, index)
    const note = await entryAt(index)
    return note === undefined ? undefined : leafHash(Buffer.from(note))
  }
  return hashAt
}

export async function fromChildren(
  hashAt: HashAt,
  level: number,
  index: number,
): Promise<Uint8Array | undefined> {
  const left = await hashAt(level - 1, 2 * index)
  const right = left && (await hashAt(level - 1, 2 * index + 1))
  return left && right && nodeHash(left, right)
}

/** Returns whether the path from a node leads to the head. `hashAt` need not be trusted. */
export async function isInTree(
  frontier: Frontier,
  node: TreeNode,
  hashAt: HashAt,
): Promise<boolean> {
  for (let { level, index, hash } = node; (index + 1) * 2 ** level <= frontier.size; level++) {
    const peak = peakAt(frontier, level, index)
    if (peak) return sameBytes(peak, hash)
    const isLeft = index % 2 === 0
    const sibling = await hashAt(level, isLeft ? index + 1 : index - 1)
    if (!sibling) return false
    hash = isLeft ? nodeHash(hash, sibling) : nodeHash(sibling, hash)
    index = Math.floor(index / 2)
  }
  return false
}

function peakAt({ size, peaks }: Frontier, level: number, index: number): Uint8Array | undefined {
  if (index % 2 === 1 || Math.floor(size / 2 ** level) !== index + 1) return undefined
  // Each set bit of the index corresponds to a wider subtree on the left.
  return peaks[index.toString(2).replaceAll('0', '').length]
}

/** Returns the position of a record of `ledgerEntries` or `ledgerNodes`, if its key is valid. */
export function positionOf({
  table,
  key,
}: Damage): { readonly level: number; readonly index: number } | undefined {
  const path = table === 'ledgerEntries' ? `00/${key}` : table === 'ledgerNodes' ? key : ''
  const match = /^(\d\d)\/(\d{12})$/.exec(path)
  return match ? { level: Number(match[1]), index: Number(match[2]) } : undefined
}

const cachedMax = 8_192

export function cachingReader(store: RecordReader): RecordReader {
  const cache = new Map<string, Promise<unknown>>()
  return {
    get(table, key) {
      const id = `${table} ${key}`
      if (cache.size >= cachedMax) cache.clear()
      if (!cache.has(id)) cache.set(id, store.get(table, key))
      return cache.get(id)!
    },
  }
}
