// Shared setup for the Slurm driver tests: a private cluster, wrapper scripts that count its
// commands, and a driver that uses them.

import { join } from 'node:path'
import type { Driver, Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import { slurmDriver, type SlurmConfig } from '../../node/scheduler/slurm/driver.ts'
import { assert, eventually, type Context } from '../harness.ts'
import type { DriverRig } from '../suites/driver-rig.ts'
import { openBench, readOutput, type Bench } from './batch-rig.ts'
import {
  slurmBin,
  slurmMissing,
  startSlurmCluster,
  type SlurmCluster,
  type SlurmClusterOptions,
} from './slurm-cluster.ts'

export const never = new AbortController().signal

export interface Rig extends DriverRig {
  readonly cluster: SlurmCluster
  readonly bench: Bench
  readonly root: string
  readonly config: SlurmConfig
}

export async function openCluster(
  ctx: Context,
  options: SlurmClusterOptions = {},
): Promise<SlurmCluster> {
  const missing = slurmMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  const cluster = await startSlurmCluster(ctx.tmp(), options)
  ctx.after(() => cluster.stop())
  return cluster
}

export async function prepare(ctx: Context, cluster: SlurmCluster | undefined): Promise<Rig> {
  assert.ok(cluster)
  const commands = ['sbatch', 'squeue', 'scancel', 'sinfo', 'scontrol', 'srun']
  const bench = openBench(ctx.tmp(), slurmBin, commands)
  const { root, binDirectory } = bench
  const config: SlurmConfig = {
    stateDirectory: join(root, 'state'),
    binDirectory,
    environment: { SLURM_CONF: cluster.confPath },
    graceSeconds: 300,
    worklifeSeconds: 60,
  }
  return {
    cluster,
    bench,
    root,
    config,
    coresTotal: cluster.coresTotal,
    coresTooMany: 64,
    async open() {
      const driver = slurmDriver(config)
      await driver.start()
      return driver
    },
    taskDirectory: () => bench.taskDirectory(),
    output: readOutput,
    queriesAsked: () => bench.asked('squeue'),
    outage: {
      begin: () => cluster.stopController(),
      end: () => cluster.startController(),
    },
  }
}

export function submissionOf(rig: Rig, tag: string, script: string): Submission {
  return {
    tag,
    jobName: 'real',
    command: ['sh', '-c', script],
    environment: {},
    tasks: [{ taskIndex: 0, directory: rig.taskDirectory() }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
  }
}

export async function open(ctx: Context, rig: Rig): Promise<Driver> {
  const driver = slurmDriver(rig.config)
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

export async function until(driver: Driver, kind: TaskStatus['kind']): Promise<TaskStatus> {
  return await eventually(async () => {
    const [seen] = await driver.query(never)
    return seen?.status.kind === kind ? seen.status : undefined
  })
}
