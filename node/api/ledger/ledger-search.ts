// Searches the local ledger: the newest entries by kind, site or credit hold, and the history of a
// hold from its contract to its payment.
//
// Invariant: one query reads at most `entriesMax` entries in each direction.

import { entryRow } from '../../../protocol/api/entry-row.ts'
import type { EntriesPage, LedgerEntryRow } from '../../../protocol/api/ledger.ts'
import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { StatementKind } from '../../../protocol/rules/ledger/statement.ts'
import { get } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'
import { notesIn } from './ledger-notes.ts'

const entriesMax = 20_000
const pageEntries = 256

interface Log {
  readonly tables: Tables
  readonly store: Pick<Store, 'get' | 'range'>
}

interface SearchQuery {
  readonly kind?: StatementKind | undefined
  readonly site?: SiteName | undefined
  /** Prefix of a credit hold's sid. Matches the hold and the entries that refer to it. */
  readonly hold?: string | undefined
  /** Exclusive upper limit of the index. By default the search starts at the newest entry. */
  readonly until?: number | undefined
  readonly limit: number
}

/** Returns the matching entries, newest first. */
export async function searchEntries(
  log: Log,
  { kind, site, hold, until, limit }: SearchQuery,
): Promise<EntriesPage> {
  const size = get(log.tables, 'ledgerHead', 'head')?.frontier.size ?? 0
  const start = Math.min(until ?? size, size)
  const rows: LedgerEntryRow[] = []
  const next = await walkBack(log, start, (index, note) => {
    if (kind !== undefined && !isKind(note, kind)) return false
    // Parsing is slow and few entries may match, so the raw text is filtered first.
    if (site !== undefined && !note.includes(site)) return false
    if (hold !== undefined && !note.includes(hold) && !isKind(note, 'hold')) return false
    const row = entryRow(index, note)
    if (hold !== undefined && !holdOf(row)?.startsWith(hold)) return false
    if (site === undefined || row.from === site || row.to === site) rows.push(row)
    return rows.length === limit
  })
  return { rows, ...(next > firstOf(log) && { next }) }
}

/**
 * Scans backward from the entry before `until` until `isFound` is true. Returns the last index
 * visited.
 */
async function walkBack(
  log: Log,
  until: number,
  isFound: (index: number, note: string) => boolean,
): Promise<number> {
  const first = Math.max(firstOf(log), until - entriesMax)
  for (let end = until; end > first; end -= pageEntries) {
    const page = await notesIn(log.store, Math.max(first, end - pageEntries), end)
    for (const { index, note } of page.toReversed()) if (isFound(index, note)) return index
  }
  return first
}

const holdOf = ({ kind, sid, body }: LedgerEntryRow): Sid | undefined =>
  (kind === 'hold' ? sid : body['hold']) as Sid | undefined
const firstOf = ({ tables }: Log): number => get(tables, 'pruned', 'own')?.below ?? 0
const isKind = (note: string, kind: StatementKind): boolean =>
  note.startsWith(`gridnode/v1/${kind}\n`)

/**
 * Returns, in order, all entries about the same credit hold as entry `index`, or none if it
 * concerns no hold. Entries beyond the scan limit are omitted.
 */
export async function holdWalk(log: Log, index: number): Promise<readonly LedgerEntryRow[]> {
  const [{ note } = {}] = await notesIn(log.store, index, index + 1)
  if (note === undefined) return []
  const row = entryRow(index, note)
  const sid = holdOf(row)
  if (sid === undefined) return []
  const known = get(log.tables, 'ledgerHolds', sid)
  const hold = row.kind === 'hold' ? row : await entryOf(log, 'hold', sid, known?.index, index)
  if (!hold) return [row]
  const terms = String(hold.body['contract']) as Sid
  const offer = await entryOf(
    log,
    'contract',
    terms,
    get(log.tables, 'ledgerContracts', terms)?.index,
    hold.index,
  )
  return [
    ...(offer ? [offer] : []),
    ...(await following(log, (offer ?? hold).index, { sid, terms })),
  ]
}

async function entryOf(
  log: Log,
  kind: StatementKind,
  sid: Sid,
  known: number | undefined,
  before: number,
): Promise<LedgerEntryRow | undefined> {
  let found: LedgerEntryRow | undefined
  await walkBack(log, known === undefined ? before : known + 1, (index, note) => {
    const row = isKind(note, kind) ? entryRow(index, note) : undefined
    if (row?.sid === sid) found = row
    return found !== undefined
  })
  return found
}

/**
 * Returns the credit hold, the acceptance of its contract, and all entries that refer to the hold
 * up to the final one.
 */
async function following(
  log: Log,
  after: number,
  { sid, terms }: { readonly sid: Sid; readonly terms: Sid },
): Promise<readonly LedgerEntryRow[]> {
  const rows: LedgerEntryRow[] = []
  const size = get(log.tables, 'ledgerHead', 'head')?.frontier.size ?? 0
  const end = Math.min(size, after + entriesMax)
  for (let at = after; at < end; at += pageEntries) {
    for (const { index, note } of await notesIn(log.store, at, Math.min(at + pageEntries, end))) {
      // Parsing is slow and most entries are unrelated, so the raw text is filtered first.
      if (!note.includes(sid) && !note.includes(terms)) continue
      const row = entryRow(index, note)
      const { kind, body } = row
      const isAgreed = kind === 'contract' && body['contract'] === terms
      if (row.sid !== sid && body['hold'] !== sid && !isAgreed) continue
      rows.push(row)
      const isOver =
        kind === 'void' || kind === 'declined' || (kind === 'accept' && body['final'] === 1)
      if (isOver) return rows
    }
  }
  return rows
}
