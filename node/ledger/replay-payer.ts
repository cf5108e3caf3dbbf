// Replays the ledgers of homes that pay from allocations, to check that they cover a credit hold.
// Each ledger is read from the home's daemon and checked by the ledger rules. The result is cached,
// so the next hold reads only new entries. A pruned ledger is replayed from a snapshot [GRANT-7].
//
// Invariants: at most one replay per home runs at a time. If a new replay finds an invalid entry,
// the home is rejected until this daemon restarts. Only open records are in memory and the others
// in a temporary file, and both are bounded.

import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import { fromHex, sameBytes } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { pack } from '../../protocol/base/record.ts'
import { decodeBundle, tilePath, tileWidth } from '../../protocol/base/tiles.ts'
import {
  findUnclosedPeer,
  whyUnderstated,
  type KnownSpending,
} from '../../protocol/rules/audit/allocations.ts'
import type { Records } from '../../protocol/rules/audit/replay-tables.ts'
import { openReplay, readLeaf, type Replay } from '../../protocol/rules/audit/replay.ts'
import { checkNow } from '../../protocol/rules/ledger/entry.ts'
import { endedBelowClaim, isOpen } from '../../protocol/rules/ledger/retention.ts'
import { openLedgerReader } from '../../protocol/rules/ledger/snapshot.ts'
import type { HoldRecord } from '../../protocol/rules/ledger/tables.ts'
import type { Network } from '../net/interface.ts'
import { clock } from '../system/clock.ts'
import { remoteLog } from './remote-log.ts'
import { firstRetained, snapshotsOf, type RemoteSnapshot } from './remote-snapshot.ts'
import { openSpill, type DiskSpill } from './spilled-records.ts'

export interface Replayed {
  readonly holds: boolean
  readonly detail: string
  /** Set if later holds will be rejected too, until one of the two daemons restarts. */
  readonly isFinal?: true
}

export interface PayerReplays {
  /**
   * Replays up to a head that the caller has verified. Throws if the home's ledger is currently
   * unreadable.
   */
  upTo(home: SiteName, head: PayerHead, signal: AbortSignal): Promise<Replayed>
}

export interface PayerHead {
  readonly size: number
  /** Hexadecimal. */
  readonly root: string
  /** The epoch of the home. */
  readonly epoch: number
  /** Sites that must have closed the home's earlier sequence. */
  readonly closedBy: readonly SiteName[]
  readonly spending?: KnownSpending | undefined
}

export interface PayerBounds {
  /** Maximum number of records in memory for one home. `allRecordsMax` limits the total. */
  readonly recordsMax: number
  readonly allRecordsMax: number
  /** Maximum size of the temporary files of all homes together. */
  readonly bytesMax: number
}

export const payerBounds: PayerBounds = {
  recordsMax: 500_000,
  allRecordsMax: 1_000_000,
  bytesMax: 16 * 1024 ** 3,
}

const bundleBytesMax = tileWidth * (2 + limits.statementBytes)
/** Maximum number of cached homes. The least recently used one is evicted first. */
const homesMax = 64
/** Finished records per table that stay in memory. */
const cachedMax = 1_024
/** A daemon retains no more. */
const snapshotsTriedMax = 4
/** A longer record of a snapshot counts as several. */
const recordLength = 2_048

interface CachedReplay {
  readonly replay: Replay
  /** The tables of the replayed ledger. */
  readonly tables: { readonly size: number }[]
  readonly spill: DiskSpill
  /** Root hashes at previously requested sizes, newest last. */
  roots: readonly { readonly size: number; readonly root: Uint8Array }[]
  /** The index of the snapshot at which the replay started, or 0. */
  from: number
  /** The home's epoch when the replay last matched a cosigned head. */
  epoch: number
  error: string
  /** The author of a rejected grant, whom a later decision may name as an authority. */
  unknownAuthority?: SiteName
}

function fresh(home: SiteName, mayGrant: (site: SiteName) => boolean): CachedReplay {
  const tables: Records[] = []
  const spill = openSpill({ recordsMax: cachedMax })
  const recordsOf: DiskSpill['recordsOf'] = (name, isDead) => {
    // [LEDGER-11] A hold that ended below its claim still counts against its allocation.
    const isFinal = (hold: unknown): boolean =>
      !isOpen(hold as HoldRecord) && !endedBelowClaim(hold as HoldRecord)
    const table = spill.recordsOf(name, name === 'ledgerHolds' ? isFinal : isDead)
    tables.push(table)
    return table
  }
  return {
    replay: openReplay(home, checkNow, { recordsOf, mayGrant }),
    tables,
    spill,
    roots: [],
    from: 0,
    epoch: 0,
    error: '',
  }
}

function recordsIn({ tables }: CachedReplay): number {
  return tables.reduce((sum, { size }) => sum + size, 0)
}

/** @param mayGrant whether a decision that this site has adopted names the authority */
export function openPayerReplays(
  network: Pick<Network, 'fetch'>,
  bounds: PayerBounds = payerBounds,
  mayGrant: (site: SiteName) => boolean = () => false,
): PayerReplays {
  const cache = new Map<SiteName, CachedReplay>()
  const tails = new Map<SiteName, Promise<unknown>>()
  const evict = (home: SiteName, one: CachedReplay): void => {
    cache.delete(home)
    // Its replay may still be running.
    const close = (): void => one.spill.close()
    void (tails.get(home) ?? Promise.resolve()).then(close, close)
  }
  const bytes = (): number =>
    [...cache.values()].reduce((sum, { spill }) => sum + spill.spilledBytes(), 0)
  const store = (home: SiteName, one: CachedReplay): CachedReplay => {
    cache.delete(home)
    cache.set(home, one)
    let all = [...cache.values()].reduce((sum, each) => sum + recordsIn(each), 0)
    for (const [oldest, each] of cache) {
      if (oldest === home || (cache.size <= homesMax && all <= bounds.allRecordsMax)) break
      evict(oldest, each)
      all -= recordsIn(each)
    }
    return one
  }
  const restart = (home: SiteName): CachedReplay => {
    cache.get(home)?.spill.close()
    return store(home, fresh(home, mayGrant))
  }
  const replay = async (request: ReplayRequest): Promise<Replayed> => {
    const { home, head, signal } = request
    const log = remoteLog(network, home, { signal })
    const cached = cache.get(home)
    const author = cached?.unknownAuthority
    const known = !cached || (author && mayGrant(author)) ? restart(home) : store(home, cached)
    const isContinued = known.replay.head().size > 0 && known.error === ''
    const found = await replayed(log, known, request)
    // The cached replay may contain entries that the home lost in a restore, so it starts again.
    const mayDiffer = isContinued && found.cause === 'mismatch'
    if (!mayDiffer && found.cause !== 'missing') return found
    const from = await firstRetained(log)
    if (from === 0) return mayDiffer ? replayed(log, restart(home), request) : found
    // A snapshot must not replace entries that this site has found invalid, or can still check.
    const isBypass = mayDiffer
      ? known.error !== '' && known.epoch === head.epoch
      : from <= known.replay.head().size
    return isBypass ? found : fromSnapshot(log, from, request, () => restart(home))
  }
  return {
    upTo(home, head, signal) {
      const recordsMax = bounds.recordsMax
      const isDiskFull = (): boolean => bytes() > bounds.bytesMax
      const turn = (tails.get(home) ?? Promise.resolve())
        .catch(() => undefined)
        .then(() => replay({ home, head, signal, recordsMax, isDiskFull, mayGrant }))
        .then(({ holds, detail, isFinal }) => ({ holds, detail, ...(isFinal && { isFinal }) }))
      tails.set(home, turn)
      return turn
    },
  }
}

interface ReplayRequest {
  readonly home: SiteName
  readonly head: PayerHead
  readonly signal: AbortSignal
  readonly recordsMax: number
  readonly isDiskFull: () => boolean
  readonly mayGrant: (site: SiteName) => boolean
}

/** With `mismatch`, the previously replayed log may differ from the current one. */
type Found = Replayed & { readonly cause?: 'mismatch' | 'missing' }

/** @param restart replaces the home's cached replay with an empty one */
async function fromSnapshot(
  log: LogFiles,
  from: number,
  request: ReplayRequest,
  restart: () => CachedReplay,
): Promise<Found> {
  const { home, head } = request
  let [tried, problem] = [0, 'it serves no snapshot']
  let loaded: CachedReplay | undefined
  try {
    for await (const snapshot of snapshotsOf(log, home, { from, size: head.size })) {
      const known = restart()
      const error = await load(known, snapshot, request)
      if (error === '') loaded = known
      else problem = `snapshot ${snapshot.index} is unusable (${error})`
      if (loaded || ++tried === snapshotsTriedMax) break
    }
  } finally {
    // Unverified records must not stay in the cache.
    if (!loaded) restart()
  }
  if (loaded) return replayed(log, loaded, request)
  return refused(
    `${home} must run 'gridnode billing ledger snapshot': it has pruned, and ${problem}`,
  )
}

/** Loads the records of a snapshot into an empty replay. Returns the error, or ''. */
async function load(
  known: CachedReplay,
  { entry, index, state, text }: RemoteSnapshot,
  request: ReplayRequest,
): Promise<string> {
  const reader = openLedgerReader()
  const excess = { size: 0 }
  known.tables.push(excess)
  let emptyPieces = 0
  for await (const piece of text) {
    const records = reader.take(piece)
    // No line is longer than a part, so the reader has failed.
    emptyPieces = records.length === 0 ? emptyPieces + 1 : 0
    if (emptyPieces > 1) break
    for (const record of records) {
      known.replay.load(record)
      excess.size += Math.floor(pack(record).length / recordLength)
    }
    const error = exceededBound(known, request)
    if (error !== '') return error
  }
  const read = reader.end()
  if (!read.ok) return read.refusal.detail
  known.from = index
  if (read.value !== state || known.replay.head().size !== index) {
    return 'it does not match its statement'
  }
  // This entry must lead to the cosigned root. A second read could return another one.
  await take(known, entry, request)
  return known.error
}

async function take(
  known: CachedReplay,
  entry: Uint8Array,
  { mayGrant }: ReplayRequest,
): Promise<void> {
  const read = readLeaf(entry)
  let steps = 0
  for (const _ of known.replay.prepare(read)) if (++steps % cachedMax === 0) await clock.sleep(0)
  const [fault] = known.replay.take(entry, read)
  if (!fault || known.error !== '') return
  known.error = `entry ${fault.index}: ${fault.detail}`
  if ('statement' in read && read.statement.kind === 'grant' && !mayGrant(read.statement.from)) {
    known.unknownAuthority = read.statement.from
  }
}

function exceededBound(known: CachedReplay, { recordsMax, isDiskFull }: ReplayRequest): string {
  if (recordsIn(known) > recordsMax) return `it has more than ${recordsMax} open records`
  return isDiskFull() ? 'its contracts exceed the space for temporary files' : ''
}

async function replayed(
  log: LogFiles,
  known: CachedReplay,
  request: ReplayRequest,
): Promise<Found> {
  const { home, head } = request
  const { replay } = known
  while (known.error === '' && replay.head().size < head.size) {
    const from = replay.head().size
    const index = (from - (from % tileWidth)) / tileWidth
    const width = Math.min(tileWidth, head.size - index * tileWidth)
    const path = tilePath({ level: 'entries', index, width })
    const bytes = await log.read(path, bundleBytesMax)
    const bundle = bytes && decodeBundle(bytes, width)
    if (!bundle?.ok) {
      return { ...refused(`${home} does not serve ${path} of its ledger`), cause: 'missing' }
    }
    for (const entry of bundle.value.slice(from - index * tileWidth)) {
      await take(known, entry, request)
    }
    known.error ||= exceededBound(known, request)
  }
  if (known.error !== '') {
    known.spill.close()
    const found: Found = { ...refused(`the ledger of ${home}: ${known.error}`), cause: 'mismatch' }
    return known.unknownAuthority ? found : { ...found, isFinal: true }
  }
  const { size, root } = replay.head()
  if (size === head.size) known.roots = [...known.roots, { size, root }].slice(-homesMax)
  const reached = known.roots.find((one) => one.size === head.size)
  const expected = fromHex(head.root)
  if (!reached || !expected || !sameBytes(reached.root, expected)) {
    return {
      ...refused(`the ledger of ${home} does not match the cosigned checkpoint`),
      cause: 'mismatch',
    }
  }
  known.epoch = head.epoch
  const summary = head.epoch > 1 || known.from > 0 ? replay.summary() : undefined
  const understated = known.from > 0 && head.spending && whyUnderstated(summary, head.spending)
  if (understated) return refused(`the snapshot of ${home} ${understated}`)
  const open = summary && findUnclosedPeer(summary, { epoch: head.epoch, sites: head.closedBy })
  return open === undefined
    ? { holds: true, detail: '' }
    : refused(`${home} has started a new epoch, and ${open} has not closed the previous one`)
}

function refused(detail: string): Found {
  return { holds: false, detail }
}
