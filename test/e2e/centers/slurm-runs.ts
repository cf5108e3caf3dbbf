// Runs jobs with plain sbatch at a center, and reads what Slurm allocated from its accounting.

import { eventually } from '../../harness.ts'
import type { SlurmCluster } from '../../real/slurm-cluster.ts'
import { mixedJobs, type Job, type Profile } from './center.ts'

/** A job, or a task of an array, that ran. */
export interface Allocation {
  /** The last word of the comment, where gridnode puts the name of its job. */
  readonly name: string
  readonly state: string
  readonly coreSeconds: number
  readonly nodes: number
  readonly cores: number
  readonly gpus: number
  /** Per node. */
  readonly memoryMib: number
}

/** The reasons of pending jobs that no end of another job resolves. */
const neverStarts = /^(QOSMin|\w+PerJob|QOSMaxNodePerUser|Partition|MaxMemPerLimit|BadConstraints)/

/**
 * Submits the mixed set and the forbidden options. Returns why each job did not run, by its name or
 * options. The jobs that ran are absent.
 */
export async function plainFailures(
  cluster: SlurmCluster,
  profile: Profile,
): Promise<ReadonlyMap<string, string>> {
  const failures = new Map<string, string>()
  const namesById = new Map<string, string>()
  const sbatch = async (name: string, options: string): Promise<void> => {
    const common = ['--parsable', '--output=/dev/null', '--chdir=/', '--wrap=true']
    try {
      const id = await cluster.command(['sbatch', ...common, ...options.split(' ')])
      namesById.set(id.trim(), name)
    } catch (error) {
      const lines = [...String(error).matchAll(/sbatch: error: (.*)/g)].map(([, line]) => line)
      if (lines.length === 0) throw error
      failures.set(name, lines[0]!)
    }
  }
  for (const options of profile.forbidden) await sbatch(options, `--time=5 ${options}`)
  for (const job of mixedJobs) {
    for (const options of requestsOf(job, profile)) await sbatch(job.name, options)
  }
  const pending = await eventually(
    async () => {
      const rows = rowsOf(await cluster.command(['squeue', '-h', '-o', '%F|%r']))
      return rows.every(([, reason]) => neverStarts.test(reason!)) ? rows : undefined
    },
    { what: 'every plain job has ended or can never start' },
  )
  for (const [id, reason] of pending) failures.set(namesById.get(id!)!, `pending: ${reason}`)
  await cluster.clear()
  const ran = mixedJobs.filter(({ name }) => !failures.has(name))
  const allocations = await eventually(async () => {
    const all = await allocationsOf(cluster, 'plain')
    const isRecorded = ({ name, tasks }: Job): boolean =>
      all.filter((one) => one.name === name && one.state === 'COMPLETED').length === tasks
    return ran.every(isRecorded) ? all : undefined
  })
  // Where the documents say to request no memory, a job may start with less than it needs.
  for (const job of ran) {
    if (isStarved(job, allocations)) failures.set(job.name, 'gets less than it needs')
  }
  return failures
}

/** A user divides an array that exceeds MaxArraySize. */
function requestsOf(job: Job, { configuration = [], sbatch }: Profile): string[] {
  const options = [
    `--comment=plain:${job.name} --time=${job.minutes} --nodes=${job.nodes} -c ${job.cores}`,
    ...(job.gpus > 0 ? [`--gres=gpu:${job.gpus}`] : []),
    sbatch(job),
  ].join(' ')
  if (job.tasks === 1) return [options]
  const size = Number(/MaxArraySize=(\d+)/.exec(configuration.join())?.[1] ?? job.tasks)
  return Array.from(
    { length: Math.ceil(job.tasks / size) },
    (_, part) => `${options} --array=0-${Math.min(size, job.tasks - part * size) - 1}`,
  )
}

export function isStarved(job: Job, allocations: readonly Allocation[]): boolean {
  return allocations.some(
    ({ name, nodes, cores, gpus, memoryMib }) =>
      name === job.name &&
      (nodes < job.nodes ||
        cores < job.nodes * job.cores ||
        gpus < job.nodes * job.gpus ||
        memoryMib < job.memoryMib),
  )
}

/** @param submitter how the comments of the jobs start */
export async function allocationsOf(
  cluster: SlurmCluster,
  submitter: 'plain' | 'gridnode',
): Promise<Allocation[]> {
  const fields = '--format=Comment,State,CPUTimeRAW,AllocTRES'
  const text = await cluster.command(['sacct', '-XnP', '--noconvert', '-S', 'now-1days', fields])
  return rowsOf(text).flatMap(([comment = '', state = '', seconds, tres = '']) => {
    if (tres === '' || !comment.startsWith(submitter)) return []
    const count = (name: string): number =>
      Number(new RegExp(`\\b${name}=(\\d+)`).exec(tres)?.[1] ?? 0)
    return {
      name: comment.split(/[ :]/).at(-1)!,
      state,
      coreSeconds: Number(seconds),
      nodes: count('node'),
      cores: count('cpu'),
      gpus: count('gres/gpu'),
      memoryMib: count('mem') / count('node'),
    }
  })
}

function rowsOf(text: string): string[][] {
  return text.split('\n').flatMap((line) => (line === '' ? [] : [line.split('|')]))
}
