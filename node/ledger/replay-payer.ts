// Replays the ledgers of homes that pay from allocations, to check that they cover a credit hold.
// Each ledger is read from the home's daemon and checked by the ledger rules. The result is cached,
// so the next hold reads only new entries.
//
// Invariants: at most one replay per home runs at a time. If a replay from the first entry fails,
// the home is rejected until this daemon restarts. Only open records are in memory and the others
// in a temporary file, and both are bounded.

import { fromHex, sameBytes } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { decodeBundle, tilePath, tileWidth } from '../../protocol/base/tiles.ts'
import { findUnclosedPeer } from '../../protocol/rules/audit/pairs.ts'
import type { Records } from '../../protocol/rules/audit/replay-tables.ts'
import { openReplay, readLeaf, type Replay } from '../../protocol/rules/audit/replay.ts'
import { checkNow } from '../../protocol/rules/ledger/entry.ts'
import { endedBelowClaim, isOpen } from '../../protocol/rules/ledger/retention.ts'
import type { HoldRecord } from '../../protocol/rules/ledger/tables.ts'
import type { Network } from '../net/interface.ts'
import { clock } from '../system/clock.ts'
import { remoteLog } from './remote-log.ts'
import { openSpill, type DiskSpill } from './spilled-records.ts'

export interface Replayed {
  readonly holds: boolean
  readonly detail: string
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

interface CachedReplay {
  readonly replay: Replay
  /** The tables of the replayed ledger. */
  readonly tables: readonly { readonly size: number }[]
  readonly spill: DiskSpill
  /** Root hashes at previously requested sizes, newest last. */
  roots: readonly { readonly size: number; readonly root: Uint8Array }[]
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
  const replay = async (request: ReplayRequest): Promise<Replayed> => {
    const { home } = request
    const author = cache.get(home)?.unknownAuthority
    const before = author !== undefined && mayGrant(author) ? undefined : cache.get(home)
    const known = store(home, before ?? fresh(home, mayGrant))
    const isContinued = known.replay.head().size > 0 && known.error === ''
    const found = await replayed(network, known, request)
    if (known.error !== '') known.spill.close()
    if (!isContinued || found.holds || !found.isOther) return found
    // The cached replay may contain entries that the home lost in a restore, so it starts again
    // from the first entry.
    known.spill.close()
    return replayed(network, store(home, fresh(home, mayGrant)), request)
  }
  return {
    upTo(home, head, signal) {
      const recordsMax = bounds.recordsMax
      const isDiskFull = (): boolean => bytes() > bounds.bytesMax
      const turn = (tails.get(home) ?? Promise.resolve())
        .catch(() => undefined)
        .then(() => replay({ home, head, signal, recordsMax, isDiskFull, mayGrant }))
        .then(({ holds, detail }) => ({ holds, detail }))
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

/** `isOther` means that the previously replayed log may differ from the current one. */
type Found = Replayed & { readonly isOther: boolean }

async function replayed(
  network: Pick<Network, 'fetch'>,
  known: CachedReplay,
  { home, head, signal, recordsMax, isDiskFull, mayGrant }: ReplayRequest,
): Promise<Found> {
  const { replay } = known
  const log = remoteLog(network, home, { signal })
  while (known.error === '' && replay.head().size < head.size) {
    const from = replay.head().size
    const index = (from - (from % tileWidth)) / tileWidth
    const width = Math.min(tileWidth, head.size - index * tileWidth)
    const path = tilePath({ level: 'entries', index, width })
    const bytes = await log.read(path, bundleBytesMax)
    const bundle = bytes && decodeBundle(bytes, width)
    if (!bundle?.ok) {
      const pruned = bytes ? undefined : await log.read('pruned', 32)
      const detail = pruned
        ? `${home} has pruned its entries below ${Buffer.from(pruned).toString().trim()}: the ` +
          'spending of its allocations can no longer be replayed'
        : `${home} does not serve ${path} of its ledger`
      return refused(detail)
    }
    for (const entry of bundle.value.slice(from - index * tileWidth)) {
      const read = readLeaf(entry)
      let steps = 0
      for (const _ of replay.prepare(read)) if (++steps % cachedMax === 0) await clock.sleep(0)
      const [fault] = replay.take(entry, read)
      if (!fault || known.error !== '') continue
      known.error = `entry ${fault.index}: ${fault.detail}`
      if (
        'statement' in read &&
        read.statement.kind === 'grant' &&
        !mayGrant(read.statement.from)
      ) {
        known.unknownAuthority = read.statement.from
      }
    }
    if (recordsIn(known) > recordsMax && known.error === '') {
      known.error = `it has more than ${recordsMax} open records`
    }
    if (isDiskFull() && known.error === '') {
      known.error = 'its contracts exceed the space for temporary files'
    }
  }
  const { error } = known
  if (error !== '') return { ...refused(`the ledger of ${home}: ${error}`), isOther: true }
  const { size, root } = replay.head()
  if (size === head.size) known.roots = [...known.roots, { size, root }].slice(-homesMax)
  const reached = known.roots.find((one) => one.size === head.size)
  const expected = fromHex(head.root)
  if (!reached || !expected || !sameBytes(reached.root, expected)) {
    return {
      ...refused(`the ledger of ${home} does not match the cosigned checkpoint`),
      isOther: true,
    }
  }
  const summary = head.epoch > 1 ? replay.summary() : undefined
  const open = summary && findUnclosedPeer(summary, { epoch: head.epoch, sites: head.closedBy })
  return open === undefined
    ? { holds: true, detail: '', isOther: false }
    : refused(`${home} has started a new epoch, and ${open} has not closed the previous one`)
}

function refused(detail: string): Found {
  return { holds: false, detail, isOther: false }
}
