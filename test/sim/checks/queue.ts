// Checks the home's queue in runs of the kind `queues`, from the sites' tables and the simulated
// schedulers: order, no starvation, no idle site beside waiting work, and safe recalls.

import { trancheIdOf } from '../../../protocol/base/ids.ts'
import { parseRanges, rangesHave, rangesSize } from '../../../protocol/base/ranges.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { Auction, HomeTranche, Job } from '../../../protocol/machine/model/home-records.ts'
import { auctionKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import { remaining } from '../actors/liars.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'

/** A round that was open when a job became pending, or that the job lost, is over by then. */
const roundMs = 12_000
/** A home treats a site as failed until the next retry. */
const retryMs = 45_000
const overdueMs = 120_000
const idleMsMax = 5 * 60_000
const sampleMs = 10_000

interface HomeState {
  process: Machine['process']
  readonly tranches: Set<string>
  /** By job: since when it has been pending without an award or a round. */
  readonly unservedSince: Map<string, number>
  /** By `job site`: the cores that later jobs were awarded there since then. */
  readonly overtaken: Map<string, number>
  /** By site: when it last failed a call. By job: when an award to it last failed. */
  readonly failedAt: Map<string, number>
}

function rows<K extends keyof CoreTables>({ disk }: Machine, table: K): CoreTables[K][] {
  return [...disk.records(table).keys()].map((key) => disk.get(table, key) as CoreTables[K])
}

export function watchQueues(world: World): void {
  if (!world.profile.queues) return
  for (const machine of world.machines) {
    watchRecalls(machine)
    if (!machine.lie) watchOrder(world, machine)
  }
  watchIdleSites(world)
}

/** [RECALL-4] No user requeues a task in these runs, so every such command is a recall. */
function watchRecalls({ scheduler, identity }: Machine): void {
  const control = scheduler.control!.bind(scheduler)
  scheduler.control = (tag, command) => {
    const tasks = command.verb === 'requeue' ? parseRanges(command.tasks, { last: 1e9 })! : []
    for (const { tranche, task, status } of scheduler.observe()) {
      requireThat(
        tranche !== tag || status.kind !== 'running' || !rangesHave(tasks, task),
        'recall',
        () => `${identity.site} is instructed to requeue ${tag}/${task}, which is running`,
      )
    }
    return control(tag, command)
  }
}

function watchOrder(world: World, home: Machine): void {
  const state: HomeState = {
    process: undefined,
    tranches: new Set(),
    unservedSince: new Map(),
    overtaken: new Map(),
    failedAt: new Map(),
  }
  const commit = home.disk.commit.bind(home.disk)
  home.disk.commit = (writes, done) =>
    commit(writes, (failure) => {
      if (!failure) checkOrder(world, home, state, writes)
      done(failure)
    })
}

function checkOrder(world: World, home: Machine, state: HomeState, writes: readonly Write[]): void {
  const now = world.time.now()
  if (state.process !== home.process) state.unservedSince.clear()
  state.process = home.process
  const awards: HomeTranche[] = []
  for (const { table, key, value } of writes) {
    if (value === undefined) continue
    if (table === 'jobs' && rangesSize((value as Job).waiting) === 0)
      state.unservedSince.delete(key)
    else if (table === 'jobs' && !state.unservedSince.has(key)) restart(state, key, now)
    if (table === 'auctions') noteRound(state, value as Auction, now)
    if (table !== 'homeTranches') continue
    const tranche = value as HomeTranche
    if (!state.tranches.has(key) && tranche.state.kind === 'awarded') awards.push(tranche)
    state.tranches.add(key)
    const isDeclined =
      tranche.state.kind === 'settled' &&
      tranche.state.how !== 'accepted' &&
      tranche.state.how !== 'local'
    if (isDeclined || tranche.state.kind === 'lapsed') state.failedAt.set(tranche.job, now)
  }
  for (const { job } of awards) if (state.unservedSince.has(job)) restart(state, job, now)
  for (const award of awards) checkAward(world, home, state, award)
}

function restart({ unservedSince, overtaken }: HomeState, job: string, now: number): void {
  unservedSince.set(job, now)
  for (const key of overtaken.keys()) if (key.startsWith(job)) overtaken.delete(key)
}

function noteRound(state: HomeState, { job, entries }: Auction, now: number): void {
  // A site's responses to this job and to the next may differ because a task ends in between.
  if (state.unservedSince.has(job)) state.unservedSince.set(job, now)
  for (const [site, entry] of Object.entries(entries)) {
    const isRefused = entry.kind === 'refused' && entry.reason !== 'busy'
    if (isRefused || ['silent', 'late', 'withdrew'].includes(entry.kind))
      state.failedAt.set(site, now)
  }
}

function checkAward(world: World, home: Machine, state: HomeState, award: HomeTranche): void {
  const now = world.time.now()
  const host = world.machines.find(({ identity }) => identity.site === award.host)!
  if (now - (state.failedAt.get(award.host) ?? -Infinity) < retryMs) return
  // After a reconnection, only an open contract can use a site whose offer has not arrived.
  const offer = home.process?.loop.tables.get('offers')?.get(award.host)
  if (!offer || (offer as CoreTables['offers']).expiresEpochMs <= now + home.skewMs) return
  const winner = home.disk.get('jobs', award.job) as Job
  const slot = world.jobs.get(winner.id)!.signed.document
  for (const [id, since] of state.unservedSince) {
    const job = home.disk.get('jobs', id) as Job | undefined
    const wanted = world.jobs.get(job?.id ?? winner.id)!.signed.document
    if (!job || !goesFirst(world, job, winner) || wanted.cores > host.profile.size.cores) continue
    // A job whose tasks were returned waits by backoff, and avoids the site that returned them.
    if (job.refusedBy || (job.contracts.length > 0 && job.idleRounds > 0)) continue
    if (now - (state.failedAt.get(id) ?? -Infinity) < retryMs) continue
    // A dishonest host may ignore the job's award, and bid the same slot again.
    const isIgnored = (one: HomeTranche): boolean =>
      one.job === id && one.host === award.host && one.state.kind === 'awarded'
    if (host.lie && rows(home, 'homeTranches').some(isIgnored)) continue
    const queuedMs = longestQueuedMs(world, home, job.user, award.host)
    // The host's scheduler holds back the user's tasks, so other users may pass.
    if ((queuedMs ?? 0) > overdueMs) continue
    const what = `${home.identity.site} places ${winner.id} at ${award.host}, while ${id} waits`
    const fits =
      wanted.cores <= slot.cores &&
      wanted.memory_mib <= slot.memory_mib &&
      wanted.walltime_seconds <= slot.walltime_seconds
    requireThat(!fits || now - since < roundMs, 'order', () => `${what} and fits the same slot`)
    if (queuedMs !== undefined) continue
    // [QUEUE-8] The job may wait behind another wide job, which narrower tasks are allowed to pass.
    const isBehindWideJob = rows(home, 'jobs').some((other) => {
      if (rangesSize(other.waiting) === 0 || goesFirst(world, job, other)) return false
      const { cores } = world.jobs.get(other.id)!.signed.document
      if (cores <= slot.cores || cores > wanted.cores) return false
      return [...(home.process?.loop.tables.get('queuedTranches')?.values() ?? [])].some((one) => {
        const { user, host: site, dueEpochMs } = one as CoreTables['queuedTranches']
        return (
          user === other.user && site === award.host && now + home.skewMs < dueEpochMs + overdueMs
        )
      })
    })
    if (isBehindWideJob) continue
    const key = `${id} ${award.host}`
    const cores = (state.overtaken.get(key) ?? 0) + rangesSize(award.tasks) * slot.cores
    state.overtaken.set(key, cores)
    requireThat(
      cores <= 3 * host.profile.size.cores,
      'no starvation',
      () => `${what}; later jobs have taken ${cores} cores there, and it has no place in the queue`,
    )
  }
}

/** With fair share, the order is known only among the jobs of one user. */
function goesFirst({ profile }: World, one: Job, other: Job): boolean {
  const { owners, fairPoints } = profile.queues!
  if (one.user === other.user) return one.submittedEpochMs < other.submittedEpochMs
  return fairPoints === 0 && owners.get(one.user)! > owners.get(other.user)!
}

function longestQueuedMs(
  world: World,
  home: Machine,
  user: string,
  host: string,
): number | undefined {
  const ages = rows(home, 'homeTasks')
    .filter((task) => task.host === host && task.state === 'queued')
    .filter((task) => (home.disk.get('jobs', task.job) as Job).user === user)
    .map((task) => (home.disk.get('homeTranches', task.tranche) as HomeTranche).start!)
    .map(({ awardedEpochMs }) => world.time.now() + home.skewMs - awardedEpochMs)
  return ages.length === 0 ? undefined : Math.max(...ages)
}

/** Once the faults have ended, no task waits for long beside a site that could start it. */
function watchIdleSites(world: World): void {
  const { windowMs, faults } = world.profile
  // The delay outlasts the faults, and a bid is useless if it arrives after the window.
  if (2 * faults.delayMsMax > windowMs) return
  let idleMs = new Map<string, number>()
  const sample = (): void => {
    world.time.after(sampleMs, sample)
    if (!world.healed) return
    const honest = remaining(world.machines)
    const before = idleMs
    idleMs = new Map()
    for (const host of honest) {
      const { site } = host.identity
      const { coresFree, tasksQueued } = host.scheduler.capacity(world.time.now())
      const isDrained = host.draining || host.disk.has('drained', 'own')
      if (tasksQueued > 0 || host.profile.maintenanceMs || isDrained) continue
      const available = coresFree - coresBidToLiars(host)
      for (const home of honest) {
        if (awaitsOperator(home, host)) continue
        for (const { id, round } of jobsThatCouldMove(world, home, host)) {
          // Slow commits add to the delay. The home must still call again after a late bid.
          const latest = home.disk.get('auctions', auctionKey(id, round)) as Auction | undefined
          const ageMs = world.time.now() + home.skewMs - (latest?.closedEpochMs ?? 0)
          const isPaused = latest?.entries[site]?.kind === 'late' && ageMs < retryMs
          if ((world.jobs.get(id)?.signed.document.cores ?? Infinity) > available) continue
          const ms = (before.get(`${id} ${site}`) ?? 0) + (isPaused ? 0 : sampleMs)
          idleMs.set(`${id} ${site}`, ms)
          requireThat(
            ms <= idleMsMax,
            'no idle site',
            () => `${id} waits while ${site} could start it`,
          )
        }
      }
    }
  }
  world.time.after(sampleMs, sample)
}

/** [RECOVER-4] [EXPOSURE-2] A host refuses a restored home until its open claims are resolved. */
function awaitsOperator({ identity, restores, disk }: Machine, host: Machine): boolean {
  const isLost = ({ sid, state, contract }: CoreTables['ledgerHolds']): boolean =>
    state === 'held' &&
    (host.disk.get('exposed', contract) as CoreTables['exposed'] | undefined)?.home ===
      identity.site &&
    !disk.has('homeTranches', trancheIdOf(sid))
  return restores > 0 && rows(host, 'ledgerHolds').some(isLost)
}

/** A bid is binding, even if its home never uses it. */
function coresBidToLiars({ world, process, skewMs }: Machine): number {
  const bids = [...(process?.loop.tables.get('openBids')?.values() ?? [])]
  return (bids as CoreTables['openBids'][])
    .filter(({ home }) => world.machine(home)?.lie)
    .filter(({ expiresEpochMs }) => expiresEpochMs > world.time.now() + skewMs)
    .reduce((sum, { slots, cores }) => sum + slots * cores, 0)
}

/** A task is recalled at most three times, and a silent host keeps its tasks until the lease ends. */
function jobsThatCouldMove(world: World, home: Machine, idle: Machine): Job[] {
  const { site } = idle.identity
  const queued = rows(home, 'homeTasks').filter(({ state, host, tranche, recalled, report }) => {
    if (state !== 'queued' || host === site) return false
    const { lie, isGone, profile } = home.world.machine(host)!
    // [RECALL-2] Until it is due, a task may finish sooner by waiting for the faster site.
    const { start } = home.disk.get('homeTranches', tranche) as HomeTranche
    const isDue = world.time.now() + home.skewMs > start!.dueEpochMs
    if (!isDue && profile.speedPermille > idle.profile.speedPermille) return false
    return (recalled?.times ?? 0) < 3 && !report?.halt && !lie && !isGone
  })
  return rows(home, 'jobs').filter(
    ({ id, state, waiting, refusedBy = [] }) =>
      state.kind === 'open' &&
      !refusedBy.some((one) => one.site === site) &&
      (rangesSize(waiting) > 0 || queued.some(({ job }) => job === id)),
  )
}
