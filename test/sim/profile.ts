// Derives the profile of a run from its seed: the number and size of the sites, the workload and
// the faults. It is drawn once, so that it can be printed and overridden.

import { microcredits, type Microcredits } from '../../protocol/base/units.ts'
import type { QueueRules } from '../../protocol/rules/jobs/queue.ts'
import type { RentalRules } from '../../protocol/rules/market/bookings.ts'
import type { Strategy } from './actors/strategies.ts'
import { askedKinds, kinds, rentalKinds, type Faults } from './kinds.ts'
import { hasStream, queueRulesOf, queueSiteOf } from './queue-settings.ts'
import { seededRandom } from './random.ts'
import type { Outcome, Size } from './site/batch-scheduler.ts'
import type { Cluster, Defect } from './site/defects.ts'

export interface SiteProfile {
  readonly size: Size
  readonly coreHour: Microcredits
  readonly task: Microcredits
  readonly speedPermille: number
  /** The credit limit that this site grants to each other site. */
  readonly creditLimit: Microcredits
  readonly skewMs: number
  readonly attributes: readonly { readonly name: string; readonly value: string | number }[]
  /** The site's pricing strategy, if set. */
  readonly strategy?: Strategy
  readonly rentals?: RentalRules
  /** The site has a price for interruptible tasks. */
  readonly sellsSpare?: boolean
  /** The daemon plans bookings as for the embedded executor: around tasks, and without margins. */
  readonly isEmbedded?: boolean
  /** [COPY-1] Whose copies the driver accepts. Undefined if it has no gates. */
  readonly gates?: 'all' | 'own' | undefined
  /** The scheduler starts no task for this long. */
  readonly maintenanceMs?: number
  /** Present at all sites of a run with defects. */
  readonly cluster?: Cluster
}

export interface Profile {
  readonly seed: number
  /** The command that reproduces the run. */
  readonly command?: string
  readonly name: string
  readonly sites: readonly SiteProfile[]
  /** The last site joins during the run. */
  readonly late: boolean
  readonly jobs: number
  readonly tasksMax: number
  readonly minutes: number
  readonly commitMsMax: number
  readonly windowMs: number
  readonly leaseSeconds: number
  readonly interimSeconds: number
  readonly exposurePermille: number
  readonly keepResultsSeconds: number
  /** Defaults to the production limit, which no simulated site reaches. */
  readonly finishedJobsResident?: number
  /** The time allowed for remaining work after the faults end. Default: four hours. */
  readonly restMinutes?: number
  /** If set, the cores that a site queues beyond its free ones, in thousandths of all its cores. */
  readonly queueAheadPermille?: number
  readonly jobsOpenMax?: number
  /** How often sites repeat their offers. */
  readonly offerSeconds?: number
  /** A fixed outcome for every task, instead of a random one. */
  readonly outcome?: Outcome
  /** The control commands that users issue during a run. */
  readonly verbs?: number
  /** Jobs per thousand that wait for other jobs, for a start time or for their owner. */
  readonly waitsPermille?: number
  /** If set, a federation with more members than this is not fully connected. */
  readonly linkedToAll?: number
  /** Jobs have deadlines, and tasks take their whole walltime at the speed of their site. */
  readonly deadlines?: true
  /** Users have allowances, which are lifted when the faults end. */
  readonly allowances?: true
  /** Most jobs are signed by tokens with small budgets. */
  readonly tokens?: true
  /** Jobs have remote inputs, some of which cannot be fetched. */
  readonly sources?: true
  /** Sites have different modules, and jobs load some. */
  readonly platforms?: true
  /** Several users fill the sites, and homes order their jobs by these rules. */
  readonly queues?: QueueRules
  /** Native jobs fill the sites, so that tasks get copies. */
  readonly races?: true
  /** Each site upgrades to the next protocol number during the run. */
  readonly upgrades?: true
  /** Number of pool accounts at each site. */
  readonly poolAccounts?: number
  /** Number of rentals that users attempt, in addition to `jobs`. */
  readonly rentals?: number
  /** Share of the jobs that are interruptible. Present in all `rentalKinds`. */
  readonly interruptiblePermille?: number
  readonly faults: Faults
  /** Every site has a pricing program. This is the fallback if the program does not respond. */
  readonly bidderFails?: 'refuse' | 'posted'
  /** The last site's dishonest strategy, from liars.ts. If unset, the site is honest. */
  readonly liar?: string
}

export const noFaults: Faults = {
  loss: 0,
  doubled: 0,
  overtaking: 0,
  delayMsMax: 40,
  crashEveryMs: 0,
  breakEveryMs: 0,
  partitionEveryMs: 0,
  outageEveryMs: 0,
  diskFailureEveryMs: 0,
  restoreEveryMs: 0,
  garbageEveryMs: 0,
  deafEveryMs: 0,
  slowEveryMs: 0,
  clockEveryMs: 0,
  drainEveryMs: 0,
  rotEveryMs: 0,
  torn: 0,
  grantEveryMs: 0,
  snapshotEveryMs: 0,
  leaveAfterMs: 0,
  lost: 0,
  refused: 0,
  collectFails: 0,
  stagingFails: 0,
  changes: 0,
  takeovers: 0,
  silenceEveryMs: 0,
}

export const kindNames: readonly string[] = [...kinds, ...askedKinds]
  .map(({ name }) => name)
  .concat(rentalKinds, 'takeovers', 'silences', 'copies', 'queues')

/** Overrides of the seed's profile. The names match the command-line options. */
export interface Overrides {
  readonly kind?: string
  /** The last site's dishonest strategy. */
  readonly liar?: string
  readonly sites?: number
  readonly jobs?: number
  readonly tasks?: number
  /** Virtual minutes until the faults end. */
  readonly length?: number
  /** The names of the faults to omit, and `late`, `skew`, `gates` or `links`. */
  readonly without?: readonly string[]
}

/** Returns a command that reproduces the run. */
export function commandFor(seed: number, overrides: Overrides = {}): string {
  const words = Object.entries(overrides).map(([name, value]) => ` --${name} ${String(value)}`)
  return `npm run sim -- --seed ${seed}${words.join('')}`
}

/** The features that can be omitted from a profile. */
export function leavable({
  faults,
  late,
  sites,
  verbs,
  waitsPermille,
  linkedToAll,
  bidderFails,
}: Profile): string[] {
  const names = (Object.keys(faults) as (keyof Faults)[]).filter(
    (name) => faults[name] !== noFaults[name],
  )
  const isSkewed = sites.some(({ skewMs }) => skewMs !== 0)
  const wishes = [...(verbs ? ['verbs'] : []), ...(waitsPermille ? ['waits'] : [])]
  const links = linkedToAll === undefined ? [] : ['links']
  const bidder = bidderFails === undefined ? [] : ['bidder']
  return [
    ...names,
    ...wishes,
    ...links,
    ...bidder,
    ...(late ? ['late'] : []),
    ...(isSkewed ? ['skew'] : []),
    ...(sites.some(({ gates }) => gates) ? ['gates'] : []),
  ]
}

function withoutFaults(faults: Faults, names: readonly string[]): Faults {
  const left: { -readonly [name in keyof Faults]: number } = { ...faults }
  for (const name of Object.keys(faults) as (keyof Faults)[]) {
    if (names.includes(name)) left[name] = noFaults[name]
  }
  return left
}

export function profileOf(seed: number, overrides: Overrides = {}): Profile {
  if (rentalKinds.includes(overrides.kind ?? '')) return withRentals(seed, overrides)
  if (overrides.kind === 'takeovers') return withTakeovers(seed, overrides)
  if (overrides.kind === 'copies') return withCopies(seed, overrides)
  if (overrides.kind === 'silences') return withSilences(seed, overrides)
  if (overrides.kind === 'queues') return withQueues(seed, overrides)
  const random = seededRandom(seed, 'profile')
  const drawn = random.pick([...kinds, kinds.at(-1)!, kinds.at(-1)!])
  const kind = [...kinds, ...askedKinds].find(({ name }) => name === overrides.kind) ?? drawn
  const sites = random.pick([2, 3, 3, 3, 4, 5])
  const terms = seededRandom(seed, 'terms')
  const wishes = seededRandom(seed, 'wishes')
  const jobs = random.between(2, 8)
  const tasksMax = random.pick([1, 6, 20, 40])
  const windowMs = random.pick([300, 1_000, 2_000])
  const late = random.bernoulli(250)
  const minutes = random.between(2, 5)
  const without = overrides.without ?? []
  const lies = seededRandom(seed, 'lies').pick(lieNames)
  const liar = overrides.liar ?? (kind.name === 'liars' ? lies : undefined)
  const bidderFails = seededRandom(seed, 'bidder').pick(['refuse', 'posted', ...Array(8)] as const)
  const isCircle = seededRandom(seed, 'links').bernoulli(600) && !without.includes('links')
  const profile: Profile = {
    seed,
    command: commandFor(seed, overrides),
    name: kind.name,
    late: late && !without.includes('late'),
    sites: Array.from({ length: overrides.sites ?? sites }, (_, at) => ({
      ...siteProfile(seed, at),
      ...(without.includes('skew') && { skewMs: 0 }),
      ...(without.includes('gates') && { gates: undefined }),
    })),
    jobs: overrides.jobs ?? jobs,
    tasksMax: overrides.tasks ?? tasksMax,
    minutes: overrides.length ?? minutes,
    commitMsMax: random.pick([0, 5, 50, 300]),
    windowMs,
    leaseSeconds: random.pick([40, 90, 300]),
    interimSeconds: terms.pick([8, 20, 60, 900]),
    exposurePermille: terms.pick([200, 500, 1_000]),
    keepResultsSeconds: 6 * 3_600,
    ...(seed % 2 === 1 && { finishedJobsResident: seed % 4 === 1 ? 0 : 2 }),
    verbs: without.includes('verbs') ? 0 : wishes.pick([0, 6, 15, 40]),
    waitsPermille: without.includes('waits') ? 0 : wishes.pick([0, 300, 600]),
    ...(liar !== undefined && { liar }),
    ...(kind.name === 'platforms' && { platforms: true, minutes: 2 }),
    ...(kind.name === 'sources' && { sources: true, minutes: 2 }),
    ...(bidderFails !== undefined && !without.includes('bidder') && { bidderFails }),
    ...(isCircle && (overrides.sites ?? sites) > 3 && { linkedToAll: 1 }),
    faults: withoutFaults({ ...noFaults, ...kind.faults, ...sometimes(seed, kind.name) }, without),
  }
  if (kind.name === 'defects') return withDefects(profile)
  if (kind.name === 'tokens') return withTokens(profile)
  return kind.name === 'deadlines'
    ? withDeadlines(profile)
    : kind.name === 'allowances'
      ? withAllowances(profile)
      : profile
}

/** Tasks fail only by a defect or by their job's name, and none is lost or requeued. */
function withDefects(profile: Profile): Profile {
  const nodes = 4
  const random = seededRandom(profile.seed, 'defects')
  const broken = random.int(profile.sites.length)
  const defect: Defect = {
    kind: random.pick(['setup', 'command', 'command']),
    ...(random.bernoulli(500) && { node: 'n1' }),
    ...(random.bernoulli(250) && { afterStarts: random.between(1, 20) }),
  }
  const durationMs = random.pick([1_500, 15_000])
  return {
    ...profile,
    minutes: 2,
    verbs: 0,
    tasksMax: 40,
    leaseSeconds: 300,
    outcome: { durationMs, exitCode: 0, missing: [], lostAfterMs: undefined },
    sites: profile.sites.map((site, at) => ({
      ...site,
      size: { ...site.size, cores: 2 * nodes, memoryMib: 16_384 },
      cluster: {
        ...((defect.node !== undefined || random.bernoulli(500)) && { nodes }),
        ...(at === broken && { defect }),
        ...(profile.seed % 3 === 0 && { rejectsGuests: true }),
      },
    })),
  }
}

/** Most clocks agree within the 5 s of RENT-10, and most sites give credit. */
function withRentals(seed: number, overrides: Overrides): Profile {
  const { kind: name = '', ...others } = overrides
  const random = seededRandom(seed, 'rentals')
  const sites = random.pick([2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 5, 6, 8])
  const isCalm = name === 'calm-rentals'
  const base = profileOf(seed, { sites, length: 2, ...others, ...(isCalm && { kind: 'calm' }) })
  const withTerms = (site: SiteProfile): SiteProfile => {
    const cores = Math.max(4, site.size.cores)
    const rentals = {
      cores: random.pick([2, 3, 4, cores]),
      soonestSeconds: 5,
      aheadSeconds: 86_400,
      bookedCoreHoursMax: random.pick([0, 1]),
    }
    return {
      ...site,
      size: { ...site.size, cores, memoryMib: cores * 2_048 },
      ...(random.bernoulli(950) && { skewMs: Math.trunc(site.skewMs / 60) }),
      ...(random.bernoulli(900) && { creditLimit: microcredits(plenty) }),
      ...(random.bernoulli(950) && name !== 'interruptible' && { rentals }),
      sellsSpare: random.bernoulli(750),
      isEmbedded: random.bernoulli(600),
    }
  }
  return {
    ...base,
    name: isCalm ? name : `${name} ${base.name}`,
    command: commandFor(seed, overrides),
    sites: base.sites.map(withTerms),
    offerSeconds: 120,
    leaseSeconds: random.pick([40, 90]),
    tasksMax: overrides.tasks ?? Math.min(base.tasksMax, 8),
    ...(isCalm && { verbs: 0, late: false }),
    ...(name === 'interruptible'
      ? { interruptiblePermille: 650 }
      : {
          interruptiblePermille: 300,
          jobs: overrides.jobs ?? Math.min(base.jobs, 3),
          rentals: random.between(4, 9),
        }),
  }
}

/** Adds takeovers to the faults of the seed's own kind. A third of the seeds have rentals. */
function withTakeovers(seed: number, overrides: Overrides): Profile {
  const { kind: _, ...others } = overrides
  const random = seededRandom(seed, 'takeovers')
  const base = profileOf(seed, { ...others, ...(random.bernoulli(333) && { kind: 'rentals' }) })
  const faults = { ...base.faults, crashEveryMs: random.pick([8_000, 20_000]), takeovers: 750 }
  return {
    ...base,
    name: `takeovers ${base.name}`,
    command: commandFor(seed, overrides),
    sites: base.sites.map((site) => ({ isEmbedded: random.bernoulli(500), ...site })),
    faults: withoutFaults(faults, overrides.without ?? []),
  }
}

/** Omits the faults and commands that rerun a task for another reason than a lapse or a loss. */
function withCopies(seed: number, overrides: Overrides): Profile {
  const random = seededRandom(seed, 'copies')
  const kind = random.pick(['calm', 'lossy', 'crashes', 'partitions', 'schedulers'])
  const omitted = ['late', 'links', 'bidder', 'verbs', 'waits', 'collectFails', 'leaveAfterMs']
  const without = [...omitted, 'grantEveryMs', ...(overrides.without ?? [])]
  const sites = random.pick([2, 3, 3, 4])
  const base = profileOf(seed, { sites, jobs: 10, length: 3, ...overrides, kind, without })
  return {
    ...base,
    name: `copies ${kind}`,
    command: commandFor(seed, overrides),
    races: true,
    queueAheadPermille: 8_000,
    leaseSeconds: random.pick([10, 40]),
    sites: base.sites.map((site) => ({
      ...site,
      size: { ...site.size, cores: 16, memoryMib: 32_768 },
      speedPermille: 1_000,
      creditLimit: microcredits(plenty),
      ...(random.bernoulli(800) && !without.includes('gates') && { gates: 'all' }),
    })),
  }
}

/** Adds long outages to the faults of the seed's own kind, with leases shorter than most tasks. */
function withSilences(seed: number, overrides: Overrides): Profile {
  const { kind: _, ...others } = overrides
  const random = seededRandom(seed, 'silences')
  const base = profileOf(seed, {
    length: 3,
    ...(random.bernoulli(500) && { tasks: 20 }),
    ...others,
  })
  const faults = { ...base.faults, silenceEveryMs: random.pick([15_000, 40_000]) }
  return {
    ...base,
    name: `silences ${base.name}`,
    command: commandFor(seed, overrides),
    leaseSeconds: random.pick([10, 10, 20]),
    faults: withoutFaults(faults, overrides.without ?? []),
  }
}

/** Three users overfill a few small sites. In half of the seeds, one site is in maintenance. */
function withQueues(seed: number, overrides: Overrides): Profile {
  const { kind: _kind, ...others } = overrides
  const base = profileOf(seed, { jobs: 24, length: 3, ...others })
  const { bidderFails: _, linkedToAll: __, ...profile } = base
  const random = seededRandom(profile.seed, 'queues')
  const closed = random.bernoulli(500) && !hasStream(seed) ? 1 : undefined
  return {
    ...profile,
    name: `queues ${profile.name}`,
    command: commandFor(seed, overrides),
    late: false,
    verbs: 0,
    waitsPermille: 0,
    sites: profile.sites.slice(0, 3).map((site, at) => {
      const cores = random.pick([2, 4])
      return {
        ...site,
        size: { ...site.size, ...queueSiteOf(seed, { at, cores }) },
        creditLimit: microcredits(plenty),
        ...(at === closed && { maintenanceMs: 13 * 60_000 }),
      }
    }),
    faults: { ...profile.faults, grantEveryMs: 0 },
    queues: queueRulesOf(seed, random.pick([0, 0, 10_000])),
  }
}

export function isFaultless({ name }: Profile): boolean {
  return !/^(takeovers|silences)/.test(name) && name.split(/[ -]/).includes('calm')
}

/** Two sites, so that the jobs compete for the same budgets. Half of the seeds have allowances. */
function withTokens(profile: Profile): Profile {
  const { allowances, sites, ...small } = withAllowances(profile)
  const limited = allowances && profile.seed % 2 === 0 && { allowances }
  return { ...small, ...limited, sites: sites.slice(0, 2), late: false, tokens: true }
}

/** Small, so that many seeds can run. */
function withAllowances(profile: Profile): Profile {
  return {
    ...profile,
    sites: profile.sites
      .slice(0, 3)
      .map((site) => ({ ...site, creditLimit: microcredits(plenty) })),
    tasksMax: Math.min(profile.tasksMax, 12),
    minutes: 2,
    allowances: true,
  }
}

/** Small, so that many seeds can run. Clocks agree, because deadlines use the home's clock. */
function withDeadlines(profile: Profile): Profile {
  const {
    faults: { grantEveryMs: _, snapshotEveryMs: __, torn: ___, ...faults },
  } = profile
  return {
    ...profile,
    sites: profile.sites.slice(0, 3).map((site) => ({ ...site, skewMs: 0 })),
    late: false,
    jobs: Math.min(profile.jobs, 4),
    tasksMax: Math.min(profile.tasksMax, 12),
    minutes: 2,
    verbs: 0,
    waitsPermille: 0,
    deadlines: true,
    faults: { ...noFaults, ...faults, grantEveryMs: 0, snapshotEveryMs: 0, torn: 0 },
  }
}

/** Features that occur in some runs of a kind, each drawn from its own random stream. */
function sometimes(seed: number, kind: string): Partial<Faults> {
  const drawn = (name: string, permille: number): boolean =>
    seededRandom(seed, `sometimes ${name}`).bernoulli(permille)
  return {
    ...(kind !== 'calm' && { torn: 400 }),
    ...(drawn('grants', 300) && { grantEveryMs: 15_000 }),
    ...(drawn('snapshots', 250) && { snapshotEveryMs: 12_000 }),
    ...(kindsOfLeaving.has(kind) && drawn('leaving', 250) && { leaveAfterMs: 60_000 }),
  }
}

/** Only kinds without disk restores, because a departed site cannot close its sequences. */
const kindsOfLeaving: ReadonlySet<string> = new Set([
  'lossy',
  'crashes',
  'partitions',
  'schedulers',
])

/** The strategies of a dishonest site, which liars.ts defines. */
export const lieNames = [
  'equivocates',
  'replays',
  'withholds',
  'overcharges',
  'idles',
  'never-pays',
  'loses-results',
  'floods',
] as const

const plenty = 1_000_000_000n

function siteProfile(seed: number, at: number): SiteProfile {
  const random = seededRandom(seed, `site ${at}`)
  const cores = random.pick([1, 2, 4, 8, 16])
  return {
    size: { cores, memoryMib: cores * 2_048, walltimeSecondsMax: random.pick([3_600, 86_400]) },
    coreHour: microcredits(BigInt(random.between(0, 20)) * 100_000n),
    task: microcredits(BigInt(random.pick([0, 0, 1_000, 50_000]))),
    speedPermille: random.pick([500, 1_000, 2_000]),
    creditLimit: microcredits(random.pick([0n, 200_000n, 2_000_000n, plenty, plenty])),
    skewMs: random.between(-90_000, 90_000),
    attributes: [{ name: 'gpu', value: random.pick(['none', 'a100']) }],
    gates: random.bernoulli(750) ? 'all' : random.pick(['own', undefined] as const),
  }
}
