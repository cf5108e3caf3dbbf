// Tests the loops of the overflow service against a real Slurm in several configurations. The test
// sets the free cores and acts as the agent; test/campus/overflow/ has the real ones.
// tier: full

import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { enrolledFile } from '../../../node/overflow/service/opt-in.ts'
import { runLoops } from '../../../node/overflow/service/run.ts'
import { nameOf, readJobs } from '../../../node/overflow/service/slurm.ts'
import { readStatus } from '../../../node/overflow/service/status.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { slurmPath } from '../debian/slurm-installation.ts'
import { openCluster } from '../slurm-rig.ts'

const t = suite('admission on Slurm')
const withLimits = 'AccountingStorageEnforce=limits'

/** Returns a cluster whose only core in `main` is busy. */
async function openRig(ctx: Context, configuration: readonly string[] = []) {
  const nodes = ['g1', 'g2']
  const cluster = await openCluster(ctx, {
    ...(configuration.includes(withLimits) && { accounting: true }),
    omitsMain: true,
    nodes: [
      { name: 'n1', cpus: 1 },
      { name: 'n2', cpus: 32 },
      ...nodes.map((name) => ({ name, cpus: 256 })),
    ],
    partitions: [
      'PartitionName=main Nodes=n1 Default=YES MaxTime=30',
      'PartitionName=wide Nodes=n2',
      'PartitionName=grid Nodes=g1,g2 PriorityTier=0',
    ],
    configuration,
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
    launcher: '/bin/true',
    directory,
    searchPath: slurmPath,
    slurmConf: cluster.confPath,
  }
  const remote = { cores: 0, isDown: false }
  const market = {
    freeCores: async () => {
      if (remote.isDown) throw new Error('the daemon is down')
      return new Map([['b', remote.cores]])
    },
    largestSiteCores: () => 16,
    slots: async () => remote.cores,
    isFollowed: async () => false,
  }
  const log: string[] = []
  const start = () => {
    const controller = new AbortController()
    const done = runLoops({
      settings,
      paths,
      market,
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
  const rig = {
    cluster,
    paths,
    remote,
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
    /** Returns the proxies once Slurm has tried to start more. */
    async proxies() {
      const cycles = async () => Number(/Total cycles:\s*(\d+)/.exec(await sh('sdiag'))![1])
      const before = await cycles()
      await eventually(async () => (await cycles()) > before + 1)
      return (await jobs())
        .filter((one) => one.state === 'RUNNING' && one.partitions[0] === 'grid')
        .map(nameOf)
    },
    /** Starts the job as a proxy, closes admission, and returns the job's directory in the spool. */
    async forward(name: string) {
      remote.cores = (await job(name)).cores
      await rig.runs(name)
      remote.cores = 0
      const id = String((await job(name)).id)
      const own = join(paths.spool, String(userInfo().uid), id)
      mkdirSync(own, { recursive: true })
      await eventually(() => existsSync(join(directory, 'recorded', id)))
      await rig.reaches('full')
      return own
    },
    async requeue(name: string, changes: string) {
      await sh(`scontrol requeue ${name}`)
      await eventually(async () => (await job(name)).state === 'PENDING')
      await eventually(() =>
        sh(`scontrol update job ${name} StartTime=now+2 ${changes}; echo done`),
      )
    },
  }
  const blocker = await rig.submit()
  await rig.runs(blocker)
  await rig.reaches('full')
  return { ...rig, blocker }
}

t('[ADMIT-1] a burst starts as many proxies as there are free cores', async (ctx) => {
  const { cluster, remote, submit, proxies, reaches, runs, sh, stop, blocker, jobs } =
    await openRig(ctx)
  await submit('-p grid -c 16')
  const array = await submit('-p main,grid -a 1-200')
  assert.equal(await proxies(), [])
  assert.ok((await jobs()).every((job) => job.state === 'RUNNING' || job.isReady))
  remote.cores = 8
  await runs(`${array}_8`)
  assert.equal((await proxies()).length, 8)
  await sh(`scancel ${array}_1 ${array}_2`)
  await runs(`${array}_10`)
  assert.equal((await proxies()).length, 8)

  remote.isDown = true
  await reaches('no_daemon')
  await sh(`scancel ${array}_3`)
  assert.equal((await proxies()).length, 7)
  remote.isDown = false
  await runs(`${array}_11`)

  await stop()
  await sh(`scancel ${array}_4; scontrol reconfigure`)
  assert.equal((await proxies()).length, 7)
  await cluster.stopController()
  await cluster.startController()
  await sh(`scancel ${array}_5 ${blocker}`)
  await runs(`${array}_12`)
  assert.equal((await proxies()).length, 6)
})

t('[ADMIT-3] a job of two nodes starts, and reattaches while other sites are full', async (ctx) => {
  const { submit, forward, requeue, runs, proxies, sh, job } = await openRig(ctx)
  const id = await submit('-p grid -N 2')
  await forward(id)
  await submit('-p grid --comment "gridnode: reattaching"')
  await requeue(id, 'Comment="gridnode: reattaching"')
  await runs(id)
  assert.equal(await proxies(), [id])
  await requeue(id, 'Comment="gridnode: waiting" StartTime=now+600')
  await eventually(async () => (await job(id)).reservation === '')
  await eventually(async () => !(await sh('scontrol show reservation')).includes('reattach'))
})

for (const [name, configuration] of Object.entries({
  basic: ['PriorityType=priority/basic'],
  age: [
    'PriorityType=priority/multifactor',
    'PriorityWeightAge=3600000',
    'PriorityMaxAge=60',
    'PriorityCalcPeriod=1',
    withLimits,
  ],
  // Without slurmdbd, the weight has no effect.
  equal: ['PriorityType=priority/multifactor', 'PriorityWeightAge=3600000'],
})) {
  t(
    `[ADMIT-4] a returned job starts between the earlier and the later job (${name})`,
    async (ctx) => {
      const { submit, forward, requeue, runs, proxies, sh, job, blocker, stop, start } =
        await openRig(ctx, configuration)
      const ids: string[] = []
      for (const partitions of ['main', 'main,grid', 'main']) {
        const id = await submit(`-t 30 -p ${partitions}`)
        const { submitted } = await job(id)
        await eventually(() => Date.now() / 1_000 > submitted + 4)
        ids.push(id)
      }
      const [earlier = '', returned = '', later = ''] = ids
      const own = await forward(returned)
      await stop()
      await requeue(returned, 'Partition=main')
      rmSync(own, { recursive: true })
      await eventually(async () => (await job(returned)).isReady)
      start()
      const isRestored = async () => (await job(returned)).nice < 0
      if (name === 'equal') await proxies()
      else await eventually(isRestored)
      // Slurm computes the ages once in each PriorityCalcPeriod.
      if (name === 'age') {
        const { priority } = await job(later)
        await eventually(async () => (await job(later)).priority > priority)
      }
      await sh(`scancel ${blocker}`)
      await runs(earlier)
      await eventually(isRestored)
      await sh(`scancel ${earlier}`)
      await runs(returned)
      assert.equal((await job(later)).state, 'PENDING')
      await eventually(async () => (await job(returned)).nice === 0)
    },
  )
}

t('[ADMIT-5] only the limit of a proxy is extended, and only while it is one', async (ctx) => {
  const { submit, forward, requeue, job, blocker, stop, start } = await openRig(ctx)
  const task = `${await submit('-p grid -t 30 -a 5')}_5`
  const own = await forward(task)
  const hasLimit = (minutes: number) =>
    eventually(async () => (await job(task)).limitMinutes === minutes)
  mkdirSync(join(own, '..', blocker))
  for (const directory of [join(own, '..', blocker), own])
    writeFileSync(join(directory, 'limit'), '45\n')
  await hasLimit(45)
  await stop()
  start()
  writeFileSync(join(own, 'limit'), '99999\n')
  await hasLimit(1_470)
  assert.equal((await job(blocker)).limitMinutes, 30)
  await requeue(task, 'Comment="gridnode: reattaching"')
  await eventually(async () => (await job(task)).state === 'RUNNING')
  await requeue(task, 'Partition=main')
  await hasLimit(30)
  assert.equal((await job(task)).reservation, '')
})

t(
  '[ADMIT-7] a moved task that does not start is withdrawn, and a return stops its array',
  async (ctx) => {
    const { submit, forward, requeue, runs, job, sh, paths, remote, log, stop, start } =
      await openRig(ctx)
    writeFileSync(enrolledFile(paths.state), JSON.stringify({ users: [], accounts: ['physics'] }))
    for (const options of ['-A law', '--no-requeue', '-w n1', '--exclusive', '-H'])
      await submit(`-A physics ${options}`)
    const array = await submit('-A physics -a 1-9')
    const task = `${array}_9`
    const moved = () => log.flatMap((line) => /^job (\S+) .*added/.exec(line)?.[1] ?? [])
    const isIn = (partitions: string) =>
      eventually(async () => (await job(task)).partitions.join() === partitions)
    await sh('scontrol update partition=grid State=DOWN')
    remote.cores = 1
    await isIn('main,grid')
    await isIn('main')
    await stop()
    await sh('scontrol update partition=grid State=UP')
    start()
    const next = await eventually(() => moved()[1])
    await forward(next)
    await requeue(next, 'Partition=main Comment="gridnode: returned: too large"')
    const other = await submit('-A physics')
    await eventually(
      async () => !existsSync(join(paths.run, 'recorded', `${(await job(next)).id}`)),
    )
    remote.cores = 4
    await runs(other)
    assert.equal((await job(other)).limitMinutes, 30)
    assert.equal(moved(), [task, next, other])
  },
)

t('[ADMIT-7] a move exempts a job from no limit or access rule of a partition', async (ctx) => {
  const { sh, forward, requeue, runs, job, paths, remote, log, proxies } = await openRig(ctx)
  // An unprivileged account with a home directory, in which the service looks for its choice.
  const asOwner = 'setpriv --reuid=daemon --regid=daemon --clear-groups'
  if (process.getuid!() !== 0) ctx.skip('needs root')
  writeFileSync(enrolledFile(paths.state), JSON.stringify({ users: ['daemon'], accounts: [] }))
  const submit = (partitions: string) =>
    sh(`${asOwner} sbatch --parsable -D / -o /dev/null -p ${partitions} --wrap 'exec sleep 1h'`)
  await sh('scontrol create PartitionName=debug Nodes=n1 MaxTime=2')
  const [both, single] = [await submit('main,debug'), await submit('main')]
  await forward(both)
  await requeue(both, 'Partition=debug,main Comment="gridnode: returned"')
  await forward(single)
  assert.equal((await job(single)).limitMinutes, 30)
  await sh('scontrol update PartitionName=main State=DOWN')
  await requeue(single, 'Partition=debug Comment="gridnode: returned"')
  await sh('scontrol update PartitionName=debug Nodes=n2')
  await runs(both)
  assert.equal((await job(both)).limitMinutes, 2)
  await eventually(() => sh(`squeue -h -j ${single} -o %r | grep PartitionTimeLimit`))

  await sh('scontrol update PartitionName=main State=UP')
  await sh('scontrol update PartitionName=grid AllowGroups=root')
  const barred = await submit('main')
  remote.cores = 1
  await eventually(() => log.some((line) => new RegExp(`^job ${barred} (of|stays)`).test(line)))
  assert.equal(await proxies(), [])
})

t('[ADMIT-10] an allocation without a script is cancelled', async (ctx) => {
  const { sh, remote, jobs, blocker } = await openRig(ctx)
  remote.cores = 1
  await sh('salloc -p grid --no-shell')
  await eventually(async () => (await jobs()).length === 1)
  assert.equal((await jobs()).map(nameOf), [blocker])
})

t(
  '[ADMIT-12] [ADMIT-13] oversized jobs and drained nodes do not block the partition',
  async (ctx) => {
    const { sh, submit, runs, jobs, remote } = await openRig(ctx, ['SchedulerType=sched/builtin'])
    await runs(await submit('-p wide -c 32'))
    await submit('-p grid -c 32 --comment mine')
    await submit('-p wide,grid -c 32 -a 1-3')
    await sh('scontrol update node=g1 State=DRAIN Reason="Duplicate jobid"')
    await sh('scontrol update node=g2 State=DRAIN Reason=repair')
    remote.cores = 8
    await runs(await submit('-p grid'))
    await eventually(async () => {
      const pending = (await jobs()).filter(({ state }) => state === 'PENDING')
      assert.equal(
        [...new Set(pending.map((job) => `${job.partitions.join()} ${job.comment}`))],
        [
          'grid mine; gridnode: waiting: no other site has 32 cores',
          'wide gridnode: returned: no other site has 32 cores',
        ],
      )
      return true
    })
    assert.equal(await sh('sinfo -h -R -o %N'), 'g2')
  },
)
