// One simulated site: its persistent state (disk, spool, scheduler and keys) and its process, if
// one is running. A crash can occur before and after a commit, before and after an effect, and
// before an effect's result.

import type { Loop, LoopEvent } from '../../../node/loop/loop.ts'
import type { ClockRecord, SiteClock } from '../../../node/time/site-clock.ts'
import type { Overview } from '../../../node/views/jobs/overview.ts'
import type { FederationId, JobId, SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import { microcredits, zeroMicrocredits, type Microcredits } from '../../../protocol/base/units.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables, Self } from '../../../protocol/machine/model/tables.ts'
import type { UsersRules } from '../../../protocol/rules/jobs/users/allowance.ts'
import { protocolNumber } from '../../../protocol/rules/market/protocol-number.ts'
import { peopleOf } from '../actors/allowance-draws.ts'
import type { Faults } from '../kinds.ts'
import type { Endpoint, Network } from '../network.ts'
import type { Profile, SiteProfile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import type { VirtualTime } from '../virtual-time.ts'
import { batchScheduler, type BatchScheduler } from './batch-scheduler.ts'
import { openDisk, type Disk } from './disk.ts'
import { identityOf, type Identity } from './identity.ts'
import { emptySpool, type Spool } from './spool.ts'
import { poolOf, termsOf } from './terms.ts'

/** The interface that a machine needs from the simulation. */
export interface Surroundings {
  readonly time: VirtualTime
  readonly network: Network
  readonly profile: Profile
  /** The current faults: those of the profile, or none once the faults have ended. */
  faults(): Faults
  machine(site: SiteName): Machine | undefined
  sites(): readonly SiteName[]
  isInterruptible?(job: JobId): boolean
  /** The sites that this site grants credit to, if only some sites are partners. */
  partners?(site: SiteName): readonly SiteName[]
  /** Whether sites that are not partners get the same credit, as the default limit. */
  readonly creditByDefault?: boolean
  /** Returns true if the machine crashes at this point. */
  point(machine: Machine, what: string): boolean
  answered(request: string, answer: Extract<Effect, { kind: 'answer' }>['answer']): void
  sent(machine: Machine, to: SiteName, message: Message): void
  /** Called when a message reaches its addressee, which makes its content externally visible. */
  received(encoded: string): void
  /** Called before a batch is written. */
  writing?(machine: Machine, writes: readonly Write[]): void
  committed(machine: Machine): void
  crashed(machine: Machine, why: string): void
  log(machine: Machine, what: string): void
}

export interface Machine {
  /** The keys change with each epoch. */
  identity: Identity
  readonly profile: SiteProfile
  readonly disk: Disk
  readonly spool: Spool
  readonly scheduler: BatchScheduler
  /** The job of each tranche that was submitted to the scheduler. */
  readonly jobOfTranche: Map<TrancheId, JobId>
  readonly random: Random
  skewMs: number
  /** Enables the production site clock. `record` is stored beside the database. */
  systemClock?: { errorMs: number; bootEpochMs: number; record: ClockRecord | undefined }
  /** Whether the operator has drained the site. */
  draining: boolean
  /** Whether the site has left the federation and stopped permanently. */
  isGone: boolean
  isExpelled?: true
  /** Stored beside the database: the snapshot files by size, and the dropped entries. */
  readonly snapshots: Map<number, string>
  readonly mirror: Map<string, string>
  coreHour: Microcredits
  protocol: number
  creditLimit: Microcredits
  /** The users' allowances, from the site's config. */
  people: UsersRules | undefined
  /**
   * Stored beside the database: the high-water mark, and the root key's statements about later
   * epochs.
   */
  mark: Mark | undefined
  /** The end of the latest export. It is stored and lost with the mark. */
  exportedEpochMs: number
  /**
   * Whether the disk was restored. With `known`, the operator or the commit count beside the
   * database reveals it, so no process starts. With `unnoticed`, the count is lost and the operator
   * is unaware.
   */
  restored: 'no' | 'known' | 'unnoticed'
  /** The number of times that the disk was restored. */
  restores: number
  /** The next process is a standby that takes over from a failed leader [FAILOVER-10]. */
  isTakenOver: boolean
  readonly renewals: string[]
  /** For each start of the daemon: the true time, the site's time, and what it found on disk. */
  readonly starts: Readonly<
    Record<'epochMs' | 'siteEpochMs' | 'exportedEpochMs' | 'entries', number>
  >[]
  federation: FederationId | undefined
  /** Transforms the site's effects; undefined for an honest site. */
  lie: ((effect: Effect) => readonly Effect[]) | undefined
  process: Process | undefined
  readonly world: Surroundings
}

export interface Process {
  readonly loop: Loop
  readonly clock: SiteClock | undefined
  readonly overview: Overview
  readonly endpoint: Endpoint
  alive: boolean
  /** The names of the operations in progress. */
  readonly busy: Set<string>
  /** The virtual time at which the process started. */
  readonly startedMs: number
  /** Schedules a prompt poll of the scheduler. */
  look(): void
}

export function openMachine(world: Surroundings, at: number): Machine {
  const identity = identityOf(at)
  const { profile, time } = world
  const own = profile.sites[at]
  if (!own) throw new Error(`no profile for site ${at}`)
  const random = seededRandom(profile.seed, `machine ${identity.site}`)
  const machine: Machine = {
    identity,
    profile: own,
    disk: openDisk({
      time,
      random: seededRandom(profile.seed, `disk ${identity.site}`),
      commitMsMax: profile.commitMsMax,
      tearing: seededRandom(profile.seed, `torn ${identity.site}`),
      torn: () => world.faults().torn,
    }),
    spool: emptySpool(),
    scheduler: batchScheduler({
      time,
      fates: { ...profile, ...(profile.deadlines && { wholeAtPermille: own.speedPermille }) },
      size: own.size,
      mischief: profile.faults,
      maintenanceMs: own.maintenanceMs,
      cluster: own.cluster,
      ...(profile.rentals !== undefined && { offsetMs: own.skewMs }),
      log: (text) => world.log(machine, text),
    }),
    jobOfTranche: new Map(),
    random,
    skewMs: own.skewMs,
    draining: false,
    isGone: false,
    snapshots: new Map(),
    mirror: new Map(),
    coreHour: own.coreHour,
    protocol: protocolNumber,
    creditLimit: own.creditLimit,
    people: peopleOf(profile, at, { isOpen: false }),
    mark: undefined,
    exportedEpochMs: 0,
    restored: 'no',
    restores: 0,
    isTakenOver: false,
    renewals: [],
    starts: [],
    federation: undefined,
    lie: undefined,
    process: undefined,
    world,
  }
  return machine
}

export function rows<K extends keyof CoreTables>({ disk }: Machine, table: K): CoreTables[K][] {
  return [...disk.records(table).keys()].map((key) => disk.get(table, key) as CoreTables[K])
}

export function selfOf(machine: Machine, federation: FederationId): Self {
  const { identity, profile, world } = machine
  const partners = world.partners?.(identity.site)
  const { offerSeconds = 30 } = world.profile
  return {
    site: identity.site,
    federation,
    version: '1.0.0',
    protocol: machine.protocol,
    signer: identity.signer,
    witness: identity.witness,
    scheduler: profile.isEmbedded ? 'embedded' : 'simulated',
    tariff: {
      task: profile.task,
      coreHour: machine.coreHour,
      gibHour: microcredits(1_000n),
      speedPermille: profile.speedPermille,
      loadFactorMaxPermille: profile.strategy?.factorPermilleMax ?? 2_000,
    },
    ...(profile.strategy?.prices && { prices: profile.strategy.prices }),
    ...termsOf(profile),
    ...(world.profile.poolAccounts !== undefined && poolOf(world.profile.poolAccounts)),
    market: {
      windowMs: world.profile.windowMs,
      bidValidSeconds: 30,
      leaseSeconds: world.profile.leaseSeconds,
      acceptSeconds: 86_400,
      interimSeconds: world.profile.interimSeconds,
      exposurePermille: world.profile.exposurePermille,
      autoPermille: 0,
      arbiter: '',
      awardWithinSeconds: 20,
      shortlistSites: 8,
      queueAheadPermille: world.profile.queueAheadPermille ?? 500,
      bidderFails: profile.strategy?.bid ? 'refuse' : world.profile.bidderFails,
      roundRetryMsMin: 1_000,
      roundRetryMsMax: 30_000,
    },
    credit: {
      defaultLimit: partners && !world.creditByDefault ? zeroMicrocredits : machine.creditLimit,
      limits: new Map((partners ?? world.sites()).map((site) => [site, machine.creditLimit])),
    },
    offers: { validSeconds: 4 * offerSeconds, heartbeatMs: offerSeconds * 1_000 },
    attributes: profile.attributes,
    ...(world.profile.sources && { data: { from: ['public'], datasets: [] } }),
    keepResultsSeconds: world.profile.keepResultsSeconds,
    resultsMibMax: 1_024,
    finishedJobsResident: world.profile.finishedJobsResident,
    jobsOpenMax: world.profile.jobsOpenMax ?? 1_000,
    ...(world.profile.faults.snapshotEveryMs > 0 && { ledgerResident: 1 }),
    draining: machine.draining,
    people: machine.people,
    queues: world.profile.queues,
    ...(world.profile.linkedToAll !== undefined && { linkedToAll: world.profile.linkedToAll }),
  }
}

/** Returns the time that the site's daemon reads. */
export function timeAt({ process, world, skewMs }: Machine): number {
  return process?.clock?.now() ?? world.time.now() + skewMs
}

/** A possible crash point. Returns true if the process has died. */
export function pass(machine: Machine, process: Process, what: string): boolean {
  if (!process.alive) return true
  if (!machine.world.point(machine, what)) return false
  crash(machine, `planned: ${what}`)
  return true
}

/** Completes an operation, and delivers its result unless the process has died. */
export function result(machine: Machine, process: Process, testEvent: LoopEvent): void {
  if (!process.alive || pass(machine, process, `result ${testEvent.kind}`)) return
  machine.world.log(machine, `${testEvent.kind} ${idsOf(testEvent)}`)
  process.loop.push(testEvent)
}

function idsOf(testEvent: object): string {
  const { tranche, task, detail } = testEvent as {
    readonly tranche?: string
    readonly task?: number
    readonly detail?: string
  }
  return [tranche, task, detail].filter((part) => part !== undefined).join(' ')
}

/** The cause of a crash after which the fault itself restarts the site. */
export const longOutage = 'a long outage'

export function crash(machine: Machine, why: string): void {
  const { process, world } = machine
  if (!process) return
  process.alive = false
  process.loop.stop()
  world.network.detach(process.endpoint)
  machine.disk.crash()
  machine.process = undefined
  world.log(machine, `crashes (${why})`)
  world.crashed(machine, why)
}

/** Moves a crashed site to its standby. Tasks of the embedded executor end with their machine. */
export function failOver(machine: Machine): void {
  machine.isTakenOver = true
  machine.world.log(machine, 'fails over to its standby')
  if (machine.profile.isEmbedded) machine.scheduler.loseRunning?.()
}

/** The high-water mark: the newest head that the site has published. */
export interface Mark {
  readonly epoch: number
  readonly size: number
  readonly root: string
}
