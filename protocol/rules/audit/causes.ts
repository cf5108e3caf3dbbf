// Traces audit findings to their root cause. When an entry is rejected, later entries that refer to
// it fail too, and the auditor needs the first failure. Invariants: a rejected entry counts as a
// cause only if the later refusal refers to it. Memory is bounded, so after many rejected entries a
// consequence may be reported as an independent finding.

import { compareBytes } from '../../base/ids.ts'
import type { LedgerRefusal } from '../ledger/refusal.ts'
import { everybody, type Statement } from '../ledger/statement.ts'
import { directionKey, pairKey } from '../ledger/tables.ts'

interface Causes {
  /** Returns the index of the entry that caused this refusal, or undefined if there is none. */
  causeOf(statement: Statement | undefined, refusal: LedgerRefusal): number | undefined
  /**
   * Records that entry `index` was rejected, either directly or as a consequence of `cause`.
   * `isItself` is true if the bytes are those that the author signed.
   */
  missed(
    entry: { readonly sid: string; readonly statement: Statement } | undefined,
    at: { readonly index: number; readonly cause: number | undefined; readonly isItself: boolean },
  ): void
}

/** Maximum number of remembered names of rejected entries; the oldest are evicted first. */
const namesMax = 20_000

export function openCauses(): Causes {
  const byName = new Map<string, number>()
  let unread: number | undefined
  const remember = (name: string, cause: number): void => {
    if (byName.has(name)) return
    byName.set(name, cause)
    for (const oldest of byName.keys()) {
      if (byName.size <= namesMax) break
      byName.delete(oldest)
    }
  }
  return {
    causeOf(statement, refusal) {
      if (!statement || statement.kind === 'federation') return undefined
      const names = suspects(statement, refusal)
      for (const name of names) {
        const cause = byName.get(name)
        if (cause !== undefined) return cause
      }
      // An unreadable entry could have been any of the missing ones.
      const isAbsence = refusal.reason === 'gap' || refusal.reason === 'unknown_reference'
      return isAbsence ? unread : undefined
    },
    missed(entry, { index, cause, isItself }) {
      const first = cause ?? index
      if (!isItself) unread = first
      if (!entry) return
      remember(entry.sid, first)
      for (const name of touched(entry.statement)) remember(name, first)
    },
  }
}

/** Returns the names of all state that a rejected entry would have changed. */
function touched(statement: Statement): string[] {
  if (statement.kind === 'federation') return []
  const { from, to } = statement
  const names = [directionKey(from, to)]
  if (to !== everybody) names.push(pairKey(from, to))
  if (statement.kind === 'contract' && statement.side === 'agree') names.push(statement.contract)
  return [...names, ...holdOf(statement)]
}

/** Returns the names of which one must be missing if `refusal` has an earlier cause. */
function suspects(statement: Exclude<Statement, { kind: 'federation' }>, refusal: LedgerRefusal) {
  const { from, to } = statement
  switch (refusal.reason) {
    case 'gap':
    case 'wrong_prev':
    case 'wrong_epoch':
      return [directionKey(from, to)]
    case 'unknown_reference':
      return [refusal.sid, ...holdOf(statement)]
    case 'wrong_state':
    case 'fell':
    case 'too_much':
    case 'wrong_amount': {
      const about = statement.kind === 'hold' ? [statement.contract] : holdOf(statement)
      const pairs = statement.kind === 'reconcile' || statement.kind === 'settle'
      return pairs && to !== everybody ? [pairKey(from, to), ...about] : about
    }
    case 'over_limit':
    case 'over_grant':
      return to === everybody ? [] : [pairKey(from, to)]
    case 'not_member':
      return [
        directionKey(
          compareBytes(refusal.site, from) === 0 ? from : to === everybody ? from : to,
          everybody,
        ),
      ]
    default:
      return []
  }
}

function holdOf(statement: Statement): string[] {
  return 'hold' in statement ? [statement.hold] : []
}
