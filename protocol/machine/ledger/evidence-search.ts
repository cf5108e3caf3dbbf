// Searches for proof of misbehavior when a rule refuses a site's statement. The other half of the
// proof may be in the local log, whose entries are not in memory, so they are read by an effect and
// returned in an event.

import type { LedgerRefusal } from '../../rules/ledger/ledger.ts'
import {
  parseStatement,
  type EvidenceKind,
  type PlacedStatement,
  type StatementOf,
} from '../../rules/ledger/statement.ts'
import { numberKey } from '../../rules/ledger/tables.ts'
import type { EntryName } from '../model/effects.ts'
import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'
import { accuse, evidenceKey } from './evidence.ts'

/** [EVIDENCE-5] Searches for evidence after another site's statement was refused. */
export function onStatementRefused(turn: Turn, note: string, refusal: LedgerRefusal): void {
  if (refusal.reason === 'malformed') return accuse(turn, { kind: 'malformed', note })
  const statement = placed(turn, note)
  if (!statement) return undefined
  switch (refusal.reason) {
    case 'fork':
      return compareNumber(turn, note, statement)
    case 'wrong_amount':
    case 'too_much':
      return statement.kind === 'usage' ? searchPrice(turn, note, statement) : undefined
    case 'fell':
      return statement.kind === 'usage' ? searchClaim(turn, note, statement) : undefined
    default:
      return undefined
  }
}

/** Checks whether a statement with an old number differs from the one in the local log. */
export function onOldStatement(turn: Turn, note: string): void {
  const statement = placed(turn, note)
  if (statement) compareNumber(turn, note, statement)
}

/**
 * Returns undefined if the note is invalid or its author is already proven dishonest in that epoch.
 */
function placed({ view }: Turn, note: string): PlacedStatement | undefined {
  const parsed = parseStatement(note)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (!statement || statement.kind === 'federation') return undefined
  return view.get('evidence', evidenceKey(statement.from, statement.e)) ? undefined : statement
}

function compareNumber(turn: Turn, note: string, { from, to, e, n }: PlacedStatement): void {
  search(turn, 'double_number', note, [{ number: numberKey(from, to, { e, n }) }])
}

function searchPrice(turn: Turn, note: string, statement: StatementOf<'usage'>): void {
  const { view } = turn
  const hold = view.get('ledgerHolds', statement.hold)
  const contract = hold && view.get('ledgerContracts', hold.contract)
  const tariff = contract && view.get('ledgerTariffs', contract.terms.tariff)
  if (!tariff) return
  search(
    turn,
    'overcharge',
    note,
    [hold, contract, tariff].map(({ index }) => ({ index })),
  )
}

/**
 * Totals must not fall below those of the latest claim, which is retained until the credit hold
 * ends.
 */
function searchClaim(turn: Turn, note: string, statement: StatementOf<'usage'>): void {
  const last = turn.view.get('ledgerHolds', statement.hold)?.claims.at(-1)
  if (!last) return
  const { from, to, e } = statement
  search(turn, 'fell', note, [{ number: numberKey(from, to, { e, n: last.n }) }])
}

type Searched = Extract<EvidenceKind, 'double_number' | 'overcharge' | 'fell'>

function search(turn: Turn, proof: Searched, note: string, entries: readonly EntryName[]): void {
  turn.effects.push({ kind: 'readEntries', search: { proof, note }, entries })
}

export function onEntriesRead(turn: Turn, event: EventOf<'entriesRead'>): void {
  const {
    search: { proof, note },
    notes,
  } = event
  const [first = '', second = '', third = ''] = notes
  if (notes.some((one) => one === '') || first === note) return
  switch (proof) {
    case 'double_number':
      return accuse(turn, { kind: proof, first, second: note })
    case 'fell':
      return accuse(turn, { kind: proof, first, second: note })
    case 'overcharge':
      return accuse(turn, {
        kind: proof,
        usage: note,
        hold: first,
        contract: second,
        tariff: third,
      })
  }
}
