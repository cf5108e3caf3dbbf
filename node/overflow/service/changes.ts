// [ADMIT-14] Changes a forwarded job for its owner, whom a submit filter may forbid to do so.
//
// Invariant: a request names only the kind of change. Partitions and limits come from Slurm's
// records, because Slurm does not check what root sets.

import { run } from '../../scheduler/processes/exec.ts'
import { codeOf, Failure, messageOf } from '../../system/failure.ts'
import { slurmEnvironment } from '../settings.ts'
import { commentWith, yearMinutes } from '../slurm-job.ts'
import { readHomePartitions, readRequest, restoreLimit, setLimit } from './limits.ts'
import { hasForfeited } from './place.ts'
import { inTurns, readChanges, replyTo, type ChangeRequest } from './requests.ts'
import { nameOf, readJobs, scontrol, setPartitions, updateJob, type QueuedJob } from './slurm.ts'
import { asUser } from './start-agent.ts'
import type { Service } from './state.ts'

const changesPerPassMax = 16
const timeoutMs = 60_000

/** Makes one pass. */
export async function changeJobs(service: Service): Promise<void> {
  const { settings, paths } = service
  const requests = inTurns(readChanges(paths.spool, settings.proxiesMax + 64))
  const outcomes = await Promise.allSettled(
    requests.slice(0, changesPerPassMax).map(async (request) => {
      const job = (await readJobs(settings, request.id)).find(({ id }) => id === request.id)
      const refusal = await apply(service, job, request).then(
        () => '',
        async (error: unknown) => {
          // This throws if the controller is down, and the request is then repeated.
          if (codeOf(error) !== 'refused') await readJobs(settings, request.id)
          return messageOf(error)
        },
      )
      replyTo(paths.spool, request, refusal)
    }),
  )
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

function refused(message: string): Failure {
  return new Failure('refused', message)
}

async function apply(
  service: Service,
  job: QueuedJob | undefined,
  { uid, change }: ChangeRequest,
): Promise<void> {
  const { settings, records } = service
  const [, verb, value = ''] = /^(\w+)(?: (.*))?$/s.exec(change) ?? []
  if (job?.uid !== uid || !job.isBatch) throw refused('you have no such job')
  const isRunning = job.state === 'RUNNING'
  const isRequeued = job.restarts > 0 && ['PENDING', 'COMPLETING'].includes(job.state)
  const isListed = job.partitions.includes(settings.partition)
  const isForwarded = isRunning ? job.partitions[0] === settings.partition : isRequeued && isListed
  if (verb === 'start' && isRequeued && !isListed) return start(service, job)
  if (!isForwarded) throw refused('the job is not forwarded')
  if (verb === 'comment')
    return updateJob(settings, job, `Comment=${commentWith(job.comment, value)}`)
  if (verb === 'limit' && isRunning && /^[1-9]\d{0,8}$/.test(value)) {
    if (Number(value) < job.limitMinutes) await setLimit(service, job, Number(value))
  } else if (verb === 'requeue' && isRunning) await requeue(service, job)
  else if (verb === 'confine' && isRequeued) {
    const known = records.proxies.get(job.id)
    if (!known) throw refused('the job is not forwarded')
    records.proxies.set(job.id, { ...known, homes: homesOf(service, job) })
    records.save()
    await setPartitions(settings, job, [settings.partition])
  } else if (verb === 'return' && isRequeued) await sendHome(service, job)
  else throw refused(`a job that is ${job.state} cannot be changed in this way`)
}

async function requeue({ settings }: Service, job: QueuedJob): Promise<void> {
  const { mayRequeue } = await readRequest(settings, job)
  if (!mayRequeue) await updateJob(settings, job, 'Requeue=1')
  try {
    await scontrol(settings, 'requeue', nameOf(job))
  } finally {
    if (!mayRequeue) await updateJob(settings, job, 'Requeue=0')
  }
}

function homesOf({ settings, records }: Service, job: QueuedJob): string[] {
  const { homes = [] } = records.proxies.get(job.id) ?? {}
  return [...new Set([...job.partitions, ...homes])].filter((name) => name !== settings.partition)
}

async function sendHome(service: Service, job: QueuedJob): Promise<void> {
  const { settings, records } = service
  const own = homesOf(service, job)
  const targets = (await readHomePartitions(settings, job)).filter(({ name, isDefault }) =>
    own.length > 0 ? own.includes(name) : isDefault,
  )
  const [first] = targets
  if (!first) throw refused('the cluster has no partition for it')
  const { limitMinutes } = records.proxies.get(job.id) ?? job
  const hasLimit = limitMinutes > 0 && limitMinutes < yearMinutes
  if (own.length === 0)
    await requireAccess(service, job, first.name, hasLimit ? limitMinutes : undefined)
  await setPartitions(settings, job, own.length > 0 ? own : [first.name])
  if (hasLimit) return
  // Slurm usually resets the limit that the job has taken from the proxy partition.
  const moved = (await readJobs(settings, job.id)).find(({ id }) => id === job.id)
  const usual = Math.min(...targets.map(({ minutesUsual }) => minutesUsual))
  if (moved && moved.limitMinutes % yearMinutes === 0 && usual < Infinity)
    await setLimit(service, moved, usual)
}

/** The owner has not submitted the job to this partition, so the site's filter has not judged it. */
async function requireAccess(
  { settings }: Service,
  job: QueuedJob,
  partition: string,
  minutes: number | undefined,
): Promise<void> {
  const { account, cores, nodes, memoryMib, gpus } = job
  const { qos } = await readRequest(settings, job)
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
  if ((await submit('--test-only')).code === 0) return
  // The test also fails while the partition's nodes are down.
  const { code, stdout, stderr } = await submit('--hold', '--parsable', '--job-name=gridnode-test')
  const id = /^\d+/.exec(stdout)?.[0]
  if (code !== 0 || !id) throw refused(stderr.trim().replaceAll(/^sbatch: (error: )?/gm, ''))
  await run([...prefix, 'scancel', id], { timeoutMs, env: slurmEnvironment(settings), cwd: '/' })
}

/** Ends Slurm's delay after the requeue, but not a later begin time. */
async function start(service: Service, job: QueuedJob): Promise<void> {
  const { settings, records } = service
  const isKnown = records.proxies.has(job.id) || records.returns.has(job.id)
  if (!isKnown || hasForfeited(job, job.submitted)) throw refused('the job has not returned')
  await restoreLimit(service, job)
  await updateJob(settings, job, 'StartTime=now')
}
