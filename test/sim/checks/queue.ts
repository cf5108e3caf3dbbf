// Checks the home's queue in runs of the kind `queues`, from the sites' tables and the simulated
// schedulers: order, no starvation, no idle site beside waiting work, and safe recalls.

import { parseRanges, rangesHave, rangesSize } from '../../../protocol/base/ranges.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { Auction, HomeTranche, Job } from '../../../protocol/machine/model/home-records.ts'
import { auctionKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { remaining } from '../actors/liars.ts'
import { rows, type Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'
import { expectedOrder, type ExpectedOrder } from './queue-order.ts'
import { awaitsOperator, fitsSite, isDrained, watchStarvation } from './starvation.ts'

/** A round that was open when a job became pending, or that the job lost, is over by then. */
const roundMs = 12_000
/** A home treats a site as failed until the next retry. */
const retryMs = 45_000
const overdueMs = 120_000
const idleMsMax = 5 * 60_000
const sampleMs = 10_000

interface HomeState {
  readonly counts: Record<string, number>
  readonly order: ExpectedOrder
  process: Machine['process']
  readonly tranches: Set<string>
  /** By job: since when it has been pending without an award or a round. */
  readonly unservedSince: Map<string, number>
  /** By `job site`: the cores that later jobs were awarded there since then. */
  readonly overtaken: Map<string, number>
  /** By site: when it last failed a call. By job: when an award to it last failed. */
  readonly failedAt: Map<string, number>
}

/** Returns counts that grow during the run: how often a job was passed, and under which exemption. */
export function watchQueues(world: World): Record<string, number> | undefined {
  if (!world.profile.queues) return undefined
  const names = ['jobs passed', ...Object.keys(exemptions).map((name) => `exempt for ${name}`)]
  const counts = Object.fromEntries(names.map((name) => [name, 0]))
  for (const machine of world.machines) {
    watchRecalls(machine)
    if (!machine.lie) watchOrder(world, machine, counts)
  }
  // The delay outlasts the faults, and a bid is useless if it arrives after the window.
  if (2 * world.profile.faults.delayMsMax > world.profile.windowMs) return counts
  watchIdleSites(world)
  watchStarvation(world, counts)
  return counts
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

function watchOrder(world: World, home: Machine, counts: HomeState['counts']): void {
  const state: HomeState = {
    counts,
    order: expectedOrder(world, home, roundMs),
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
    const isNew = !state.tranches.has(key)
    state.tranches.add(key)
    // A copy belongs to a task that is already placed.
    if (tranche.copy) continue
    if (isNew && tranche.state.kind === 'awarded') awards.push(tranche)
    const isDeclined =
      tranche.state.kind === 'settled' &&
      tranche.state.how !== 'accepted' &&
      tranche.state.how !== 'local'
    if (isDeclined || tranche.state.kind === 'lapsed') state.failedAt.set(tranche.job, now)
  }
  for (const { job } of awards) if (state.unservedSince.has(job)) restart(state, job, now)
  state.order.update(writes)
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

/** An award, and a pending job that precedes the winner and fits the host. */
interface Overtaking {
  readonly world: World
  readonly home: Machine
  readonly host: Machine
  readonly state: HomeState
  readonly job: Job
  readonly wanted: JobDocument
  readonly slot: JobDocument
  /** The longest wait of the user's tasks in the host's queue, if there are any. */
  readonly queuedMs: number | undefined
}

const exemptions: Record<string, (one: Overtaking) => boolean> = {
  'a failed site': ({ world, state, host }) => hasJustFailed(world, state, host.identity.site),
  // A job whose tasks were returned waits by backoff, and avoids the site that returned them.
  'returned tasks': ({ job }) =>
    !!job.refusedBy || (job.contracts.length > 0 && job.idleRounds > 0),
  'a failed award': ({ world, state, job }) => hasJustFailed(world, state, job.id),
  // A dishonest host may ignore the job's award, and bid the same slot again.
  'an ignored award': ({ home, host, job }) =>
    !!host.lie &&
    rows(home, 'homeTranches').some(
      (one) =>
        one.job === job.id && one.host === host.identity.site && one.state.kind === 'awarded',
    ),
  // The host's scheduler holds back the user's tasks, so other users may pass.
  'overdue tasks': ({ queuedMs = 0 }) => queuedMs > overdueMs,
  'a place in the queue': (one) => one.queuedMs !== undefined && !fitsSlot(one),
}

function hasJustFailed({ time }: World, { failedAt }: HomeState, name: string): boolean {
  return time.now() - (failedAt.get(name) ?? -Infinity) < retryMs
}

function fitsSlot({ wanted, slot }: Overtaking): boolean {
  const fields = ['cores', 'memory_mib', 'walltime_seconds', 'gpus'] as const
  return fields.every((field) => (wanted[field] ?? 0) <= (slot[field] ?? 0))
}

function checkAward(world: World, home: Machine, state: HomeState, award: HomeTranche): void {
  const { counts, order } = state
  const host = world.machines.find(({ identity }) => identity.site === award.host)!
  const winner = home.disk.get('jobs', award.job) as Job
  const slot = world.jobs.get(winner.id)!.signed.document
  for (const [id, since] of state.unservedSince) {
    const job = home.disk.get('jobs', id) as Job | undefined
    if (!job || !order.goesFirst(job, winner)) continue
    const wanted = world.jobs.get(job.id)!.signed.document
    // [QUEUE-8] Tasks with and without GPUs have separate orders.
    if (!fitsSite(wanted, host) || !wanted.gpus !== !slot.gpus) continue
    counts['jobs passed']!++
    const queuedMs = longestQueuedMs(world, home, job.user, award.host)
    const overtaking = { world, home, host, state, job, wanted, slot, queuedMs }
    const exemption = Object.keys(exemptions).find((name) => exemptions[name]!(overtaking))
    if (exemption) {
      counts[`exempt for ${exemption}`]!++
      continue
    }
    const what = `${home.identity.site} places ${winner.id} at ${award.host}, while ${id} waits`
    const isInTurn = !fitsSlot(overtaking) || world.time.now() - since < roundMs
    requireThat(isInTurn, 'order', () => `${what} and fits the same slot`)
    if (queuedMs !== undefined) continue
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
  let idleMs = new Map<string, number>()
  const sample = (): void => {
    world.time.after(sampleMs, sample)
    if (!world.healed) return
    const honest = remaining(world.machines)
    const before = idleMs
    idleMs = new Map()
    for (const host of honest) {
      const { site } = host.identity
      const { coresFree, tasksQueued, more } = host.scheduler.capacity(world.time.now())
      if (tasksQueued > 0 || host.profile.maintenanceMs || isDrained(host)) continue
      const available = coresFree - coresBidToLiars(host)
      for (const home of honest) {
        if (awaitsOperator(home, host)) continue
        for (const { id, round } of jobsThatCouldMove(world, home, host)) {
          // Slow commits add to the delay. The home must still call again after a late bid.
          const latest = home.disk.get('auctions', auctionKey(id, round)) as Auction | undefined
          const ageMs = world.time.now() + home.skewMs - (latest?.closedEpochMs ?? 0)
          const isPaused = latest?.entries[site]?.kind === 'late' && ageMs < retryMs
          const { cores = Infinity, gpus = 0 } = world.jobs.get(id)?.signed.document ?? {}
          if (cores > available || gpus > (more?.gpusFree ?? 0)) continue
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
