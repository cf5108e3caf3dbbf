// The work of a ten-year run: jobs on credit and on allocations, payments and credit notes.

import { openCharges } from '../../../protocol/accounting/charges.ts'
import type { JobId, Sid } from '../../../protocol/base/ids.ts'
import { dayMs, microcredits } from '../../../protocol/base/units.ts'
import type { FoundCharge } from '../../../protocol/machine/model/operator-requests.ts'
import { creditMark } from '../../../protocol/machine/operator/credit-notes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { balanceOf } from '../../../protocol/rules/ledger/ledger.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { jobWith } from '../actors/users.ts'
import { checkStory, leavesOf } from '../checks/accounting.ts'
import { requireThat } from '../checks/oracle.ts'
import { holdSums } from '../checks/sums.ts'
import { jobAt } from '../run.ts'
import { must } from '../site/identity.ts'
import type { Machine } from '../site/machine.ts'
import {
  insist,
  operate,
  peersOf,
  record,
  running,
  settle,
  siteOf,
  viewOf,
  waitFor,
  type Federation,
} from './federation.ts'

export interface Pair {
  readonly home: Machine
  readonly host: Machine
}

export function drawPair(federation: Federation): Pair {
  const home = federation.random.pick(running(federation))
  return { home, host: federation.random.pick(peersOf(federation, home)) }
}

/** Returns a pair in which `machine` has either role. */
export function pairWith(federation: Federation, machine: Machine): Pair {
  const peer = federation.random.pick(peersOf(federation, machine))
  return federation.random.bernoulli(500)
    ? { home: machine, host: peer }
    : { home: peer, host: machine }
}

export function submit(
  federation: Federation,
  { home, host }: Pair,
  change: Partial<JobDocument> = {},
): JobId {
  const { world, random } = federation
  const signed = jobWith({
    name: `job-${world.time.now()}`,
    sites: [siteOf(host)],
    ...(random.bernoulli(300) && { array: 1, tasks: '1-3' }),
    ...change,
  })
  world.submit(home, signed)
  waitFor(federation, () =>
    world.jobs.get(signed.id)?.answered ? [] : [`${siteOf(home)} does not accept ${signed.id}`],
  )
  return signed.id
}

/** Submits a job, and returns once its host has started a task. */
export function start(
  federation: Federation,
  pair: Pair,
  change: Partial<JobDocument> = {},
): JobId {
  const { starts } = pair.host.scheduler
  const before = starts.size
  const id = submit(federation, pair, change)
  waitFor(federation, () =>
    starts.size > before ? [] : [`${id} has not started: ${jobAt(pair.home, id)?.note}`],
  )
  return id
}

/** Requires that a job succeeds, and is retained for the full period after `createdEpochMs`. */
export function awaitSuccess(
  federation: Federation,
  home: Machine,
  id: JobId,
  createdEpochMs = federation.world.time.now(),
): void {
  const { world } = federation
  waitFor(federation, () =>
    jobAt(home, id)?.state.kind === 'ended' ? [] : [`${id} has not ended`],
  )
  const { done, total, note } = jobAt(home, id)!
  requireThat(done === total, 'trade', () => `${id} of ${siteOf(home)} has failed: ${note}`)
  const untilEpochMs = createdEpochMs + world.profile.keepResultsSeconds * 1_000
  federation.expiring.add({ machine: home, table: 'jobs', key: id, createdEpochMs, untilEpochMs })
}

export function finish(federation: Federation, home: Machine, id: JobId): void {
  awaitSuccess(federation, home, id)
  settle(federation)
  checkStory(federation.world, home, id)
}

export function trade(federation: Federation, pair = drawPair(federation)): JobId {
  const id = submit(federation, pair)
  finish(federation, pair.home, id)
  record(federation, pair.home === pair.host ? 'local jobs' : 'trades', pair.home)
  return id
}

export function workLocally(
  federation: Federation,
  home = federation.random.pick(running(federation)),
): void {
  trade(federation, { home, host: home })
}

/** The debtor of the two sites pays its balance. */
export function pay(federation: Federation, { home, host }: Pair): void {
  const owed = balanceOf(viewOf(home), siteOf(host), siteOf(home))
  if (owed === 0n) return
  const response = operate(federation, home, {
    verb: 'settle',
    site: siteOf(host),
    amount: microcredits(owed > 0n ? owed : -owed),
    payer: owed > 0n ? 'us' : 'them',
    reference: `transfer ${federation.world.time.now()}`,
  })
  operate(federation, host, {
    verb: 'settle_agree',
    settle: response.kind === 'issued' ? response.sids[0]! : '',
  })
  settle(federation)
  for (const one of [home, host]) {
    const left = balanceOf(viewOf(one), siteOf(host), siteOf(home))
    requireThat(
      left === 0n,
      'law 3',
      () => `${siteOf(one)} has a balance of ${left} after a payment`,
    )
  }
  record(federation, 'payments', home)
}

/** Grants an allocation to a site that reaches the witnesses, and spends some of it. */
export function spendAllocation(federation: Federation): void {
  const { world, random } = federation
  const up = running(federation)
  const { witnesses, authorities, quorum } = federation.policy
  const authority = up.find((one) => authorities.includes(siteOf(one)))
  const homes = up.filter(
    (one) =>
      [one, ...peersOf(federation, one)].filter((peer) => witnesses.includes(siteOf(peer)))
        .length >= quorum,
  )
  if (!authority || homes.length === 0) return
  const home = random.pick(homes)
  const host = random.pick(peersOf(federation, home))
  const starts = world.time.now()
  const name = `project-${starts}`
  const grant = {
    grantee: siteOf(home),
    name,
    amount: microcredits(50_000_000n),
    starts,
    until: starts + 90 * dayMs,
  }
  insist(federation, authority, { kind: 'grantRequested', grant })
  const grantAt = (one: Machine) =>
    [...viewOf(one).entries('ledgerGrants')].find(([, known]) => known.name === name)?.[1]
  waitFor(federation, () =>
    [home, host].filter((one) => !grantAt(one)).map((one) => `${siteOf(one)} lacks ${name}`),
  )
  const id = submit(federation, { home, host }, { allocation: name })
  finish(federation, home, id)
  requireThat(grantAt(home)!.spent > 0n, 'law 3', () => `${name} has paid nothing`)
  record(federation, 'allocations', home)
  if (random.bernoulli(500)) refund(federation, { home, host }, id)
}

/** The home contests half of the job's last charge after acceptance, and the host credits it. */
export function refund(
  federation: Federation,
  pair = drawPair(federation),
  id = trade(federation, pair),
): void {
  const { home, host } = pair
  const [hold, { accepted, grant }] = [...holdSums(leavesOf(home))].findLast(
    ([, sum]) => sum.accepted > 0n,
  )!
  const amount = microcredits(accepted / 2n)
  const owedAt = (one: Machine): bigint => balanceOf(viewOf(one), siteOf(host), siteOf(home))
  const expected = owedAt(home) - (grant === '' ? amount : 0n)
  operate(federation, home, {
    verb: 'dispute',
    hold,
    contested: amount,
    reason: 'a broken node',
    doc: '',
    charge: chargeAt(home, hold),
  })
  settle(federation)
  operate(federation, host, { verb: 'forgive_claim', hold, amount, charge: chargeAt(host, hold) })
  settle(federation)
  const { refunded } = jobAt(home, id)!
  requireThat(
    owedAt(home) === expected && owedAt(host) === expected && refunded === amount,
    'credit note',
    () =>
      `${amount} for ${id}: ${refunded} refunded, balances ${owedAt(home)} and ${owedAt(host)}, expected ${expected}`,
  )
  record(federation, 'credit notes', host)
}

function chargeAt(machine: Machine, hold: Sid): FoundCharge {
  const charges = openCharges(siteOf(machine), (sid) => sid === hold)
  for (const [index, note] of leavesOf(machine).entries())
    charges.take({ index, ...must(parseStatement(note)) })
  return { ...charges.get(hold)!, mark: creditMark(viewOf(machine), siteOf(machine)) }
}
