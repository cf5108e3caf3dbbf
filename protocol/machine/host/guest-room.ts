// Keeps the tasks of other sites within the hours and the cores that this site gives to guests.
//
// [GUEST-1] What cannot end in time is not taken.
// [GUEST-3] The scheduler has no more of their tasks at a time than the cores allow. Others wait
//   here, staged, in the order in which they came. A tranche goes to the scheduler as a whole.

import type { TrancheId } from '../../base/ids.ts'
import { compareBytes } from '../../base/ids.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { HostState } from '../../rules/market/bid.ts'
import { guestStartBy, whyNoGuest } from '../../rules/market/guests.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import type { Turn } from '../model/turn.ts'
import { change, setTimer } from '../model/turn.ts'
import { committed } from './capacity.ts'
import { contractStartBy, priceStartBy } from './prices.ts'
import { queueSeconds } from './queue.ts'
import { changeTranche } from './records.ts'

/** What a host considers for a call of another site. */
export function stateForGuest(turn: Turn, call: Announcement, state: HostState): HostState {
  const { self, now } = turn
  const rules = self.guests
  if (call.home === self.site) return state
  const walltimeSeconds = call.walltime_seconds
  const outOfHours = rules && whyNoGuest(rules, walltimeSeconds, now)
  const startBy = earliest(rules && guestStartBy(rules, walltimeSeconds, now), priceStartBy(turn, {
    home: call.home, cores: call.cores, memoryMib: call.memory_mib, walltimeSeconds,
    gpus: call.needs?.gpus ?? 0,
  }))
  const timed: HostState = {
    ...state,
    ...(outOfHours !== undefined && { outOfHours }),
    ...(startBy !== undefined && { startWithinSeconds: Math.floor((startBy - now) / 1_000) }),
  }
  if (!rules?.cores) return timed
  const left = rules.cores - committed(turn, ({ home }) => home !== self.site).cores
  const most = Math.floor(rules.cores / call.cores)
  return {
    ...timed,
    coresTotal: Math.min(state.coresTotal, rules.cores),
    coresPerTaskMax: Math.min(state.coresPerTaskMax, rules.cores),
    coresFree: Math.min(state.coresFree, left + state.coresReserved),
    // A home may commit half as much again [CONTRACT-5], and a tranche has to fit as a whole.
    tasksTaken: Math.min(state.tasksTaken ?? most,
      call.tasks <= most ? most : Math.max(1, Math.floor((most * 2) / 3))),
    secondsUntilStart: Math.max(
      state.secondsUntilStart, queueSeconds(turn, call, { guestCores: rules.cores })),
  }
}

/** Why such a hold is declined; undefined: guests may run its tasks now. */
export function whyNoHold(
  { self, now }: Turn, { home, cores, walltimeSeconds }: HostContract, tasks: number,
): string | undefined {
  const { guests } = self
  if (!guests || home === self.site) return undefined
  if (whyNoGuest(guests, walltimeSeconds, now) !== undefined) return 'contract_closed'
  return guests.cores > 0 && tasks * cores > guests.cores ? 'no_room' : undefined
}

/** Longer than the time from one look at the scheduler to the next. */
const unseenMs = 10_000

/** [GUEST-2] [PRICE-7] Sets when those of its tasks are given back that have not started. */
export function watchHours(turn: Turn, tranche: HostTranche): void {
  const { self, view, now } = turn
  const contract = view.get('hostContracts', tranche.contract)
  if (!contract || tranche.home === self.site) return
  const startBy = earliest(
    self.guests && guestStartBy(self.guests, contract.walltimeSeconds, now),
    contractStartBy(turn, contract),
  )
  const dueMs = startBy === undefined ? undefined : Math.max(now, startBy) + unseenMs
  setTimer(turn, `hours/${tranche.id}`, dueMs)
}

/** Why its tasks may no longer start; undefined: they may. */
export function whyTooLate(turn: Turn, tranche: HostTranche): string | undefined {
  const { self, view, now } = turn
  const contract = view.get('hostContracts', tranche.contract)
  if (!contract || tranche.home === self.site) return undefined
  const why = self.guests && whyNoGuest(self.guests, contract.walltimeSeconds, now)
  if (why !== undefined) return `${self.site} takes ${why}`
  return contractStartBy(turn, contract) !== 0 ? undefined
    : `it could no longer end within the hours of its price at ${self.site}`
}

function earliest(one: number | undefined, other: number | undefined): number | undefined {
  return one === undefined || other === undefined ? one ?? other : Math.min(one, other)
}

/** Hands a staged tranche to the scheduler, or has it wait until guests may have more cores. */
export function submitWhole(turn: Turn, { id, home }: HostTranche): void {
  if (!turn.self.guests?.cores || home === turn.self.site) return submit(turn, id)
  change(turn, 'hostTranches', id, { isStaged: true })
  submitStaged(turn)
}

/** Guests may have more cores than before. */
export function submitStaged(turn: Turn): void {
  const { view, self } = turn
  const staged: HostTranche[] = []
  let used = 0
  for (const [, tranche] of view.entries('hostTranches')) {
    if (tranche.home === self.site) continue
    if (tranche.phase === 'staging' && tranche.isStaged) staged.push(tranche)
    else if (isAtScheduler(tranche)) used += coresOf(turn, tranche)
  }
  const most = self.guests?.cores || Infinity
  staged.sort((a, b) => a.takenEpochMs - b.takenEpochMs || compareBytes(a.id, b.id))
  for (const tranche of staged) {
    used += coresOf(turn, tranche)
    if (used > most) return
    submit(turn, tranche.id)
  }
}

export function isAtScheduler({ phase }: HostTranche): boolean {
  return phase === 'submitting' || phase === 'running'
}

/** Of its tasks that have not ended. */
export function coresOf({ view }: Turn, { open, contract }: HostTranche): number {
  return open * (view.get('hostContracts', contract)?.cores ?? 0)
}

function submit(turn: Turn, id: TrancheId): void {
  changeTranche(turn, id, { phase: 'submitting', tries: 0 })
  turn.effects.push({ kind: 'submitTranche', tranche: id })
}
