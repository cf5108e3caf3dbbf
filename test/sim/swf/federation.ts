// Replays workloads on a federation in virtual time. Each site runs the production core and loop
// with a scheduler of its real size, and its users submit the logged jobs at the logged times.
// There are no faults: the run measures the market's placement and its traffic.

import type { Settings } from '../../../node/config/settings.ts'
import type { LoopEvent } from '../../../node/loop/loop.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables, Self } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { encodeJoinRequest } from '../../../protocol/rules/ledger/membership.ts'
import type { Account } from '../../../protocol/rules/ledger/tables.ts'
import { flatCoreHour, type Strategy } from '../actors/strategies.ts'
import { jobWith } from '../actors/users.ts'
import { createNetwork, type Gossip, type Network } from '../network.ts'
import { noFaults, type Profile, type SiteProfile } from '../profile.ts'
import { seededRandom } from '../random.ts'
import type { Submission } from '../site/batch-scheduler.ts'
import { found, genesisOf, join } from '../site/identity.ts'
import { openMachine, selfOf, type Machine, type Surroundings } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { virtualTime, type VirtualTime } from '../virtual-time.ts'
import type { Ran } from './central.ts'
import { anyPrice, budgetOf } from './constraints.ts'
import { easyScheduler, type EasyOptions, type EasyScheduler } from './easy-scheduler.ts'
import { runMsOf, type TraceJob, type Workload } from './workload.ts'

export interface FederationOptions {
  readonly seed: number
  readonly queueAheadPermille: number
  /** Makes idle traffic less frequent than in production, because it would dominate the run. */
  readonly isLong?: boolean
  /** Each site's pricing strategy. By default, all sites have the same prices. */
  readonly strategies?: readonly Strategy[]
  /** The settings of every site, instead of the simulator's defaults. */
  readonly settings?: Settings
  /** The messages that are lost until `network.calm`, per thousand. As many are duplicated. */
  readonly loss?: number
  /** Whether the sites accept copies. */
  readonly hasGates?: boolean
  /** The policy of every job. Default: `soonest`. */
  readonly policy?: JobDocument['policy']
  /** Called for every message between sites, and once for a note that is gossiped. */
  readonly sent?: (kind: Message['kind'] | Gossip['topic']) => void
  /** Called periodically with the share of the jobs that have ended. */
  readonly progress?: (ended: number, of: number) => void
}

interface Count {
  messages: number
  bytes: number
}

export interface FederationRun {
  readonly ran: readonly Ran[]
  /** The job-related traffic that each site sent. */
  readonly traffic: readonly Readonly<Count>[]
  /** The credits that each site earned from the others and owes to them. */
  readonly credits: readonly { readonly earned: number; readonly spent: number }[]
}

export type Site = Pick<Workload, 'processors' | 'speedPermille'> &
  Pick<
    EasyOptions,
    'isReserved' | 'guests' | 'testsRequests' | 'reservesForAll' | 'refuses' | 'failsAtOnce'
  >

export type EasyMachine = Machine & { readonly scheduler: EasyScheduler }

/** A start of a task by a site's scheduler. */
export interface Started extends Required<Pick<Ran, 'job' | 'startMs' | 'at'>> {
  readonly task: number
}

export interface Federation extends Pick<FederationRun, 'ran' | 'traffic'> {
  readonly time: VirtualTime
  readonly network: Network
  readonly machines: readonly EasyMachine[]
  /** In order of time. `ran` has only the tasks that were not cancelled. */
  readonly started: readonly Started[]
  /** Submits the job when its time comes. A rejected submission throws. */
  readonly submit: (job: TraceJob) => void
  /** Starts the daemon of a site, also after a crash. */
  readonly start: (machine: Machine) => void
  readonly policy: JobDocument['policy']
  readonly selfOf: (machine: Machine) => Self
  /** Sends a request to a daemon. One that is down, or crashes, does not respond. */
  readonly ask: Ask
  /** Lets the hosts stage and run a job that was signed elsewhere. */
  readonly addInputs: (id: JobId, job: TraceJob) => void
  /** Calls the listener before each batch that a daemon writes. */
  readonly watchWrites: (listener: NonNullable<Surroundings['writing']>) => void
}

export const startEpochMs = 1_750_000_000_000
/** The time before the first submission, in which the sites join and exchange offers. */
const enrolMs = 30_000
/** The origin of the jobs' times. */
export const zeroEpochMs = startEpochMs + enrolMs
/** The reason of a crash that a scenario causes. Any other crash ends the run. */
export const outage = 'outage'
const restMsMax = 400 * 86_400_000
const stepMs = 60_000
const walltimeSecondsMax = 365 * 86_400
/** Applies to long runs. */
const standingMs = 600_000

/** Messages that are sent with or without jobs. */
const standing: ReadonlySet<string> = new Set([
  'summary',
  'members',
  'offers',
  'charter',
  'head',
  'head_wanted',
  'heads',
  'cosigned',
  'evidence',
  'evidence_known',
])

/** Sent to one peer after another every 15 s, and each gets a response. */
const repeated: ReadonlySet<string> = new Set(['summary', 'evidence_known', 'head_wanted', 'heads'])

/** Runs each workload at its own site until all jobs have ended. */
export function runFederation(
  workloads: readonly Workload[],
  options: FederationOptions,
): FederationRun {
  const { time, machines, ran, traffic, submit } = openFederation(workloads, options)
  const jobs = workloads.flatMap((one) => one.jobs)
  for (const job of jobs) submit(job)
  const total = jobs.reduce((sum, { tasks = 1 }) => sum + tasks, 0)
  const end = time.now() + restMsMax
  while (!(ran.length === total && atRest(machines))) {
    if (time.now() > end) throw new Error(`after ${restMsMax / 86_400_000} days work is left`)
    time.runUntil(time.now() + stepMs)
    options.progress?.(ran.length, total)
  }
  requireConserved(machines)
  return { ran, traffic, credits: machines.map(creditsOf) }
}

/** Returns a federation whose sites have joined, at time 0 of its jobs. */
export function openFederation(workloads: readonly Site[], options: FederationOptions): Federation {
  const profile = profileFor(workloads, options)
  const time = virtualTime(startEpochMs)
  const traffic = workloads.map((): Count => ({ messages: 0, bytes: 0 }))
  const asked = new Map<string, (answer: MachineResponse) => void>()
  const { isLong, seed, sent } = options
  const others = workloads.length - 1
  const network = counted(
    { time, isLong, sent },
    networkFor(time, seed, options.loss),
    others,
    (from) => traffic[machines.findIndex(({ identity }) => identity.site === from)],
  )
  const machines: EasyMachine[] = []
  const listeners: NonNullable<Surroundings['writing']>[] = []
  const surroundings: Surroundings = {
    time,
    network,
    profile,
    faults: () => noFaults,
    machine: (site) => machines.find(({ identity }) => identity.site === site),
    sites: () => machines.map(({ identity }) => identity.site),
    point: () => false,
    answered(request, answer) {
      asked.get(request)?.(answer)
      asked.delete(request)
    },
    sent: () => undefined,
    received: () => undefined,
    writing: (machine, writes) => listeners.forEach((listener) => listener(machine, writes)),
    committed: () => undefined,
    crashed: (machine, why) => {
      if (why !== outage) throw new Error(`${machine.identity.site} crashed: ${why}`)
    },
    log: () => undefined,
  }
  const jobs = new Map<JobId, TraceJob>()
  const [started, ran]: [Started[], Ran[]] = [[], []]
  for (const [at, site] of workloads.entries()) {
    machines.push(machineWith(surroundings, at, { jobs, started, ran, site }))
  }
  const selves = new Map<Machine, Self>()
  const start = (machine: Machine): void => {
    startMachine(machine)
    const { settings } = options
    const own = selfOf(machine, machine.federation!)
    const { site, federation, signer, witness, scheduler, version } = own
    const self = settings
      ? { site, federation, signer, witness, scheduler, version, ...settings }
      : own
    selves.set(machine, self)
    if (settings) machine.process!.loop.configure(self)
  }
  let requests = 0
  const ask = (machine: Machine, testEvent: (request: string) => LoopEvent): Promised => {
    const request = `r${requests++} ${machine.identity.site}`
    return (then) => {
      asked.set(request, then)
      machine.process?.loop.push(testEvent(request))
    }
  }
  enrol(machines, { ask, start }, time)
  time.runUntil(zeroEpochMs)
  let submitted = 0
  const { policy = 'soonest' } = options
  const addInputs = (id: JobId, job: TraceJob): void => {
    jobs.set(id, job)
    machines[job.site]!.spool.inputs.add(id)
  }
  const submit = (job: TraceJob): void => {
    const at = submitted++
    time.after(zeroEpochMs + job.submitMs - time.now(), () => {
      const machine = machines[job.site]!
      const signed = signedJob(job, at, { policy })
      addInputs(signed.id, job)
      ask(machine, (request) => ({ kind: 'jobSubmitted', request, job: signed }))((answer) => {
        if (answer.kind !== 'submitted') throw new Error(`not taken: ${JSON.stringify(answer)}`)
      })
    })
  }
  return {
    time,
    network,
    machines,
    started,
    ran,
    traffic,
    submit,
    start,
    policy,
    ask,
    addInputs,
    selfOf: (machine) => selves.get(machine)!,
    watchWrites: (listener) => void listeners.push(listener),
  }
}

type Promised = (then: (answer: MachineResponse) => void) => void
type Ask = (machine: Machine, testEvent: (request: string) => LoopEvent) => Promised

function profileFor(workloads: readonly Site[], options: FederationOptions): Profile {
  const sites = workloads.map(({ processors, speedPermille = 1_000 }, at): SiteProfile => ({
    size: { cores: processors, memoryMib: processors * 1_024, walltimeSecondsMax },
    ...(options.strategies?.[at] && { strategy: options.strategies[at] }),
    coreHour: options.strategies?.[at]?.coreHour ?? flatCoreHour,
    task: microcredits(0n),
    speedPermille,
    creditLimit: anyPrice,
    skewMs: 0,
    ...(options.hasGates && { gates: 'all' }),
    attributes: [],
  }))
  return {
    seed: options.seed,
    name: 'workload',
    sites,
    late: false,
    jobs: 0,
    tasksMax: 1,
    minutes: 0,
    commitMsMax: 5,
    windowMs: 1_000,
    // A daemon takes its first step before it has `settings`.
    leaseSeconds: options.settings?.market.leaseSeconds ?? 300,
    interimSeconds: 86_400,
    exposurePermille: 1_000,
    keepResultsSeconds: 3_600,
    ...(options.isLong === true && { offerSeconds: standingMs / 1_000 }),
    queueAheadPermille: options.queueAheadPermille,
    jobsOpenMax: 100_000,
    outcome: { durationMs: 0, exitCode: 0, missing: [], lostAfterMs: undefined },
    faults: noFaults,
  }
}

function networkFor(time: VirtualTime, seed: number, loss = 0): Network {
  const { delayMsMax, overtaking } = noFaults
  return createNetwork({
    time,
    random: seededRandom(seed, 'network'),
    delayMsMax,
    loss,
    doubled: loss,
    overtaking,
  })
}

function counted(
  {
    time,
    isLong = false,
    sent,
  }: {
    readonly time: VirtualTime
    readonly isLong: boolean | undefined
    readonly sent: FederationOptions['sent']
  },
  network: Network,
  others: number,
  of: (from: string) => Count | undefined,
): Network {
  const add = (from: string, kind: string, text: string, copies: number): void => {
    const count = standing.has(kind) ? undefined : of(from)
    if (!count) return
    count.messages += copies
    count.bytes += copies * Buffer.byteLength(text)
  }
  const asked = new Map<string, number>()
  const isSoon = (kind: string, from: string, to: string): boolean => {
    const way = `${kind} ${from} ${to}`
    const soon = time.now() < (asked.get(way) ?? 0) + standingMs
    if (!soon) asked.set(way, time.now())
    return soon
  }
  return {
    ...network,
    send(from, to, encoded) {
      const { kind } = JSON.parse(encoded) as Pick<Message, 'kind'>
      if (isLong && repeated.has(kind) && isSoon(kind, from, to)) return
      add(from, kind, encoded, 1)
      sent?.(kind)
      network.send(from, to, encoded)
    },
    publish(from, gossip) {
      add(from, gossip.topic, gossip.note, others)
      sent?.(gossip.topic)
      network.publish(from, gossip)
    },
  }
}

function machineWith(
  surroundings: Surroundings,
  at: number,
  {
    jobs,
    started,
    ran,
    site: { speedPermille = 1_000, ...site },
  }: {
    readonly jobs: ReadonlyMap<JobId, TraceJob>
    readonly started: Started[]
    readonly ran: Ran[]
    readonly site: Site
  },
): EasyMachine {
  const startsMs = new Map<string, number>()
  const jobOf = ({ tag }: Submission): TraceJob => {
    const job = jobs.get(machine.jobOfTranche.get(tag)!)
    if (!job) throw new Error(`${tag} runs a job that nobody submitted`)
    return job
  }
  const machine: EasyMachine = {
    ...openMachine(surroundings, at),
    scheduler: easyScheduler({
      ...site,
      time: surroundings.time,
      size: surroundings.profile.sites[at]!.size,
      runMs: (submission, task) =>
        Math.ceil((runMsOf(jobOf(submission), task) * 1_000) / speedPermille),
      started(submission, nowMs, task) {
        const startMs = nowMs - zeroEpochMs
        startsMs.set(`${submission.tag}/${task}`, startMs)
        started.push({ job: jobOf(submission), task, startMs, at })
      },
      ended(submission, nowMs, task, how) {
        if (how === 'cancelled') return
        const startMs = startsMs.get(`${submission.tag}/${task}`)!
        ran.push({ job: jobOf(submission), startMs, endMs: nowMs - zeroEpochMs, at })
      },
    }),
  }
  return machine
}

function enrol(
  machines: readonly Machine[],
  { ask, start }: { readonly ask: Ask } & Pick<Federation, 'start'>,
  time: VirtualTime,
): void {
  const [founder, ...others] = machines
  if (!founder) return
  const nonce = sha256Hex('workload').slice(0, 32)
  const founded = found(founder.identity, nonce, startEpochMs)
  const { federation } = founded
  founder.disk.install(founded.writes)
  founder.federation = federation
  start(founder)
  const admit = (at: number): void => {
    const newcomer = others[at]
    if (!newcomer) return
    const secret = sha256Hex(`secret ${newcomer.identity.site}`).slice(0, 32)
    const genesis = genesisOf(newcomer.identity, federation, startEpochMs)
    const addresses = [...newcomer.identity.addresses]
    const encoded = encodeJoinRequest({ secret, genesis, addresses })
    const expiresEpochMs = startEpochMs + 86_400_000
    ask(founder, (request) => ({
      kind: 'inviteRequested',
      issuer: undefined,
      request,
      secretHash: sha256Hex(secret),
      expiresEpochMs,
    }))(() =>
      ask(founder, (request) => ({ kind: 'joinRequested', request, encoded }))((answer) => {
        if (answer.kind !== 'joined') throw new Error(`not admitted: ${JSON.stringify(answer)}`)
        newcomer.disk.install(join(newcomer.identity, genesis, answer.encoded))
        newcomer.federation = federation
        start(newcomer)
        time.after(1, () => admit(at + 1))
      }),
    )
  }
  admit(0)
}

export function signedJob(job: TraceJob, at: number, change: Partial<JobDocument>): SignedJob {
  const { user, place, tasks, cores, memoryMib = cores * 1_024 } = job
  return jobWith({
    name: `job-${at}`,
    ...(user !== undefined && { user }),
    ...(place && { place }),
    ...(tasks !== undefined && { tasks: `0-${tasks - 1}`, array: 1 }),
    nonce: at.toString(16).padStart(32, '0'),
    cores,
    memory_mib: memoryMib,
    walltime_seconds: job.walltimeSeconds,
    budget: budgetOf(job),
    start_within_seconds: walltimeSecondsMax,
    ...change,
  })
}

/** Both sites of each account have the same sums, so all balances add up to zero. */
export function requireConserved(machines: readonly Machine[]): void {
  const accountsOf = ({ process }: Machine): Map<string, Account> =>
    (process?.loop.tables.get('ledgerAccounts') ?? new Map()) as Map<string, Account>
  for (const machine of machines) {
    for (const [key, { creditor, debtor, posted, held }] of accountsOf(machine)) {
      const other = creditor === machine.identity.site ? debtor : creditor
      const there = machines.find(({ identity }) => identity.site === other)!
      const same = accountsOf(there).get(key)
      if (same?.posted === posted && held === 0n && same.held === 0n) continue
      throw new Error(`law 3: ${key} is ${posted} at one site, ${same?.posted} at the other`)
    }
  }
}

/** Every job has ended at its home and every account is closed. */
export function atRest(machines: readonly Machine[]): boolean {
  return machines.every(({ process }) => {
    const tables = process?.loop.tables
    const jobs = (tables?.get('jobs')?.values() ?? []) as Iterable<CoreTables['jobs']>
    for (const { state } of jobs) if (state.kind !== 'ended') return false
    return (tables?.get('hostTranches')?.size ?? 0) === 0
  })
}

/** Converts microcredits to credits, for display only. */
export function creditsOf({ identity, process }: Machine): { earned: number; spent: number } {
  const accounts = (process?.loop.tables.get('ledgerAccounts')?.values() ?? []) as Iterable<Account>
  let [earned, spent] = [0n, 0n]
  for (const { creditor, debtor, posted } of accounts) {
    if (creditor === identity.site) earned += posted
    if (debtor === identity.site) spent += posted
  }
  return { earned: Number(earned) / 1e6, spent: Number(spent) / 1e6 }
}
