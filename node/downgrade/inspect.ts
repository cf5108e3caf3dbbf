// Finds the records that 0.5.0 would misread or ignore. It changes nothing.

import { formatBytes } from '../../protocol/base/units.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { checkOf } from '../../protocol/rules/jobs/data/lookups.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Store } from '../store/level.ts'
import type { Found } from './findings.ts'
import { all, find, resident } from './records.ts'
import { coversJobs, usesCachedFiles } from './task-files.ts'

interface Site {
  readonly store: Store
  /** `staging.jobs` */
  readonly jobsDirectory: string
  /** `staging.spool_max` is "auto". */
  readonly losesSpoolLimit: boolean
}

/** Half of the default of 0.5.0, which leaves space for the results of one task. */
const retainedBytesMax = 10 * 2 ** 30

export async function* inspectRecords(site: Site): AsyncIterable<Found> {
  for await (const [, job] of all(site.store, 'jobs')) {
    if (job.state.kind !== 'ended') yield* inspectJob(site, job)
    if (!job.isPurged) yield* inspectResults(site, job)
  }
  yield* inspectTasks(site)
  yield* inspectHost(site)
  const { retainedBytes = 0 } = (await find(site.store, 'spoolTotals', 'totals')) ?? {}
  if (site.losesSpoolLimit && retainedBytes > retainedBytesMax)
    yield ['spool', formatBytes(retainedBytes)]
}

async function* inspectJob({ store }: Site, job: Job): AsyncIterable<Found> {
  const { id, native, proxy } = job
  const signed = (await find(store, 'jobNotes', id))!.document
  const document = { ...signed, ...(await find(store, 'jobOrders', id))?.changed }
  // The conversion keeps a native job at its home.
  const features =
    native?.away.length === 0
      ? []
      : platformFeatures({ ...document, requirements: signed.requirements })
  if (proxy) features.push(`forwarded for Slurm job ${proxy.id}`)
  else if (native?.ready.length && native.staysBecause === undefined) yield ['stays', nameOf(job)]
  if (features.length > 0) yield ['jobs', `${nameOf(job)} (${features.join(', ')})`]
  if (native && job.races?.some(({ stage }) => stage.kind !== 'queued'))
    yield ['in_progress', `move of ${nameOf(job)} to another site`]
}

/** COMPAT Released versions ignore these keys of the platform term. The home's own nodes satisfy most of them. */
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

async function* inspectResults({ store }: Site, job: Job): AsyncIterable<Found> {
  const { id, copyBack, native, proxy } = job
  if (job.discardedTasks) yield ['discarded_runs', nameOf(job)]
  // The owner of a native job first reports when results have returned.
  const isPending = copyBack?.complete !== 1 && (native ? native.away.length > 0 : !!copyBack)
  // A forwarded job has its results before its proxy ends, or discards them.
  if (!isPending || proxy) return
  if (mayBeDeferred(job)) yield ['placeholders', nameOf(job)]
  const note = await find(store, 'jobNotes', id)
  if (note && checkOf(note.document)?.full) yield ['copy_back', nameOf(job)]
}

async function* inspectTasks({ store }: Site): AsyncIterable<Found> {
  for await (const [, task] of resident(store, 'homeTasks')) {
    const isUnchecked = task.state === 'returning' && task.uncheckedUntilEpochMs !== undefined
    if (!isUnchecked && !(task.isNative && task.state === 'queued')) continue
    const job = (await find(store, 'jobs', task.job))!
    if (isUnchecked) yield ['unchecked', nameOf(job)]
    else if (mayBeDeferred(job)) yield ['placeholders', nameOf(job)]
  }
}

/** [NATIVE-16] Only the owner's agent knows whether it has given a job that it sent a distant start time. */
function mayBeDeferred({ native }: Job): boolean {
  return native?.idAtHosts !== undefined && !!traitsOf(native.scheduler).defersJobs
}

async function* inspectHost({ store, jobsDirectory }: Site): AsyncIterable<Found> {
  // An earlier version would put this field into the meter of its claim.
  const spoiled = new Set<string>()
  for await (const [, task] of resident(store, 'hostTasks'))
    if (task.spoiled) spoiled.add(task.tranche)
  for await (const [id, tranche] of resident(store, 'hostTranches')) {
    const { contract, home, phase } = tranche
    if (phase === 'settled') continue
    const known = await find(store, 'hostJobs', contract)
    const name = `${known?.job ?? id} of ${home}`
    if (await usesCachedFiles(store, jobsDirectory, tranche))
      yield ['guest_jobs', `${name} (files in the cache)`]
    // 0.5.0 would combine its own command and variables with the scripts of this version.
    if (phase === 'staging' || phase === 'submitting') yield ['in_progress', `staging of ${name}`]
    if (!known || phase === 'claimed' || tranche.asOwner?.in_place) continue
    const features = platformFeatures(known.document)
    if (spoiled.has(id)) features.push('a run that does not count')
    if (await coversJobs(jobsDirectory, tranche, known.document))
      features.push('one of its directories contains staging.jobs')
    if (features.length > 0) yield ['guest_jobs', `${name} (${features.join(', ')})`]
    if (losesRecord(tranche, known.document)) yield ['file_checks', name]
  }
}

/** [MISS-1] 0.5.0 returns the file of the first node and the last run, without converting it. */
function losesRecord({ phase, restarts = 0 }: HostTranche, job: JobDocument): boolean {
  const check = job.seen_at === undefined ? undefined : checkOf(job)
  if (!check) return false
  // 0.5.0 will stage it with its own recorder.
  if (phase === 'waiting') return check.full === true
  const nodes = job.chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1
  return !check.full || nodes > 1 || restarts > 0
}

function nameOf({ id, user }: Job): string {
  return `${id} of ${user}`
}
