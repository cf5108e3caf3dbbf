// Agrees to contracts that match a bid, accepts credit holds as far as slots and credit allow, and
// closes contracts when the home ends them or their reservation expires.

import { clip } from '../../base/clip.ts'
import { contractIdOf, trancheIdOf, type Sid, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { emptyRanges } from '../../base/ranges.ts'
import { gpuTermsFields } from '../../rules/ledger/billing-references.ts'
import type { Logged } from '../../rules/ledger/ledger.ts'
import {
  reasonBytesMax,
  type ContractOffer,
  type PairStatement,
  type StatementOf,
} from '../../rules/ledger/statement.ts'
import { capFor } from '../../rules/ledger/tariff.ts'
import { coresFor, perRequestedCore } from '../../rules/market/allocation-unit.ts'
import { disagreement, tasksCommittedMax, type OpenBid } from '../../rules/market/contract.ts'
import { isRetired } from '../ledger/credit-limits.ts'
import { issue } from '../ledger/delivery.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import { openBidKey, type CoreTables } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { authorityHeadroom } from './allocation-limits.ts'
import { onAuctionClosed } from './bids.ts'
import { whyBlocked } from './blocks.ts'
import { coresLeft, memoryLeft } from './capacity.ts'
import { exposedTo } from './exposure.ts'
import { whyNoHold } from './guest-capacity.ts'
import { gpuTermsFor, isPriceOver } from './prices.ts'
import { queueShareOf } from './queue-share.ts'
import { noteOutcome, noteTasks } from './recent-calls.ts'
import { deleteContract, slotsUsedBy } from './records.ts'
import { isDraining } from './refusals.ts'
import { isRental, startsLater } from './rentals/bookings.ts'
import { watchBooking } from './rentals/leases.ts'

/** A tranche that has not started is abandoned after this time, even if the lease is longer. */
const unstartedSecondsMax = 600

const contractOf = ({ contract }: CoreTables['holdChecks']): string => contract

/** Agrees if the terms match an open bid. Otherwise, the credit holds that follow are declined. */
export function onContractOffer(
  turn: Turn,
  logged: Logged<PairStatement>,
  terms: ContractOffer,
): void {
  const home = logged.statement.from
  const mine = turn.view.get('openBids', openBidKey(home, terms.auction))
  const why = disagreement(terms, mine, turn.now)
  const known = turn.view.get('hostContracts', contractIdOf(logged.sid))
  const isForeign = turn.view.get('otherProtocols', home) !== undefined
  if (why !== undefined || !mine || known || isForeign) return count(turn, 'contract_not_agreed')
  const agreed = issue(turn, {
    kind: 'contract',
    to: home,
    side: 'agree',
    contract: logged.sid,
  })
  if (!agreed.ok) return count(turn, `contract_not_agreed_${agreed.refusal.reason}`)
  noteOutcome(turn, mine, { kind: 'won', tasks: 0 })
  onAuctionClosed(turn, home, terms.auction)
  const contract = openContract(turn, {
    home,
    sid: logged.sid,
    id: contractIdOf(logged.sid),
    cores: terms.cores,
    memoryMib: terms.memory_mib,
    walltimeSeconds: terms.walltime_s,
    ...(mine.allocated && { allocated: mine.allocated }),
    ...(mine.gpus !== undefined && { gpus: mine.gpus }),
    ...(mine.gpuModel !== undefined && { gpuModel: mine.gpuModel }),
    ...(mine.called && { called: mine.called }),
    ...(mine.account && { account: mine.account }),
    ...(mine.row !== undefined && { row: mine.row }),
    ...(mine.queue !== undefined && { queue: mine.queue }),
    ...(mine.noticeSeconds !== undefined && { noticeSeconds: mine.noticeSeconds }),
    leaseSeconds: terms.lease_s,
    slots: mine.bid.slots,
    queueSlots: mine.bid.queue_slots,
    tasksMax: terms.tasks_max,
    pricedUntilEpochMs: turn.now + turn.self.market.bidValidSeconds * 1_000,
    ...rentalTerms(mine, terms.tasks_max),
  })
  const gpu = gpuTermsFor(turn, contract, terms.tariff)
  if (gpu) issue(turn, { kind: 'settle', to: home, side: 'forgive', ...gpuTermsFields(gpu) })
}

/** Returns the fields by which a contract takes over the booking of a bid, if it is for a rental. */
export function rentalTerms(
  { startEpochMs, queue, isDedicated, bid }: OpenBid,
  machinesMax: number,
): Partial<Pick<HostContract, 'startEpochMs' | 'queue' | 'isDedicated' | 'slots'>> {
  if (startEpochMs === undefined) return {}
  return {
    startEpochMs,
    slots: Math.min(bid.slots, machinesMax),
    ...(queue !== undefined && { queue }),
    ...(isDedicated && { isDedicated }),
  }
}

/** [RENT-2] Returns why a tranche is not one of the machines that the contract has booked. */
export function whyNotBooked(
  { now }: Turn,
  contract: HostContract,
  tasks: number,
): string | undefined {
  if (!contract.open || !startsLater(contract, now)) return 'contract_closed'
  return tasks === 1 && contract.kept > 0 ? undefined : 'no_room'
}

export function openContract(
  turn: Turn,
  terms: Omit<
    HostContract,
    'kept' | 'outstanding' | 'running' | 'tranches' | 'reservedUntilEpochMs' | 'open'
  >,
): HostContract {
  const reservedUntilEpochMs = turn.now + turn.self.market.bidValidSeconds * 1000
  const contract: HostContract = {
    ...terms,
    kept: terms.slots,
    outstanding: 0,
    running: 0,
    tranches: 0,
    reservedUntilEpochMs,
    open: true,
  }
  turn.view.put('hostContracts', contract.id, contract)
  setTimer(turn, `idle/${contract.id}`, reservedUntilEpochMs)
  return contract
}

/** Accepts a credit hold if the contract has slots for its tasks and the home has enough credit. */
export function answerHold(
  turn: Turn,
  logged: Logged<PairStatement>,
  hold: StatementOf<'hold'>,
): void {
  const contract = turn.view.get('hostContracts', contractIdOf(hold.contract))
  const taken = turn.view.get('hostTranches', trancheIdOf(logged.sid))
  const why = taken ? 'id_taken' : whyDeclined(turn, contract, hold)
  if (why !== undefined || !contract) return decline(turn, hold.from, logged.sid, why ?? '')
  const held = issue(turn, { kind: 'held', to: hold.from, hold: logged.sid })
  if (!held.ok) {
    const over = held.refusal.reason === 'over_limit'
    return decline(turn, hold.from, logged.sid, over ? 'credit' : held.refusal.reason)
  }
  const committed = { doc: hold.doc, tasks: hold.tasks }
  acceptTranche(turn, contract, { hold: logged.sid, id: trancheIdOf(logged.sid), committed })
}

function whyDeclined(
  turn: Turn,
  contract: HostContract | undefined,
  hold: StatementOf<'hold'>,
): string | undefined {
  if (!contract || contract.home !== hold.from || contract.sid !== hold.contract) {
    return 'bid_expired'
  }
  if (isFrozen(turn.view, hold.from)) return 'frozen'
  // [PROTOCOL-4] The contract dates from before an upgrade.
  if (turn.view.get('otherProtocols', hold.from)) return 'contract_closed'
  if (isRetired(turn.view, hold.from) || whyBlocked(turn, hold.from)) return 'credit'
  const headroom = hold.grant === '' ? undefined : authorityHeadroom(turn, hold.grant)
  if (headroom && hold.amount > headroom.left) return 'credit'
  if (hold.tasks > limits.tasksPerTranche) return 'no_room'
  // The host cannot claim more than the hold, so the hold must cover the maximum cost of the tasks.
  if (hold.amount < capOf(turn, contract, hold.tasks)) return 'amount'
  if (exposedTo(turn, hold.from) !== undefined) return 'exposure'
  if (isRental(contract)) {
    return isDraining(turn) ? 'draining' : whyNotBooked(turn, contract, hold.tasks)
  }
  if (isPriceOver(turn, contract)) return 'contract_closed'
  const guest = whyNoHold(turn, contract)
  if (guest !== undefined) return guest
  const fits = coresFor(contract, hold.tasks) <= coresLeft(turn, contract.queue)
  if (!contract.open && !fits) return 'contract_closed'
  if (isDraining(turn)) return 'draining'
  const limit = tasksCommittedMax(contract)
  const slots = slotsUsedBy(contract, hold.tasks)
  if (slots > limit) return 'no_room'
  // [BID-13] The first tranche was promised by the bid.
  const isRefill = contract.tranches > 0 && !fits
  if (isRefill && queueShareOf(turn, hold.from, contract.queue).isExceeded) return 'no_room'
  // Slots that the contract left unused were released. Using them again requires free capacity.
  const beyond = slots - (limit - contract.slots + contract.kept)
  const over =
    beyond > 0 &&
    (coresFor(contract, beyond) > coresLeft(turn, contract.queue) ||
      beyond * contract.memoryMib > memoryLeft(turn, contract.queue))
  return over ? 'no_room' : undefined
}

function capOf(turn: Turn, contract: HostContract, tasks: number): bigint {
  const { view } = turn
  const terms = contract.sid === '' ? undefined : view.get('ledgerContracts', contract.sid)?.terms
  const tariff = terms && view.get('ledgerTariffs', terms.tariff)
  if (!terms || !tariff) return 0n
  const { cores, memoryMib, walltimeSeconds } = contract
  return capFor(perRequestedCore(tariff, contract), terms.factor_permille, {
    tasks,
    cores,
    memoryMib,
    walltimeSeconds,
  })
}

/** [AWARD-13] The home branches on the code, and shows the message to the job's owner. */
export function decline(turn: Turn, home: SiteName, hold: Sid, code: string, message = ''): void {
  count(turn, `hold_declined_${code}`)
  const reason = message === '' ? code : clip(`${code}: ${message}`, reasonBytesMax)
  issue(turn, { kind: 'declined', to: home, hold, reason })
}

/** Records a new tranche, which then waits for its documents and the home's `go`. */
export function acceptTranche(
  turn: Turn,
  contract: HostContract,
  named: Pick<HostTranche, 'id' | 'hold' | 'committed'>,
): void {
  const { view, now } = turn
  noteTasks(turn, contract, named.committed.tasks)
  change(turn, 'hostContracts', contract.id, {
    outstanding: contract.outstanding + named.committed.tasks,
    tranches: contract.tranches + 1,
    ...(isRental(contract) && { kept: contract.kept - named.committed.tasks }),
  })
  view.put('hostTranches', named.id, {
    ...named,
    contract: contract.id,
    home: contract.home,
    takenEpochMs: now,
    tasks: emptyRanges,
    salt: '',
    restarts: 0,
    phase: 'waiting',
    directive: 'none',
    leaseUntilEpochMs: 0,
    revision: 1,
    ackedRevision: 0,
    sentEpochMs: 0,
    sentRevision: 0,
    taken: emptyRanges,
    open: named.committed.tasks,
    endedEpochMs: 0,
    tries: 0,
    detail: '',
    notice: '',
  })
  // [CLAIM-4] Nothing has started yet, and slots are not reserved indefinitely for a silent home.
  const seconds = Math.min(contract.leaseSeconds, unstartedSecondsMax)
  setTimer(turn, `keep/${named.id}`, now + seconds * 1000)
  watchBooking(turn, named.id)
  turn.toReport.add(named.id)
}

/** [CONTRACT-6] Handles the home's notice that it will send no more tasks. */
export function onContractClosed(turn: Turn, from: SiteName, id: HostContract['id']): void {
  const contract = turn.view.get('hostContracts', id)
  if (contract?.home !== from) return
  if (awaitsProof(turn, id)) change(turn, 'hostContracts', id, { closing: true })
  else closeAtHost(turn, contract)
}

/**
 * Credit holds that await a proof were issued while the contract was open, so their slots stay
 * reserved.
 */
function awaitsProof({ view }: Turn, id: HostContract['id']): boolean {
  return view.countHaving('holdChecks', contractOf, id) > 0
}

/** Stops accepting new credit holds. A contract without tranches is deleted. */
function closeAtHost(turn: Turn, contract: HostContract): void {
  if (contract.tranches === 0) return deleteContract(turn, contract.id)
  const { closing: _, ...rest } = contract
  turn.view.put('hostContracts', contract.id, { ...rest, open: false })
}

/** Closes or deletes the contract, if due, after a tranche or a credit hold check has ended. */
export function closeIfOver(turn: Turn, id: HostContract['id']): void {
  const contract = turn.view.get('hostContracts', id)
  if (!contract) return
  if (contract.closing && !awaitsProof(turn, id)) closeAtHost(turn, contract)
  else if (!contract.open && contract.tranches === 0) deleteContract(turn, id)
}

/** [CONTRACT-6] Releases idle slots when their reservation expires. */
export function onIdle(turn: Turn, id: HostContract['id']): void {
  const contract = turn.view.get('hostContracts', id)
  if (!contract) return
  const awaits = awaitsProof(turn, id)
  if ((contract.outstanding > 0 && !isRental(contract)) || awaits) {
    const reservedUntilEpochMs = turn.now + turn.self.market.bidValidSeconds * 1000
    const kept = awaits ? contract.kept : Math.min(contract.kept, contract.outstanding)
    change(turn, 'hostContracts', id, { kept, reservedUntilEpochMs })
    return setTimer(turn, `idle/${id}`, reservedUntilEpochMs)
  }
  closeAtHost(turn, contract)
}
