// [FORWARD-2] Restates Slurm's record of a job as arguments of sbatch. The record includes the command
// line, submit filters and later updates, which the script's directives do not.

import {
  gpusIn,
  resourcesIn,
  exclusivityOf,
  type Field,
  type SlurmJob,
} from '../../../node/overflow/slurm-job.ts'
import type { SlurmFacts } from '../../../protocol/handling/job-facts.ts'
import { type JobFacts } from '../../../protocol/rules/jobs/job-facts.ts'
import { isSlurmLauncherSetting } from '../../../protocol/rules/jobs/job-variables.ts'
import { readQueue, type JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Launch } from './spool.ts'

type Variables = Launch['env']

const gpuOptions: readonly (readonly [Field, string])[] = [
  ['tres-per-node', 'gpus-per-node'],
  ['tres-per-job', 'gpus'],
  ['tres-per-task', 'gpus-per-task'],
  ['tres-per-socket', 'gpus-per-socket'],
  ['cpus-per-tres', 'cpus-per-gpu'],
  ['mem-per-tres', 'mem-per-gpu'],
]

/** The partition's DefMemPerCPU, which marks a job that requests no memory. */
export const defaultMemory = '1M'

const identityNames =
  /^SLURM_(JOB_(NAME|ACCOUNT|QOS|PARTITION)|ARRAY_\w+|SUBMIT_(DIR|HOST)|CLUSTER_NAME|OPEN_MODE)$/
/** The owner's defaults for srun that mean the same on every cluster. */
const stepNames =
  /^SLURM_(LABELIO|STD(IN|OUT|ERR)MODE|UNBUFFEREDIO|KILL_BAD_EXIT|OVERLAP|OVERCOMMIT|EXACT|WAIT)$/
/** Slurm's pbs plugin, or the owner, sets these for the scripts of other schedulers. */
const borrowedNames = /^(PBS_(O_\w+|JOBNAME|JOBDIR|ARRAY\w+|ACCOUNT|QUEUE)|SGE_O_\w+|LS_SUBCWD)$/
/** The task gets these, but they must not select another key and other records than the agent's. */
const directoryNames = /^XDG_(STATE|CONFIG)_HOME$/
/** These describe the proxy node, or are settings of the agent. */
const foreignNames =
  /^((CUDA|ROCR)_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|ZE_AFFINITY_MASK|SBATCH_\w+|GRIDNODE_(?!BATCH_(?!HELPER)|SHARE)\w+)$/

/** [HANDLE-1] Returns the facts that Slurm's record and the launch show without the script. */
export function recordFacts(
  { fields }: Pick<SlurmJob, 'fields'>,
  { files, args }: Pick<Launch, 'files' | 'args'>,
): Pick<SlurmFacts, 'fields' | 'resources' | 'stdin' | 'args'> {
  const resources = gpuOptions.flatMap(([name]) => resourcesIn(fields[name]))
  return { fields, resources, stdin: files.stdin, args }
}

export function sbatchArguments(
  { fields, minutes }: Pick<SlurmJob, 'fields' | 'minutes'>,
  env: Variables,
  homeQueue = '',
): string[] {
  const option = (name: string, value: string | number | false | undefined): string[] =>
    value === undefined || value === '' || value === false ? [] : [`--${name}=${value}`]
  /** A job sees the variable only if it has requested the value. */
  const stated = (field: Field, variable: string): string | false =>
    (Number(fields[field]) > 1 || variable in env) && fields[field]
  const { MinMemory: memory, NumNodes: nodes, NumTasks: tasks } = fields
  // A job that is submitted from another one inherits the variables that it does not replace.
  const perNode = env['SLURM_NTASKS_PER_NODE']
  const isUniform = Number(perNode) * Number(nodes) === Number(tasks)
  const hasMemory = memory !== defaultMemory && fields['mem-per-tres'] === ''
  const isPerCpu = Number(env['SLURM_MEM_PER_CPU']) === Number.parseInt(memory)
  return [
    ...option('time', minutes),
    ...option('nodes', nodes),
    ...option('ntasks', stated('NumTasks', 'SLURM_NTASKS')),
    ...option('ntasks-per-node', isUniform && perNode),
    ...option('cpus-per-task', stated('cpus-per-task', 'SLURM_CPUS_PER_TASK')),
    ...option('mincpus', Number(fields.MinCpus) > 1 && fields.MinCpus),
    ...option(isPerCpu ? 'mem-per-cpu' : 'mem', hasMemory && memory),
    ...option('tmp', fields.MinTmpDisk !== '0' && fields.MinTmpDisk),
    ...gpuOptions.flatMap(([field, name]) => option(name, gpusIn(fields[field]))),
    ...option('partition', readQueue(homeQueue).ok && homeQueue),
    ...option('constraint', fields.Feature),
    ...option('account', fields.Account),
    ...option('export', exportedNames(env)),
    ...(exclusivityOf(fields) === 'NODE' ? ['--exclusive'] : []),
    ...(fields.Requeue === '0' ? ['--no-requeue'] : []),
  ]
}

/** Only a variable that --export names is sent if it looks like a secret. */
function exportedNames(env: Variables): string | undefined {
  const names = env['SLURM_EXPORT_ENV']?.split(',').map((one) => one.split('=', 1)[0]!)
  if (!names) return undefined
  const own = names.filter((name) => Object.hasOwn(env, name) && !/^SLURM_JOB_?ID$/.test(name))
  const isWhole = names.some((name) => /^all$/i.test(name)) || !('SLURM_GET_USER_ENV' in env)
  return [...(isWhole ? ['ALL'] : []), ...own].join(',') || 'NONE'
}

/** The task sees the IDs and the name that the job has at its home. SLURM_JOB_ID is the job's number. */
export function identityOptions({ fields }: Pick<SlurmJob, 'fields'>, env: Variables): JobOptions {
  const environment = Object.entries({ ...env, SLURM_JOB_NAME: fields.Name })
    .filter(([name]) =>
      [identityNames, stepNames, borrowedNames, directoryNames].some((one) => one.test(name)),
    )
    .flatMap(([name, value]) => (name === 'PBS_JOBID' ? [] : { name, value }))
  const pbsId = env['PBS_JOBID']
  return {
    environment,
    facts: { ...arrayTaskOf(fields), ...(pbsId !== undefined && { pbs_job_id: pbsId }) },
  }
}

export function arrayTaskOf({ ArrayJobID, ArrayTaskID }: SlurmJob['fields']): JobFacts {
  return /^\d+$/.test(ArrayTaskID) ? { array_task: `${ArrayJobID}_${ArrayTaskID}` } : {}
}

/** Returns a variable of another scheduler that the script uses, and that not every host can set. */
export function unsendableVariable(script: string, env: Variables): string | undefined {
  const used = script.match(/\b(PBS|LSB|SGE)_\w+/g)
  return used?.find((name) => Object.hasOwn(env, name) && !borrowedNames.test(name))
}

export function submittersVariables(env: Variables): Variables {
  return Object.fromEntries(
    Object.entries(env).filter(
      ([name, value]) =>
        !foreignNames.test(name) &&
        !directoryNames.test(name) &&
        !isSlurmLauncherSetting(name, value),
    ),
  )
}
