// Reads options from sources other than the script. Environment variables of sbatch and qsub
// override the script's options; defaults files and variables of qsub and bsub have lower
// precedence. Gridnode adds $GRIDNODE_BATCH_OPTIONS.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import {
  directiveNamed,
  joinJobOptions,
  optionTable,
  readSpelledOption,
  type OptionName,
} from '../../protocol/scripts/options/option-table.ts'
import { splitWords } from '../../protocol/scripts/options/script-lines.ts'
import { usageFailure } from '../base/failure.ts'
import type { Terminal } from '../base/terminal.ts'

type Variables = Readonly<Record<string, string | undefined>>

/** Input environment variables of sbatch 22.05 that affect a job. The others are only hints. */
const sbatchVariables: Readonly<Record<string, string>> = {
  ACCOUNT: 'account',
  ARRAY_INX: 'array',
  CLUSTERS: 'clusters',
  CONSTRAINT: 'constraint',
  CPUS_PER_GPU: 'cpus-per-gpu',
  ERROR: 'error',
  EXPORT: 'export',
  GPUS: 'gpus',
  GPUS_PER_NODE: 'gpus-per-node',
  GPUS_PER_SOCKET: 'gpus-per-socket',
  GPUS_PER_TASK: 'gpus-per-task',
  GRES: 'gres',
  INPUT: 'input',
  JOB_NAME: 'job-name',
  MEM_PER_CPU: 'mem-per-cpu',
  MEM_PER_GPU: 'mem-per-gpu',
  MEM_PER_NODE: 'mem',
  OUTPUT: 'output',
  PARTITION: 'partition',
  RESERVATION: 'reservation',
  SIGNAL: 'signal',
  TIMELIMIT: 'time',
}
const sbatchFlags: Readonly<Record<string, string>> = {
  EXCLUSIVE: 'exclusive',
  NO_REQUEUE: 'no-requeue',
  OVERCOMMIT: 'overcommit',
  REQUEUE: 'requeue',
  WAIT: 'wait',
}

/** Returns the options that override the script but not the command line. */
export function overridingOptions(dialect: Dialect, env: Variables): string[] {
  if (dialect === 'pbs' || dialect === 'torque') {
    const prefix = env['PBS_DPREFIX']
    return prefix === undefined ? [] : ['-C', prefix]
  }
  if (dialect !== 'slurm') return []
  const isSet = (name: string): boolean => env[`SBATCH_${name}`] !== undefined
  const values = Object.entries(sbatchVariables)
    .filter(([name]) => isSet(name))
    .map(([name, option]) => `--${option}=${env[`SBATCH_${name}`]}`)
  const flags = Object.entries(sbatchFlags)
    .filter(([name]) => isSet(name))
    .map(([, option]) => `--${option}`)
  return [...values, ...flags]
}

/** Returns the options that apply only if neither the script nor the command line sets them. */
export function fallbackOptions(
  dialect: Dialect,
  { env, cwd }: Pick<Terminal, 'env' | 'cwd'>,
): string[] {
  if (dialect === 'lsf') {
    const [queue, project] = [env['LSB_DEFAULTQUEUE'], env['LSB_DEFAULTPROJECT']]
    return [...(queue ? ['-q', queue] : []), ...(project ? ['-P', project] : [])]
  }
  if (dialect !== 'grid_engine') return []
  const { SGE_ROOT: root, SGE_CELL: cell = 'default', HOME: home } = env
  return [
    ...(root ? [join(root, cell, 'common/sge_request')] : []),
    ...(home ? [join(home, '.sge_request')] : []),
    join(cwd, '.sge_request'),
  ].flatMap(requestOptions)
}

function requestOptions(path: string): string[] {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch {
    return []
  }
  return text.split('\n').flatMap((line) => splitWords(line) ?? [])
}

/** These options name the files of one job, so they cannot have a default. */
const jobSpecific: readonly OptionName[] = ['in', 'out', 'each', 'out-to']

/** Parses $GRIDNODE_BATCH_OPTIONS: `gridnode submit` options that serve as defaults. */
export function defaultOptions(env: Readonly<Record<string, string | undefined>>): JobOptions {
  const words = (env['GRIDNODE_BATCH_OPTIONS'] ?? '').split(/\s+/).filter((word) => word !== '')
  const found: JobOptions[] = []
  for (let at = 0; at < words.length; at++) {
    const match = /^--([a-z-]+)(?:=(.*))?$/.exec(words[at]!)
    const typed = match?.[1] ?? ''
    const name = directiveNamed(typed)
    if (name === undefined || jobSpecific.includes(name)) {
      throw usageFailure(
        `GRIDNODE_BATCH_OPTIONS: expected an option of gridnode submit such as ` +
          `--walltime=24h, got '${words[at]}'`,
      )
    }
    const value = match?.[2] ?? (optionTable[name].kind === 'flag' ? 'true' : words[++at])
    const read = readSpelledOption(typed, value ?? '')!
    if (!read.ok) throw usageFailure(`GRIDNODE_BATCH_OPTIONS: --${typed}: ${read.refusal.detail}`)
    found.push(read.value)
  }
  return joinJobOptions(found)
}
