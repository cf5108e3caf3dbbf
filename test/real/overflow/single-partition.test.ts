// [PROXY-10] Tests the migration and the service with the slurm.conf lines of 0.5.0: one partition,
// which is up, and a reservation that keeps other jobs off its nodes.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { migrateOverflowRecords } from '../../../node/overflow/migrate.ts'
import { runLoops } from '../../../node/overflow/service/run.ts'
import { recordsFile } from '../../../node/overflow/service/state.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { slurmPath } from '../debian/slurm-installation.ts'
import { openCluster } from '../slurm-rig.ts'

const t = suite('overflow without the proxy partition')

t('a running proxy continues, and all other jobs stay at home', async (ctx) => {
  const cluster = await openCluster(ctx, {
    omitsMain: true,
    nodes: [
      { name: 'n1', cpus: 1 },
      { name: 'g1', cpus: 2, features: 'gridnode-proxy' },
    ],
    partitions: [
      'PartitionName=main Nodes=n1 Default=YES',
      'PartitionName=grid Nodes=g1 PriorityTier=9',
    ],
  })
  const sh = async (line: string) => (await cluster.command(['sh', '-ec', line])).trim()
  const submit = (options: string) =>
    sh(`sbatch --parsable -t 30 -o /dev/null --wrap 'exec sleep 1800' ${options}`)
  const shown = (id: string, format = '%T %P %v') => sh(`squeue -h -j ${id} -o '${format}'`)
  const runs = (id: string) => eventually(async () => (await shown(id, '%T')) === 'RUNNING')
  const name = 'gridnode-overflow-nodes'
  await sh(`scontrol create reservation ReservationName=${name} PartitionName=grid Nodes=ALL \
    StartTime=now Duration=infinite Users=$(id -un) Flags=OVERLAP,IGNORE_JOBS`)
  const blocker = await submit('-p main')
  const running = await submit(`-p grid -c 2 --reservation ${name}`)
  await Promise.all([runs(blocker), runs(running)])
  const moved = await submit(`-p grid --reservation ${name}`)

  const directory = ctx.tmp()
  const paths = { state: directory, run: directory, spool: join(directory, 'users'), settings: '' }
  const recordOf = (id: string) => ({
    id: Number(id),
    arrayId: Number(id),
    uid: process.getuid!(),
    cores: 1,
    restarts: 0,
    limitMinutes: 30,
    place: { submitted: 1, accrued: 1, priority: 1 },
    homes: ['main', 'grid'],
  })
  const proxies = [recordOf(running), { ...recordOf(moved), moved: 1 }]
  mkdirSync(dirname(recordsFile(paths)))
  writeFileSync(recordsFile(paths), JSON.stringify({ proxies, returns: [], barred: [] }))
  const settings = {
    partition: 'grid',
    nodes: ['g1'],
    address: '127.0.0.1',
    port: 1,
    cpusPerNode: 2,
    proxiesMax: 9,
    proxiesPerUserMax: 9,
    autoConstraints: 'off' as const,
    launcher: '/bin/true',
    directory,
    searchPath: slurmPath,
    slurmConf: cluster.confPath,
  }
  const stop = new AbortController()
  const [{ signal }, log] = [stop, (): void => {}]
  await migrateOverflowRecords({ ...settings, signal }, log, paths)
  assert.match(await sh('sinfo -h -p grid -o %a; scontrol show reservation'), /^down\nNo reserv/)
  assert.equal(await shown(running), 'RUNNING grid (null)')
  assert.match(await shown(moved), /^PENDING (main,grid|grid,main) \(null\)$/)

  const market = {
    freeCores: async () => 8,
    reportStays: async () => 0,
    reportRuns: async () => undefined,
    nativeState: async () => 'unknown' as const,
  }
  const done = runLoops({ settings, paths, market, mayLeave: () => true, signal, log })
  ctx.after(() => (stop.abort(), done))
  const waiting = await submit('-p main,grid')
  await eventually(async () =>
    (await shown(waiting, '%k')).includes("not ready; see 'gridnode health'"),
  )
  // The service still extends the proxy's time limit.
  const own = join(paths.spool, String(process.getuid!()), running)
  mkdirSync(own, { recursive: true })
  writeFileSync(join(own, 'limit'), '45\n')
  await eventually(async () => (await shown(running, '%l')) === '45:00')
  await sh(`scancel ${running} ${blocker}`)
  await runs(moved)
  assert.equal([await shown(moved, '%P'), await shown(waiting, '%T')], ['main', 'PENDING'])
})
