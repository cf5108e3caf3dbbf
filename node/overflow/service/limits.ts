// [ADMIT-5] Sets the time limits of proxies, and keeps them from being used at home. Slurm marks a
// limit that root has set, and then no longer compares it with the partition's or the QOS's.
//
// Invariant: such a job is recorded until Slurm forgets it, because a finished job can be requeued.

import { codeOf } from '../../system/failure.ts'
import type { OverflowSettings } from '../settings.ts'
import { fieldsOf } from '../setup/slurm-conf.ts'
import { isOverflowPartition, minutesOf } from '../slurm-job.ts'
import {
  command,
  nameOf,
  readJob,
  scontrol,
  setPartitions,
  updateJob,
  type QueuedJob,
} from './slurm.ts'
import { nowSeconds, type Cluster, type Service } from './state.ts'

/** Limits are for one job, and are Infinity if there is none. */
export interface HomePartition {
  readonly name: string
  readonly isDefault: boolean
  /** Jobs that agree to it share CPUs. */
  readonly allowsSharing: boolean
  readonly minutesMax: number
  /** The limit of a job that requests none. */
  readonly minutesUsual: number
}

const lookupSeconds = 300
const lookupsPerPassMax = 8

export async function setLimit(service: Service, job: QueuedJob, minutes: number): Promise<void> {
  const { settings, records } = service
  const { id } = job
  const original = records.proxies.get(id)?.limitMinutes || job.limitMinutes || minutes
  records.limits.set(id, { id, minutes: records.limits.get(id)?.minutes ?? original, at: 0 })
  records.save()
  await updateJob(settings, job, `TimeLimit=${minutes}`)
}

/** Gives the job its original limit, and only the partitions that allow it. */
export async function restoreLimit(service: Service, job: QueuedJob): Promise<void> {
  const { settings, records, log } = service
  const known = records.limits.get(job.id)
  if (!known || !isDue(service, job)) return
  const isPending = job.state === 'PENDING'
  const names = isPending ? job.partitions : job.partitions.slice(0, 1)
  const homes = (await readHomePartitions(settings, job)).filter(({ name }) => names.includes(name))
  const allowed = isPending ? Infinity : (homes[0]?.minutesMax ?? Infinity)
  const minutes = Math.min(job.limitMinutes || Infinity, known.minutes, allowed)
  if (minutes !== job.limitMinutes) await updateJob(settings, job, `TimeLimit=${minutes}`)
  const short = homes.filter(({ minutesMax }) => minutesMax < minutes).map(({ name }) => name)
  const rest = names.filter((name) => !short.includes(name))
  if (short.length > 0) {
    if (rest.length > 0) await setPartitions(settings, job, rest)
    // `uhold` would let the owner release an administrator's hold.
    else if (job.priority !== 0) await scontrol(settings, 'uhold', nameOf(job))
    const action = rest.length > 0 ? 'removed' : 'held in'
    log(`job ${nameOf(job)}: ${action} ${short.join()}, which does not allow ${minutes} minutes`)
  }
  records.limits.set(job.id, { ...known, checked: stateOf(job) })
}

function isDue({ settings, records }: Service, job: QueuedJob): boolean {
  if (job.state === 'COMPLETING' || records.limits.get(job.id)?.checked === stateOf(job))
    return false
  if (job.state !== 'PENDING') return !isOverflowPartition(job.partitions[0]!, settings.partition)
  // A job that reattaches keeps its extension.
  const known = records.proxies.get(job.id)
  return !known || known.returned !== undefined
}

function stateOf({ state, restarts, partitions, priority, limitMinutes }: QueuedJob): string {
  return [state, restarts, priority === 0, limitMinutes, ...partitions].join()
}

/** Makes one pass. It checks the recorded jobs that are no longer proxies. */
export async function restoreLimits(service: Service): Promise<void> {
  const { settings, records, queue } = service
  const absent = new Map(records.limits)
  for (const listed of absent.size > 0 ? queue.jobs : []) {
    if (!absent.delete(listed.id) || !isDue(service, listed)) continue
    await service.attempt('restore a time limit', async () => {
      // The list may be minutes old.
      const job = await readJob(settings, listed.id)
      if (job) await restoreLimit(service, job)
    })
  }
  const due = [...absent.values()].filter(({ at }) => Math.abs(nowSeconds() - at) > lookupSeconds)
  for (const { id } of due.slice(0, lookupsPerPassMax)) {
    try {
      await scontrol(settings, 'show', 'job', String(id))
      records.limits.set(id, { ...records.limits.get(id)!, at: nowSeconds() })
    } catch (error) {
      if (codeOf(error) !== 'unknown_job') throw error
      records.limits.delete(id)
      records.save()
    }
  }
}

/** By QOS. They are read again with the cluster's other settings. */
const homesByCluster = new WeakMap<Cluster, Map<string, readonly HomePartition[]>>()

/** [NATIVE-17] Returns whether a job that requests no time could show this limit. */
export async function hasUsualLimit(
  { settings, cluster }: Service,
  job: QueuedJob,
  minutes: number | undefined,
): Promise<boolean> {
  const known = homesByCluster.getOrInsert(cluster, new Map())
  const all = known.get(job.qos) ?? (await readHomePartitions(settings, job))
  known.set(job.qos, all)
  const own = all.filter(({ name }) => job.partitions.includes(name))
  return (own.length > 0 ? own : all).some(({ minutesUsual }) => minutes === minutesUsual)
}

export async function readHomePartitions(
  settings: OverflowSettings,
  job: QueuedJob,
): Promise<HomePartition[]> {
  const { qos } = job
  // Only a cluster with accounting has a QOS.
  const argv = ['sacctmgr', '-nP', 'show', 'qos', 'format=Name,MaxWall,Flags']
  const rows = qos === '' ? [] : (await command(settings, argv)).split('\n')
  const qosNamed = (wanted = '') => {
    const [, wall = '', flags = ''] =
      rows.find((row) => row.startsWith(`${wanted}|`))?.split('|') ?? []
    return { minutes: minutesOf(wall), flags: flags.split(',') }
  }
  const lines = (await scontrol(settings, 'show', 'partitions')).split('\n')
  return lines.map(fieldsOf).flatMap((fields) => {
    const [name, own] = [fields.get('partitionname'), qosNamed(qos)]
    if (name === undefined || isOverflowPartition(name, settings.partition)) return []
    const time = (key: string): number => minutesOf(fields.get(key) ?? '') ?? Infinity
    const shared = qosNamed(fields.get('qos'))
    const [first, second] = own.flags.includes('OverPartQOS') ? [own, shared] : [shared, own]
    const wall = first.minutes ?? second.minutes ?? Infinity
    const usual = Math.min(wall, time('maxtime'))
    return {
      name,
      isDefault: fields.get('default') === 'YES',
      allowsSharing: /^YES:(?!1$)/.test(fields.get('oversubscribe') ?? ''),
      minutesMax: own.flags.includes('PartitionTimeLimit') ? wall : usual,
      minutesUsual: Math.min(usual, time('defaulttime')),
    }
  })
}
