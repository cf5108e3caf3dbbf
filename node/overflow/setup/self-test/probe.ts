// The script of the self-test's jobs, and the comparison of what they print and request. Pure.

import { isRecord } from '../../../system/decoding.ts'
import type { QueuedJob } from '../../service/slurm.ts'

/** The values that a job has printed, by name. */
export type Report = ReadonlyMap<string, string>

type Request = Pick<QueuedJob, 'cores' | 'nodes' | 'gpus' | 'memoryMib' | 'limitMinutes'>

export const probeName = 'gridnode-self-test'
/** Small enough for any backfill hole. */
export const probeOptions = ['--time=3', '--ntasks=1', '--cpus-per-task=1', '--mem=100M']
/** Slurm's own display of a command line loses the boundaries of such a value. */
export const probeText = `two  "quoted" words`

/** These are the same on every cluster, unlike the size of an allocation. */
const comparedNames = [
  'SLURM_JOB_NAME',
  'SLURM_JOB_ACCOUNT',
  'SLURM_JOB_NUM_NODES',
  'SLURM_NTASKS',
  'SLURM_CLUSTER_NAME',
]

/** Its arguments are its role and `probeText`. It writes the file ROLE.report. */
export const probeScript = `#!/bin/sh
# Tests overflow for the administrator of this cluster. This directory is removed afterward.
if [ "$1" = returning ]; then
  if printenv GRIDNODE_SITE; then echo started; exec sleep 150; fi
  exit 0
fi
{
  echo "argument=$2"
  echo "input=$(cat input)"
  env | grep -E '^(SELF_TEST|SLURM_JOB_ID|${comparedNames.join('|')})='
} >"$1.report"
`

export function parseReport(text: string): Report {
  return new Map([...text.matchAll(/^(\w+)=(.*)$/gm)].map(([, name, value]) => [name!, value!]))
}

/** @param home undefined if no job has run at home */
export function reportDifferences(
  job: Pick<QueuedJob, 'id'>,
  { home, forwarded }: { readonly home: Report | undefined; readonly forwarded: Report },
): string[] {
  const expected = new Map([
    ...['argument', 'input', 'SELF_TEST'].map((name) => [name, probeText] as const),
    ['SLURM_JOB_ID', String(job.id)],
    ...[...(home ?? [])].filter(([name]) => comparedNames.includes(name)),
  ])
  // A site's filter may keep the submitter's variables from all jobs.
  if (home && !home.has('SELF_TEST')) expected.delete('SELF_TEST')
  return [...expected]
    .filter(([name, value]) => forwarded.get(name) !== value)
    .map(([name, value]) => `${name} is '${forwarded.get(name) ?? ''}' instead of '${value}'`)
}

/**
 * @param twins Slurm's records of the jobs. A filter may change a request for one partition only.
 * @param status what `gridnode status` shows of the forwarded job
 */
export function requestDifferences(twins: readonly Request[], status: unknown): string[] {
  const sent: Record<string, unknown> = { nodes: 1, gpus: 0, ...(isRecord(status) && status) }
  const fields: readonly (readonly [key: string, unit: string, (job: Request) => number])[] = [
    ['cores', 'cores', (job) => job.cores],
    ['nodes', 'nodes', (job) => job.nodes],
    ['gpus', 'GPUs', (job) => job.gpus],
    ['memoryMib', 'MiB', (job) => job.memoryMib],
    ['walltimeSeconds', 'seconds', (job) => job.limitMinutes * 60],
  ]
  return fields
    .filter(([key, , valueOf]) => !twins.some((job) => valueOf(job) === sent[key]))
    .map(
      ([key, unit, valueOf]) =>
        `it requested ${Number(sent[key])} ${unit} instead of ${valueOf(twins[0]!)}`,
    )
}
