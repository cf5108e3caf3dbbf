// [PROXY-11] Runs the three jobs of the self-test: one at home, one forwarded, and one that returns.
//
// Invariant: only processes of the test user touch that user's files.

import { join } from 'node:path'
import { run } from '../../../scheduler/processes/exec.ts'
import { clock } from '../../../system/clock.ts'
import { parseJson } from '../../../system/decoding.ts'
import { Failure, messageOf } from '../../../system/failure.ts'
import { hasEnded, readJobs, scontrol, setPartitions, type QueuedJob } from '../../service/slurm.ts'
import { asUser } from '../../service/start-agent.ts'
import {
  overflowPaths,
  proxyPartitionOf,
  slurmEnvironment,
  type OverflowSettings,
} from '../../settings.ts'
import { livePartitions } from '../slurm-programs.ts'
import {
  parseReport,
  probeName,
  probeOptions,
  probeScript,
  probeText,
  reportDifferences,
  requestDifferences,
  type Report,
} from './probe.ts'
import type { Workspace } from './verdict.ts'

export interface Trial {
  readonly settings: OverflowSettings
  readonly signal: AbortSignal
  readonly workspace: Workspace
  /** Further options of sbatch. */
  readonly options: readonly string[]
  /** Lets this job leave. */
  admit(id: number): void
  waitsFor(what: string): void
}

type Place = Pick<Trial, 'settings' | 'workspace'>
type Role = 'home' | 'forwarded' | 'returning'

/** How long a job may wait in the queues of other sites, and for any other reason. */
const [queuedMsMax, blockedMsMax] = [6 * 3_600_000, 300_000]
/** Two backfill cycles. Overflow is needed most while the cluster is full, so the test then continues. */
const homeMsMax = 60_000
const [pollMsMin, pollMsMax] = [500, 15_000]

/** Returns the notes of a test that has passed. @throws if it fails */
export async function runTrial(trial: Trial): Promise<string[]> {
  const { settings, signal, workspace } = trial
  const prepare = 'mkdir -m 700 -- "$1" && cd -- "$1" && printf %s "$2" >job.sh && echo "$3" >input'
  await runAsUser(trial, 'sh', '-c', prepare, 'sh', workspace.directory, probeScript, probeText)
  const forwarded = await submit(trial, 'forwarded')
  const home = await submit(trial, 'home')
  const returning = await submit(trial, 'returning')
  // A filter may have replaced the partition, and automatic overflow still works then.
  for (const job of [forwarded, returning]) {
    await setPartitions(settings, job, [settings.partition]).catch((error: unknown) => {
      throw failed(
        `root cannot change a job, which the submit filter must allow (${messageOf(error)})`,
      )
    })
    await scontrol(settings, 'release', String(job.id))
  }
  // Slurm forgets a job soon after its end, so all are followed at once.
  const stop = new AbortController()
  const shared = { ...trial, signal: AbortSignal.any([signal, stop.signal]) }
  const runs = [
    runAtHome(shared, home),
    forward(shared, forwarded),
    sendBack(shared, returning, home),
  ] as const
  const all = Promise.all(runs).finally(() => stop.abort())
  await Promise.allSettled([all, ...runs])
  const [atHome, elsewhere] = await all
  const status = ['status', '--json', '--dir', settings.directory, String(forwarded.id)]
  const sent = parseJson(await runAsUser(trial, settings.launcher, ...status))
  const differences = [
    ...requestDifferences([home, forwarded], sent),
    ...reportDifferences(forwarded, { home: atHome, forwarded: elsewhere }),
  ]
  if (differences.length > 0)
    throw failed(`the forwarded job ${forwarded.id} differs: ${differences.join('; ')}`)
  return atHome
    ? []
    : [
        "the self-test's job at this cluster did not complete within a minute, so the forwarded one was compared with Slurm's record",
      ]
}

export async function removeWorkspace(place: Place): Promise<void> {
  const { uid, directory } = place.workspace
  // A job that is ending still writes its output, and so does the agent until it has left the spool.
  const script = `own="--user=$1 --name=${probeName}"
    scancel --quiet $own || exit
    spooled=$(squeue --all -h -t all $own -o "$3/$1/%A")
    until [ -z "$(squeue --all -h $own; for one in $spooled; do [ -e "$one" ] && echo "$one"; done)" ]; do
      ((SECONDS < 45)) && sleep 0.5 || break
    done
    rm -rf -- "$2"`
  await runAsUser(
    place,
    'bash',
    '--norc',
    '-c',
    script,
    'bash',
    String(uid),
    directory,
    overflowPaths.spool,
  )
}

async function submit(trial: Trial, role: Role): Promise<QueuedJob> {
  const { settings, options } = trial
  const own = [
    '--parsable',
    '--export=ALL',
    `--job-name=${probeName}`,
    `--output=${role}.out`,
    ...(role === 'home' ? [] : ['--hold', `--partition=${settings.partition}`]),
  ]
  const printed = await inWorkspace(
    trial,
    'exec sbatch "$@"',
    ...probeOptions,
    ...options,
    ...own,
    'job.sh',
    role,
    probeText,
  )
  const id = /^(\d+)(;.*)?$/m.exec(printed)?.[1]
  const [job] = id === undefined ? [] : await readJobs(settings, id, 'all')
  if (job?.uid !== trial.workspace.uid) throw failed(`sbatch printed no job ID: ${printed}`)
  return job
}

async function runAtHome(trial: Trial, job: QueuedJob): Promise<Report | undefined> {
  const deadline = clock.deadline(homeMsMax)
  const last = await follow(trial, job, () => deadline.aborted)
  return last.state === 'COMPLETED' ? readReport(trial, 'home') : undefined
}

async function forward(trial: Trial, job: QueuedJob): Promise<Report> {
  trial.admit(job.id)
  trial.waitsFor(`another site to run job ${job.id}`)
  const last = await follow(trial, job, ({ mark }) => mark === 'returned')
  if (last.state !== 'COMPLETED' || !isProxy(trial, last))
    throw failed(`${stateText(last)}, but should have completed at another site`)
  return readReport(trial, 'forwarded')
}

/** Requests the return as the agent does. No fault of a script causes one at every host. */
async function sendBack(trial: Trial, job: QueuedJob, twin: QueuedJob): Promise<void> {
  const { settings } = trial
  trial.admit(job.id)
  // Either sign of the start may appear late.
  const hasStarted = async ({ state, comment }: QueuedJob): Promise<boolean> =>
    state === 'RUNNING' &&
    (comment.includes('gridnode: running at') ||
      (await inWorkspace(trial, 'grep -sx started returning.out || :')) !== '')
  const away = await follow(trial, job, (seen) => seen.mark === 'returned' || hasStarted(seen))
  if (away.state !== 'RUNNING' || !isProxy(trial, away))
    throw failed(`${stateText(away)}, but should run at another site`)
  // The default partition may reject this user's jobs. The job then returns to the queue of overflow.
  const usual = (await livePartitions(settings)).find((one) => one.get('default') === 'YES')
  const home = twin.partitions.find((name) => name === usual?.get('partitionname'))
  const file = join(overflowPaths.spool, String(job.uid), 'changes', String(job.id))
  const request = `${home ? 'return' : 'retry'} the self-test requested it`
  const deadline = clock.deadline(blockedMsMax)
  const isBack = ({ partitions, limitMinutes }: QueuedJob): boolean =>
    partitions.join() === (home ?? settings.partition) && limitMinutes === job.limitMinutes
  const last = await follow(trial, job, async (seen) => {
    // A request of the agent may replace this one.
    if (seen.restarts === away.restarts) await inWorkspace(trial, 'echo "$2" >"$1"', file, request)
    return isBack(seen) || deadline.aborted
  })
  await runAsUser(trial, 'rm', '-f', '--', file)
  if (!isBack(last))
    throw failed(
      `${stateText(last)} with ${last.limitMinutes} minutes, but should have returned with ${job.limitMinutes}`,
    )
}

/** Returns the job when `isReached` holds, when it has ended, or when it has waited too long. */
async function follow(
  { settings, signal }: Trial,
  { id }: QueuedJob,
  isReached: (job: QueuedJob) => boolean | Promise<boolean>,
): Promise<QueuedJob> {
  const startMs = clock.monotonicMs()
  for (let unblockedMs = startMs; ;) {
    const [job] = await readJobs(settings, id, 'all')
    if (!job) throw failed(`Slurm no longer has job ${id}`)
    const nowMs = clock.monotonicMs()
    if (job.priority > 0 && !job.comment.includes('gridnode: waiting')) unblockedMs = nowMs
    const isLate = nowMs > Math.min(startMs + queuedMsMax, unblockedMs + blockedMsMax)
    if (hasEnded(job) || isLate || (await isReached(job))) return job
    const pauseMs = job.state === 'PENDING' ? (nowMs - startMs) / 20 : 0
    await clock.sleep(Math.min(pollMsMax, pollMsMin + pauseMs), signal)
  }
}

function isProxy({ settings }: Trial, { partitions }: QueuedJob): boolean {
  return partitions.join() === proxyPartitionOf(settings)
}

function stateText({ id, state, partitions, comment, reason }: QueuedJob): string {
  return `job ${id} is ${state} in ${partitions.join()} (${comment || reason})`
}

async function readReport(trial: Trial, role: Role): Promise<Report> {
  return parseReport(await inWorkspace(trial, 'head -c 4096 "$1"', `${role}.report`))
}

function inWorkspace(place: Place, script: string, ...args: readonly string[]): Promise<string> {
  return runAsUser(
    place,
    'sh',
    '-c',
    `cd -- "$1" && shift && ${script}`,
    'sh',
    place.workspace.directory,
    ...args,
  )
}

async function runAsUser(
  { settings, workspace }: Place,
  ...argv: readonly string[]
): Promise<string> {
  const { prefix, env } = await asUser(workspace.uid)
  const { code, stdout, stderr } = await run([...prefix, ...argv], {
    env: { ...slurmEnvironment(settings), ...env, SELF_TEST: probeText },
    cwd: '/',
    timeoutMs: 60_000,
    outputBytesMax: 65_536,
  })
  if (code === 0) return stdout
  throw failed(stderr.trim() || `${argv[0]} ended with ${code}`)
}

function failed(message: string): Failure {
  return new Failure('self_test', message)
}
