// [ADMIT-12] Resumes the proxy nodes and releases the jobs that a crash of slurmctld, or a reboot of
// the proxy machine, has left out of service.

import { nameOf, parseNodes, readJob, scontrol, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

const releasesPerJobMax = 3

/** Returns the function that makes one pass. */
export function openUnblocking(service: Service): () => Promise<void> {
  const { settings, records, log } = service
  const handled = new WeakSet<QueuedJob>()
  const releases = new Map<number, number>()
  return async () => {
    const nodes = parseNodes(await scontrol(settings, 'show', 'node', settings.nodes.join()))
    for (const { name } of nodes.filter(({ needsResume }) => needsResume)) {
      await scontrol(settings, 'update', `NodeName=${name}`, 'State=RESUME')
      log(`node ${name}: resumed after Slurm took it out of service`)
    }
    for (const id of releases.keys()) if (!records.proxies.has(id)) releases.delete(id)
    for (const job of service.queue.jobs) {
      const count = releases.get(job.id) ?? 0
      if (!job.hasLaunchFailed || !records.proxies.has(job.id) || service.signal.aborted) continue
      if (handled.has(job) || count >= releasesPerJobMax) continue
      handled.add(job)
      releases.set(job.id, count + 1)
      await service.attempt('unblock a job', async () => {
        // An administrator may have held it since.
        if (!(await readJob(settings, job.id))?.hasLaunchFailed) return
        // The record must last until the controller has saved the release.
        const known = records.proxies.get(job.id)
        if (known?.returned) records.proxies.set(job.id, { ...known, returned: nowSeconds() })
        await scontrol(settings, 'release', nameOf(job))
        log(`job ${nameOf(job)}: released after a failed launch`)
      })
    }
  }
}
