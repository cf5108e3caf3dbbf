// [PROXY-9] Undoes the setup. It removes nothing while a job still needs
// the partitions, and can be repeated after any failure.

import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { Failure, messageOf } from '../../system/failure.ts'
import {
  nameOf,
  readJobs,
  setLimitAsOwner,
  setPartitions,
  updateJob,
  type QueuedJob,
} from '../service/slurm.ts'
import { overflowPaths, readSettings, type OverflowSettings } from '../settings.ts'
import { isOverflowPartition, yearMinutes } from '../slurm-job.ts'
import type { Fields } from './slurm-conf.ts'
import { livePartitions, outputOf } from './slurm-programs.ts'
import { stopOrphans } from './supervise.ts'
import { removeUnit, unfinished } from './unit.ts'

interface Removal {
  /** Waits for the service's lock, and returns the function that releases it. */
  lockService(): Promise<(() => void) | undefined>
  note(text: string): Promise<void>
}

const listedJobsMax = 10
/** The name of the settings while the service stops, and after an interruption at that point. */
const parked = `${overflowPaths.settings}.removing`

/** Must run as root. Returns the partition, or undefined if overflow is not set up. */
export async function removeOverflow(removal: Removal): Promise<string | undefined> {
  if (existsSync(parked) && !readSettings()) renameSync(parked, overflowPaths.settings)
  const settings = readSettings()
  if (!settings) return undefined
  const { partition } = settings
  const partitions = await livePartitions(settings)
  const own = partitions
    .map((one) => one.get('partitionname')!)
    .filter((name) => isOverflowPartition(name, partition))
  const others = partitions.filter((one) => !own.includes(one.get('partitionname')!))
  if (own.includes(partition)) {
    await outputOf(settings, 'scontrol', 'update', `PartitionName=${partition}`, 'State=INACTIVE')
  }
  await emptyPartitions(removal, settings, others)
  await removeUnit(settings).catch((error: unknown) => {
    throw unfinished(
      error,
      `Partition ${partition} accepts no jobs. Fix the error, or stop the service and delete its unit file.`,
      'Then repeat this command, and keep the lines in slurm.conf until it succeeds.',
    )
  })
  // Without systemd, the service exits when its settings disappear.
  renameSync(overflowPaths.settings, parked)
  mkdirSync(overflowPaths.run, { recursive: true })
  const release = await removal
    .lockService()
    .finally(() => renameSync(parked, overflowPaths.settings))
  if (!release)
    throw new Failure('running', "stop 'gridnode overflow serve', and run this command again")
  release()
  await stopOrphans(settings)
  // This also removes the partition from the lists of jobs that run in another one. Otherwise
  // slurmctld would kill them when it starts without the partition.
  for (const name of own) await outputOf(settings, 'scontrol', 'delete', `PartitionName=${name}`)
  // Users own parts of the spool, and rm is safe against their replacing a directory with a link.
  await outputOf(settings, 'rm', '-rf', '--one-file-system', overflowPaths.run, overflowPaths.state)
  rmSync(dirname(overflowPaths.settings), { recursive: true })
  return partition
}

/** Moves the pending jobs to their other partitions. @throws if any job remains */
async function emptyPartitions(
  removal: Removal,
  settings: OverflowSettings,
  others: readonly Fields[],
): Promise<void> {
  const { partition } = settings
  const errors = new Map<string, string>()
  for (const job of await jobsOf(settings)) {
    const runsElsewhere =
      job.mark === 'reattaching' || existsSync(`${overflowPaths.run}/recorded/${job.id}`)
    if (job.state !== 'PENDING' || runsElsewhere) continue
    try {
      await move(settings, job, others)
      if (job.partitions.length > 1) continue
      await removal.note(
        `moved job ${nameOf(job)} to the default partition; check that it fits there`,
      )
    } catch (error) {
      errors.set(nameOf(job), `Slurm refuses to move it (${messageOf(error)})`)
    }
  }
  const left = await jobsOf(settings)
  if (left.length === 0) return
  throw new Failure(
    'jobs_remain',
    [
      `partition ${partition} now accepts no new jobs, but still has ${left.length}:`,
      ...left
        .slice(0, listedJobsMax)
        .map(nameOf)
        .map((id) => `  ${id}: ${errors.get(id) ?? 'forwarded'}`),
      'Wait for forwarded jobs, move or cancel the others, and run this command again.',
      `To keep overflow instead: scontrol update PartitionName=${partition} State=DOWN`,
    ].join('\n'),
  )
}

async function move(
  settings: OverflowSettings,
  job: QueuedJob,
  others: readonly Fields[],
): Promise<void> {
  const listed = others.filter((one) => job.partitions.includes(one.get('partitionname')!))
  const targets = listed.length > 0 ? listed : others.filter((one) => one.get('default') === 'YES')
  if (targets.length === 0) throw new Error('the cluster has no default partition')
  // A job without a limit that has been a proxy may have kept the limit of the proxy partition.
  if (job.restarts > 0 && [0, yearMinutes].includes(job.limitMinutes)) {
    const limit = ['defaulttime', 'maxtime']
      .map((key) => targets[0]!.get(key) ?? '')
      .find((text) => /^\d/.test(text))
    if (limit)
      await setLimitAsOwner(settings, job, limit).catch(() =>
        updateJob(settings, job, `TimeLimit=${limit}`),
      )
  }
  await setPartitions(
    settings,
    job,
    targets.map((one) => one.get('partitionname')!),
  )
}

async function jobsOf(settings: OverflowSettings): Promise<QueuedJob[]> {
  return (await readJobs(settings)).filter((job) =>
    job.partitions.some((name) => isOverflowPartition(name, settings.partition)),
  )
}
