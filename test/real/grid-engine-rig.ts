// Shared setup for the Grid Engine driver tests: a private cluster, wrapper scripts that count its
// commands, and a driver that uses them.

import { join } from 'node:path'
import { gridEngineDriver, type GridEngineConfig } from '../../node/scheduler/grid-engine/driver.ts'
import { assert, type Context } from '../harness.ts'
import type { DriverRig } from '../suites/driver-rig.ts'
import { openBench, readOutput, type Bench } from './batch-rig.ts'
import {
  gridEngineMissing,
  startGridEngine,
  type GridEngineCluster,
  type GridEngineOptions,
} from './grid-engine-cluster.ts'

const commands = ['qsub', 'qstat', 'qacct', 'qdel', 'qhold', 'qrls', 'qmod']

export interface Rig extends DriverRig {
  readonly cluster: GridEngineCluster
  readonly bench: Bench
  readonly config: GridEngineConfig
}

export async function openCluster(
  ctx: Context,
  options: GridEngineOptions = {},
): Promise<GridEngineCluster> {
  const missing = gridEngineMissing()
  if (missing.length > 0) {
    const packages = 'gridengine-master gridengine-exec gridengine-client'
    ctx.skip(`needs ${missing.join(', ')}: apt install ${packages}`)
  }
  if (process.getuid?.() !== 0) ctx.skip('Grid Engine starts jobs only as root')
  const directory = ctx.tmp()
  const cluster = await startGridEngine(directory, options)
  ctx.after(() => cluster.stop())
  // A job's TMPDIR is named by its ID, which concurrent clusters also assign.
  await cluster.command(['qconf', '-mattr', 'queue', 'tmpdir', directory, 'main'])
  return cluster
}

export async function prepare(ctx: Context, cluster: GridEngineCluster | undefined): Promise<Rig> {
  assert.ok(cluster)
  const bench = openBench(ctx.tmp(), cluster.programs, commands)
  const config: GridEngineConfig = {
    ...cluster.config,
    stateDirectory: join(bench.root, 'state'),
    graceSeconds: 300,
    worklifeSeconds: 60,
    binDirectory: bench.binDirectory,
  }
  return {
    cluster,
    bench,
    config,
    coresTotal: cluster.coresTotal,
    coresTooMany: 64,
    async open() {
      const driver = gridEngineDriver(config)
      await driver.start()
      return driver
    },
    taskDirectory: () => bench.taskDirectory(),
    output: readOutput,
    queriesAsked: () => bench.asked('qstat'),
    outage: {
      begin: () => cluster.stopMaster(),
      end: () => cluster.startMaster(),
    },
  }
}
