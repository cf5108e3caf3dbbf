// [ADMIT-12] Resumes the proxy nodes and releases the jobs that a crash of slurmctld, or a reboot of
// the proxy machine, has left out of service.

import { codeOf } from '../../system/failure.ts'
import type { OverflowSettings } from '../settings.ts'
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
  /** The jobs that an administrator holds, with their number of restarts. */
  const spared = new Map<number, number>()
  return async () => {
    const nodes = parseNodes(await scontrol(settings, 'show', 'node', settings.nodes.join()))
    for (const { name } of nodes.filter(({ needsResume }) => needsResume)) {
      await scontrol(settings, 'update', `NodeName=${name}`, 'State=RESUME')
      log(`node ${name}: resumed after Slurm took it out of service`)
    }
    const queued = new Set(service.queue.jobs.map(({ id }) => id))
    for (const known of [releases, spared])
      for (const id of known.keys()) if (!queued.has(id)) known.delete(id)
    const failed = service.queue.jobs.filter(
      (job) =>
        job.hasLaunchFailed &&
        wasMoved(service, job) &&
        !handled.has(job) &&
        spared.get(job.id) !== job.restarts &&
        (releases.get(job.id) ?? 0) < releasesPerJobMax,
    )
    if (failed.length === 0) return
    const codes = await readReasonCodes(settings, failed)
    for (const job of failed.filter(({ id }) => codes?.has(id) ?? true)) {
      if (service.signal.aborted) return
      // An administrator's hold keeps the text of the failed launch, and changes only its code.
      if (codes && codes.get(job.id) !== 'JobHeldUser') {
        spared.set(job.id, job.restarts)
        log(`job ${nameOf(job)}: not released, as its reason is ${codes.get(job.id)}`)
        continue
      }
      handled.add(job)
      releases.set(job.id, (releases.get(job.id) ?? 0) + 1)
      await service.attempt('unblock a job', async () => {
        // Its owner may have released and held it since.
        if (!(await readJob(settings, job.id))?.hasLaunchFailed) return
        // The record must last until the controller has saved the release.
        const known = records.proxies.get(job.id)
        if (known?.returned) records.proxies.set(job.id, { ...known, returned: nowSeconds() })
        // Without the code, Slurm decides: it does not let an owner end an administrator's hold.
        const prefix = codes ? [] : (await asUser(job.uid)).prefix
        await command(settings, [...prefix, 'scontrol', 'release', nameOf(job)])
        log(`job ${nameOf(job)}: released after a failed launch`)
      })
    }
  }
}

/** Only JSON shows these codes. Returns undefined if Slurm is older than 21.08 or was built without it. */
async function readReasonCodes(
  settings: OverflowSettings,
  jobs: readonly QueuedJob[],
): Promise<Map<number, string> | undefined> {
  try {
    // This does not contact the controller, whose outage must not look like a lack of JSON.
    await command(settings, ['squeue', '--json', '--version'])
  } catch (error) {
    if (codeOf(error) !== 'slurm') throw error
    return undefined
  }
  const argv = ['squeue', '--all', '--local', '--json', `--jobs=${jobs.map(({ id }) => id).join()}`]
  const found = JSON.parse(await command(settings, argv)) as {
    jobs: { job_id: number; state_reason: string }[]
  }
  return new Map(found.jobs.map((one) => [one.job_id, one.state_reason]))
}

/** A crash of the service may have lost the record. */
function wasMoved(service: Service, job: QueuedJob): boolean {
  return service.records.proxies.has(job.id) || isInProxyPartition(service, job) || !!job.mark
}
