// Defines a center's profile and the mixed set of jobs, and starts the profile's Slurm with
// accounting. README.md describes the test.

import { userInfo } from 'node:os'
import type { Context } from '../../harness.ts'
import {
  slurmMissing,
  startSlurmCluster,
  type NodeOptions,
  type SlurmCluster,
} from '../../real/slurm-cluster.ts'

/** Cores, memory and GPUs are those of each node. */
export interface Job {
  readonly name: string
  readonly minutes: number
  readonly nodes: number
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly tasks: number
}

export interface Profile {
  readonly name: string
  /** The documents that state the rules. */
  readonly sources: readonly string[]
  /** What the profile adds to them, apart from smaller sizes. */
  readonly assumed: string
  /** By name prefix: `{ c: { count: 2 } }` is c1 and c2. The default node has 4 CPUs and 8 GiB. */
  readonly nodes: Readonly<Record<string, Partial<NodeOptions> & { readonly count: number }>>
  /** What follows `PartitionName=` in slurm.conf. */
  readonly partitions: readonly string[]
  /** Further lines of slurm.conf. */
  readonly configuration?: readonly string[]
  /** Options of `sacctmgr modify qos`, by name. The first is the default. */
  readonly qos?: Readonly<Record<string, string>>
  /** The body of `slurm_job_submit` in Lua. It can change `job`, or `return reject(message)`. */
  readonly filter?: string
  /** Options with which sbatch must not run a job, which proves that the rules are in force. */
  readonly forbidden: readonly string[]
  /** The options that the documents prescribe. They follow `--time`, `--nodes`, `-c` and `--gres`. */
  readonly sbatch: (job: Job) => string
  /** The lines of `scheduler.routes`. */
  readonly routes: readonly string[]
}

export const [hour, day] = [60, 24 * 60]

const job = (name: string, minutes: number, size: Partial<Job> = {}): Job => ({
  name,
  minutes,
  nodes: 1,
  cores: 1,
  memoryMib: 512,
  gpus: 0,
  tasks: 1,
  ...size,
})

/** Several walltimes equal a common limit, where a minute more would be rejected. */
export const mixedJobs: readonly Job[] = [
  job('brief', 5),
  job('three-cores', 3 * hour, { cores: 3, memoryMib: 2_048 }),
  job('array', 30, { tasks: 12 }),
  job('day-array', day, { cores: 2, tasks: 3 }),
  job('three-days', 3 * day),
  job('ten-days', 10 * day),
  job('month', 30 * day),
  job('memory', hour, { memoryMib: 6_144 }),
  job('large-memory', hour, { cores: 2, memoryMib: 12_288 }),
  job('wide', hour, { cores: 16 }),
  job('two-nodes', 4 * hour, { nodes: 2, cores: 4, memoryMib: 4_096 }),
  job('four-nodes', 12 * hour, { nodes: 4, cores: 2 }),
  job('four-nodes-long', 2 * day, { nodes: 4, cores: 2 }),
  job('gpu', hour, { gpus: 1, memoryMib: 1_024 }),
  job('gpu-long', 2 * day, { gpus: 1, cores: 4, memoryMib: 4_096 }),
]

/** The user's default account is `personal`, and its other account is `project`. */
export async function startCenter(ctx: Context, profile: Profile): Promise<SlurmCluster> {
  const missing = slurmMissing({ accounting: true })
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}; see .ci/run`)
  const { qos = { normal: '' } } = profile
  const names = Object.keys(qos)
  const nodes = Object.entries(profile.nodes).flatMap(([prefix, { count, ...node }]) =>
    Array.from({ length: count }, (_, at) => ({
      name: `${prefix}${at + 1}`,
      cpus: 4,
      memoryMib: 8_192,
      ...node,
    })),
  )
  const cluster = await startSlurmCluster(ctx.tmp(), {
    nodes,
    accounting: true,
    qosNames: names.filter((name) => name !== 'normal'),
    submitFilter: filterOf(profile),
    omitsMain: true,
    partitions: profile.partitions.map((line) => `PartitionName=${line}`),
    configuration: [
      'SelectTypeParameters=CR_Core_Memory',
      'AccountingStorageEnforce=associations,limits,qos',
      'AccountingStoreFlags=job_comment',
      ...(nodes.some(({ gpus }) => gpus) ? [`AccountingStorageTRES=${gpuTresOf(nodes)}`] : []),
      ...(profile.configuration ?? []),
    ],
  })
  ctx.after(() => cluster.stop())
  const manage = (words: string): Promise<string> =>
    cluster.command(['sacctmgr', '-i', ...words.split(' ')])
  for (const [name, limits] of Object.entries(qos)) {
    if (limits !== '') await manage(`modify qos ${name} set ${limits}`)
  }
  const { username } = userInfo()
  await manage(`add account personal,project qos=${names.join()} defaultqos=${names[0]}`)
  await manage(`add user ${username} account=personal,project defaultaccount=personal`)
  // slurmdbd sends changes to the controller asynchronously.
  await cluster.stopController()
  await cluster.startController()
  return cluster
}

function gpuTresOf(nodes: readonly NodeOptions[]): string {
  const typed = nodes.flatMap(({ gpuModel }) => (gpuModel ? `gres/gpu:${gpuModel}` : []))
  return ['gres/gpu', ...new Set(typed)].join()
}

function filterOf({ filter = '' }: Profile): string {
  return `local function reject(message)
  slurm.log_user(message)
  return slurm.ERROR
end
function slurm_job_submit(job)
  ${filter}
  return slurm.SUCCESS
end
function slurm_job_modify() return slurm.SUCCESS end
`
}
