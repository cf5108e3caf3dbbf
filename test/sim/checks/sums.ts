// Sums a log's statements independently, from their raw text and without the rules. Ended holds are
// purged from memory, but never from the log.

import type { Sid } from '../../../protocol/base/ids.ts'
import { parseStatement, type PairStatement } from '../../../protocol/rules/ledger/statement.ts'

export interface HoldSum {
  readonly home: string
  readonly host: string
  /** The source of payment: an allocation, or '' for credit. */
  readonly grant: string
  /** The number of tasks in its latest usage. */
  tasks: number
  coreSeconds: number
  accepted: bigint
}

/** Returns every hold of a log by sid, with the highest amount that was accepted for it. */
export function holdSums(notes: Iterable<string>): Map<Sid, HoldSum> {
  const sums = new Map<Sid, HoldSum>()
  const usages = new Map<Sid, bigint>()
  const offers = new Map<Sid, { readonly hold: Sid; readonly amount: bigint }>()
  const raise = (hold: Sid, amount: bigint): void => {
    const sum = sums.get(hold)
    if (sum && amount > sum.accepted) sum.accepted = amount
  }
  for (const note of notes) {
    const parsed = parseStatement(note)
    if (!parsed.ok) continue
    const { sid } = parsed.value
    const said = parsed.value.statement as PairStatement
    if (said.kind === 'hold') {
      const { from: home, to: host, grant } = said
      sums.set(sid, { home, host, grant, tasks: 0, coreSeconds: 0, accepted: 0n })
    } else if (said.kind === 'usage') {
      usages.set(sid, said.amount)
      const sum = sums.get(said.hold)
      if (!sum) continue
      sum.tasks = Math.max(sum.tasks, said.tasks)
      sum.coreSeconds = Math.max(sum.coreSeconds, said.core_s)
    } else if (said.kind === 'accept') raise(said.hold, said.amount)
    else if (said.kind === 'dispute') raise(said.hold, usages.get(said.usage)! - said.contested)
    else if (said.kind === 'resolve') {
      if (said.side === 'offer') offers.set(sid, said)
      if (said.side === 'ruling') raise(said.hold, said.amount)
      const agreed = said.side === 'agree' ? offers.get(said.resolve) : undefined
      if (agreed) raise(agreed.hold, agreed.amount)
    }
  }
  return sums
}
