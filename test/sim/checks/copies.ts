// Checks runs of the kind `copies` against the schedulers' histories and the ledgers. It never reads
// a race: a copy is whatever a scheduler received with a gate.

import { trancheIdOf, type TrancheId } from '../../../protocol/base/ids.ts'
import { rangesSize, rangesValues } from '../../../protocol/base/ranges.ts'
import type { HomeTask, HomeTranche, Job } from '../../../protocol/machine/model/home-records.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { gateSeconds } from '../../../protocol/rules/jobs/run.ts'
import type { HoldRecord } from '../../../protocol/rules/ledger/tables.ts'
import type { Started } from '../site/batch-scheduler.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { leavesOf } from './accounting.ts'
import { requireThat } from './oracle.ts'
import { holdSums } from './sums.ts'

/** The copies by how their wait at the gate ended, the stopped tranches, and the repeated runs. */
export type CopyOutcomes = Record<
  'copies' | 'passed' | 'cancelled' | 'expired' | 'stopped' | 'reruns',
  number
>

interface Seen {
  readonly copies: Set<TrancheId>
  readonly lapsed: Set<TrancheId>
  /** [EXPOSURE-2] Stopped by their hosts for unaccepted claims, while their directive was `go`. */
  readonly stopped: Set<TrancheId>
  /** As `tranche/task`: the starts that a home received before any lapse. */
  readonly reported: Set<string>
}

/** Every transfer of the right to run completes within this time, unless a fault delays it. */
const settleSeconds = 45

/** Starts the continuous checks, and returns the final ones. */
export function watchCopies(world: World): () => CopyOutcomes {
  const seen: Seen = {
    copies: new Set(),
    lapsed: new Set(),
    stopped: new Set(),
    reported: new Set(),
  }
  for (const machine of world.machines) {
    const { scheduler } = machine
    const submit = scheduler.submit.bind(scheduler)
    scheduler.submit = (submission) => {
      if (submission.hasGate) seen.copies.add(submission.tag)
      return submit(submission)
    }
    watchCommits(machine, seen)
  }
  watchLeftovers(world, seen)
  return () => {
    const reruns = checkRuns(world, seen)
    checkPayments(world, seen)
    const outcomes = {
      copies: seen.copies.size,
      passed: 0,
      cancelled: 0,
      expired: 0,
      stopped: seen.stopped.size,
      reruns,
    }
    for (const { tag, fromMs, end } of world.machines.flatMap((one) => one.scheduler.gates.waits)) {
      const ms = (end?.atMs ?? Infinity) - fromMs
      requireThat(ms <= gateSeconds * 1_000, 'COPY-2', () => `${tag} was at its gate for ${ms} ms`)
      outcomes[end!.how]++
    }
    return outcomes
  }
}

/** Returns the runs of a job at all sites, in order of their starts. */
function runsOf({ machines }: World, job: string): Started[] {
  return machines
    .flatMap(({ scheduler, jobOfTranche }) =>
      scheduler.history!.filter(({ submission }) => jobOfTranche.get(submission.tag) === job),
    )
    .sort((a, b) => a.startedEpochMs - b.startedEpochMs)
}

function isLost({ lapsed }: Seen, { how, submission }: Started): boolean {
  return how === 'lost' || lapsed.has(submission.tag)
}

/** [RUN-6] A task that its host stops is charged and rescheduled. */
function isStopped({ stopped }: Seen, { how, submission }: Started): boolean {
  return how === 'cancelled' && stopped.has(submission.tag)
}

function isAborted(seen: Seen, run: Started): boolean {
  return isLost(seen, run) || isStopped(seen, run)
}

/** [JOB-10] A home knows of every grant, but not of an ordinary start at a silent host. */
function isUnknown(
  { lapsed, reported }: Seen,
  { submission: { tag, hasGate }, task }: Started,
): boolean {
  return !hasGate && lapsed.has(tag) && !reported.has(`${tag}/${task}`)
}

/** Returns the number of permitted reruns. */
function checkRuns(world: World, seen: Seen): number {
  let reruns = 0
  for (const [id, { signed }] of world.jobs) {
    for (const [task, runs] of Map.groupBy(runsOf(world, id), (one) => one.task)) {
      const tags = runs.map(({ submission }) => submission.tag)
      const mayRerun = signed.document.rerun !== 0
      const known = runs.filter((run) => !(mayRerun ? isLost : isUnknown)(seen, run))
      const isOnce = known.slice(1).every(({ startedEpochMs }, at) => {
        const earlier = known[at]!
        return mayRerun && isStopped(seen, earlier) && earlier.endedEpochMs! <= startedEpochMs
      })
      requireThat(isOnce, 'law 2', () => `task ${task} of ${id} ran in ${tags.join(' and ')}`)
      reruns += runs.length - 1
    }
  }
  return reruns
}

/** A lost run may have been paid in part, by interim claims, and a stopped one is paid. */
function checkPayments(world: World, seen: Seen): void {
  const paidTasks = new Map<string, number>()
  for (const host of world.machines) {
    for (const [sid, sum] of holdSums(leavesOf(host))) {
      if (sum.host !== host.identity.site) continue
      const tag = trancheIdOf(sid)
      const runs = host.scheduler.history!.filter(({ submission }) => submission.tag === tag)
      requireThat(
        runs.length > 0 || (sum.accepted === 0n && sum.tasks === 0 && sum.coreSeconds === 0),
        'law 3',
        () => `${tag} never ran, but has a claim of ${sum.coreSeconds} core-seconds`,
      )
      if (sum.accepted === 0n) continue
      const job = host.jobOfTranche.get(tag)!
      const aborted = runs.filter((run) => isAborted(seen, run)).length
      paidTasks.set(job, (paidTasks.get(job) ?? 0) + Math.max(0, sum.tasks - aborted))
    }
  }
  for (const [job, paid] of paidTasks) {
    const { size } = new Set(runsOf(world, job).map(({ task }) => task))
    requireThat(paid <= size, 'law 3', () => `${job} paid for ${paid} tasks, and ${size} ran`)
  }
}

function watchCommits({ disk }: Machine, { lapsed, stopped, reported }: Seen): void {
  const commit = disk.commit.bind(disk)
  const holds = new Map<string, bigint>()
  const placements = new Map<string, HomeTranche>()
  const attempts = new Map<string, number>()
  const attemptStarts = new Set<string>()
  disk.commit = (writes, done) => {
    const written = <T>(table: string): T[] =>
      writes.filter((one) => one.table === table && one.value).map(({ value }) => value as T)
    for (const { sid, amount } of written<HoldRecord>('ledgerHolds')) holds.set(sid, amount)
    for (const tranche of written<HomeTranche>('homeTranches')) {
      if (!disk.has('homeTranches', tranche.id)) placements.set(tranche.id, tranche)
      if (tranche.state.kind === 'lapsed') lapsed.add(tranche.id)
    }
    for (const { id, directive, notice } of written<HostTranche>('hostTranches')) {
      if (directive === 'go' && notice.includes('claimed but not accepted')) stopped.add(id)
    }
    for (const { job, tranche, task, state, attempts: used } of written<HomeTask>('homeTasks')) {
      if (state === 'running' && !lapsed.has(tranche)) reported.add(`${tranche}/${task}`)
      if (used > (attempts.get(`${job}/${task}`) ?? 0)) attemptStarts.add(tranche)
      attempts.set(`${job}/${task}`, used)
    }
    for (const job of written<Job>('jobs')) {
      const own = [...placements.values()].filter((one) => one.job === job.id)
      if (!own.some(({ id }) => lapsed.has(id))) checkReserved(job, own, holds, attemptStarts)
    }
    commit(writes, done)
  }
}

/**
 * [RACE-5] Each attempt of a task reserves at most the largest of the task's credit holds, however
 * many copies it has. `placements` are the job's tranches as they were created. A copy is among
 * `attemptStarts` if it has replaced an original that ended, which is reserved until it settles.
 */
function checkReserved(
  { id, reserved }: Job,
  placements: readonly HomeTranche[],
  holds: ReadonlyMap<string, bigint>,
  attemptStarts: ReadonlySet<string>,
): void {
  const highest = new Map<number, bigint>()
  for (const { tasks, hold, cap } of placements) {
    const each = (holds.get(hold) ?? cap) / BigInt(rangesSize(tasks))
    for (const task of rangesValues(tasks)) {
      if (each >= (highest.get(task) ?? 0n)) highest.set(task, each)
    }
  }
  const most = placements
    .filter((one) => !one.copy || attemptStarts.has(one.id))
    .flatMap(({ tasks }) => [...rangesValues(tasks)])
    .reduce((sum, task) => sum + highest.get(task)!, 0n)
  requireThat(reserved <= most, 'RACE-5', () => `${id} reserves ${reserved} instead of ${most}`)
}

function watchLeftovers(world: World, seen: Seen): void {
  let seconds = new Map<string, number>()
  const sample = (): void => {
    const found = world.machines.flatMap((machine) => leftoversAt(world, machine, seen))
    seconds = new Map(found.map((what) => [what, (seconds.get(what) ?? 0) + 1]))
    for (const [what, count] of seconds) {
      requireThat(count <= settleSeconds, 'RACE-4', () => `for ${count} s, ${what}`)
    }
    world.time.after(1_000, sample)
  }
  sample()
}

/** Describes the queued tasks that must not stay as they are. */
function leftoversAt(world: World, machine: Machine, seen: Seen): string[] {
  return machine.scheduler.observe().flatMap(({ tranche, task, status }) => {
    if (status.kind !== 'queued' || !isWorking(machine)) return []
    const job = machine.jobOfTranche.get(tranche)!
    const home = machine.world.machine(world.jobs.get(job)!.site)!
    const orders = home.disk.get('jobOrders', job) as CoreTables['jobOrders'] | undefined
    const isHeld = status.held && !orders?.held.length
    const name = `${tranche}/${task} of ${job}`
    // Until a copy has cores, the original depends on no other site.
    if (isHeld && home === machine && !hasReachedGate(world, job)) return `${name} is held`
    if (!isUndisturbed(world)) return []
    if (isHeld || status.isAtGate) return `${name} is ${isHeld ? 'held' : 'at its gate'}`
    const hasRun = runsOf(world, job).some((run) => run.task === task && !isAborted(seen, run))
    return hasRun || world.jobs.get(job)!.cancelled ? `${name} is queued in vain` : []
  })
}

function hasReachedGate({ machines }: World, job: string): boolean {
  return machines.some(({ scheduler, jobOfTranche }) =>
    scheduler.gates.waits.some(({ tag }) => jobOfTranche.get(tag) === job),
  )
}

function isWorking({ process, scheduler }: Machine): boolean {
  return process !== undefined && scheduler.reachable
}

function isUndisturbed({ machines, network, profile, healed }: World): boolean {
  const sites = machines.map(({ identity }) => identity.site)
  return (
    (healed || profile.faults.loss === 0) &&
    machines.every(isWorking) &&
    sites.every((one) => sites.every((other) => one === other || network.connected(one, other)))
  )
}
