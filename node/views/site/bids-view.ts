// Lists recent calls for bids from other sites, for `gridnode bids`.

import type { BidsResponse, CallRow } from '../../../protocol/api/bids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { AnsweredCall, CallOutcome } from '../../../protocol/machine/model/host-records.ts'
import { viewOf } from '../../loop/tables.ts'

export function bidsResponse(
  tables: Tables,
  { limit, home }: { readonly limit: number; readonly home: string | undefined },
): BidsResponse {
  const calls = [...viewOf(tables).entries('answeredCalls')]
    .map(([, call]) => call)
    .filter((call) => home === undefined || call.home === home)
    .toSorted((a, b) => b.epochMs - a.epochMs)
  const count = (...kinds: readonly CallOutcome['kind'][]): number =>
    calls.reduce((sum, { outcome, times }) => (kinds.includes(outcome.kind) ? sum + times : sum), 0)
  const oldest = calls.at(-1)
  return {
    calls: calls.slice(0, limit).map(rowOf),
    total: count('open', 'won', 'lost', 'expired', 'refused'),
    won: count('won'),
    lost: count('lost', 'expired'),
    refused: count('refused'),
    ...(oldest && { sinceEpochMs: oldest.epochMs }),
  }
}

function rowOf({ asked: price, outcome, ...call }: AnsweredCall): CallRow {
  return {
    ...call,
    ...(price && { factorPermille: price.factorPermille, taskPrice: String(price.task) }),
    outcome: outcome.kind,
    ...(outcome.kind === 'won' && { wonTasks: outcome.tasks }),
    ...(outcome.kind === 'refused' && {
      refusal: { reason: outcome.reason, detail: outcome.detail },
    }),
  }
}
