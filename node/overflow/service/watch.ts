// Follows the proxies in Slurm's queue: records their places, extends their time limits, and
// notices when they return or must reattach.
//
// Invariant: the spool only says which jobs to look up. Slurm's record decides what is done.

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { clock } from '../../system/clock.ts'
import { barAfterReturn } from './candidates.ts'
import { reattachReservation, setReattaching, sum } from './gate.ts'
import { restoreLimit, setLimit } from './limits.ts'
import { byTurn, hasForfeited, placeOf, tiesOf } from './place.ts'
import { inTurns, readSpool, type SpoolEntry } from './requests.ts'
import { recordReturn, restorePlace } from './returns.ts'
import {
  cancelJob,
  nameOf,
  parsePriorityRule,
  readJobs,
  scontrol,
  updateJob,
  type PriorityRule,
  type QueuedJob,
} from './slurm.ts'
import { startAgent } from './start-agent.ts'
import { nowSeconds, type Service } from './state.ts'

interface Watch {
  readonly service: Service
  /** The last record of each proxy, the least recently read first. */
  readonly seen: Map<number, QueuedJob>
  /** The spool entries, with their requests, that have been compared with Slurm's records. */
  handled: Set<string>
  scan: { readonly endedMs: number; readonly pauseMs: number }
  rule?: { readonly at: number; readonly value: PriorityRule }
  reattachingUsers?: string
  /** When each user's agent was last started. */
  readonly agentStartsMs: Map<number, number>
}

const lookupsPerPassMax = 8
const updatesPerPassMax = 64
const idleScanMs = 5_000
const agentRestartMs = 10_000
/** A running job's proxy starts the agent itself, unless that proxy is lost. */
const agentCheckMs = 60_000
const extensionMinutesMax = 1_440
/** A proxy whose job does not start stops counting against the offers after this time. */
const claimSecondsMax = 600
/** The agent changes a requeued job within this time. */
const requeueSeconds = 30
/** Leaves `srun` the time to print the hook's refusal. */
const allocationSecondsMax = 10

/** [ADMIT-8] Returns the minimum pause after listing all jobs. */
export function scanPauseMs({
  jobs,
  tookMs,
}: {
  readonly jobs: number
  readonly tookMs: number
}): number {
  return Math.max(1_000, 2 * jobs, Math.min(10 * tookMs, 30_000))
}

/** [ADMIT-5] Returns the new time limit, or undefined if it stays. */
export function extendedLimit(
  job: QueuedJob,
  request: Pick<SpoolEntry, 'uid' | 'limitMinutes'>,
  originalMinutes: number,
): number | undefined {
  const minutes = Math.min(request.limitMinutes, originalMinutes + extensionMinutesMax)
  const isLimited = job.limitMinutes > 0 && originalMinutes > 0
  return request.uid === job.uid && isLimited && minutes > job.limitMinutes ? minutes : undefined
}

/** Returns the function that makes one pass. */
export function openWatch(service: Service): () => Promise<void> {
  const watch: Watch = {
    service,
    seen: new Map(),
    handled: new Set(),
    agentStartsMs: new Map(),
    scan: { endedMs: -Infinity, pauseMs: 0 },
  }
  return () => pass(watch)
}

const requestOf = ({ key, limitMinutes }: SpoolEntry): string => `${key} ${limitMinutes}`
const ownerKey = ({ uid, id }: Pick<SpoolEntry, 'uid' | 'id'>): string => `${uid}/${id}`

async function pass(watch: Watch): Promise<void> {
  const { service, seen } = watch
  const { settings, records, paths } = service
  const spool = readSpool(paths.spool, 2 * settings.proxiesMax + 64)
  const entries = new Map(spool.map((entry) => [ownerKey(entry), entry]))
  const jobs = await readDue(watch, entries)
  const failed = new Set<number>()
  for (const [id, job] of jobs) {
    seen.delete(id)
    if (!job) {
      records.proxies.delete(id)
      records.returns.delete(id)
      continue
    }
    const isDone = await service.attempt('update a proxy', () =>
      follow(service, job, entries.get(ownerKey(job))),
    )
    if (!isDone) failed.add(id)
    if (records.proxies.has(id)) seen.set(id, job)
  }
  watch.handled = new Set(
    spool
      .filter((one) => (jobs.has(one.id) ? !failed.has(one.id) : watch.handled.has(requestOf(one))))
      .map(requestOf),
  )
  const running = [...seen.values()].filter((job) => isProxy(service, job))
  const settled = running.filter(
    (job) => entries.get(ownerKey(job))?.isRunning || job.starts + claimSecondsMax < nowSeconds(),
  )
  service.running = {
    proxies: running.length,
    cores: sum(running.map(({ cores }) => cores)),
    settledCores: sum(settled.map(({ cores }) => cores)),
  }
  if (jobs.size > 0) {
    records.save()
    acknowledge(service)
  }
  const current = [...jobs.values()].filter((job) => job !== undefined)
  await startAgents(watch)
  await service.attempt('reattach a job', () => admitReattaching(watch, current))
  await restorePlaces(watch, current)
}

function isProxy({ settings }: Service, job: QueuedJob): boolean {
  return job.state === 'RUNNING' && job.partitions[0] === settings.partition
}

/** [ADMIT-8] Reads the jobs that may have changed. A job that has ended maps to undefined. */
async function readDue(
  watch: Watch,
  entries: ReadonlyMap<string, SpoolEntry>,
): Promise<Map<number, QueuedJob | undefined>> {
  const { service, seen, handled, scan } = watch
  const { settings, records } = service
  const changing = [...seen.values()].filter((job) =>
    job.state === 'PENDING'
      ? job.submitted + requeueSeconds > nowSeconds()
      : job.state === 'COMPLETING' || !entries.has(ownerKey(job)),
  )
  const requests = [...entries.values()].filter((entry) => !handled.has(requestOf(entry)))
  const urgent = inTurns([...requests, ...changing]).map(({ id }) => id)
  const sinceMs = clock.monotonicMs() - scan.endedMs
  const due = new Map<number, QueuedJob | undefined>()
  if (sinceMs >= Math.max(scan.pauseMs, urgent.length > 0 ? 0 : idleScanMs)) {
    await scanQueue(watch)
    for (const id of [...urgent, ...records.proxies.keys(), ...records.returns.keys()])
      due.set(id, undefined)
    for (const job of service.queue.jobs) {
      if (due.has(job.id) || isProxy(service, job)) due.set(job.id, job)
    }
  } else if (scan.pauseMs - sinceMs > 1_000) {
    // A requeue must be noticed before Slurm's delay of two minutes ends.
    const routine =
      scan.pauseMs > idleScanMs ? [...seen.keys()].slice(0, Math.ceil(seen.size / 100)) : []
    for (const id of new Set([...urgent.slice(0, lookupsPerPassMax), ...routine])) {
      due.set(
        id,
        (await readJobs(settings, id)).find((job) => job.id === id),
      )
    }
  }
  return due
}

async function scanQueue(watch: Watch): Promise<void> {
  const { service } = watch
  const { settings, records } = service
  const [at, startedMs] = [nowSeconds(), clock.monotonicMs()]
  const jobs = await readJobs(settings).finally(() => {
    watch.scan = { endedMs: clock.monotonicMs(), pauseMs: Math.max(watch.scan.pauseMs, idleScanMs) }
  })
  const { endedMs } = watch.scan
  const rows = sum(jobs.map(({ tasks }) => tasks.split(',').length))
  watch.scan = { endedMs, pauseMs: scanPauseMs({ jobs: rows, tookMs: endedMs - startedMs }) }
  const sizes = jobs
    .filter(
      (job) => job.isReady && job.reservation === '' && job.partitions.includes(settings.partition),
    )
    .toSorted(byTurn)
    .map(({ cores, nodes }) => [`${cores} ${nodes}`, { cores, nodes }] as const)
  service.queue = { at, jobs, ties: tiesOf(jobs), waiting: [...new Map(sizes).values()] }
  const unfinished = new Set(jobs.map(({ arrayId }) => arrayId))
  for (const id of records.barred.keys()) if (!unfinished.has(id)) records.barred.delete(id)
}

async function follow(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Promise<void> {
  const { settings, records } = service
  const { id, restarts } = job
  const known = records.proxies.get(id)
  if (isProxy(service, job) && !job.isBatch) {
    // [ADMIT-10]
    if (job.starts + allocationSecondsMax > nowSeconds()) return
    await cancelJob(settings, job)
    service.log(`job ${id}: cancelled, because ${settings.partition} runs only batch jobs`)
  } else if (isProxy(service, job)) {
    if (known?.restarts !== restarts) {
      const move = [...records.moves].find((one) => nameOf(one) === nameOf(job))
      const earlier = known && !hasForfeited(job, job.submitted) ? known : move
      const place = earlier?.place ?? placeOf(job, job.starts)
      const { limitMinutes } = known ?? job
      const { uid, cores } = job
      records.proxies.set(id, { ...known, id, uid, cores, restarts, place, limitMinutes })
      if (move) records.moves.delete(move)
    }
    const minutes = entry && extendedLimit(job, entry, (known ?? job).limitMinutes)
    if (minutes !== undefined) await setLimit(service, job, minutes)
  } else if (known && job.state !== 'COMPLETING') {
    const isPending = job.state === 'PENDING'
    const isAtHome = !(isPending ? job.partitions : job.partitions.slice(0, 1)).includes(
      settings.partition,
    )
    if (isPending && job.reservation === reattachReservation && !isReattaching(service, job)) {
      await updateJob(settings, job, 'ReservationName=')
    }
    // Release 0.5.0 did not record its extensions.
    if (known.limitMinutes > 0 && job.limitMinutes > known.limitMinutes && !records.limits.has(id))
      records.limits.set(id, { id, minutes: known.limitMinutes, at: 0 })
    await restoreLimit(service, job)
    if (!isAtHome) return
    records.proxies.delete(id)
    records.barred.set(job.arrayId, barAfterReturn(job, records.barred, nowSeconds()))
    if (isPending) recordReturn(service, job, known.place, job.submitted)
  }
}

/** An agent requeues a job only after this, because a requeue erases the job's age. */
function acknowledge({ paths, records }: Service): void {
  const directory = join(paths.run, 'recorded')
  const present = new Set(readdirSync(directory))
  for (const id of records.proxies.keys()) {
    if (!present.delete(String(id))) writeFileSync(join(directory, String(id)), '')
  }
  for (const name of present) rmSync(join(directory, name))
}

function isReattaching({ settings, records }: Service, job: QueuedJob): boolean {
  return (
    job.state === 'PENDING' &&
    job.mark === 'reattaching' &&
    job.partitions.join() === settings.partition &&
    records.proxies.has(job.id)
  )
}

/** [ADMIT-11] */
async function startAgents({ service, seen, agentStartsMs }: Watch): Promise<void> {
  const now = clock.monotonicMs()
  for (const [uid, atMs] of agentStartsMs) if (atMs + agentCheckMs < now) agentStartsMs.delete(uid)
  for (const { uid, state, mark, starts } of seen.values()) {
    const sinceMs = now - (agentStartsMs.get(uid) ?? -Infinity)
    const isDue =
      state === 'PENDING'
        ? mark !== 'waiting' && sinceMs > agentRestartMs
        : Math.min(sinceMs, (nowSeconds() - starts) * 1_000) > agentCheckMs
    if (!isDue) continue
    agentStartsMs.set(uid, now)
    await service.attempt('start an agent', () => startAgent(service, uid))
  }
}

/** [ADMIT-3] */
async function admitReattaching(watch: Watch, jobs: readonly QueuedJob[]): Promise<void> {
  const { service, seen } = watch
  if (service.queue.at === 0) return
  const holders = [...seen.values()].filter(
    (job) => job.reservation === reattachReservation || isReattaching(service, job),
  )
  const uids = [...new Set(holders.map(({ uid }) => uid))].toSorted((a, b) => a - b)
  const waiting = jobs.filter((job) => isReattaching(service, job) && job.reservation === '')
  if (waiting.length > 0 || uids.join() !== watch.reattachingUsers) {
    await setReattaching(service.settings, uids)
    watch.reattachingUsers = uids.join()
  }
  for (const job of waiting)
    await updateJob(service.settings, job, `ReservationName=${reattachReservation}`)
}

async function restorePlaces(watch: Watch, jobs: readonly QueuedJob[]): Promise<void> {
  const { service } = watch
  const { returns } = service.records
  const returned = jobs
    .filter(({ id }) => returns.has(id))
    .toSorted((a, b) => returns.get(a.id)!.bonus - returns.get(b.id)!.bonus)
  if (returned.length === 0) return
  if (!watch.rule || Math.abs(nowSeconds() - watch.rule.at) > 60) {
    watch.rule = {
      at: nowSeconds(),
      value: parsePriorityRule(await scontrol(service.settings, 'show', 'config')),
    }
  }
  const rule = watch.rule.value
  let left = updatesPerPassMax
  for (const job of returned) {
    if (left-- === 0 || service.signal.aborted) break
    await service.attempt("restore a job's place", async () => {
      if (!(await restorePlace(service, job, rule))) left++
    })
  }
}
