// [ADMIT-1] Lists each user's jobs that may leave, for that user's agent.
//
// Invariants: the service never reads these files. A job keeps its entry while it waits unchanged,
// because its copies would lose their places with it.

import { chownSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { clock } from '../../system/clock.ts'
import { ignoring } from '../../system/failure.ts'
import { conflictsOf } from '../setup/conflicts.ts'
import { readSlurmConf } from '../setup/slurm-conf.ts'
import { wholeNodesMax } from '../slurm-job.ts'
import { indexName, type ListedJob } from '../spool.ts'
import {
  firstTaskOf,
  isAtLimit,
  isAutomatic,
  isEligible,
  isWaiting,
  mayPassLimit,
  windowOf,
} from './candidates.ts'
import type { openConsent } from './consent.ts'
import { isAway, showWait } from './moves.ts'
import { byTurn } from './place.ts'
import { sharingOf } from './sharing.ts'
import { readJob, updateJob, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'
import { openSubmissions } from './submissions.ts'

/** The file of a submission. The tasks of an array share it. */
interface Published {
  readonly key: string
  readonly bytes: number
  readonly throttle: number
  /** The lowest index of an array. */
  readonly first: number | undefined
  /** The requested number. `squeue` shows an estimate. */
  readonly nodes: number
  /** Unless a job states them, it shows the limits of the partition that Slurm has tried last. */
  readonly limits: ReadonlySet<string>
}

interface Pass {
  readonly service: Service
  readonly consent: ReturnType<typeof openConsent>
  readonly read: ReturnType<typeof openSubmissions>
  /** By array: the tasks that have left recently, and those that count toward its limit. */
  readonly moved: ReadonlyMap<number, readonly unknown[]>
  readonly active: ReadonlyMap<number, readonly unknown[]>
  readonly pending: ReadonlyMap<number, readonly QueuedJob[]>
  /** The proxy nodes that are left for exclusive jobs. */
  wholeNodes: number
}

interface Listing {
  readonly files: Map<string, Published>
  readonly jobs: Map<QueuedJob, string>
  index?: string
}

/** Slurm's default `sched_interval`. */
const limitSeconds = 60
/** [ADMIT-8] The limits for each user. */
const [jobsMax, examinedMax, bytesMax, readsPerPassMax] = [256, 1_024, 32 * 2 ** 20, 16]

/** Returns the function that makes one pass. */
export function openListing(service: Service, consent: Pass['consent']): () => Promise<void> {
  const { settings, records, paths } = service
  const users = new Map<number, Listing>()
  const limited = new Map<number, number>()
  let last = service.queue
  return async () => {
    const { queue, cluster } = service
    if (queue === last) return
    last = queue
    if (!service.hasDaemon) return
    const away = queue.jobs.filter((job) => isAway(records.proxies.get(job.id)))
    const active = new Set([...away, ...queue.jobs.filter(({ state }) => state === 'RUNNING')])
    const pass: Pass = {
      service,
      consent,
      read: openSubmissions(service),
      moved: Map.groupBy(records.proxies.values(), ({ arrayId }) => arrayId),
      wholeNodes: away.reduce(
        (left, job) => left - (job.isExclusive ? job.nodes : 0),
        wholeNodesMax(settings.nodes.length, cluster.isShared),
      ),
      active: Map.groupBy(active, ({ arrayId }) => arrayId),
      pending: Map.groupBy(
        queue.jobs.filter((job) => isEligible(job, nowSeconds()) && !active.has(job)),
        ({ arrayId }) => arrayId,
      ),
    }
    // [PROXY-7] With a conflict, a job may list the partition without its owner's consent.
    const isOpen =
      cluster.isOpen && conflictsOf(settings, readSlurmConf(settings.slurmConf)).length === 0
    service.isOpen = isOpen
    const waiting = Map.groupBy(isOpen ? waitingJobs(service, limited) : [], ({ uid }) => uid)
    for (const uid of users.keys()) if (!waiting.has(uid)) users.delete(uid)
    const failed = new Set<number>()
    for (const [uid, jobs] of waiting) {
      // Each listed user has an agent.
      if (service.signal.aborted || (!users.has(uid) && users.size >= settings.proxiesMax)) continue
      const othersWait = [...users].some(([other, one]) => other !== uid && one.jobs.size > 0)
      const own = away.filter((job) => job.uid === uid).length
      const share = othersWait ? settings.proxiesPerUserMax - own : Infinity
      const room = Math.min(jobsMax, share, settings.proxiesMax - away.length)
      const isDone = await service.attempt(`list the jobs of user ${uid}`, async () => {
        const listing = await listUser(pass, jobs, room, users.get(uid))
        if (listing.files.size === 0) return void users.delete(uid)
        for (const job of listing.jobs.keys()) service.listed.set(job.id, job)
        publishIndex(service, uid, listing)
        users.set(uid, listing)
      })
      if (!isDone) failed.add(uid)
    }
    if (service.signal.aborted) return
    const all = [...users.values()].flatMap(({ jobs }) => [...jobs.keys()])
    service.isListing = true
    service.listed = new Map(all.map((job) => [job.id, job]))
    for (const name of readdirSync(join(paths.run, 'listed')))
      if (!users.has(Number(name)) && !failed.has(Number(name)))
        rmSync(join(paths.run, 'listed', name), { recursive: true })
  }
}

/**
 * Listed jobs come first, and the others in Slurm's order.
 *
 * @param limited when each job was last at a limit. Slurm clears that reason at times.
 */
function waitingJobs(service: Service, limited: Map<number, number>): QueuedJob[] {
  const { settings, records, cluster, queue, listed } = service
  const now = nowSeconds()
  for (const [id, at] of limited) if (at + limitSeconds < now) limited.delete(id)
  for (const job of queue.jobs)
    if (isAtLimit(job) && !mayPassLimit(job, cluster)) limited.set(job.id, now)
  return queue.jobs
    .filter(
      (job) =>
        isWaiting(job, settings.partition, now, mayPassLimit(job, cluster)) &&
        (job.isReady || !limited.has(job.id)) &&
        !isAway(records.proxies.get(job.id)) &&
        (records.pauses.get(job.id)?.until ?? 0) <= now &&
        (job.partitions.includes(settings.partition) ||
          isAutomatic(job, records.barred, now, settings)) &&
        service.mayLeave(job),
    )
    .toSorted((a, b) => +listed.has(b.id) - +listed.has(a.id) || byTurn(a, b))
}

async function listUser(
  pass: Pass,
  waiting: readonly QueuedJob[],
  room: number,
  before: Listing | undefined,
): Promise<Listing> {
  const { service } = pass
  const listing: Listing = { ...before, files: new Map(), jobs: new Map() }
  const taken = new Map<number, number>()
  // After a restart, the first list must have all earlier entries.
  const left = { room, reads: service.isListing ? readsPerPassMax : jobsMax, bytes: bytesMax }
  const arrays = Map.groupBy(waiting.slice(0, examinedMax), ({ arrayId }) => arrayId)
  const ordered = [...arrays.values()].flatMap((rows) =>
    rows.sort((a, b) => firstTaskOf(a) - firstTaskOf(b)),
  )
  const leaving = new Set(ordered)
  for (const job of ordered) {
    if (left.room <= 0 || left.bytes <= 0) break
    const consent = await pass.consent.of(job)
    if (consent === 'denied')
      await showWait(
        service,
        job,
        `you may not use ${service.settings.partition}; ask your administrator for access`,
      )
    if (consent !== 'yes') continue
    const limits = `${job.limitMinutes} ${job.memoryMib}`
    let file = listing.files.get(job.request) ?? before?.files.get(job.request)
    if (!file?.limits.has(limits) && left.reads-- > 0) {
      const published = await publishSubmission(pass, job)
      if (published)
        file = { ...published, limits: new Set([...(file?.limits ?? []), limits].slice(-8)) }
    }
    if (!file) continue
    if (!listing.files.has(job.request)) left.bytes -= file.bytes
    listing.files.set(job.request, file)
    const size = (counts: Pass['moved']): number => counts.get(job.arrayId)?.length ?? 0
    const staying = (pass.pending.get(job.arrayId) ?? [])
      .filter((one) => !leaving.has(one) || firstTaskOf(one) === file.first)
      .map(firstTaskOf)
    const [moved, active] = [size(pass.moved), size(pass.active)]
    const window = windowOf(job, { ...file, moved, active, staying })
    const used = taken.get(job.arrayId) ?? 0
    // A job that can never fit is listed, so that its owner gets the reason.
    const whole =
      sharingOf(service, job) === 'exclusive' &&
      job.nodes <= wholeNodesMax(service.settings.nodes.length)
        ? job.nodes
        : 0
    const fitting = whole > 0 ? Math.floor(pass.wholeNodes / whole) : Infinity
    const count = Math.min(window - used, left.room, fitting, job.tasks.split(',').length)
    if (count <= 0) continue
    pass.wholeNodes -= count * whole
    taken.set(job.arrayId, used + count)
    left.room -= count
    if (job.tasks.includes(',')) await split(service, job, count)
    else listing.jobs.set({ ...job, nodes: file.nodes }, file.key)
  }
  return listing
}

/** Any update gives a task the job ID that it will run with. */
async function split(service: Service, { id }: QueuedJob, count: number): Promise<void> {
  const { settings } = service
  const job = await readJob(settings, id)
  if (!job?.tasks.includes(',')) return
  const all = job.tasks.split(',')
  // An update of all tasks would not split them.
  const tasks = all.slice(0, Math.min(count, all.length - 1)).join()
  await service.attempt('split an array', () =>
    updateJob(settings, { ...job, tasks }, `Comment=${job.comment}`),
  )
  service.touched.set(job.id, clock.monotonicMs())
}

async function publishSubmission({ service, read }: Pass, job: QueuedJob) {
  const submission = await read(job).catch(ignoring('unknown_job'))
  if (!submission) return undefined
  const text = JSON.stringify(submission)
  const key = sha256Hex(text).slice(0, 32)
  publish(service, job.uid, key, text)
  // The variables of the array follow the user's, who may have submitted it from another array.
  const first = submission.saved?.variables.findLast((one) =>
    one.startsWith('SLURM_ARRAY_TASK_MIN='),
  )
  return {
    key,
    bytes: text.length,
    throttle: submission.throttle,
    first: first === undefined ? undefined : Number(first.split('=')[1]),
    nodes: Number(submission.fields.NumNodes),
  }
}

function publishIndex(service: Service, uid: number, listing: Listing): void {
  const entries = [...listing.jobs].map(([{ id, tasks, starts }, key]): ListedJob => {
    return { id, task: tasks, key, expectedEpochMs: Math.ceil(starts / 60) * 60_000 }
  })
  const index = JSON.stringify(entries)
  if (index !== listing.index) publish(service, uid, indexName, index)
  listing.index = index
  const directory = join(service.paths.run, 'listed', String(uid))
  const kept = new Set([indexName, ...[...listing.files.values()].map(({ key }) => key)])
  for (const name of readdirSync(directory)) if (!kept.has(name)) rmSync(join(directory, name))
}

/** The directory belongs to root, so the user cannot redirect the write. */
function publish({ paths }: Service, uid: number, name: string, text: string): void {
  const directory = join(paths.run, 'listed', String(uid))
  const part = join(directory, 'part')
  mkdirSync(directory, { recursive: true, mode: 0o711 })
  rmSync(part, { force: true })
  writeFileSync(part, text, { mode: 0o600 })
  chownSync(part, uid, -1)
  renameSync(part, join(directory, name))
}
