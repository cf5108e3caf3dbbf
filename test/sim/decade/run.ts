// Runs ten years of a sparse federation in which every original member leaves. The seed orders a
// fixed set of episodes, and selects their sites and sizes.

import { dayMs, microcredits } from '../../../protocol/base/units.ts'
import { auditExports, type AuditCounts } from '../audit/audits.ts'
import { startExports } from '../audit/exports.ts'
import { requireThat } from '../checks/oracle.ts'
import { commandFor, noFaults, profileOf, type Profile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import { enrolledMs, explained, type AuditedRun } from '../run.ts'
import type { Machine } from '../site/machine.ts'
import { createWorld, startEpochMs, type WorldOptions } from '../world.ts'
import { audit } from './audit.ts'
import { checkExpiry, checkStatements } from './checks.ts'
import { clockSteps, stepClock, stepName } from './clocks.ts'
import { damage } from './damage.ts'
import {
  members,
  peersOf,
  record,
  running,
  settle,
  siteOf,
  skip,
  stop,
  wait,
  type Federation,
} from './federation.ts'
import { awaitAgreement, changePolicy, setFirstPolicy } from './governance.ts'
import { expel, join, leave, retireDeparted, separate, stopOutcasts, vanish } from './membership.ts'
import { backUp, prune, rejoin, restore, rotate } from './storage.ts'
import { pairWith, refund, spendAllocation, trade, workLocally, type Pair } from './trade.ts'

export interface DecadeOptions extends WorldOptions {
  /** Runs for one year, with each kind of episode once. */
  readonly isShort?: boolean
}

type Episode = (federation: Federation, machine: Machine) => unknown

const decadeMs = 3_653 * dayMs
const outageDaysMin = 60
/** Skipped time does not count, so a site's exports are weeks apart. */
const exportEveryMs = 300_000
const originals = 4
const skipMsMax = 14 * dayMs

const requiredEvents = [
  'joins',
  'orderly departures',
  'disappearances',
  'expulsions',
  'policy changes',
  'trades',
  'local jobs',
  'payments',
  'allocations',
  'credit notes',
  'outages of months',
  'restores',
  'imports from departed sites',
  'prunings',
  'key rotations',
  'entries repaired from peers',
  'entries repaired from backups',
  'tree nodes recomputed',
  ...clockSteps.map(stepName),
]

export async function runDecade(
  seed: number,
  options: DecadeOptions = {},
): Promise<Omit<AuditedRun, 'outcomes'> & { readonly outcomes: Federation['events'] }> {
  const federation = createFederation(seed, options)
  const { world, random, exports } = federation
  let audits: AuditCounts
  try {
    found(federation)
    const lengthMs = options.isShort ? decadeMs / 10 : decadeMs
    const episodes = plan(federation, options)
    for (const [index, episode] of episodes.entries()) {
      await episode(federation, random.pick(running(federation)))
      const end = startEpochMs + Math.ceil(((index + 1) * lengthMs) / episodes.length)
      idleUntil(federation, end)
    }
    conclude(federation)
    checkCoverage(federation)
    await audit(federation)
    audits = await auditExports(world, exports, options.isShort ? 4 : 24)
  } catch (error) {
    throw explained(world, error)
  }
  return {
    world,
    hash: world.hash(),
    virtualMs: world.time.now() - startEpochMs,
    outcomes: federation.events,
    exports,
    audits,
  }
}

function decadeProfile(seed: number): Profile {
  const base = profileOf(seed, { kind: 'calm', sites: 12, without: ['links', 'bidder', 'late'] })
  return {
    ...base,
    name: 'decade',
    command: commandFor(seed, { kind: 'decade' }),
    sites: base.sites.map((site) => ({
      ...site,
      task: microcredits(site.task + 1_000n),
      creditLimit: microcredits(10_000_000_000n),
      skewMs: Math.trunc(site.skewMs / 90),
    })),
    commitMsMax: Math.min(base.commitMsMax, 50),
    offerSeconds: 300,
    keepResultsSeconds: 90 * 86_400,
    outcome: { durationMs: 10_000, exitCode: 0, missing: [], lostAfterMs: undefined },
    // The two rates only enable the check of reused numbers and the ledger's archive.
    faults: {
      ...noFaults,
      doubled: 10,
      overtaking: 10,
      torn: 400,
      restoreEveryMs: 1,
      snapshotEveryMs: seed % 3 === 0 ? 1 : 0,
    },
  }
}

function createFederation(seed: number, options: WorldOptions = {}): Federation {
  const seen = new Set<string>()
  const surroundings: WorldOptions['surroundings'] = {
    partners: () => [],
    creditByDefault: true,
    writing: (machine, writes) => checkStatements(federation, { machine, writes, seen }),
  }
  const world = createWorld(decadeProfile(seed), { ...options, surroundings })
  for (const machine of world.machines)
    machine.systemClock = { errorMs: 0, bootEpochMs: startEpochMs, record: undefined }
  const federation: Federation = {
    world,
    random: seededRandom(seed, 'decade'),
    exports: startExports(world, exportEveryMs),
    events: {},
    firewalls: new Map(),
    backups: new Map(),
    expiring: new Set(),
    outcasts: new Set(),
    policy: { governors: [], witnesses: [], quorum: 0, authorities: [], expelled: [] },
  }
  return federation
}

/** Returns a new federation and two connected members, for tests that run their own episodes. */
export function founded(): Pair & { readonly federation: Federation } {
  const federation = createFederation(1)
  found(federation)
  return { federation, home: federation.world.machines[0]!, host: federation.world.machines[1]! }
}

function found(federation: Federation): void {
  const { world } = federation
  separate(federation, [world.machines[2]!, world.machines[3]!])
  world.enrol(originals)
  wait(federation, enrolledMs)
  settle(federation)
  setFirstPolicy(federation)
  spendAllocation(federation)
}

function plan({ world, random }: Federation, { isShort }: DecadeOptions): Episode[] {
  const rounds = isShort ? 1 : 3
  const ways = shuffled(random, [leave, vanish, expel, random.pick([leave, vanish])])
  const restoredAfter = random.int(ways.length)
  const successions = ways.map((depart, index): Episode => (federation) => {
    endOutage(federation, world.machines[index]!)
    stopOutcasts(federation)
    join(federation)
    const leaver = world.machines[index]!
    if (index !== restoredAfter) return depart(federation, leaver)
    // A partner loses statements that only the departed site has.
    const partner = random.pick(peersOf(federation, leaver))
    backUp(federation, partner)
    trade(federation, { home: leaver, host: partner })
    depart(federation, leaver)
    restore(federation, partner)
  })
  const round: Episode[] = [
    ...clockSteps.map(
      (step): Episode =>
        (federation, machine) =>
          stepClock(federation, machine, step),
    ),
    restore,
    ...(isShort ? [] : [(federation: Federation) => prune(federation)]),
    damage,
    (federation) => refund(federation),
    beginOutage,
    spendAllocation,
    workLocally,
    (federation) => changePolicy(federation),
  ]
  const trades = Array.from(
    { length: 6 * (rounds - 1) },
    (): Episode => (federation) => trade(federation),
  )
  return shuffled(random, [
    ...successions,
    ...trades,
    ...Array.from({ length: rounds }, () => round).flat(),
  ])
}

function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const left = [...items]
  return items.map(() => left.splice(random.int(left.length), 1)[0]!)
}

/** One site at a time is down for months, while the episodes continue. */
function beginOutage(federation: Federation, machine: Machine): void {
  if (federation.outage) return
  stop(machine)
  const sinceEpochMs = federation.world.time.now()
  federation.outage = {
    machine,
    sinceEpochMs,
    untilEpochMs: sinceEpochMs + federation.random.between(outageDaysMin, 270) * dayMs,
  }
}

function endOutage(federation: Federation, machine: Machine): void {
  const { outage } = federation
  if (outage?.machine !== machine) return
  federation.outage = undefined
  idleUntil(federation, outage.sinceEpochMs + outageDaysMin * dayMs)
  rejoin(federation, machine)
  settle(federation)
  retireDeparted(federation, machine)
  trade(federation, pairWith(federation, machine))
  record(federation, 'outages of months', machine)
}

function idleUntil(federation: Federation, endEpochMs: number): void {
  const {
    world: { time, profile },
    random,
    backups,
  } = federation
  const backupEveryMs = (profile.seed % 2 === 0 ? 1_000 : 90) * dayMs
  settle(federation)
  awaitAgreement(federation)
  checkExpiry(federation)
  while (time.now() < endEpochMs) {
    skip(federation, Math.min(endEpochMs - time.now(), random.between(dayMs, skipMsMax)))
    const { outage } = federation
    if (outage && time.now() >= outage.untilEpochMs) endOutage(federation, outage.machine)
    settle(federation)
    checkExpiry(federation)
    for (const machine of running(federation)) {
      if (time.now() - (backups.get(machine)?.epochMs ?? 0) > backupEveryMs)
        backUp(federation, machine)
    }
  }
}

/** The last members change the policy, one rotates its keys, and every pair trades in both directions. */
function conclude(federation: Federation): void {
  const { world, firewalls, outage } = federation
  if (outage) endOutage(federation, outage.machine)
  for (const [one, other] of firewalls) world.network.mend(siteOf(one), siteOf(other))
  firewalls.clear()
  stopOutcasts(federation)
  settle(federation)
  changePolicy(federation)
  rotate(federation, members(federation)[0]!)
  for (const home of members(federation)) {
    for (const host of peersOf(federation, home)) trade(federation, { home, host })
  }
  spendAllocation(federation)
  prune(federation)
  settle(federation)
}

/** Fails a run in which a kind of event never took effect. */
function checkCoverage({ world, events }: Federation): void {
  const missing = requiredEvents.filter((name) => !events[name])
  requireThat(missing.length === 0, 'coverage', () => `the run had no ${missing.join(', no ')}`)
  requireThat(
    world.machines.slice(0, originals).every(({ isGone }) => isGone),
    'coverage',
    () => 'an original member remains',
  )
}
