// Compares rentals with what the schedulers have reserved and run, every virtual second and at the
// end of a run. Also counts the outcomes, so that tests can verify that rentals took place.

import type { JobId, TrancheId } from '../../../protocol/base/ids.ts'
import { draft, type View } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Rental } from '../../../protocol/rules/jobs/constraints.ts'
import { isFaultless } from '../profile.ts'
import type { Started } from '../site/batch-scheduler.ts'
import type { Machine } from '../site/machine.ts'
import { peakOf } from '../site/reservations.ts'
import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'

export type Outcomes = Record<
  'rentals' | 'confirmed' | 'ran' | 'coallocated' | 'fellThrough' | 'interruptible' | 'preempted',
  number
>

/** What was observed of a rental at its home, in virtual time. */
interface History {
  confirmedMs?: number
  /** When its home was first seen to have cancelled, ended or lost it. */
  overMs?: number
}

const histories = new WeakMap<World, Map<JobId, History>>()
/** Time for a few messages, commits and scheduler commands when nothing fails. */
const promptMs = 10_000

export function watchRentals(world: World): void {
  if (world.profile.rentals === undefined) return
  const known = new Map<JobId, History>()
  histories.set(world, known)
  const stoppedSince = new Map<TrancheId, number>()
  let faultsEndedMs = 0
  const poll = (): void => {
    if (!world.healed && !isFaultless(world.profile)) faultsEndedMs = world.time.now()
    noteHistories(world, known)
    for (const host of world.machines) {
      if (host.lie || host.isGone) continue
      // Until every site has restarted and reconnected, a host cannot know that a job is over.
      if (!host.process) faultsEndedMs = world.time.now()
      checkReservations(world, host, faultsEndedMs)
      checkStops(host, stoppedSince)
      if (world.profile.name === 'calm-rentals') checkPeers(world, host)
    }
    world.time.after(1_000, poll)
  }
  poll()
}

function viewOf({ process }: Machine): View<CoreTables> | undefined {
  return process && draft<CoreTables>(process.loop.tables)
}

function siteOf({ machines }: World, site: string): Machine {
  return machines.find(({ identity }) => identity.site === site)!
}

/** Reads the disk, because a change that is not committed may be lost. */
function noteHistories(world: World, known: Map<JobId, History>): void {
  for (const [id, { site, answered, constraints }] of world.jobs) {
    const { disk, process, lie, isGone } = siteOf(world, site)
    const history = known.get(id) ?? {}
    if (!constraints?.rental || !answered || !process || lie || isGone) continue
    if (history.overMs !== undefined || disk.damage() !== undefined) continue
    known.set(id, history)
    const job = disk.get('jobs', id) as CoreTables['jobs'] | undefined
    if (job?.rental?.confirmed) history.confirmedMs ??= world.time.now()
    if (job?.state.kind !== 'open') history.overMs = world.time.now()
  }
}

/** No reservation outlives its job by more than a lease in which nothing fails. */
function checkReservations(world: World, host: Machine, faultsEndedMs: number): void {
  const nowMs = world.time.now()
  for (const [tag, { untilMs }] of host.scheduler.reservations ?? []) {
    const job = host.jobOfTranche.get(tag)!
    const { overMs = Infinity } = histories.get(world)!.get(job) ?? {}
    const sinceMs = Math.max(overMs, faultsEndedMs)
    requireThat(
      untilMs <= nowMs || nowMs - sinceMs <= world.profile.leaseSeconds * 1_000 + promptMs,
      'RENT-7',
      () => `${host.identity.site} still has a reservation for ${tag} of ${job}, which is over`,
    )
  }
}

/** A host that knows of a stop cancels the machine promptly, so that it never starts. */
function checkStops(host: Machine, stoppedSince: Map<TrancheId, number>): void {
  const { scheduler, process, world } = host
  const nowMs = world.time.now()
  for (const { tranche: tag, status } of scheduler.reservations?.size ? scheduler.observe() : []) {
    if (status.kind !== 'queued' || !scheduler.reservations?.has(tag)) continue
    const directive = viewOf(host)?.get('hostTranches', tag)?.directive ?? 'go'
    if (!process || !scheduler.reachable || directive === 'go' || !stoppedSince.has(tag)) {
      stoppedSince.set(tag, nowMs)
    }
    // A clock that is set back delays the retry.
    const isSteady = host.skewMs === host.profile.skewMs
    requireThat(
      !isSteady || nowMs - stoppedSince.get(tag)! <= 60_000 + promptMs,
      'RENT-9',
      () => `${host.identity.site} keeps ${tag} queued after '${directive}'`,
    )
  }
}

function checkPeers(world: World, host: Machine): void {
  for (const { submission, endedEpochMs } of host.scheduler.history ?? []) {
    const id = host.jobOfTranche.get(submission.tag)!
    const { constraints, cancelled } = world.jobs.get(id) ?? {}
    if (!constraints?.rental || cancelled || endedEpochMs !== undefined) continue
    const view = viewOf(host)!
    const { contract } = view.get('hostTranches', submission.tag)!
    const known = view.get('hostContracts', contract)!.peers?.map(({ address }) => address)
    const all = sitesOf(constraints.rental).map((site, task) => `n${task}.${site}`)
    requireThat(
      String(known) === String(all),
      'PEERS-2',
      () => `${id} runs with the peers ${String(known)}`,
    )
  }
}

/** Returns the site of each machine. */
function sitesOf({ machines }: Rental): string[] {
  return machines.flatMap(({ site, count }) => Array<string>(count).fill(site))
}

interface Run extends Started {
  readonly host: Machine
}

/** Runs at the end. Returns undefined for the kinds that have neither feature. */
export function checkRentals(world: World): Outcomes | undefined {
  if (world.profile.interruptiblePermille === undefined) return undefined
  const runs = world.machines.flatMap((host) =>
    (host.scheduler.history ?? []).map((started) => ({ ...started, host })),
  )
  const outcomes: Outcomes = {
    rentals: 0,
    confirmed: 0,
    ran: 0,
    coallocated: 0,
    fellThrough: 0,
    interruptible: runs.filter(({ submission }) => submission.noticeSeconds !== undefined).length,
    preempted: runs.filter(({ isPreempted }) => isPreempted).length,
  }
  for (const host of world.machines) checkRunningCores(host)
  for (const [id, { constraints, site }] of world.jobs) {
    const own = runs.filter(({ host, submission }) => host.jobOfTranche.get(submission.tag) === id)
    requireThat(
      constraints?.interruptible === 1 ||
        own.every(({ submission }) => submission.noticeSeconds === undefined),
      'SPARE-2',
      () => `${id} is not interruptible, but its host could preempt it`,
    )
    const home = siteOf(world, site)
    if (!constraints?.rental || home.lie || home.isGone) continue
    const history = histories.get(world)!.get(id) ?? {}
    checkMachines(id, constraints.rental, own)
    checkCost(home, id, own)
    if (isFaultless(world.profile)) checkPromise(world, id, history, own)
    outcomes.rentals++
    if (history.confirmedMs !== undefined) outcomes.confirmed++
    outcomes[own.length > 0 ? 'ran' : 'fellThrough']++
    if (new Set(own.map(({ host }) => host)).size > 1) outcomes.coallocated++
  }
  return outcomes
}

/** [RENT-2] Compares the agreed times. A restored host has forgotten some of its promises. */
function checkRunningCores({ scheduler, profile, identity, restores }: Machine): void {
  const claims = (scheduler.history ?? []).flatMap(({ submission, ...run }) => {
    const { startsEpochMs, walltimeSeconds, cores } = submission
    if (startsEpochMs === undefined) return []
    const untilMs = Math.min(run.endedEpochMs ?? Infinity, startsEpochMs + walltimeSeconds * 1_000)
    return { fromMs: run.startedEpochMs, untilMs, cores, memoryMib: 0 }
  })
  const peak = peakOf(claims, 'cores', { fromMs: 0, untilMs: Infinity })
  requireThat(
    restores > 0 || peak <= (profile.rentals?.cores ?? 0),
    'RENT-2',
    () => `${identity.site} ran rentals on ${peak} cores`,
  )
}

/** Each machine runs at most once, at its site, and not before its time. */
function checkMachines(id: JobId, rental: Rental, runs: readonly Run[]): void {
  const { start_ms } = rental
  const sites = sitesOf(rental)
  for (const { task, host, startedEpochMs } of runs) {
    const name = `machine ${task} of ${id}`
    const { site } = host.identity
    requireThat(site === sites[task], 'RENT-6', () => `${name} ran at ${site}, not ${sites[task]}`)
    requireThat(
      startedEpochMs >= start_ms,
      'RENT-10',
      () => `${name} started ${start_ms - startedEpochMs} ms early`,
    )
    const times = runs.filter((other) => other.task === task).length
    requireThat(times === 1, 'RENT-9', () => `${name} ran ${times} times`)
  }
}

/** [RENT-12] A rental of which no machine has started costs nothing. */
function checkCost(home: Machine, id: JobId, runs: readonly Run[]): void {
  const spent = viewOf(home)?.get('jobs', id)?.spent ?? 0n
  requireThat(
    runs.length > 0 || spent === 0n,
    'RENT-12',
    () => `${id} never ran, and cost ${spent}`,
  )
}

/** Without faults, all machines start on time or none does. */
function checkPromise(world: World, id: JobId, history: History, runs: readonly Run[]): void {
  const { site, constraints, cancelled } = world.jobs.get(id)!
  const { start_ms, machines } = constraints!.rental!
  const { confirmedMs, overMs = Infinity } = history
  const startMs = start_ms - siteOf(world, site).skewMs
  const count = machines.reduce((sum, one) => sum + one.count, 0)
  const punctual = runs.filter(({ startedEpochMs }) => startedEpochMs - start_ms < 1_000).length
  requireThat(
    runs.length === 0 || overMs > startMs - promptMs,
    'RENT-12',
    () => `${id} was over ${startMs - overMs} ms before its start, but ran`,
  )
  const isControlled = cancelled || world.profile.verbs !== 0
  requireThat(
    isControlled || (confirmedMs === undefined ? runs.length === 0 : punctual === count),
    'RENT-8',
    () => `${id}, confirmed at ${confirmedMs}: ${punctual} of ${count} machines started on time`,
  )
}
