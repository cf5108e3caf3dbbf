// Converts a ledger entry into the row that commands and the console show.

import { unshape } from '../base/shape.ts'
import { parseStatement } from '../rules/ledger/statement.ts'
import type { LedgerEntryRow } from './ledger.ts'

export function entryRow(index: number, note: string): LedgerEntryRow {
  const parsed = parseStatement(note)
  if (!parsed.ok) {
    return { index, sid: '', kind: 'unreadable', from: '', to: '', number: 0, body: {} }
  }
  const { statement, sid } = parsed.value
  const { kind, ...body } = statement
  const placed =
    statement.kind === 'federation'
      ? { from: statement.founder as string, to: '*', number: 0 }
      : { from: statement.from as string, to: statement.to as string, number: statement.n }
  return { index, sid, kind, ...placed, body: unshape(body) as Record<string, unknown> }
}
