// [ADMIT-3] [ADMIT-13] Moves a job to the proxy partition, and back to its own.
//
// Invariants: a move or a return is stored before it is made, so that it is completed after a crash of
// the service or of the controller. Partitions and limits come from Slurm's records, because Slurm
// does not check what root sets.

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isUnanswered } from '../../scheduler/native/observe.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { Failure, ignoring } from '../../system/failure.ts'
import { proxyPartitionOf, slurmEnvironment } from '../settings.ts'
import { commentWith, isOverflowPartition, stayPrefix, yearMinutes } from '../slurm-job.ts'
import { fieldsSuffix } from '../spool.ts'
import { barAfterReturn } from './candidates.ts'
import { readHomePartitions, restoreLimit, setLimit } from './limits.ts'
import { hasForfeited, placeOf } from './place.ts'
import { recordReturn } from './returns.ts'
import { restoreSharing } from './sharing.ts'
import {
  cancelJob,
  nameOf,
  readJob,
  scontrol,
  setPartitions,
  updateJob,
  type QueuedJob,
} from './slurm.ts'
import { asUser } from './start-agent.ts'
import { nowSeconds, type ProxyRecord, type Service } from './state.ts'

const timeoutMs = 60_000
/** A job that can run at home is not requeued for overflow more often. */
const returnsMax = 3
const [pauseSecondsMin, pauseSecondsMax] = [15, 1_800]
/** After this time, Slurm's delay for a requeued job has ended by itself. */
const finishSecondsMax = 600
const retryNote = 'it will be tried again'

export function refused(message: string): Failure {
  return new Failure('refused', message)
}

/** Returns whether the job has been moved, and has neither ended nor got its partitions back. */
export function isAway(known: ProxyRecord | undefined): known is ProxyRecord {
  return known !== undefined && !known.ended && !known.returned
}

export function recordOf({ records }: Service, job: QueuedJob): ProxyRecord {
  const { id, arrayId, uid, cores, restarts, limitMinutes, partitions } = job
  const place = records.returns.get(id)?.place ?? placeOf(job, nowSeconds())
  return {
    id,
    arrayId,
    uid,
    cores,
    restarts,
    limitMinutes,
    place,
    homes: partitions,
    moved: nowSeconds(),
  }
}

export function storeRecord(service: Service, record: ProxyRecord): void {
  service.records.proxies.set(record.id, record)
  service.records.save()
  writeGrants(service)
}

/** An agent sends only a job that has a grant. */
export function writeGrants(service: Service): void {
  const directory = join(service.paths.run, 'recorded')
  const present = new Set(readdirSync(directory))
  for (const known of service.records.proxies.values()) {
    if (known.returning || known.returned) continue
    const fieldsName = known.id + fieldsSuffix
    if (known.nodes && !present.delete(fieldsName)) {
      const Exclusive = known.sharing === 'exclusive' ? 'NODE' : 'NO'
      const fields = { Exclusive, NumNodes: String(known.nodes) }
      writeFileSync(join(directory, fieldsName), JSON.stringify(fields))
    }
    if (present.delete(String(known.id))) continue
    const [homeQueue] = computePartitions(service, known.homes ?? []).sort()
    writeFileSync(join(directory, String(known.id)), homeQueue ? `home ${homeQueue}\n` : '')
  }
  for (const name of present) rmSync(join(directory, name))
}

export function isInProxyPartition({ settings }: Service, job: QueuedJob): boolean {
  return job.partitions.join() === proxyPartitionOf(settings)
}

export function moveToProxies(
  { settings }: Service,
  job: QueuedJob,
  ...changes: readonly string[]
): Promise<void> {
  return setPartitions(settings, job, [proxyPartitionOf(settings)], ...changes)
}

export function computePartitions({ settings }: Service, names: readonly string[]): string[] {
  return [...new Set(names)].filter((name) => !isOverflowPartition(name, settings.partition))
}

/** Slurm shows partitions by their tiers, but takes some defaults from the first that it is given. */
function inSubmittedOrder(service: Service, names: readonly string[]): string[] {
  const own = computePartitions(service, names)
  return own.length < names.length ? [...own, service.settings.partition] : own
}

/** Undoes the move of a job whose proxy has not started. It keeps its age. */
export async function moveBack(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
  why = job.reason,
): Promise<void> {
  const { settings } = service
  const partitions = inSubmittedOrder(service, known.homes ?? [settings.partition])
  if (isInProxyPartition(service, job)) await setPartitions(settings, job, partitions)
  pause(service, job, 0)
  const record = { ...known, returned: nowSeconds(), isUnfinished: 1 }
  storeRecord(service, record)
  service.log(`job ${nameOf(job)}: moved back, because its proxy has not started (${why})`)
  const after = await readJob(settings, job.id)
  if (after?.state !== 'PENDING') return
  await finishMoveBack(service, after, record)
  await showWait(service, after, `Slurm did not start its proxy (${why}); ${retryNote}`)
}

/** Each step can be repeated. */
export async function finishMoveBack(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
): Promise<void> {
  await restoreSharing(service, job, known)
  // Under MaxJobsAccrue, a change of partitions resets the age.
  if (job.accrued > known.place.accrued) recordReturn(service, job, known.place, nowSeconds())
  storeRecord(service, { ...known, isUnfinished: 0 })
}

function pause({ records }: Service, { id }: QueuedJob, notBefore: number, requeues = 0): void {
  const { count = 0, returns = 0 } = records.pauses.get(id) ?? {}
  const until = nowSeconds() + Math.min(pauseSecondsMax, pauseSecondsMin * 2 ** count)
  records.pauses.set(id, {
    id,
    count: count + 1,
    returns: returns + requeues,
    until: Math.max(until, notBefore),
  })
}

/** The text stays true if the job then starts at home. */
export function waitText(partition: string, { partitions }: QueuedJob, why: string): string {
  const isConfined = partitions.every((name) => isOverflowPartition(name, partition))
  return why && `${isConfined ? 'waiting' : 'not forwarded'}: ${why}`
}

export function showWait(service: Service, job: QueuedJob, why: string): Promise<void> {
  return showComment(service, job, waitText(service.settings.partition, job, why))
}

/** Slurm replaces the entire comment, so the owner's part is read again first. */
async function showComment({ settings }: Service, job: QueuedJob, phase: string): Promise<void> {
  if (commentWith(job.comment, phase) === job.comment) return
  const current = await readJob(settings, job.id)
  // A mark that the caller has not seen keeps the job at home.
  if (!current || (current.mark === 'returned' && job.mark !== 'returned')) return
  await updateJob(settings, current, `Comment=${commentWith(current.comment, phase)}`)
}

/** [ADMIT-15] Slurm's own hold after a failed launch says nothing about the run [ADMIT-12]. */
export function isHeld(job: QueuedJob, known: ProxyRecord): boolean {
  const isRequeued = job.state === 'PENDING' && job.restarts > known.restarts
  return isRequeued && job.priority === 0 && !job.hasLaunchFailed
}

/** The agent ends the run of a job that has lost its grant. */
export function returnHeld(service: Service, job: QueuedJob, known: ProxyRecord): Promise<void> {
  const why = known.ended ? '' : 'it was held, which has ended its run at another site'
  return beginReturn(service, job, known, { why, isTemporary: true })
}

/** Keeps a pending job from other sites. @throws Failure `stranded` after cancelling one that can run nowhere */
export async function keepAtHome(service: Service, job: QueuedJob, why: string): Promise<void> {
  if (computePartitions(service, job.partitions).length === 0) {
    await setPartitions(service.settings, job, [await defaultPartitionFor(service, job, why)])
  }
  // The service and users' scripts recognize a job that must run at home by this mark.
  await showComment(service, job, stayPrefix + why)
}

/** @throws Failure `stranded` after cancelling a job that can run nowhere */
export async function beginReturn(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
  { why, isTemporary }: { readonly why: string; readonly isTemporary: boolean },
): Promise<void> {
  const hasComputePartition = !known.homes || computePartitions(service, known.homes).length > 0
  const mayRetry =
    isTemporary &&
    !(hasComputePartition && (service.records.pauses.get(job.id)?.returns ?? 0) + 1 >= returnsMax)
  if (!hasComputePartition && !mayRetry) await defaultPartitionFor(service, job, why)
  const record = { ...known, returning: known.returning ?? { why, mayRetry: Number(mayRetry) } }
  storeRecord(service, record)
  await continueReturn(service, job, record)
}

/** A job keeps its partition until it is pending, or the accounting would record the run in another. */
export async function continueReturn(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
): Promise<void> {
  if (job.state === 'PENDING') await sendHome(service, job, known)
  else if (job.state !== 'COMPLETING') await requeue(service, job)
}

export async function requeue({ settings }: Service, job: QueuedJob): Promise<void> {
  if (!job.mayRequeue) await updateJob(settings, job, 'Requeue=1')
  try {
    await scontrol(settings, 'requeue', nameOf(job))
  } finally {
    if (!job.mayRequeue) await updateJob(settings, job, 'Requeue=0')
  }
}

async function sendHome(service: Service, job: QueuedJob, known: ProxyRecord): Promise<void> {
  const { settings, records } = service
  const { why, mayRetry } = known.returning!
  // Its owner may have chosen other partitions since the requeue.
  const listed =
    computePartitions(service, job.partitions).length > 0
      ? job.partitions
      : (known.homes ?? job.partitions)
  const own = computePartitions(service, listed)
  const partitions = mayRetry
    ? inSubmittedOrder(service, listed)
    : own.length > 0
      ? own
      : [await defaultPartitionFor(service, job, why)]
  if (mayRetry) await showWait(service, { ...job, partitions }, why)
  else await showComment(service, job, `returned: ${why}`)
  await setPartitions(settings, job, partitions)
  const moved = await readJob(settings, job.id)
  // After a failure up to here, the next pass repeats the return.
  if (moved) await restoreSharing(service, moved, known)
  // Slurm delays a requeued job, which is necessary only on the node that it has left.
  if (mayRetry) pause(service, job, job.eligible, 1)
  else records.barred.set(job.arrayId, barAfterReturn(job, records.barred, nowSeconds()))
  if (keepsPlace(job, known)) recordReturn(service, job, known.place, job.submitted)
  const record = { ...known, returned: nowSeconds(), isUnfinished: 1 }
  storeRecord(service, record)
  if (moved) await finishReturn(service, moved, record)
}

/** The owner of a job that has ended, or is held, expects no earlier place. */
function keepsPlace(job: QueuedJob, known: ProxyRecord): boolean {
  return !known.ended && !isHeld(job, known)
}

export function isUnfinished({ isUnfinished: flag, returned = 0 }: ProxyRecord): boolean {
  return !!flag && returned + finishSecondsMax > nowSeconds()
}

/** Gives a job that has its partitions back its time limit and its turn. Each step can be repeated. */
export async function finishReturn(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
): Promise<void> {
  const { settings } = service
  await restoreLimit(service, job)
  const homes = (await readHomePartitions(settings, job)).filter(({ name }) =>
    job.partitions.includes(name),
  )
  // Slurm usually resets the limit that the job has taken from the proxy partition.
  const usual = Math.min(...homes.map(({ minutesUsual }) => minutesUsual))
  const isUnlimited =
    job.limitMinutes === yearMinutes || (job.limitMinutes === 0 && !known.returning?.mayRetry)
  if (isUnlimited && usual < Infinity) await setLimit(service, job, usual)
  if (homes.length > 0 && keepsPlace(job, known) && !hasForfeited(job, job.submitted))
    await updateJob(settings, job, 'StartTime=now').catch(ignoring('not_pending'))
  storeRecord(service, { ...known, isUnfinished: 0 })
}

/** A job that can run nowhere must not stay in the queue. */
async function defaultPartitionFor(service: Service, job: QueuedJob, why: string): Promise<string> {
  const { settings } = service
  const { name } =
    (await readHomePartitions(settings, job)).find(({ isDefault }) => isDefault) ?? {}
  const refusal =
    name === undefined
      ? 'the cluster has no default partition'
      : await refusalOf(service, job, name)
  if (refusal === undefined) return name!
  await showComment(service, job, `not run: ${why}; it cannot return to this cluster: ${refusal}`)
  await cancelJob(settings, job)
  throw new Failure('stranded', refusal)
}

/** The owner has not submitted the job to this partition, so the site's filter has not judged it. */
async function refusalOf(
  { settings, records }: Service,
  job: QueuedJob,
  partition: string,
): Promise<string | undefined> {
  const { account, qos, cores, nodes, memoryMib, gpus } = job
  const minutes = (records.proxies.get(job.id) ?? job).limitMinutes % yearMinutes || undefined
  const options = [
    `--partition=${partition}`,
    `--ntasks=${cores}`,
    ...(nodes > 1 ? [`--nodes=${nodes}`] : []),
    ...(account === '' ? [] : [`--account=${account}`]),
    ...(qos === '' ? [] : [`--qos=${qos}`]),
    ...(minutes === undefined ? [] : [`--time=${minutes}`]),
    // The proxy partition gives 1 MiB per core to a job that requests none.
    ...(memoryMib > cores ? [`--mem=${Math.ceil(memoryMib / nodes)}`] : []),
    ...(gpus > 0 ? [`--gpus=${gpus}`] : []),
  ]
  const { prefix, env } = await asUser(job.uid)
  const submit = (...mode: string[]) =>
    run(
      [...prefix, 'sbatch', ...mode, ...options, '--output=/dev/null', '--wrap=true'],
      // The user's own defaults must not add options that the job lacks.
      { timeoutMs, env: { ...slurmEnvironment(settings), ...env, HOME: '/' }, cwd: '/' },
    )
  if ((await submit('--test-only')).code === 0) return undefined
  // The test also fails while the partition's nodes are down.
  const { code, stdout, stderr } = await submit('--hold', '--parsable', '--job-name=gridnode-test')
  const id = /^\d+/.exec(stdout)?.[0]
  if (code !== 0 && isUnanswered(stderr)) throw new Failure('slurm', `sbatch: ${stderr.trim()}`)
  if (code !== 0 || !id) return stderr.trim().replaceAll(/^sbatch: (error: )?/gm, '')
  await run([...prefix, 'scancel', id], { timeoutMs, env: slurmEnvironment(settings), cwd: '/' })
  return undefined
}
