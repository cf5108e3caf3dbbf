// [GAIN-3] Reports the runs that have started or ended at the cluster to the daemon, for its report on the gain.

import { clusterRunsMax } from '../../../protocol/api/gain.ts'
import { tagOfName } from '../../scheduler/batch/job-script.ts'
import { probeName } from '../setup/self-test/probe.ts'
import { isOverflowPartition } from '../slurm-job.ts'
import { isProxy } from './follow.ts'
import type { UnnamedRun } from './market.ts'
import { hasEnded, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

const runningStates = /^(RUNNING|SUSPENDED|CONFIGURING|STOPPED|SIGNALING|RESIZING|STAGE_OUT)$/
/** An older list of the queue means that the controller is down. */
const listSecondsMax = 600
const unlimitedMinutes = 365 * 1_440

/** Returns the function that makes one pass. After a failure, the next one repeats the runs. */
export function openRunReports(service: Service): () => Promise<void> {
  let reported = new Map<number, UnnamedRun>()
  return async () => {
    const { queue, market } = service
    if (!service.hasDaemon || queue.at + listSecondsMax < nowSeconds()) return
    const { current, news } = runsOf(service, reported)
    const proxies = queue.jobs.filter((job) => isProxy(service, job)).length
    do await market.reportRuns(news.splice(0, clusterRunsMax), proxies)
    while (news.length > 0)
    reported = current
  }
}

function runsOf(service: Service, reported: ReadonlyMap<number, UnnamedRun>) {
  const { jobs, ended = [], at } = service.queue
  const listed = new Map([...jobs, ...ended].map((job) => [job.id, job]))
  const current = new Map<number, UnnamedRun>()
  for (const [id, job] of listed) {
    // Slurm shows this state also during a requeue.
    const run = job.state === 'COMPLETING' ? reported.get(id) : runOf(service, job)
    if (run) current.set(id, run)
  }
  const news = [...current.values()].filter(({ id, startEpochMs, endEpochMs }) => {
    const known = reported.get(id)
    return known?.startEpochMs !== startEpochMs || known.endEpochMs !== endEpochMs
  })
  // The job was requeued, or Slurm has forgotten it between two lists.
  for (const [id, run] of reported) {
    if (run.endEpochMs !== undefined || current.get(id)?.startEpochMs === run.startEpochMs) continue
    const endEpochMs = Math.max(run.startEpochMs, at * 1_000)
    news.push({ ...run, endEpochMs, ...(!listed.has(id) && { isFinal: 1 }) })
  }
  return { current, news }
}

function runOf({ settings, records }: Service, job: QueuedJob): UnnamedRun | undefined {
  const { id, arrayId, uid, cores, starts, ends, state } = job
  // A job that ends in the queue gets its end as its start.
  const hasRun = hasEnded(job)
    ? starts < ends || !/^(CANCELLED|DEADLINE)$/.test(state)
    : runningStates.test(state)
  if (!hasRun || starts === 0 || job.name === probeName) return undefined
  const isHome = (name: string): boolean => !isOverflowPartition(name, settings.partition)
  const isOfDaemon = tagOfName(job.name) !== undefined
  const isAtHome = isHome(job.partitions[0]!)
  const partition = isAtHome ? job.partitions[0] : records.proxies.get(id)?.homes?.find(isHome)
  const home = isOfDaemon && /^gridnode \w+ [^@]*@(\S{1,100}) /.exec(job.comment)?.[1]
  return {
    id,
    arrayId,
    uid,
    kind: !isAtHome ? 'proxy' : isOfDaemon ? 'daemon' : 'job',
    ...(home && { home }),
    ...(partition && { partition: partition.slice(0, 64) }),
    eligibleEpochMs: Math.min(job.eligible || job.submitted, starts) * 1_000,
    startEpochMs: starts * 1_000,
    ...(hasEnded(job) && { endEpochMs: Math.max(starts, ends) * 1_000, isFinal: 1 }),
    cores,
    limitSeconds: (job.limitMinutes || unlimitedMinutes) * 60,
  }
}
