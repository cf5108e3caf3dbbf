// Runs the loops of the overflow service against a real Slurm.

import { chownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { readIndex, readReply, writeChange } from '../../../cli/agent/overflow/spool.ts'
import { runLoops } from '../../../node/overflow/service/run.ts'
import { nameOf, readJobs } from '../../../node/overflow/service/slurm.ts'
import { readStatus } from '../../../node/overflow/service/status.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { slurmPath } from '../debian/slurm-installation.ts'
import { openCluster } from '../slurm-rig.ts'

export const withLimits = 'AccountingStorageEnforce=limits'

/** Returns a cluster whose only core in `main` is busy. `sharing` is that of the proxy partition. */
export async function openRig(
  ctx: Context,
  configuration: readonly string[] = [],
  sharing = '',
  submitFilter = '',
) {
  const nodes = ['g1', 'g2']
  const cluster = await openCluster(ctx, {
    ...(configuration.includes(withLimits) && { accounting: true }),
    omitsMain: true,
    nodes: [
      { name: 'n1', cpus: 1 },
      { name: 'n2', cpus: 32 },
      ...nodes.map((name) => ({ name, cpus: 256, features: 'gridnode-proxy' })),
    ],
    partitions: [
      'PartitionName=main Nodes=n1 Default=YES MaxTime=30',
      'PartitionName=wide Nodes=n2',
      'PartitionName=grid Nodes=g1,g2 PriorityTier=9 PreemptMode=OFF State=DOWN',
      `PartitionName=grid-proxy Nodes=g1,g2 PriorityTier=9 PreemptMode=OFF TRESBillingWeights=CPU=0 ${sharing}`,
    ],
    configuration,
    submitFilter,
  })
  const directory = ctx.tmp()
  const paths = { state: directory, run: directory, spool: join(directory, 'users') }
  const settings = {
    partition: 'grid',
    nodes,
    address: '127.0.0.1',
    port: 1,
    cpusPerNode: 256,
    proxiesMax: 99,
    proxiesPerUserMax: 99,
    autoConstraints: 'off' as const,
    launcher: '/bin/true',
    directory,
    searchPath: `${directory}:${slurmPath}`,
    slurmConf: cluster.confPath,
  }
  const market = {
    freeCores: async () => 0,
    reportStays: async () => 0,
    reportRuns: async () => undefined,
    nativeState: async () => 'unknown' as const,
  }
  const log: string[] = []
  const start = () => {
    const controller = new AbortController()
    const done = runLoops({
      settings,
      paths,
      market,
      mayLeave: () => true,
      signal: controller.signal,
      log: (line) => void log.push(line),
    })
    const stop = async () => {
      controller.abort()
      await done
    }
    ctx.after(stop)
    return stop
  }
  const sh = async (line: string) => (await cluster.command(['sh', '-ec', line])).trim()
  const jobs = () => readJobs(settings)
  const job = async (name: string) => (await jobs()).find((one) => nameOf(one) === name)!
  const spoolOf = (uid = process.getuid!()) => join(paths.spool, String(uid))
  const rig = {
    spoolOf,
    settings,
    cluster,
    market,
    paths,
    log,
    start,
    sh,
    jobs,
    job,
    stop: start(),
    submit: (options = '') =>
      sh(`sbatch --parsable -o /dev/null --wrap 'exec sleep 1800' ${options}`),
    reaches: (state: string) => eventually(() => readStatus(directory).state === state),
    runs: (name: string) => eventually(async () => (await job(name)).state === 'RUNNING'),
    listed: (name: string) =>
      eventually(async () => {
        const { id, uid } = await job(name)
        return readIndex(spoolOf(uid)).find((one) => one.id === id)
      }),
    /** Returns the reply of the service. */
    async request(name: string, change: string) {
      const { id, uid } = await job(name)
      writeChange(spoolOf(uid), id, change)
      chownSync(join(spoolOf(uid), 'changes', String(id)), uid, -1)
      await eventually(() => readReply(spoolOf(uid), id) !== undefined)
      return readReply(spoolOf(uid), id)!
    },
    /** Starts the job as a proxy, and returns its directory in the spool. */
    async forward(name: string) {
      const { id } = await rig.listed(name)
      assert.equal(await rig.request(name, 'move'), '')
      const own = join(spoolOf((await job(name)).uid), String(id))
      mkdirSync(own, { recursive: true })
      await rig.runs(name)
      return own
    },
    async sendBack(name: string) {
      assert.equal(await rig.request(name, 'return too large'), '')
      await eventually(async () => !(await job(name)).partitions.includes('grid-proxy'))
    },
  }
  const blocker = await rig.submit()
  await rig.runs(blocker)
  await rig.reaches('full')
  return { ...rig, blocker }
}
