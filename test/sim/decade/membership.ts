// Changes the membership of a ten-year run, with the steps of the manual.

import { encodeMessage } from '../../../protocol/machine/model/messages.ts'
import { requireThat } from '../checks/oracle.ts'
import type { Machine } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { admit } from '../world.ts'
import {
  members,
  operate,
  peersOf,
  record,
  running,
  settle,
  siteOf,
  stop,
  viewOf,
  wait,
  waitFor,
  type Federation,
} from './federation.ts'
import { awaitAgreement, changePolicy } from './governance.ts'
import { drawPair, pairWith, pay, start, submit, trade } from './trade.ts'

export function separate(federation: Federation, [one, other]: readonly [Machine, Machine]): void {
  federation.firewalls.set(one, other).set(other, one)
  federation.world.network.cut(siteOf(one), siteOf(other))
}

function nextSite({ world }: Federation): Machine {
  return world.machines.find((one) => !one.federation)!
}

function enroll(federation: Federation, sites: { newcomer: Machine; sponsor: Machine }): void {
  const { world } = federation
  admit(world, { ...sites, epochMs: world.time.now() }, () => undefined)
  waitFor(federation, () =>
    sites.newcomer.process ? [] : [`${siteOf(sites.newcomer)} is not admitted`],
  )
}

export function join(federation: Federation): void {
  const { random, firewalls } = federation
  const newcomer = nextSite(federation)
  const sponsor = random.pick(running(federation))
  const distant = members(federation).find(
    (one) => one !== sponsor && (firewalls.get(one)?.isGone ?? true),
  )
  if (distant) separate(federation, [newcomer, distant])
  enroll(federation, { newcomer, sponsor })
  settle(federation)
  awaitAgreement(federation)
  retireDeparted(federation, newcomer)
  trade(federation, pairWith(federation, newcomer))
  record(federation, 'joins', newcomer)
}

/** Retirement is a local decision, so a new, returning or restored site must catch up. */
export function retireDeparted(federation: Federation, machine: Machine): void {
  for (const site of federation.world.machines
    .filter((one) => one.isGone && !federation.outcasts.has(one))
    .map(siteOf)) {
    const view = viewOf(machine)
    if (!view.get('members', site) || view.get('departed', site)?.kind === 'retired') continue
    operate(federation, machine, {
      verb: 'retire',
      site,
      forgive: federation.random.bernoulli(500),
    })
  }
}

function retire(federation: Federation, machine: Machine): void {
  machine.isGone = true
  for (const other of running(federation)) retireDeparted(federation, other)
  settle(federation)
}

/** The site drains, pays its debts and hands over its roles. */
export function leave(federation: Federation, machine: Machine): void {
  trade(federation, pairWith(federation, machine))
  machine.draining = true
  stop(machine)
  startMachine(machine)
  settle(federation)
  for (const host of peersOf(federation, machine)) pay(federation, { home: machine, host })
  changePolicy(federation, { leaver: machine })
  stop(machine)
  retire(federation, machine)
  record(federation, 'orderly departures', machine)
}

/** The site stops forever while it has a running job. */
export function vanish(federation: Federation, machine: Machine): void {
  start(federation, pairWith(federation, machine), { start_within_seconds: 120 })
  stop(machine)
  retire(federation, machine)
  changePolicy(federation, federation.random.bernoulli(500) ? { expelled: machine } : {})
  record(federation, 'disappearances', machine)
}

/**
 * The governors expel a connected debtor, which then admits a new site. Both keep running until
 * the next departure.
 */
export function expel(federation: Federation, machine: Machine): void {
  const { random, outcasts } = federation
  trade(federation, { home: machine, host: random.pick(peersOf(federation, machine)) })
  outcasts.add(machine)
  machine.isExpelled = true
  changePolicy(federation, { expelled: machine })
  const newcomer = nextSite(federation)
  outcasts.add(newcomer)
  stop(machine)
  startMachine(machine)
  enroll(federation, { newcomer, sponsor: machine })
  // Members refuse both sites' connections, but a member that has missed the expulsion would forward this.
  const { site: _, ...entry } = viewOf(machine).get('members', siteOf(newcomer))!
  const { home: from, host: to } = drawPair(federation)
  federation.world.network.send(
    siteOf(from),
    siteOf(to),
    encodeMessage({ kind: 'members', members: [entry] }),
  )
  waitFor(federation, () =>
    running(federation)
      .filter((one) => !viewOf(one).get('members', siteOf(newcomer)))
      .map((one) => `${siteOf(one)} has not learned of ${siteOf(newcomer)}`),
  )
  const jobs = [machine, newcomer].map((home) => ({
    home,
    id: submit(federation, { home, host: to }, { start_within_seconds: 60 }),
  }))
  wait(federation, 90_000)
  for (const { home, id } of jobs) {
    requireThat(
      ![...to.jobOfTranche.values()].includes(id),
      'expulsion',
      () => `${siteOf(to)} runs a job of ${siteOf(home)}`,
    )
  }
  record(federation, 'expulsions', machine)
}

export function stopOutcasts({ outcasts }: Federation): void {
  for (const machine of outcasts) {
    machine.isGone = true
    stop(machine)
  }
}
