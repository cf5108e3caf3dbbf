// Shared setup for the HTCondor driver tests: a private pool, wrapper scripts that count its
// commands, and a driver that uses them.

import { join } from 'node:path'
import { htcondorDriver, type HtcondorConfig } from '../../node/scheduler/htcondor/driver.ts'
import { assert, suite, type Context } from '../harness.ts'
import type { DriverRig } from '../suites/driver-rig.ts'
import { passesWithoutRoot } from '../without-root.ts'
import { openBench, readOutput, type Bench } from './batch-rig.ts'
import {
  htcondorBin,
  htcondorMissing,
  startHtcondor,
  type HtcondorCluster,
  type HtcondorOptions,
} from './htcondor-cluster.ts'

export interface Rig extends DriverRig {
  readonly cluster: HtcondorCluster
  readonly bench: Bench
  readonly config: HtcondorConfig
}

const commands = [
  'submit',
  'q',
  'history',
  'rm',
  'hold',
  'release',
  'suspend',
  'continue',
  'vacate_job',
  'qedit',
  'status',
  'config_val',
].map((name) => `condor_${name}`)

/** Registers the tests of a file; as root it registers one that runs the file as another user. */
export function asOrdinaryUser(path: string, register: () => void): void {
  if (process.getuid?.() !== 0) {
    register()
    return
  }
  suite('htcondor, without root')('all of it works', async (ctx) => {
    skipWithout(ctx)
    assert.ok((await passesWithoutRoot(ctx, path)) > 0)
  })
}

function skipWithout(ctx: Context): void {
  const missing = htcondorMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: see test/real/README.md`)
}

export async function openCluster(
  ctx: Context,
  options: HtcondorOptions = {},
): Promise<HtcondorCluster> {
  skipWithout(ctx)
  const cluster = await startHtcondor(ctx.tmp(), options)
  ctx.after(() => cluster.stop())
  return cluster
}

export function prepare(
  ctx: Context,
  cluster: HtcondorCluster | undefined,
  changes: Partial<HtcondorConfig> = {},
): Rig {
  assert.ok(cluster)
  const bench = openBench(ctx.tmp(), htcondorBin, commands)
  const config: HtcondorConfig = {
    stateDirectory: join(bench.root, 'state'),
    binDirectory: bench.binDirectory,
    environment: { CONDOR_CONFIG: cluster.confPath },
    graceSeconds: 300,
    worklifeSeconds: 60,
    ...changes,
  }
  return {
    cluster,
    bench,
    config,
    coresTotal: cluster.coresTotal,
    coresTooMany: 64,
    async open() {
      const driver = htcondorDriver(config)
      await driver.start()
      return driver
    },
    taskDirectory: () => bench.taskDirectory(),
    output: readOutput,
    queriesAsked: () => bench.asked('condor_q'),
    outage: { begin: () => cluster.stopSchedd(), end: () => cluster.startSchedd() },
  }
}
