// [ADMIT-12] Resumes the proxy nodes and releases the jobs that a crash of slurmctld, or a reboot of
// the proxy machine, has left out of service.

import { messageOf } from '../../system/failure.ts'
import { isInProxyPartition } from './moves.ts'
import { command, nameOf, parseNodes, readJob, scontrol, type QueuedJob } from './slurm.ts'
import { asUser } from './start-agent.ts'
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
    const queued = new Set(service.queue.jobs.map(({ id }) => id))
    for (const id of releases.keys()) if (!queued.has(id)) releases.delete(id)
    for (const job of service.queue.jobs) {
      const count = releases.get(job.id) ?? 0
      if (!job.hasLaunchFailed || !wasMoved(service, job) || service.signal.aborted) continue
      if (handled.has(job) || count >= releasesPerJobMax) continue
      handled.add(job)
      releases.set(job.id, count + 1)
      await service.attempt('unblock a job', async () => {
        // Its owner may have released and held it since.
        if (!(await readJob(settings, job.id))?.hasLaunchFailed) return
        // The record must last until the controller has saved the release.
        const known = records.proxies.get(job.id)
        if (known?.returned) records.proxies.set(job.id, { ...known, returned: nowSeconds() })
        const refusal = await release(service, job)
        const outcome = refusal
          ? `stays held after a failed launch: ${refusal}`
          : 'released after a failed launch'
        log(`job ${nameOf(job)}: ${outcome}`)
      })
    }
  }
}

/**
 * Returns the reason if the job stays held. An administrator's hold keeps the text of the failed launch,
 * so the only sign of it is that Slurm does not let the owner end it.
 */
async function release({ settings }: Service, job: QueuedJob): Promise<string | undefined> {
  const { prefix } = await asUser(job.uid)
  const refusalOf = (...words: string[]) =>
    command(settings, [...prefix, 'scontrol', ...words]).then(() => undefined, messageOf)
  const refusal = await refusalOf('release', nameOf(job))
  if (refusal === undefined) return undefined
  // [FORWARD-9] A submit filter may refuse every change, even this one, which alters nothing.
  if ((await refusalOf('update', `JobId=${nameOf(job)}`, 'Requeue=1')) === undefined) return refusal
  await scontrol(settings, 'release', nameOf(job))
  return undefined
}

/** A crash of the service may have lost the record. */
function wasMoved(service: Service, job: QueuedJob): boolean {
  return service.records.proxies.has(job.id) || isInProxyPartition(service, job) || !!job.mark
}
