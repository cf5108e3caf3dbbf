// Repairs damaged ledger records. Tree nodes and statement numbers are recomputed, and entries are
// taken from a copy. A statement has another index in the counterparty's log, so it is searched for
// by its hash, starting at the time of its intact neighbors.
//
// Invariant: an entry or a node is written only if its path leads to this site's own head.

import { toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { leafHash } from '../../../protocol/base/merkle.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import { tileWidth } from '../../../protocol/base/tiles.ts'
import {
  everybody,
  parseStatement,
  type Statement,
} from '../../../protocol/rules/ledger/statement.ts'
import type { Damage, RecordReader } from '../../store/damage/damage.ts'
import {
  cachingReader,
  derivedHashes,
  fromChildren,
  isInTree,
  ledgerExtent,
  numberOf,
  positionOf,
  storedEntry,
  type EntryAt,
} from '../../store/damage/ledger-check.ts'
import { messageOf } from '../../system/failure.ts'
import type { LogCopy, OpenCopy } from './log-copies.ts'

export interface RepairStore extends RecordReader {
  commit(writes: readonly Write[]): Promise<void>
}

export interface RepairSources {
  /** Returns the copies to try, in order. `likely` has the parties of the adjacent entries. */
  copies(likely: readonly SiteName[]): Iterable<LogCopy>
  /** Maximum number of bundles to search in each copy. */
  readonly bundlesMax: number
}

interface Repair {
  readonly store: RepairStore
  readonly left: Set<Damage>
}

const neighborsMax = 64
const cachedBundlesMax = 4

/** Removes the repaired records from `left`. Returns why copies could not be read. */
export async function repairLedger(repair: Repair, sources: RepairSources): Promise<string[]> {
  const failures: string[] = []
  const own: EntryAt = (index) => storedEntry(repair.store, index)
  await rewrite(repair, own)
  const lost = await lostLeaves(repair)
  if (lost.length === 0) return failures
  const likely = (await neighborsOf(repair.store, lost[0]!)).flatMap((one) =>
    one.kind === 'federation' ? [] : one.to === everybody ? [one.from] : [one.from, one.to],
  )
  for (const source of sources.copies([...new Set(likely)])) {
    let copy: OpenCopy | undefined
    try {
      copy = await source.open()
      await rewrite(repair, entriesOf(copy))
      await search(repair, copy, sources.bundlesMax)
    } catch (error) {
      failures.push(`${source.name}: ${messageOf(error)}`)
    } finally {
      await copy?.close?.()
    }
    if ((await lostLeaves(repair)).length === 0) break
  }
  await rewrite(repair, own)
  return failures
}

/** Writes the records that can be proven if `candidateAt` returns the right entries. */
async function rewrite({ store, left }: Repair, candidateAt: EntryAt): Promise<void> {
  const { first, frontier } = await ledgerExtent(store)
  const cached = cachingReader(store)
  const hashAt = derivedHashes(
    cached,
    async (index) => (await storedEntry(cached, index)) ?? candidateAt(index),
  )
  const writes = new Map<Damage, Write>()
  for (const damage of left) {
    const { table, key, entry } = damage
    const position = entry === undefined ? positionOf(damage) : { level: 0, index: entry }
    if (!position || (position.index + 1) * 2 ** position.level > frontier.size) continue
    const { level, index } = position
    if (table === 'ledgerEntries' && index < first) {
      writes.set(damage, { table, key, value: undefined })
      continue
    }
    const note = level === 0 ? await candidateAt(index) : undefined
    const hash =
      level > 0 ? await fromChildren(hashAt, level, index) : note && leafHash(Buffer.from(note))
    if (!hash || !(await isInTree(frontier, { level, index, hash }, hashAt))) continue
    if (table === 'ledgerNumbers' && numberOf(note ?? '') !== key) continue
    writes.set(damage, { table, key, value: table === 'ledgerNodes' ? hash : (entry ?? note) })
  }
  if (writes.size > 0) await store.commit([...writes.values()])
  for (const damage of writes.keys()) left.delete(damage)
}

async function lostLeaves({ store, left }: Repair): Promise<number[]> {
  const { size } = (await ledgerExtent(store)).frontier
  const positions = Array.from(left, positionOf)
  return [
    ...new Set(
      positions.flatMap((one) => (one?.level === 0 && one.index < size ? [one.index] : [])),
    ),
  ]
}

/** Searches outward from each lost entry's expected bundle in turn, so that none delays the others. */
async function search(repair: Repair, copy: OpenCopy, bundlesMax: number): Promise<void> {
  const [first, end] = [Math.floor(copy.first / tileWidth), Math.ceil(copy.size / tileWidth)]
  const centers = new Map<number, number>()
  for (const index of await lostLeaves(repair)) {
    const own = Math.floor(index / tileWidth)
    if (centers.has(own) || centers.size >= bundlesMax) continue
    const epochMs = medianTime(await neighborsOf(repair.store, index))
    centers.set(own, await bundleAt(copy, { first, end, epochMs }))
  }
  const visited = new Set<number>()
  for (let distance = 0; centers.size > 0 && distance < end - first; distance++) {
    for (const bundle of [...centers.values()].flatMap((at) => [at - distance, at + distance])) {
      if (bundle < first || bundle >= end || visited.has(bundle)) continue
      const lost = await lostLeaves(repair)
      if (lost.length === 0 || visited.size >= bundlesMax) return
      visited.add(bundle)
      const found = await matching(repair.store, lost, await copy.bundle(bundle))
      if (found.size > 0) await rewrite(repair, async (index) => found.get(index))
    }
  }
}

async function matching(
  store: RecordReader,
  lost: readonly number[],
  notes: readonly (string | undefined)[],
): Promise<Map<number, string>> {
  const { frontier } = await ledgerExtent(store)
  const hashAt = derivedHashes(cachingReader(store))
  const leaves = notes.flatMap((note) =>
    note ? [{ note, hash: leafHash(Buffer.from(note)) }] : [],
  )
  const byHash = Map.groupBy(leaves, ({ hash }) => toHex(hash))
  const found = new Map<number, string>()
  for (const index of lost) {
    const known = await hashAt(0, index)
    for (const { note, hash } of known ? (byHash.get(toHex(known)) ?? []) : leaves) {
      if (await isInTree(frontier, { level: 0, index, hash }, hashAt)) found.set(index, note)
    }
  }
  return found
}

async function bundleAt(
  copy: OpenCopy,
  {
    first,
    end,
    epochMs,
  }: { readonly first: number; readonly end: number; readonly epochMs: number },
): Promise<number> {
  let [low, high] = [first, end - 1]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (medianTime(statementsOf(await copy.bundle(middle))) < epochMs) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the nearest statements first. */
async function neighborsOf(store: RecordReader, index: number): Promise<Statement[]> {
  const notes: (string | undefined)[] = []
  for (let distance = 1; distance <= neighborsMax / 2; distance++) {
    if (distance <= index) notes.push(await storedEntry(store, index - distance))
    notes.push(await storedEntry(store, index + distance))
  }
  return statementsOf(notes)
}

function statementsOf(notes: readonly (string | undefined)[]): Statement[] {
  return notes.flatMap((note) => {
    const parsed = parseStatement(note ?? '')
    return parsed.ok ? [parsed.value.statement] : []
  })
}

/** The median tolerates old public statements, and authors with a wrong clock. */
function medianTime(statements: readonly Statement[]): number {
  return (
    statements.map(({ at }) => at).sort((a, b) => a - b)[Math.floor(statements.length / 2)] ?? 0
  )
}

function entriesOf(copy: OpenCopy): EntryAt {
  const bundles = new Map<number, readonly (string | undefined)[]>()
  return async (index) => {
    const at = Math.floor(index / tileWidth)
    if (bundles.size > cachedBundlesMax) bundles.clear()
    if (!bundles.has(at)) bundles.set(at, await copy.bundle(at))
    return bundles.get(at)![index % tileWidth]
  }
}
