// Rentals on a real Slurm cluster.

import { slurmDriver } from '../../../node/scheduler/slurm/driver.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { slurmBin, type SlurmCluster, type SlurmClusterOptions } from '../slurm-cluster.ts'
import { openCluster } from '../slurm-rig.ts'
import {
  never,
  openRig,
  rentalSuite,
  resourcesOf,
  scriptRuns,
  secondsFromNow,
  submitted,
  type RentalCluster,
} from './suite.ts'

async function startSlurm(
  ctx: Context,
  options: SlurmClusterOptions,
): Promise<RentalCluster & Pick<SlurmCluster, 'command'>> {
  const cluster = await openCluster(ctx, options)
  const command: SlurmCluster['command'] = (argv) =>
    cluster.command(['env', 'SLURM_TIME_FORMAT=%s', ...argv])
  const reservations: RentalCluster['reservations'] = async () => {
    const text = await command(['scontrol', '-o', 'show', 'reservation'])
    return [...text.matchAll(/ReservationName=(\S+) StartTime=(\d+) EndTime=(\d+)/g)].map(
      ([, name = '', start, end]) => ({
        name,
        startEpochMs: Number(start) * 1_000,
        endEpochMs: Number(end) * 1_000,
      }),
    )
  }
  const clear = async (): Promise<void> => {
    for (const user of ['root', 'nobody']) await command(['scancel', `--user=${user}`])
    await eventually(async () => (await command(['squeue', '-h'])) === '')
    for (const { name } of await reservations()) {
      await command(['scontrol', 'delete', `ReservationName=${name}`])
    }
  }
  return {
    command,
    reservations,
    clear,
    programsDirectory: slurmBin,
    programs: ['sbatch', 'squeue', 'scancel', 'sinfo', 'scontrol'],
    submitProgram: 'sbatch',
    grantCommand: /sacctmgr modify user \S+ set AdminLevel=Operator/,
    driver: (config) => slurmDriver({ ...config, environment: { SLURM_CONF: cluster.confPath } }),
    beginEpochMs: async () => Number(await command(['squeue', '-h', '-O', 'EligibleTime'])) * 1_000,
    async reserveByHand(name) {
      const time = ['StartTime=now+30days', 'Duration=10']
      const others = ['Users=root', 'NodeCnt=1', 'CoreCnt=1']
      await command(['scontrol', 'create', `ReservationName=${name}`, ...time, ...others])
    },
    async submitLocalJob() {
      const argv = ['sbatch', '--parsable', '-o', '/dev/null', '-t', '60', '--wrap', 'sleep 600']
      const id = (await command(argv)).trim()
      return async () => (await command(['squeue', '-h', '-j', id, '-o', '%T'])) === 'PENDING\n'
    },
  }
}

rentalSuite('rentals: Slurm', (ctx) =>
  startSlurm(ctx, { partitions: ['PartitionName=rent Nodes=n1 MaxTime=1 State=UP'] }),
)

const t = suite('node reservations for rentals on Slurm')

t(
  '[RENT-7] reserves whole nodes for GPU rentals and in partitions that allocate memory',
  async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('job accounts require root')
    const cluster = await startSlurm(ctx, {
      nodes: [
        { name: 'n1', cpus: 2 },
        { name: 'n2', cpus: 4, gpus: 1 },
      ],
      configuration: ['SelectTypeParameters=CR_Core'],
      partitions: ['PartitionName=rent Nodes=n1,n2 SelectTypeParameters=CR_Core_Memory State=UP'],
    })
    ctx.after(() => cluster.clear())
    const rig = openRig(ctx, cluster)
    const driver = await rig.open()
    driver.trackQueues?.(['rent'])
    const { reservesWholeNodes, named } = await driver.capacity(never)
    assert.equal([reservesWholeNodes, named?.[0]?.capacity.reservesWholeNodes], ['gpus', 'always'])
    const one = resourcesOf(1, 600)
    const cases = [
      ['1', { resources: one }, / NodeCnt=1 CoreCnt=1 /],
      ['2', { resources: { ...one, gpusPerTask: 1 } }, / Nodes=n2 NodeCnt=1 CoreCnt=4 /],
      [
        '3',
        { resources: { ...one, memoryBytesPerTask: 3 * 2 ** 30 }, queue: 'rent' },
        / Nodes=n2 NodeCnt=1 CoreCnt=4 /,
      ],
    ] as const
    for (const [tag, changes, expected] of cases) {
      const rental = rig.rental(tag, secondsFromNow(240), changes)
      await submitted(driver, rental)
      assert.match(await cluster.command(['scontrol', '-o', 'show', 'reservation']), expected)
      await scriptRuns(rental)
      await driver.forget(rental.tag)
      await eventually(async () => (await cluster.command(['squeue', '-h'])) === '')
    }
  },
)
