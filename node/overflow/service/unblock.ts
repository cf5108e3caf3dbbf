// Clears what would block the proxy partition indefinitely: jobs that fit no site, and the drained
// nodes and held jobs that a crash of slurmctld leaves.

import { commentWith } from '../slurm-job.ts'
import { readNodes } from './gate.ts'
import { nameOf, scontrol, setPartitions, updateJob, type QueuedJob } from './slurm.ts'
import type { Service } from './state.ts'

const releasesPerJobMax = 3
const jobsPerPassMax = 64

/** Returns the function that makes one pass. */
export function openUnblocking(service: Service): () => Promise<void> {
  const { settings, market, log } = service
  const handled = new WeakSet<QueuedJob>()
  const releases = new Map<number, number>()
  return async () => {
    // [ADMIT-12]
    for (const { name, isSelfDrained } of await readNodes(settings)) {
      if (!isSelfDrained) continue
      await scontrol(settings, 'update', `NodeName=${name}`, 'State=RESUME')
      log(`node ${name}: resumed after Slurm drained it`)
    }
    const jobs = service.queue.jobs.filter((job) => job.partitions.includes(settings.partition))
    const ids = new Set(jobs.map(({ id }) => id))
    for (const id of releases.keys()) if (!ids.has(id)) releases.delete(id)
    const coresMax = market.largestSiteCores() || Infinity
    const blocked = jobs.filter(
      (job) =>
        !handled.has(job) &&
        (job.hasLaunchFailed
          ? (releases.get(job.id) ?? 0) < releasesPerJobMax
          : job.isReady && job.cores > coresMax && job.mark !== 'reattaching'),
    )
    for (const job of blocked.slice(0, jobsPerPassMax)) {
      if (service.signal.aborted) return
      handled.add(job)
      await service.attempt('unblock a job', async () => {
        if (!job.hasLaunchFailed) return setAside(service, job)
        releases.set(job.id, (releases.get(job.id) ?? 0) + 1)
        await scontrol(settings, 'release', nameOf(job))
        log(`job ${nameOf(job)}: released after a failed launch`)
      })
    }
  }
}

/** [ADMIT-13] */
async function setAside({ settings }: Service, job: QueuedJob): Promise<void> {
  const others = job.partitions.filter((name) => name !== settings.partition)
  if (others.length > 0) await setPartitions(settings, job, others)
  else await updateJob(settings, job, 'StartTime=now+600')
  const phase = `${others.length > 0 ? 'returned' : 'waiting'}: no other site has ${job.cores} cores`
  await updateJob(settings, job, `Comment=${commentWith(job.comment, phase)}`)
}
