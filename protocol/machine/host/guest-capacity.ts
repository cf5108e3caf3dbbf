// Restricts guest tasks to the hours and cores that this site allows them.
//
// [GUEST-1] Tasks that cannot finish in time are not accepted.
// [GUEST-3] A staged tranche waits here until the cores for one of its tasks are free. The daemon
// then submits its tasks as cores become available (node/host/capacity/guest-cores.ts).

import { compareBytes, type SiteName, type TrancheId } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { calledTask, type Announcement } from '../../rules/market/announce.ts'
import type { HostState } from '../../rules/market/bid.ts'
import { guestBlocker, guestStartBy } from '../../rules/market/guests.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import { taskKey, type CoreTables } from '../model/tables.ts'
import { change, setTimer, type Turn } from '../model/turn.ts'
import { committed } from './capacity.ts'
import { contractStartBy, priceStartBy } from './prices.ts'
import { queueSeconds, tasksBesideBookings } from './queue.ts'
import { changeTranche } from './records.ts'
import { isRental, rentedTime } from './rentals/bookings.ts'

interface Reader {
  readonly view: Pick<View<CoreTables>, 'get' | 'entries'>
}

/** Applies the guest limits to the host state for a call from another site. */
export function stateForGuest(turn: Turn, call: Announcement, state: HostState): HostState {
  const { self, now } = turn
  const rules = self.guests
  if (call.home === self.site) return state
  const walltimeSeconds = call.walltime_seconds
  const outOfHours = rules && guestBlocker(rules, walltimeSeconds, now)
  const startBy = least(
    rules && guestStartBy(rules, walltimeSeconds, now),
    priceStartBy(turn, calledTask(call)),
  )
  const timed: HostState = {
    ...state,
    ...(outOfHours !== undefined && { outOfHours }),
    ...(startBy !== undefined && { startWithinSeconds: Math.floor((startBy - now) / 1_000) }),
  }
  if (!rules?.cores) return timed
  const left = rules.cores - committed(turn, ({ home }) => home !== self.site).cores
  const limit = Math.floor(rules.cores / call.cores)
  return {
    ...timed,
    coresTotal: Math.min(state.coresTotal, rules.cores),
    coresPerTaskMax: Math.min(state.coresPerTaskMax, rules.cores),
    coresFree: Math.min(state.coresFree, left + state.coresReserved),
    tasksTaken: Math.min(state.tasksTaken ?? limit, limit),
    tasksBackfilled: undefined,
    tasksBesideBookings: least(
      state.tasksBesideBookings,
      tasksBesideBookings(turn, call, { guestCores: rules.cores }),
    ),
    secondsUntilStart: Math.max(
      state.secondsUntilStart,
      queueSeconds(turn, call, { guestCores: rules.cores }),
    ),
  }
}

/**
 * Returns why a credit hold under this contract is declined, or undefined if its tasks may run now.
 */
export function whyNoHold(
  { self, now }: Turn,
  { home, cores, walltimeSeconds }: HostContract,
): string | undefined {
  const { guests } = self
  if (!guests || home === self.site) return undefined
  if (guestBlocker(guests, walltimeSeconds, now) !== undefined) return 'contract_closed'
  return guests.cores > 0 && cores > guests.cores ? 'no_room' : undefined
}

/** Longer than the interval between two polls of the scheduler. */
const unseenMs = 10_000

/**
 * [GUEST-2] [PRICE-7] Schedules the return of the tranche's tasks that have not started in time.
 */
export function watchHours(turn: Turn, tranche: HostTranche): void {
  const { self, view, now } = turn
  const contract = view.get('hostContracts', tranche.contract)
  if (!contract || tranche.home === self.site || isRental(contract)) return
  const startBy = least(
    self.guests && guestStartBy(self.guests, contract.walltimeSeconds, now),
    contractStartBy(turn, contract),
  )
  const dueMs = startBy === undefined ? undefined : Math.max(now, startBy) + unseenMs
  setTimer(turn, `hours/${tranche.id}`, dueMs)
}

/** Returns why the tranche's tasks may no longer start, or undefined if they may. */
export function whyTooLate(turn: Turn, tranche: HostTranche): string | undefined {
  const { self, view, now } = turn
  const contract = view.get('hostContracts', tranche.contract)
  if (!contract || tranche.home === self.site || isRental(contract)) return undefined
  const why = self.guests && guestBlocker(self.guests, contract.walltimeSeconds, now)
  if (why !== undefined) return `not started at ${self.site}: ${why}`
  return contractStartBy(turn, contract) !== 0
    ? undefined
    : `the task can no longer finish within the hours for which its price applies at ${self.site}`
}

function least(one: number | undefined, other: number | undefined): number | undefined {
  return one === undefined || other === undefined ? (one ?? other) : Math.min(one, other)
}

/** Submits a staged tranche to the scheduler, or queues it until guest cores are available. */
export function submitOrWait(turn: Turn, tranche: HostTranche): void {
  const { id, home } = tranche
  const isLimited = turn.self.guests?.cores && home !== turn.self.site
  if (!isLimited || rentedTime(turn, tranche)) return submit(turn, id)
  change(turn, 'hostTranches', id, { isStaged: true })
  submitStaged(turn)
}

/**
 * Submits staged tranches as guest cores become available. A tranche is overtaken only while older
 * tranches alone block it, so that large tasks neither starve nor keep cores idle for long.
 */
export function submitStaged(turn: Turn): void {
  const { view, self } = turn
  const tranches = view
    .where('hostTranches', isStagedOrSubmitted)
    .filter(({ home }) => home !== self.site)
    .sort((a, b) => a.takenEpochMs - b.takenEpochMs || compareBytes(a.id, b.id))
  const limit = self.guests?.cores || Infinity
  let used = tranches.filter(isAtScheduler).reduce((sum, one) => sum + coresOf(turn, one), 0)
  let usedByOlder = 0
  for (const tranche of tranches) {
    if (!isAtScheduler(tranche)) {
      const cores = taskCoresOf(turn, tranche)
      if (usedByOlder + cores > limit) continue
      if (used + cores > limit) return
      submit(turn, tranche.id)
      used += coresOf(turn, tranche)
    }
    usedByOlder += coresOf(turn, tranche)
  }
}

function isStagedOrSubmitted(tranche: HostTranche): boolean {
  return isAtScheduler(tranche) || (tranche.phase === 'staging' && tranche.isStaged === true)
}

export function isAtScheduler({ phase }: HostTranche): boolean {
  return phase === 'submitting' || phase === 'running'
}

/** Returns the cores of the tranche's unfinished tasks. A rented machine counts from its start. */
export function coresOf(turn: Reader, tranche: HostTranche): number {
  if (rentedTime(turn, tranche)) {
    const [first = 0] = tranche.tasks[0] ?? []
    if (turn.view.get('hostTasks', taskKey(tranche.id, first))?.state !== 'running') return 0
  }
  return tranche.open * taskCoresOf(turn, tranche)
}

export function taskCoresOf({ view }: Reader, { contract }: HostTranche): number {
  return view.get('hostContracts', contract)?.cores ?? 0
}

/**
 * Returns the cores of the unfinished tasks of each guest tranche that the scheduler has accepted.
 */
export function submittedGuestCores(
  view: Turn['view'],
  site: SiteName,
): readonly (readonly [TrancheId, number])[] {
  return view
    .where('hostTranches', isStagedOrSubmitted)
    .filter(({ home, phase }) => home !== site && phase === 'running')
    .map((tranche) => [tranche.id, coresOf({ view }, tranche)])
}

function submit(turn: Turn, id: TrancheId): void {
  changeTranche(turn, id, { phase: 'submitting', tries: 0 })
  turn.effects.push({ kind: 'submitTranche', tranche: id })
}
