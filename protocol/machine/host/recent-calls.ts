// Retains the most recent calls for bids from other sites in memory, with what decided the
// response, the price and the outcome. Administrators need them to tune prices.

import type { SiteName } from '../../base/ids.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { AnsweredCall, CallOutcome, HostContract } from '../model/host-records.ts'
import { openBidKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { isRental } from './rentals/bookings.ts'

export const callsRetained = 1_000

/**
 * Records a call, unless it is a repeat. A home whose job no site accepts repeats the same request
 * every round, so identical refusals share one record.
 */
export function noteCall(
  turn: Turn,
  call: Announcement,
  answered: Pick<AnsweredCall, 'by' | 'row' | 'asked' | 'trouble' | 'outcome'>,
): void {
  const { view, now, self } = turn
  const key = openBidKey(call.home, call.auction)
  if (call.home === self.site || view.get('answeredCalls', key)) return
  const next: AnsweredCall = {
    epochMs: now,
    times: 1,
    home: call.home,
    tasks: call.tasks,
    cores: call.cores,
    memoryMib: call.memory_mib,
    gpus: call.needs?.gpus ?? 0,
    walltimeSeconds: call.walltime_seconds,
    ...(call.start_ms !== undefined && { startEpochMs: call.start_ms }),
    ...answered,
  }
  const refusal = refusalOf(next)
  const [same] = refusal === undefined ? [] : view.having('answeredCalls', refusalOf, refusal)
  if (same) view.remove('answeredCalls', same[0])
  else if (view.count('answeredCalls') >= callsRetained) {
    // The table is never loaded from disk, so it is in order of insertion.
    const [oldest] = view.entries('answeredCalls')
    view.remove('answeredCalls', oldest![0])
  }
  view.put('answeredCalls', key, same ? { ...next, times: same[1].times + 1 } : next)
}

/** Returns what identical refusals have in common, or undefined for a bid. */
function refusalOf(call: AnsweredCall): string | undefined {
  const { home, outcome, by, tasks, cores, memoryMib, gpus, walltimeSeconds } = call
  if (outcome.kind !== 'refused') return undefined
  const size = [tasks, cores, memoryMib, gpus, walltimeSeconds]
  return [home, outcome.reason, by, isRental(call), ...size].join()
}

/** Records the outcome of an open bid. Only the first outcome counts. */
export function noteOutcome(
  { view }: Turn,
  { home, auction }: { readonly home: SiteName; readonly auction: string },
  outcome: CallOutcome,
): void {
  const key = openBidKey(home, auction)
  const call = view.get('answeredCalls', key)
  if (call?.outcome.kind === 'open') view.put('answeredCalls', key, { ...call, outcome })
}

/** Adds tasks received under a contract to the record of its winning bid. */
export function noteTasks({ view }: Turn, { home, sid }: HostContract, tasks: number): void {
  const terms = sid === '' ? undefined : view.get('ledgerContracts', sid)?.terms
  const key = terms && openBidKey(home, terms.auction)
  const call = key === undefined ? undefined : view.get('answeredCalls', key)
  if (key === undefined || call?.outcome.kind !== 'won') return
  const outcome = { kind: 'won', tasks: call.outcome.tasks + tasks } as const
  view.put('answeredCalls', key, { ...call, outcome })
}
