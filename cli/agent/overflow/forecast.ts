// [FORWARD-2] Predicts how Slurm will launch a pending job, and compares that with what its proxy gets.

import { realpathSync } from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { join, resolve } from 'node:path'
import { overflowPaths } from '../../../node/overflow/settings.ts'
import { minutesOf, type SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { ListedJob, Submission } from '../../../node/overflow/spool.ts'
import { expandPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { attempt } from '../../submit/local-paths.ts'
import { cached } from '../../submit/software/home-setup/recent.ts'
import { defaultMemory, identityOptions, submittersVariables } from './job-request.ts'
import { variablesOf, type Launch } from './spool.ts'

export interface Start {
  readonly job: Pick<SlurmJob, 'fields' | 'minutes'>
  /** Undefined if only the proxy will show it. */
  readonly launch: Launch | undefined
}

const loginMsMax = 60_000
const allMemory = /^#SBATCH[^#\n]* --mem[= ]0+[KMGT]?B?\s/im
/** slurmd sets these. */
const nodeNames = /^(SLURM|SRUN_|(HOSTNAME|ENVIRONMENT|TMPDIR|DISPLAY|XAUTHORITY|PWD)$)/

export async function forecast(
  context: Context,
  listed: ListedJob,
  submission: Submission,
): Promise<Start> {
  const { saved, isMemoryPerCpu } = submission
  // A job shows 0 if it requests all memory, and if neither it nor its partition requests any.
  const isAll = allMemory.test(Buffer.from(saved?.script ?? '', 'base64').toString('latin1'))
  const MinMemory = submission.fields.MinMemory.replace(/^0$/, isAll ? '0' : defaultMemory)
  const fields = {
    ...submission.fields,
    MinMemory,
    JobID: String(listed.id),
    ArrayTaskID: listed.task,
  }
  const job = { fields, minutes: minutesOf(fields.TimeLimit) }
  if (!saved) return { job, launch: undefined }
  const own = variablesOf(saved.variables)
  // The tasks of an array share one login.
  const login = () =>
    listed.task === '' ? loginVariables() : cached(context, `login ${listed.key}`, loginVariables)
  const env: Launch['env'] = {
    ...('SLURM_GET_USER_ENV' in own && (await login())),
    ...own,
    SLURM_JOB_ID: fields.JobID,
    SLURM_JOBID: fields.JobID,
    SLURM_JOB_NAME: fields.Name,
    SLURM_CLUSTER_NAME: submission.cluster,
    SLURM_MEM_PER_CPU: isMemoryPerCpu ? String(Number.parseInt(MinMemory)) : '',
    ...(fields.Account !== '' && { SLURM_JOB_ACCOUNT: fields.Account }),
    ...(submission.qos !== '' && { SLURM_JOB_QOS: submission.qos }),
    ...(listed.task !== '' && {
      SLURM_ARRAY_JOB_ID: fields.ArrayJobID,
      SLURM_ARRAY_TASK_ID: listed.task,
    }),
  }
  const launch: Launch = {
    script: Buffer.from(saved.script, 'base64'),
    args: saved.args,
    env,
    umask: Number.parseInt(own['SLURM_UMASK'] ?? '022', 8),
    directory: directoryOf(fields),
    files: filesOf(listed, submission),
    empty: own['SLURM_OPEN_MODE'] === 'a' ? [] : ['stdout', 'stderr'],
  }
  return { job, launch }
}

function directoryOf({ WorkDir }: SlurmJob['fields']): string {
  return attempt(() => realpathSync(WorkDir)) ?? WorkDir
}

export function filesOf({ id, task }: ListedJob, { fields }: Submission): Launch['files'] {
  const own = { ...fields, JobID: String(id), ArrayTaskID: task }
  return { stdin: fields.STDIN || '/dev/null', ...outputFiles(own, hostname().split('.')[0]!) }
}

/** @param node the value of `%N` */
export function outputFiles(
  fields: SlurmJob['fields'],
  node: string,
): Omit<Launch['files'], 'stdin'> {
  const task = fields.ArrayTaskID
  const array = task !== ''
  const facts = {
    job: '',
    number: Number(fields.ArrayJobID),
    ...(array && { firstTaskNumber: Number(fields.JobID), taskIndices: task }),
    dialect: 'slurm',
    name: fields.Name,
    user: userInfo().username,
    array,
  } as const
  const path = (pattern: string): string =>
    resolve(directoryOf(fields), expandPattern(facts, { task: Number(task), site: node }, pattern))
  const stdout = path(fields.STDOUT || (array ? 'slurm-%A_%a.out' : 'slurm-%j.out'))
  return { stdout, stderr: fields.STDERR ? path(fields.STDERR) : stdout }
}

/** [PROXY-4] Runs the same script as a proxy node. */
async function loginVariables(): Promise<Launch['env']> {
  const { run } = await import('../../../node/scheduler/processes/exec.ts')
  const script = join(overflowPaths.state, 'node', 'login')
  const { code, stdout, stderr } = await run(
    [
      '/bin/bash',
      '--noprofile',
      '--norc',
      script,
      userInfo().username,
      'printf "\\0"; /usr/bin/env -0',
    ],
    { timeoutMs: loginMsMax, env: { PATH: '/usr/bin:/bin', ENVIRONMENT: 'BATCH' }, cwd: '/' },
  )
  if (code !== 0) throw failure('not_portable', `/etc/profile has failed: ${stderr.trim()}`)
  return variablesOf(stdout.split('\0').slice(1))
}

/** Returns what a copy that was staged for `planned` would get wrong, if anything. */
export function differenceOf(planned: Start, real: Start): string | undefined {
  if (!planned.launch || !real.launch) return 'script'
  const { env } = planned.launch
  // A login sets variables that differ each time, and only the named ones are sent.
  const names = (
    'SLURM_GET_USER_ENV' in env
      ? (env['SLURM_EXPORT_ENV'] ?? '').split(',').map((one) => one.split('=', 1)[0]!)
      : Object.keys(submittersVariables(env))
  ).filter((name) => !nodeNames.test(name))
  // Under MaxMemPerCPU, the home gives a task more CPUs with less memory each.
  const perTask = ({ job: { fields } }: Start): number =>
    Number.parseInt(fields.MinMemory) * Number(fields['cpus-per-task'])
  const traitsOf = (job: Start['job'], launch: Launch): Record<string, unknown> => {
    const { stdin, stdout, stderr } = launch.files
    const { fields } = job
    const { environment = [], facts } = identityOptions(job, {
      ...launch.env,
      SLURM_JOB_PARTITION: '',
    })
    return {
      script: Buffer.from(launch.script).toString('latin1'),
      arguments: launch.args,
      directory: launch.directory,
      umask: launch.umask,
      streams: [stdin, stdout === stderr, stdout === '/dev/null', stderr === '/dev/null'],
      // A proxy has no limits unless its job states them.
      'time limit': real.job.minutes !== undefined && job.minutes,
      memory:
        real.job.fields.MinMemory !== defaultMemory &&
        perTask(planned) !== perTask(real) &&
        fields.MinMemory,
      request: [fields.Requeue, fields['tres-per-node'], fields['tres-per-job']],
      ...Object.fromEntries(names.map((name) => [`$${name}`, launch.env[name]])),
      $PBS_JOBID: facts?.pbs_job_id,
      'array task': facts?.array_task,
      ...Object.fromEntries(environment.map(({ name, value }) => [`$${name}`, value])),
    }
  }
  const [before, after] = [traitsOf(planned.job, planned.launch), traitsOf(real.job, real.launch)]
  return Object.keys({ ...before, ...after }).find(
    (key) => JSON.stringify(before[key]) !== JSON.stringify(after[key]),
  )
}
