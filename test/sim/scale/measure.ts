// Measures a federation of a given size: its idle traffic, the additional cost of an auction, and
// the age of the offers that sites have from each other.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { seededRandom } from '../random.ts'
import { openFederation, type ScaleFederation } from './federation.ts'
import type { Sum } from './mesh-network.ts'

export interface ScaleOptions {
  readonly seed: number
  /**
   * The minimum number of jobs and the minimum virtual time, at one job per site every
   * `jobEveryMs`.
   */
  readonly jobs: number
  readonly busyMs: number
}

/** The mean per site. */
const jobEveryMs = 600_000
/** The time until credit is granted and all pairs have reconciled. */
const warmMs = 75_000
/** The total over all sites, so a larger federation needs less time. */
const idleSiteMs = 180_000_000
const idleMsRange = [60_000, 180_000] as const
const settleMs = 60_000
const drainMsMax = 3_600_000
const samples = 20

export type Group =
  | 'links'
  | 'auction'
  | 'award'
  | 'run'
  | 'receipts'
  | 'heads'
  | 'directory'
  | 'gossip'

const groups: Readonly<Record<string, Group>> = {
  link: 'links',
  announce: 'auction',
  answer: 'auction',
  auction_closed: 'auction',
  statements: 'award',
  documents: 'award',
  documents_wanted: 'award',
  contract_closed: 'award',
  reports: 'run',
  acks: 'run',
  pulse: 'run',
  pulse_heard: 'run',
  receipts: 'receipts',
  receipts_wanted: 'receipts',
  head: 'heads',
  head_wanted: 'heads',
  heads: 'heads',
  cosigned: 'heads',
  summary: 'directory',
  members: 'directory',
  offers: 'directory',
  charter: 'directory',
  evidence_known: 'directory',
  'gossip offers': 'gossip',
  'gossip announcements': 'gossip',
}

export interface Rates {
  readonly messages: number
  readonly bytes: number
}

export interface Measured {
  readonly sites: number
  readonly jobs: number
  readonly auctions: number
  /** All traffic during the busy phase, per job. */
  readonly perJob: Readonly<Record<Group, Rates>>
  /** Per site and second, while idle. */
  readonly idle: Readonly<Record<Group, Rates>>
  /** Per site and second, while busy. */
  readonly busy: Readonly<Record<Group, Rates>>
  /** The share of all offers that a site knows. */
  readonly known: number
  /** The age of the known offers. */
  readonly ageSeconds: { readonly mean: number; readonly high: number }
  /** Known offers that their site has since replaced, per thousand. */
  readonly outdatedPermille: number
  /** The time from submission to the award, and to the host's scheduler. */
  readonly awardMs: { readonly mean: number; readonly high: number }
  readonly hostMs: { readonly mean: number; readonly high: number }
  readonly heapBytesPerSite: number
  /** The CPU time of this process: per job beyond the idle load, and per site and idle second. */
  readonly cpuMsPerJob: number
  readonly cpuMsPerIdleSecond: number
  readonly commitsPerIdleSecond: number
}

interface Point {
  readonly sums: ReadonlyMap<string, Sum>
  readonly epochMs: number
  readonly cpuMs: number
  readonly commits: number
  readonly auctions: number
}

export function measureScale(sites: number, options: ScaleOptions): Measured {
  const wanted = Math.max(options.jobs, Math.ceil((options.busyMs * sites) / jobEveryMs))
  const spanMs = (wanted * jobEveryMs) / sites
  const random = seededRandom(options.seed, 'jobs')
  const plan = Array.from({ length: wanted }, () => ({
    afterMs: random.int(spanMs),
    home: random.int(sites),
  }))
  const homes = new Set(plan.map(({ home }) => home))
  const federation = openFederation(sites, options.seed, homes)
  const { time, journeys } = federation
  const run = (milliseconds: number): void => time.runUntil(time.now() + milliseconds)
  const idleMs = Math.min(idleMsRange[1], Math.max(idleMsRange[0], idleSiteMs / sites))
  run(warmMs)
  const before = pointOf(federation)
  run(idleMs)
  const idle = pointOf(federation)
  for (const { afterMs, home } of plan) time.after(afterMs, () => federation.submit(home))
  const directory = lookingAt(federation, spanMs)
  run(spanMs)
  for (let waited = 0; federation.open() > 0; waited += 5_000) {
    if (waited > drainMsMax) throw new Error(`${federation.open()} jobs of ${wanted} do not end`)
    run(5_000)
  }
  run(settleMs)
  const end = pointOf(federation)
  const jobs = journeys.size
  const busySeconds = (end.epochMs - idle.epochMs) / 1_000
  const at = { before, idle, end }
  const idleRates = rates(at.before, at.idle, (sites * idleMs) / 1_000)
  const allBusy = rates(at.idle, at.end, 1)
  const share = sites * busySeconds
  const perJob = record((group) => ({
    messages: allBusy[group].messages / jobs,
    bytes: allBusy[group].bytes / jobs,
  }))
  const idleCpu = (idle.cpuMs - before.cpuMs) / ((sites * idleMs) / 1_000)
  const all = [...journeys.values()]
  return {
    sites,
    jobs,
    auctions: end.auctions - idle.auctions,
    perJob,
    idle: idleRates,
    busy: rates(at.idle, at.end, share),
    ...directory(),
    awardMs: spread(all.map(({ awardedMs }) => awardedMs ?? NaN)),
    hostMs: spread(all.map(({ submittedAtHostMs }) => submittedAtHostMs ?? NaN)),
    heapBytesPerSite: heapBytes() / sites,
    cpuMsPerJob: Math.max(0, end.cpuMs - idle.cpuMs - idleCpu * share) / jobs,
    cpuMsPerIdleSecond: idleCpu,
    commitsPerIdleSecond: (idle.commits - before.commits) / ((sites * idleMs) / 1_000),
  }
}

function record(of: (group: Group) => Rates): Record<Group, Rates> {
  return {
    links: of('links'),
    auction: of('auction'),
    award: of('award'),
    run: of('run'),
    receipts: of('receipts'),
    heads: of('heads'),
    directory: of('directory'),
    gossip: of('gossip'),
  }
}

function pointOf(federation: ScaleFederation): Point {
  const { user, system } = process.cpuUsage()
  const { sums } = federation.network.counted
  const auctions = federation.machines.reduce(
    (sum, { process: running }) =>
      sum + rounds(running?.loop.tables.get('jobs')?.values() as Iterable<CoreTables['jobs']>),
    0,
  )
  return {
    sums: new Map([...sums].map(([kind, sum]) => [kind, { ...sum }])),
    epochMs: federation.time.now(),
    cpuMs: (user + system) / 1_000,
    commits: federation.commits(),
    auctions,
  }
}

function rounds(jobs: Iterable<CoreTables['jobs']> | undefined): number {
  let sum = 0
  for (const { round } of jobs ?? []) sum += round
  return sum
}

function rates(from: Point, to: Point, share: number): Record<Group, Rates> {
  return record((group) => {
    let [messages, bytes] = [0, 0]
    for (const [kind, sum] of to.sums) {
      if ((groups[kind] ?? 'award') !== group) continue
      const earlier = from.sums.get(kind) ?? { messages: 0, bytes: 0 }
      messages += sum.messages - earlier.messages
      bytes += sum.bytes - earlier.bytes
    }
    return { messages: messages / share, bytes: bytes / share }
  })
}

type Directory = Pick<Measured, 'known' | 'ageSeconds' | 'outdatedPermille'>

/** Periodically samples the directories of some sites. */
function lookingAt(federation: ScaleFederation, spanMs: number): () => Directory {
  const { machines, time } = federation
  const ages: number[] = []
  let [known, looks, outdated] = [0, 0, 0]
  const offersAt = (at: number): Map<string, CoreTables['offers']> =>
    machines[at]!.process!.loop.tables.get('offers') as Map<string, CoreTables['offers']>
  const look = (sample: number): void => {
    const of = (sample * 7_919) % machines.length
    looks++
    for (const [site, { offer }] of offersAt(of)) {
      if (site === machines[of]!.identity.site) continue
      known++
      ages.push((time.now() - offer.at) / 1_000)
      const newest = machines[of]!.world.machine(offer.site)!
        .process!.loop.tables.get('offerSequence')!
        .get('own') as number
      if (newest > offer.sequence) outdated++
    }
  }
  for (let sample = 0; sample < samples; sample++) {
    time.after(((sample + 0.5) * spanMs) / samples, () => look(sample))
  }
  return () => ({
    known: known / looks,
    ageSeconds: spread(ages),
    outdatedPermille: (1_000 * outdated) / Math.max(1, known),
  })
}

function spread(values: readonly number[]): { readonly mean: number; readonly high: number } {
  const sorted = values.toSorted((a, b) => a - b)
  const mean = sorted.reduce((sum, value) => sum + value, 0) / Math.max(1, sorted.length)
  return { mean, high: sorted[Math.floor(0.95 * sorted.length)] ?? 0 }
}

/** Returns the heap size after garbage collection. */
function heapBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  collect()
  return process.memoryUsage().heapUsed
}
