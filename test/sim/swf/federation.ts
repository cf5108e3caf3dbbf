// Workloads on a federation: each site has the production core and the production loop, on virtual
// time, beside a scheduler of its real size; its users submit what the log says when the log says
// it. Nothing fails here: what is measured is where the market puts the work, and what it says.

import type { LoopEvent } from '../../../node/loop/loop.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { encodeJoinRequest } from '../../../protocol/rules/ledger/membership.ts'
import type { Account } from '../../../protocol/rules/ledger/tables.ts'
import { flatCoreHour, type Strategy } from '../actors/strategies.ts'
import { jobWith } from '../actors/users.ts'
import { createNetwork, type Network } from '../network.ts'
import { noFaults, type Profile, type SiteProfile } from '../profile.ts'
import { random } from '../random.ts'
import type { Submission } from '../site/batch-scheduler.ts'
import { found, genesisOf, join } from '../site/identity.ts'
import { openMachine, type Machine, type Surroundings } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { virtualTime, type VirtualTime } from '../virtual-time.ts'
import type { Ran } from './central.ts'
import { anyPrice, budgetOf } from './constraints.ts'
import { easyScheduler } from './easy-scheduler.ts'
import type { TraceJob, Workload } from './workload.ts'

export interface FederationOptions {
  readonly seed: number
  readonly queueAheadPermille: number
  /** What sites say also without work is made rarer than life: it would be most of it. */
  readonly isLong?: boolean
  /** How each site prices its work; all alike when left out. */
  readonly strategies?: readonly Strategy[]
  /** Called now and then, with the share of the jobs that have ended. */
  readonly progress?: (ended: number, of: number) => void
}

interface Count {
  messages: number
  bytes: number
}

export interface FederationRun {
  readonly ran: readonly Ran[]
  /** Of each site: what it said to others about jobs. */
  readonly traffic: readonly Readonly<Count>[]
  /** Of each site, in credits: earned from the others, and owed to them. */
  readonly credits: readonly { readonly earned: number; readonly spent: number }[]
}

export const startEpochMs = 1_750_000_000_000
/** Before the first submission: the sites join and hear one another's offers. */
const enrolMs = 30_000
const restMsMax = 400 * 86_400_000
const stepMs = 60_000
const walltimeSecondsMax = 365 * 86_400
/** In a long run. */
const standingMs = 600_000

/** Said whether there are jobs or not. */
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

/** Said to one peer after the other every 15 s, and answered. */
const repeated: ReadonlySet<string> = new Set(['summary', 'evidence_known', 'head_wanted', 'heads'])

/** Runs every workload at a site of its own until all of it is done. */
export function runFederation(
  workloads: readonly Workload[],
  options: FederationOptions,
): FederationRun {
  const profile = profileFor(workloads, options)
  const time = virtualTime(startEpochMs)
  const traffic = workloads.map((): Count => ({ messages: 0, bytes: 0 }))
  const asked = new Map<string, (answer: MachineResponse) => void>()
  const { isLong, seed } = options
  const others = workloads.length - 1
  const network = counted(
    { time, isLong },
    networkFor(time, seed),
    others,
    (from) => traffic[machines.findIndex(({ identity }) => identity.site === from)],
  )
  const machines: Machine[] = []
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
    committed: () => undefined,
    crashed: (machine, why) => {
      throw new Error(`${machine.identity.site} crashed: ${why}`)
    },
    log: () => undefined,
  }
  const jobs = new Map<JobId, TraceJob>()
  const ran: Ran[] = []
  for (const at of workloads.keys()) {
    const { speedPermille = 1_000 } = workloads[at]!
    machines.push(machineWith(surroundings, at, { jobs, ran, speedPermille }))
  }
  const ask = (machine: Machine, happening: (request: string) => LoopEvent): Promised => {
    const request = `r${asked.size} ${time.now()} ${machine.identity.site}`
    return (then) => {
      asked.set(request, then)
      machine.process?.loop.push(happening(request))
    }
  }
  enrol(machines, ask, time)
  time.runUntil(startEpochMs + enrolMs)
  const total = submitAll(workloads, { machines, ask, time, jobs })
  const end = time.now() + restMsMax
  while (!(ran.length === total && atRest(machines))) {
    if (time.now() > end) throw new Error(`after ${restMsMax / 86_400_000} days work is left`)
    time.runUntil(time.now() + stepMs)
    options.progress?.(ran.length, total)
  }
  demandConserved(machines)
  return { ran, traffic, credits: machines.map(creditsOf) }
}

type Promised = (then: (answer: MachineResponse) => void) => void
type Ask = (machine: Machine, happening: (request: string) => LoopEvent) => Promised

function profileFor(workloads: readonly Workload[], options: FederationOptions): Profile {
  const sites = workloads.map(({ processors, speedPermille = 1_000 }, at): SiteProfile => ({
    size: { cores: processors, memoryMib: processors * 1_024, walltimeSecondsMax },
    ...(options.strategies?.[at] && { strategy: options.strategies[at] }),
    coreHour: options.strategies?.[at]?.coreHour ?? flatCoreHour,
    task: microcredits(0n),
    speedPermille,
    creditLimit: anyPrice,
    skewMs: 0,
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
    leaseSeconds: 300,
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

function networkFor(time: VirtualTime, seed: number): Network {
  const { delayMsMax, loss, doubled, overtaking } = noFaults
  return createNetwork({
    time,
    chance: random(seed, 'network'),
    delayMsMax,
    loss,
    doubled,
    overtaking,
  })
}

function counted(
  { time, isLong = false }: { readonly time: VirtualTime; readonly isLong: boolean | undefined },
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
      network.send(from, to, encoded)
    },
    publish(from, gossip) {
      add(from, gossip.topic, gossip.note, others)
      network.publish(from, gossip)
    },
  }
}

function machineWith(
  surroundings: Surroundings,
  at: number,
  {
    jobs,
    ran,
    speedPermille,
  }: {
    readonly jobs: ReadonlyMap<JobId, TraceJob>
    readonly ran: Ran[]
    readonly speedPermille: number
  },
): Machine {
  const { time } = surroundings
  const started = new Map<string, number>()
  const jobOf = ({ tag }: Submission): TraceJob => {
    const tables = machine.process?.loop.tables
    const tranche = tables?.get('hostTranches')?.get(tag) as CoreTables['hostTranches'] | undefined
    const known =
      tranche &&
      (tables?.get('hostJobs')?.get(tranche.contract) as CoreTables['hostJobs'] | undefined)
    const job = known && jobs.get(known.job)
    if (!job) throw new Error(`${tag} runs a job that nobody submitted`)
    return job
  }
  const whose = new Map<string, TraceJob>()
  const zero = startEpochMs + enrolMs
  const machine: Machine = {
    ...openMachine(surroundings, at),
    scheduler: easyScheduler({
      time,
      size: surroundings.profile.sites[at]!.size,
      runMs: (submission) => Math.ceil((jobOf(submission).runMs * 1_000) / speedPermille),
      started(submission, nowMs, task) {
        whose.set(submission.tag, jobOf(submission))
        started.set(`${submission.tag}/${task}`, nowMs)
      },
      ended({ tag }, nowMs, task) {
        const job = whose.get(tag)
        if (!job) throw new Error(`${tag} ends without a start`)
        ran.push({ job, startMs: started.get(`${tag}/${task}`)! - zero, endMs: nowMs - zero, at })
      },
    }),
  }
  return machine
}

function enrol(machines: readonly Machine[], ask: Ask, time: VirtualTime): void {
  const [founder, ...others] = machines
  if (!founder) return
  const nonce = sha256Hex('workload').slice(0, 32)
  const founded = found(founder.identity, nonce, startEpochMs)
  const { federation } = founded
  founder.disk.install(founded.writes)
  founder.federation = federation
  startMachine(founder)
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
      request,
      secretHash: sha256Hex(secret),
      expiresEpochMs,
    }))(() =>
      ask(founder, (request) => ({ kind: 'joinRequested', request, encoded }))((answer) => {
        if (answer.kind !== 'joined') throw new Error(`not admitted: ${JSON.stringify(answer)}`)
        newcomer.disk.install(join(newcomer.identity, genesis, answer.encoded))
        newcomer.federation = federation
        startMachine(newcomer)
        time.after(1, () => admit(at + 1))
      }),
    )
  }
  admit(0)
}

function submitAll(
  workloads: readonly Workload[],
  {
    machines,
    ask,
    time,
    jobs,
  }: {
    readonly machines: readonly Machine[]
    readonly ask: Ask
    readonly time: VirtualTime
    readonly jobs: Map<JobId, TraceJob>
  },
): number {
  const all = workloads.flatMap((one) => one.jobs)
  for (const [at, job] of all.entries()) {
    time.after(job.submitMs, () => {
      const machine = machines[job.site]!
      const signed = jobWith({
        name: `job-${at}`,
        ...(job.tasks !== undefined && { tasks: `0-${job.tasks - 1}`, array: 1 }),
        nonce: at.toString(16).padStart(32, '0'),
        cores: job.cores,
        memory_mib: job.cores * 1_024,
        walltime_seconds: job.walltimeSeconds,
        policy: 'soonest',
        budget: budgetOf(job),
        start_within_seconds: walltimeSecondsMax,
      })
      jobs.set(signed.id, job)
      machine.spool.inputs.add(signed.id)
      ask(machine, (request) => ({ kind: 'jobSubmitted', request, job: signed }))((answer) => {
        if (answer.kind !== 'submitted') throw new Error(`not taken: ${JSON.stringify(answer)}`)
      })
    })
  }
  return all.reduce((sum, { tasks = 1 }) => sum + tasks, 0)
}

/** Both sites of each account have the same sums, so that all balances together are nothing. */
function demandConserved(machines: readonly Machine[]): void {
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
function atRest(machines: readonly Machine[]): boolean {
  return machines.every(({ process }) => {
    const tables = process?.loop.tables
    const jobs = (tables?.get('jobs')?.values() ?? []) as Iterable<CoreTables['jobs']>
    for (const { state } of jobs) if (state.kind !== 'ended') return false
    return (tables?.get('hostTranches')?.size ?? 0) === 0
  })
}

/** Microcredits to credits, for people: nothing is decided by it. */
function creditsOf({ identity, process }: Machine): { earned: number; spent: number } {
  const accounts = (process?.loop.tables.get('ledgerAccounts')?.values() ?? []) as Iterable<Account>
  let [earned, spent] = [0n, 0n]
  for (const { creditor, debtor, posted } of accounts) {
    if (creditor === identity.site) earned += posted
    if (debtor === identity.site) spent += posted
  }
  return { earned: Number(earned) / 1e6, spent: Number(spent) / 1e6 }
}
