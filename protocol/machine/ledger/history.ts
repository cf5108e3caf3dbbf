// Reads the statements that another site has lost from the local log: those between the two sites
// in sequence order, and the public statements that they refer to. The log is not in memory, so
// this generator yields the keys to read and receives their values. Invariant: a response has at
// most `statementsPerMessage` of each kind, and indicates whether more follow.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { directionOf } from '../../rules/ledger/pairs.ts'
import { entryKey, numberKey, openHead } from '../../rules/ledger/tables.ts'
import type { Effect } from '../model/effects.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'

type HistoryRequest = Extract<Effect, { readonly kind: 'sendHistory' }>

export interface LogRead {
  readonly table: 'ledgerNumbers' | 'ledgerEntries'
  readonly key: string
}

export type Reading<T> = Generator<LogRead, T, unknown>

/** Yields the log keys to read. The caller passes undefined for a missing entry. */
export function* historyFor(
  view: View<CoreTables>,
  { to, issued, received, cursor }: HistoryRequest,
): Reading<MessageOf<'history'>> {
  const { site } = openHead(view)
  const own = issued ? yield* sequenceAfter(view, to, site, issued) : notRequested
  const ours = yield* sequenceAfter(view, site, to, received)
  const keys = publicKeys(view, to).filter((key) => compareBytes(key, cursor) > 0)
  const page = keys.slice(0, limits.statementsPerMessage)
  const publics: string[] = []
  for (const key of page) {
    const logged = yield* noteAt(key)
    // New contracts refer to a tariff long after its entry was pruned.
    const note =
      logged === 'pruned'
        ? view.get('tariffNotes', view.get('ledgerPublics', key)?.sid ?? '')
        : logged
    if (note !== undefined) publics.push(note)
  }
  return {
    kind: 'history',
    issued: own.notes,
    issued_end: own.isEnd ? 1 : 0,
    received: ours.notes,
    received_end: ours.isEnd ? 1 : 0,
    publics,
    publics_end: page.length === keys.length ? 1 : 0,
    pruned: own.isPruned || ours.isPruned ? 1 : 0,
    cursor: page.at(-1) ?? cursor,
  }
}

const notRequested = { notes: [], isEnd: false, isPruned: false }

function* sequenceAfter(
  view: View<CoreTables>,
  from: SiteName,
  to: SiteName,
  after: { readonly e: number; readonly n: number },
): Reading<{ readonly notes: string[]; readonly isEnd: boolean; readonly isPruned: boolean }> {
  const last = directionOf(view, from, to)
  const notes: string[] = []
  let { e, n } = after
  while (e < last.e || (e === last.e && n < last.n)) {
    if (notes.length === limits.statementsPerMessage) {
      return { notes, isEnd: false, isPruned: false }
    }
    const note = yield* noteAt(numberKey(from, to, { e, n: n + 1 }))
    if (note === 'pruned') return { notes, isEnd: false, isPruned: true }
    // An epoch may have ended without any statement to this site.
    if (note === undefined) [e, n] = [e + 1, 0]
    else {
      notes.push(note)
      n++
    }
  }
  return { notes, isEnd: true, isPruned: false }
}

/** Returns `pruned` if the entry has been pruned. */
function* noteAt(key: string): Reading<string | undefined> {
  const index = yield { table: 'ledgerNumbers', key }
  if (typeof index !== 'number') return undefined
  const note = yield { table: 'ledgerEntries', key: entryKey(index) }
  return typeof note === 'string' ? note : 'pruned'
}

/**
 * Returns the keys of the public statements of `to` and of all tariffs, which contracts refer to.
 */
function publicKeys(view: View<CoreTables>, to: SiteName): string[] {
  const keys: string[] = []
  for (const [key, { sid }] of view.entries('ledgerPublics')) {
    if (key.startsWith(`${to}>*#`) || view.get('ledgerTariffs', sid)) keys.push(key)
  }
  return keys.sort(compareBytes)
}
