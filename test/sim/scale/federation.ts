// Simulates a very large federation in a steady state, in virtual time and without faults. Each
// site runs the production core and loop. Users submit remote-only jobs.
//
// Simplifications: sites start as connected members that have
// been in contact and have each other's offers; homes get credit from only some sites; and a
// gossiped offer is parsed and verified once instead of at each site that receives it.

import { compareBytes, type JobId, type SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { judgeGossip, type GossipTopic } from '../../../protocol/machine/federation/gossip.ts'
import { neighborsOf } from '../../../protocol/machine/links/neighbors.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { StoredOffer } from '../../../protocol/rules/market/offer.ts'
import { jobWith } from '../actors/users.ts'
import { noFaults, type Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'
import type { BatchScheduler } from '../site/batch-scheduler.ts'
import { identityOf } from '../site/identity.ts'
import { openMachine, selfOf, type Machine, type Surroundings } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { virtualTime, type VirtualTime } from '../virtual-time.ts'
import { Layered } from './layered.ts'
import { admitAll, recordsOf } from './members.ts'
import { meshNetwork, type MeshNetwork } from './mesh-network.ts'
import { settleDirectory } from './settled.ts'
import { thinDisk, type ThinDisk } from './thin-disk.ts'

export const startEpochMs = 1_750_000_000_000
/**
 * The sites that grant a home credit: its nearest neighbors in a ring, equally many on each side.
 */
const partnersEach = 24
/** The exchange interval, so that the sites' exchanges are spread over it. */
const startWithinMs = 15_000
/** The delay until the first offer. */
const firstLookMs = 250

/** A job's milestones, in virtual time since its submission. */
export interface Journey {
  readonly submittedMs: number
  awardedMs: number | undefined
  submittedAtHostMs: number | undefined
}

export interface ScaleFederation {
  readonly time: VirtualTime
  readonly network: MeshNetwork
  readonly machines: readonly Machine[]
  readonly journeys: ReadonlyMap<JobId, Journey>
  /** Submits a job at the site with this index. */
  submit(at: number, change?: Partial<JobDocument>): void
  /** Jobs that have not ended at their homes. */
  open(): number
  /** The number of batches that the disks have synced. */
  commits(): number
}

/** Overrides the defaults, which describe single jobs. */
export interface Setup {
  readonly coresEach: number
  readonly runMs: number
  readonly queueAheadPermille: number
  /** Whether every site grants credit to the homes, instead of only the nearest ones. */
  readonly hasCreditEverywhere: boolean
}

const singleJobs: Setup = {
  coresEach: 8,
  runMs: 120_000,
  queueAheadPermille: 500,
  hasCreditEverywhere: false,
}

/**
 * All sites are running and know each other. Jobs are submitted at the sites whose indexes are
 * `homes`.
 */
export function openFederation(
  sites: number,
  seed: number,
  homes: ReadonlySet<number>,
  setup = singleJobs,
): ScaleFederation {
  const time = virtualTime(startEpochMs)
  const identities = Array.from({ length: sites }, (_, at) => identityOf(at))
  const names = identities.map(({ site }) => site)
  const members = admitAll(identities, startEpochMs)
  const machines: Machine[] = []
  const disks: ThinDisk[] = []
  const journeys = new Map<JobId, Journey>()
  const network = meshNetwork({
    time,
    random: seededRandom(seed, 'network'),
    names,
    heard: hearing(machines, time),
  })
  const surroundings = surroundingsOf({ time, network, machines, names, homes, seed, setup })
  const tranches = new Map<string, Journey>()
  surroundings.sent = (machine, _, message) => {
    if (message.kind !== 'documents') return
    const { job } = machine
      .process!.loop.tables.get('homeContracts')!
      .get(message.contract) as CoreTables['homeContracts']
    const journey = journeys.get(job)!
    journey.awardedMs ??= time.now() - journey.submittedMs
    tranches.set(message.tranche, journey)
  }
  const sorted = names.toSorted(compareBytes)
  const toAll = names.length <= limits.linkedToAll ? linksOf(names) : undefined
  for (const [at, { site }] of identities.entries()) {
    const stored = recordsOf(members, site, startEpochMs)
    const told = toAll ?? linksOf(neighborsOf(sorted, sorted.indexOf(site)))
    for (const [table, records] of told) stored.set(table, new Layered(records, [site]))
    const disk = thinDisk(time, stored)
    disks.push(disk)
    const opened = openMachine(surroundings, at)
    const scheduler = noticing(opened.scheduler, (tranche) => {
      const journey = tranches.get(tranche)
      if (journey) journey.submittedAtHostMs ??= time.now() - journey.submittedMs
    })
    const machine: Machine = { ...opened, disk, scheduler, federation: members.federation }
    machines.push(machine)
  }
  const random = seededRandom(seed, 'starts')
  for (const machine of machines) time.after(random.int(startWithinMs), () => startMachine(machine))
  time.runUntil(startEpochMs + startWithinMs + firstLookMs)
  settleDirectory(machines, seededRandom(seed, 'ages'), time.now())
  network.startGossip()
  return {
    time,
    network,
    machines,
    journeys,
    submit(at, change = {}) {
      const machine = machines[at]!
      const signed = jobWith({
        name: `job-${journeys.size}`,
        nonce: journeys.size.toString(16).padStart(32, '0'),
        walltime_seconds: (2 * setup.runMs) / 1_000,
        place: 'remote',
        ...change,
      })
      machine.spool.inputs.add(signed.id)
      journeys.set(signed.id, {
        submittedMs: time.now(),
        awardedMs: undefined,
        submittedAtHostMs: undefined,
      })
      machine.process?.loop.push({ kind: 'jobSubmitted', request: signed.id, job: signed })
    },
    open: () => machines.reduce((sum, machine) => sum + openJobs(machine), 0),
    commits: () => disks.reduce((sum, disk) => sum + disk.commits(), 0),
  }
}

function openJobs({ process }: Machine): number {
  const jobs = (process?.loop.tables.get('jobs')?.values() ?? []) as Iterable<CoreTables['jobs']>
  let open = 0
  for (const { state } of jobs) if (state.kind !== 'ended') open++
  return open
}

type Writable = { -readonly [name in keyof Surroundings]: Surroundings[name] }

function surroundingsOf({
  time,
  network,
  machines,
  names,
  homes,
  seed,
  setup,
}: {
  readonly time: VirtualTime
  readonly network: MeshNetwork
  readonly machines: readonly Machine[]
  readonly names: readonly SiteName[]
  readonly homes: ReadonlySet<number>
  readonly seed: number
  readonly setup: Setup
}): Writable {
  const places = new Map(names.map((name, at) => [name, at]))
  const sorted = names.toSorted(compareBytes)
  const linkedTo = (home: SiteName): readonly SiteName[] =>
    names.length <= limits.linkedToAll ? names : neighborsOf(sorted, sorted.indexOf(home))
  // The default limit is granted on a new link, and the links that exist at the start are not new.
  const linkedHomes = (site: SiteName): SiteName[] =>
    [...homes]
      .map((at) => names[at]!)
      .filter((home) => home !== site && linkedTo(home).includes(site))
  return {
    time,
    network,
    profile: profileFor(names.length, seed, setup),
    faults: () => noFaults,
    machine: (site) => machines[places.get(site) ?? -1],
    sites: () => names,
    partners: (site) =>
      setup.hasCreditEverywhere ? linkedHomes(site) : partnersOf(names, homes, places.get(site)!),
    creditByDefault: setup.hasCreditEverywhere,
    point: () => false,
    answered: () => undefined,
    sent: () => undefined,
    received: () => undefined,
    committed: () => undefined,
    crashed(machine, why) {
      throw new Error(`${machine.identity.site} crashed: ${why}`)
    },
    log: () => undefined,
  }
}

/** A site grants credit to the nearby homes. */
function partnersOf(
  names: readonly SiteName[],
  homes: ReadonlySet<number>,
  at: number,
): SiteName[] {
  const partners = new Set<number>()
  for (let step = 1; step <= partnersEach / 2; step++) {
    for (const other of [at + step, at - step]) {
      partners.add((other + partnersEach * names.length) % names.length)
    }
  }
  partners.delete(at)
  return [...partners].filter((partner) => homes.has(partner)).map((partner) => names[partner]!)
}

function profileFor(sites: number, seed: number, setup: Setup): Profile {
  const { coresEach, runMs, queueAheadPermille } = setup
  return {
    seed,
    name: 'scale',
    sites: Array.from({ length: sites }, (_, at) => ({
      size: { cores: coresEach, memoryMib: coresEach * 2_048, walltimeSecondsMax: 86_400 },
      coreHour: microcredits(BigInt(seededRandom(seed, `price ${at}`).between(5, 20)) * 100_000n),
      task: microcredits(0n),
      speedPermille: 1_000,
      creditLimit: microcredits(1_000_000_000n),
      skewMs: 0,
      attributes: [],
    })),
    late: false,
    jobs: 0,
    tasksMax: 1,
    minutes: 0,
    commitMsMax: 5,
    windowMs: 1_000,
    queueAheadPermille,
    leaseSeconds: 300,
    interimSeconds: 900,
    exposurePermille: 1_000,
    // Longer than the run, because rounds are counted from the jobs' records.
    keepResultsSeconds: 7_200,
    outcome: { durationMs: runMs, exitCode: 0, missing: [], lostAfterMs: undefined },
    faults: noFaults,
  }
}

/** Creates in advance the link records that a site would have for its peers after startup. */
function linksOf(names: readonly SiteName[]): Map<string, Map<string, unknown>> {
  const link: CoreTables['links'] = { sinceEpochMs: 0, sentThrough: 0, heard: true, told: true }
  const heard: CoreTables['heardPeers'] = { epochMs: startEpochMs }
  return new Map<string, Map<string, unknown>>([
    ['links', new Map(names.map((name) => [name, link]))],
    ['heardPeers', new Map(names.map((name) => [name, heard]))],
  ])
}

type Hearing = (at: number, from: string, topic: GossipTopic, note: string) => void

/**
 * Verifies a note only at the first site that receives it. The others check only whether it is
 * newer.
 */
function hearing(machines: readonly Machine[], time: VirtualTime): Hearing {
  const recent = new Map<string, StoredOffer>()
  return (at, from, topic, note) => {
    const machine = machines[at]!
    const { process, federation } = machine
    if (!process || !federation) return
    const known = topic === 'offers' ? recent.get(note) : undefined
    if (!known) {
      const heard = { topic, from: from as SiteName, note, nowEpochMs: time.now() }
      const self = selfOf(machine, federation)
      const judgement = judgeGossip(draft<CoreTables>(process.loop.tables), self, heard)
      if (judgement.verdict !== 'accept') return
      const { event } = judgement
      if (event.kind === 'offerReceived' && !('isForeign' in event.kept))
        remember(recent, event.kept)
      return process.loop.push(judgement.event)
    }
    const kept = process.loop.tables.get('offers')?.get(from) as StoredOffer | undefined
    if (kept && kept.offer.sequence >= known.offer.sequence) return
    const { offer } = known
    const expiresEpochMs = time.now() + offer.valid_seconds * 1_000
    const own: StoredOffer = { offer, note, receivedEpochMs: time.now(), expiresEpochMs }
    process.loop.push({ kind: 'offerReceived', kept: own })
  }
}

const rememberedMax = 10_000

function remember(recent: Map<string, StoredOffer>, kept: StoredOffer): void {
  recent.set(kept.note, kept)
  for (const oldest of recent.keys()) {
    if (recent.size <= rememberedMax) return
    recent.delete(oldest)
  }
}

function noticing(scheduler: BatchScheduler, submitted: (tag: string) => void): BatchScheduler {
  return {
    ...scheduler,
    submit(submission) {
      submitted(submission.tag)
      return scheduler.submit(submission)
    },
  }
}
