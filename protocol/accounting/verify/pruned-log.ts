// Finds where to start the replay of a pruned log, whose first entries were dropped but whose tree
// is complete. The replay starts at a snapshot: the accounts are stored next to the tiles in
// `snapshot/<size>` (protocol/rules/ledger/snapshot.ts), and the snapshot statement is entry
// <size>.
//
// Invariants: every hash before the snapshot is recomputed from its children, and so is the
// frontier. For the dropped entries, the author's signed statement is trusted.

import { sameBytes } from '../../base/crypto.ts'
import type { Hash, SiteName } from '../../base/ids.ts'
import { leafHash } from '../../base/merkle.ts'
import { tilePath, tileWidth } from '../../base/tiles.ts'
import { readLeaf } from '../../rules/audit/replay.ts'
import {
  archivedLedgerTables,
  openLedgerReader,
  type LoadedLedger,
  type LoadedRecord,
} from '../../rules/ledger/snapshot.ts'
import type { LedgerHead } from '../../rules/ledger/tables.ts'
import { bundlesOf } from './bundles.ts'
import { lineEndHint, type LogFiles } from './log-files.ts'
import { openTreeFiles, readTile, rootOf } from './tree-files.ts'

type LogStart =
  /** Nothing was pruned, or there is no snapshot to start from. */
  | { readonly kind: 'first'; readonly index: 0; readonly bundle: 0 }
  | {
      readonly kind: 'snapshot'
      /** The first entry that is replayed. */
      readonly index: number
      /** The first bundle that is present. */
      readonly bundle: number
      /** Without the contracts and credit holds, which `holdsAndContracts` yields. */
      readonly book: LoadedLedger
      holdsAndContracts(): AsyncIterable<LoadedRecord>
      /** For each tile level, the partial tile in which the snapshot ends. */
      readonly open: readonly OpenTile[]
      readonly faults: readonly StartError[]
    }

interface OpenTile {
  readonly index: number
  readonly hashes: readonly Uint8Array[]
}

export interface StartError {
  readonly rule: 'I1' | 'I10'
  readonly index: number | undefined
  readonly detail: string
}

const snapshotBytesMax = 512 * 1024 * 1024
const fromFirstEntry: LogStart = { kind: 'first', index: 0, bundle: 0 }

/** Finds where the replay of a log with `size` entries can start. */
export async function findStart(
  files: LogFiles,
  site: SiteName,
  size: number,
  signal?: AbortSignal,
): Promise<LogStart> {
  const bundle = await firstBundle(files, size)
  if (bundle === undefined || bundle === 0) return fromFirstEntry
  for await (const read of bundlesOf(files, size, bundle)) {
    signal?.throwIfAborted()
    if (read.kind === 'unreadable') return fromFirstEntry
    for (const [at, entry] of read.entries.entries()) {
      const index = read.index + at
      const state = snapshotStateAt(entry, site, index)
      if (!state) continue
      const text = await textOf(files, `snapshot/${index}`)
      if (!text) continue
      return snapshotStart(files, { text, state, site, size, index, bundle, signal })
    }
  }
  return fromFirstEntry
}

type Text = () => AsyncIterable<string> | Iterable<string>

async function textOf(files: LogFiles, path: string): Promise<Text | undefined> {
  const bytes = await files.read(path, files.text ? 0 : snapshotBytesMax)
  if (!bytes) return undefined
  return () =>
    files.text?.(path) ?? [Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()]
}

/** Returns the index of the first entry that is present. Pruning removes only a prefix. */
async function firstBundle(files: LogFiles, size: number): Promise<number | undefined> {
  const has = async (index: number): Promise<boolean> => {
    const width = Math.min(tileWidth, size - index * tileWidth)
    return (await files.read(tilePath({ level: 'entries', index, width }), 0)) !== undefined
  }
  let [low, high] = [0, Math.ceil(size / tileWidth) - 1]
  if (await has(0)) return 0
  if (!(await has(high))) return undefined
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2)
    if (await has(middle)) high = middle
    else low = middle
  }
  return high * tileWidth
}

/** Returns the state hash if the entry is the site's snapshot of the preceding entries. */
export function snapshotStateAt(
  entry: Uint8Array,
  site: SiteName,
  index: number,
): Hash | undefined {
  const read = readLeaf(entry)
  if ('reason' in read || read.statement.kind !== 'snapshot') return undefined
  const { from, size, state } = read.statement
  return from === site && size === index ? state : undefined
}

async function snapshotStart(
  files: LogFiles,
  {
    text,
    state,
    site,
    size,
    index,
    bundle,
    signal,
  }: {
    readonly text: Text
    readonly state: Hash
    readonly site: SiteName
    readonly size: number
    readonly index: number
    readonly bundle: number
    readonly signal: AbortSignal | undefined
  },
): Promise<LogStart> {
  const faults: StartError[] = []
  const fault = (rule: 'I1' | 'I10', at: number | undefined, detail: string): void =>
    void faults.push({ rule, index: at, detail })
  const isLarge = ({ table }: LoadedRecord): boolean =>
    archivedLedgerTables.some((one) => one === table)
  const [reader, records] = [openLedgerReader(), [] as LoadedRecord[]]
  for await (const piece of text()) {
    signal?.throwIfAborted()
    for (const record of reader.take(piece)) if (!isLarge(record)) records.push(record)
  }
  const loaded = reader.end()
  async function* holdsAndContracts(): AsyncGenerator<LoadedRecord, undefined> {
    const again = openLedgerReader()
    for await (const piece of text()) yield* again.take(piece).filter(isLarge)
  }
  const start = { kind: 'snapshot', index, bundle, holdsAndContracts, faults } as const
  const path = `snapshot/${index}`
  // The site has not signed such a file, so its amounts prove nothing.
  if (!loaded.ok || loaded.value !== state) {
    const why = loaded.ok ? 'it does not match the hash in this entry' : loaded.refusal.detail
    fault('I1', index, `${path} is damaged: ${why}${lineEndHint(await files.read(path, 64))}`)
    return { ...start, book: emptySnapshot, open: [] }
  }
  const book = { state: loaded.value, records }
  const head = book.records.find(({ table }) => table === 'ledgerHead')?.value as LedgerHead
  if (head.site !== site || head.frontier.size !== index) {
    fault('I10', index, `${path} is a snapshot of ${head.site} at ${head.frontier.size} entries`)
    return { ...start, book: emptySnapshot, open: [] }
  }
  const { faults: below, open } = await checkBelow(files, { size, index, signal })
  for (const detail of below) fault('I1', undefined, detail)
  const frontier = await openTreeFiles(files, size).frontierAt(index)
  const same =
    frontier?.peaks.length === head.frontier.peaks.length &&
    frontier.peaks.every((hash, at) => sameBytes(hash, head.frontier.peaks[at] ?? hash))
  if (!same) fault('I10', index, `the tree in ${path} does not match the hash tiles`)
  for await (const read of bundlesOf(files, size, bundle)) {
    if (read.kind === 'unreadable' || read.index >= index) break
    const tile = await readTile(files, { level: 0, index: read.index / tileWidth, size })
    for (const [at, entry] of read.entries.entries()) {
      const expected = tile?.[at]
      if (read.index + at >= index || (expected && sameBytes(leafHash(entry), expected))) continue
      fault('I1', read.index + at, 'the entry does not match its hash tile')
    }
  }
  return { ...start, book, open }
}

const emptySnapshot: LoadedLedger = { state: '' as LoadedLedger['state'], records: [] }

/** Compares every full tile before entry `index` with its parent hash. */
async function checkBelow(
  files: LogFiles,
  {
    size,
    index,
    signal,
  }: {
    readonly size: number
    readonly index: number
    readonly signal: AbortSignal | undefined
  },
): Promise<{ readonly faults: string[]; readonly open: OpenTile[] }> {
  const faults: string[] = []
  const open: OpenTile[] = []
  for (let [level, nodes] = [0, index]; nodes > 0; level++, nodes = Math.floor(nodes / tileWidth)) {
    let above: readonly Uint8Array[] | undefined
    const full = Math.floor(nodes / tileWidth)
    for (let at = 0; at < full; at++) {
      signal?.throwIfAborted()
      if (at % tileWidth === 0) {
        above = await readTile(files, { level: level + 1, index: at / tileWidth, size })
      }
      const tile = await readTile(files, { level, index: at, size })
      const hash = above?.[at % tileWidth]
      if (!tile || !hash || !sameBytes(rootOf(tile), hash)) {
        faults.push(`hash ${at} of level ${level + 1} does not match the tile below it`)
      }
    }
    const rest = nodes % tileWidth
    const last = rest === 0 ? [] : await readTile(files, { level, index: full, size })
    if (!last) faults.push(`tile ${full} of level ${level} is missing or malformed`)
    open.push({ index: full, hashes: last?.slice(0, rest) ?? [] })
  }
  return { faults, open }
}
