// Finds the records that 0.4.0 would misread or ignore. It changes nothing.

import { timeText } from '../../protocol/base/iso-time.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { isSerialArray } from '../../protocol/machine/model/serial-arrays.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { keepingPlatform, platformOf } from '../../protocol/rules/jobs/platform/platform-term.ts'
import { readSharedTree } from '../staging/shared/tree-record.ts'
import type { Store } from '../store/level.ts'
import type { Found } from './findings.ts'
import { all, find, resident } from './records.ts'
import { keptDirectories, usesCachedFiles, wasCleaned } from './task-files.ts'

interface Site {
  readonly store: Store
  /** `staging.jobs` */
  readonly jobsDirectory: string
  /** Apptainer takes the place of bubblewrap. */
  readonly usesApptainer: boolean
  readonly nowEpochMs: number
}

export async function* inspectRecords(site: Site): AsyncIterable<Found> {
  for await (const [, job] of all(site.store, 'jobs')) {
    if (job.state.kind !== 'ended') yield* inspectJob(site, job)
    yield* inspectCopyBack(site, job)
    if (job.discardedTasks && !job.isPurged) yield ['discarded_runs', `${job.id} of ${job.user}`]
  }
  yield* inspectHome(site)
  yield* inspectHost(site)
  yield* inspectSite(site)
}

async function* inspectJob({ store }: Site, job: Job): AsyncIterable<Found> {
  const { id, number, user } = job
  const signed = (await find(store, 'jobNotes', id))!.document
  const document = { ...signed, ...(await find(store, 'jobOrders', id))?.changed }
  const features = platformFeatures({ ...document, requirements: signed.requirements })
  if (job.proxy) features.push(`forwarded for Slurm job ${job.proxy.id}`)
  else if (job.native) features.push(`job ${job.native.id} of the scheduler`)
  if (document.as_owner) features.push('runs in place')
  if (job.total > 1 && isSerialArray(signed)) features.push('its tasks pass on their files')
  for (const parent of signed.inherits === 1 ? (document.after ?? []) : []) {
    // 0.4.0 would take the files that are missing from these results for deleted ones.
    if (await mayRunInPlace(store, parent.job)) features.push(`${parent.job} ran in place`)
  }
  if (features.length > 0) yield ['jobs', `${id} of ${user} (${features.join(', ')})`]
  if (number !== undefined) yield ['numbers', `${number} of ${user} is ${id}`]
  if (job.races?.some(({ stage }) => stage.kind !== 'queued')) yield ['copies', id]
  if (job.failsAt?.length) yield ['failures', id]
  const platform = platformOf(keepingPlatform(document.requirements, signed.requirements))
  if (platform?.cvmfs && job.waiting.length + job.parked.length > 0) yield ['platform', id]
}

/** Released versions ignore these keys of the platform term. The home's own nodes satisfy most of them. */
function platformFeatures({
  requirements,
  place,
}: Pick<JobDocument, 'requirements' | 'place'>): string[] {
  if (/ software=/.test(requirements)) return ["uses its home's software"]
  if (/ (layers|dataset)=/.test(requirements)) return ['has read-only data without an archive']
  const isTranslated =
    place !== 'home' && / (stack|home_cpu|additions|home_gpu|own_gpu|nodes)=/.test(requirements)
  return isTranslated ? ["needs nodes like its home's"] : []
}

async function* inspectCopyBack({ store }: Site, job: Job): AsyncIterable<Found> {
  const { id, user, copyBack, native, isPurged, state } = job
  // The owner of a native job first reports when results have returned.
  const isPending = copyBack ? copyBack.complete === 0 : Boolean(native?.away.length)
  if (!isPending || isPurged) return
  if (!(await mayRunInPlace(store, id))) yield ['copy_back', `${id} of ${user}`]
  else if (state.kind === 'ended') yield ['in_place', `${id} of ${user}`]
}

async function mayRunInPlace(store: Store, id: string): Promise<boolean> {
  const control = await find(store, 'jobOrders', id)
  const { native, proxy } = (await find(store, 'jobs', id)) ?? {}
  return (control?.changed.as_owner ?? native ?? proxy?.returnedBecause) !== undefined
}

async function* inspectHome({ store }: Site): AsyncIterable<Found> {
  for await (const [, { job, host, state, copy, ceded }] of resident(store, 'homeTranches')) {
    if (state.kind !== 'settled' && (copy ?? ceded)) yield ['copies', `${job} at ${host}`]
  }
  for await (const [, task] of resident(store, 'homeTasks')) {
    if (task.state !== 'running' && task.state !== 'returning') continue
    if (task.undecided) yield ['in_progress', `review of failed tasks of ${task.job}`]
    if (task.miss ?? task.uncheckedUntilEpochMs)
      yield ['in_progress', `check for missed files of ${task.job}`]
  }
}

async function* inspectHost({ store, jobsDirectory, usesApptainer }: Site): AsyncIterable<Found> {
  for await (const [id, tranche] of resident(store, 'hostTranches')) {
    const { contract, home, phase, gate } = tranche
    const known = await find(store, 'hostJobs', contract)
    if (phase !== 'settled' && (await usesCachedFiles(store, jobsDirectory, tranche)))
      yield ['guest_jobs', `${known?.job ?? id} of ${home} (files in the cache)`]
    if (!known || phase === 'claimed' || phase === 'settled') continue
    const name = `${known.job} of ${home}`
    const { allocated } = (await find(store, 'hostContracts', contract)) ?? {}
    const hasView = known.document.seen_at !== undefined && !tranche.asOwner
    const features = platformFeatures(known.document)
    // Their directories lack the inputs, whose absence 0.4.0 would return as deletions.
    if (await readSharedTree(jobsDirectory, id)) features.push('inputs in the cache')
    if (await wasCleaned(jobsDirectory, tranche)) features.push('inputs removed by a cleaner')
    if ((allocated?.tasks ?? 1) > 1) features.push('tasks share a node')
    if (hasView && usesApptainer) features.push('scheduler.apptainer')
    if (features.length > 0) yield ['guest_jobs', `${name} (${features.join(', ')})`]
    if (gate) yield ['copies', name]
    if (hasView) yield ['outside_writes', name]
    if (allocated && allocated.rateFactor === undefined) yield ['charges', name]
  }
  for (const path of await keptDirectories(jobsDirectory)) yield ['kept_results', path]
}

async function* inspectSite({ store, nowEpochMs }: Site): AsyncIterable<Found> {
  for await (const [, { payer, name, allowance, renewal }] of resident(store, 'allowances')) {
    if (allowance.grants ?? renewal?.grants) yield ['allocations', `${payer} ${name}`]
  }
  for await (const [site, { isUsed }] of resident(store, 'grantors')) {
    if (isUsed) yield ['authorities', site]
  }
  const council = await find(store, 'council', 'federation')
  if (council) yield ['governance', `policy ${council.motion.version}`]
  for await (const [id] of resident(store, 'ballots'))
    yield ['governance', `motion ${id.slice(0, 12)}`]
  for await (const [site, { state }] of resident(store, 'arrivals')) {
    const departed = await find(store, 'departed', site)
    if (state !== 'new' && departed?.kind !== 'retired') yield ['governance', site]
  }
  for (const { host, amount } of (await find(store, 'creditOutcomes', 'own')) ?? []) {
    if (amount > 0n) yield ['credit_notes', host]
  }
  const retainedEpochMs = (await find(store, 'timers', 'retain/own')) ?? 0
  if (retainedEpochMs > nowEpochMs) yield ['retention', timeText(retainedEpochMs)]
}
