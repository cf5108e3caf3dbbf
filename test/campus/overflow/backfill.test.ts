// Tests that overflow leaves a controller with a long queue undisturbed, and still forwards a job.

import { assert, eventually, suite } from '../../harness.ts'
import { slurmPrefix } from '../../real/debian/slurm-installation.ts'
import { slurmMissing } from '../../real/slurm-cluster.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import { setUpOverflow, type OverflowSite } from './overflow-site.ts'
import { controllerStatistics, type ControllerStatistics } from './sdiag.ts'

const pendingJobs = 400
const [cyclesMin, changesMin] = [3, 4]
/** A cycle yields its locks often and takes seconds, as on a large cluster. */
const backfill =
  'bf_continue,bf_yield_interval=2000,bf_yield_sleep=100000,bf_interval=1,bf_window=60,bf_max_time=600,bf_max_job_test=5000'
const query = /^REQUEST_\w+_INFO(_SINGLE)?$|^REQUEST_(PING|JOB_STATE)$/
/** The nodes and slurmdbd send these by themselves. */
const slurmsOwn = /^(MESSAGE_NODE_REGISTRATION_STATUS|ACCOUNTING_\w+|REQUEST_PERSIST_INIT)$/

const t = suite('campus: overflow beside a long queue')
let home: CampusSite
let host: CampusSite
let overflow: OverflowSite
let firstPending: string

t.before(async (ctx) => {
  if (slurmPrefix === undefined || slurmMissing({ accounting: true }).length > 0) {
    ctx.skip('needs test/real/install-slurm and slurmdbd; see .ci/run')
  }
  const campus = await openCampus(ctx, {
    inPlace: true,
    sites: {
      north: {
        modules: 'none',
        slurm: { accounting: true, configuration: [`SchedulerParameters=${backfill}`] },
      },
      south: { modules: 'none', set: { 'scheduler.capacity_interval': '"1s"' } },
    },
  })
  home = campus.site('north')
  host = campus.site('south')
  await home
    .user('root')
    .run('sacctmgr -i add account lab && sacctmgr -i add user ada,bob account=lab')
  overflow = await setUpOverflow(home, { skipsSelfTest: true })
  await start(home, '-N 2 --exclusive -t 600')
  firstPending = await submit(home, '-t 1')
  await home
    .user('bob')
    .run(`set -e; for job in $(seq 2 ${pendingJobs}); do ${sbatch('-t 1')}; done`)
})

function sbatch(options: string): string {
  return `sbatch --parsable -o /dev/null --mem 64M ${options} --wrap 'exec sleep 1d'`
}

async function submit(site: CampusSite, options: string): Promise<string> {
  return (await site.user('bob').run(sbatch(options))).trim()
}

async function start(site: CampusSite, options: string): Promise<void> {
  const id = await submit(site, options)
  await eventually(() => site.user('bob').run(`squeue -h -t R -j ${id}`))
}

async function awaitOffer(coresFree: number): Promise<void> {
  await eventually(async () => {
    const offers = await home.client.get<{ site: string; coresFree: number }[]>('/v1/offers')
    return offers.some((one) => one.site === host.name && one.coresFree === coresFree)
  })
}

/** Root also sends Slurm's own messages, at times of their own. */
function serviceQueries({ rpcsByUser, rpcsByType }: ControllerStatistics): number {
  const own = [...rpcsByType].filter(([type]) => slurmsOwn.test(type))
  return own.reduce((left, [, count]) => left - count, rpcsByUser.get('root')!)
}

/** Changes the host's free cores throughout. `updates` counts the test's own modifying RPCs. */
async function observe({ awaitsService = false } = {}): Promise<
  ControllerStatistics & { readonly updates: number }
> {
  let updates = 0
  // Backfill skips its cycle unless a job has changed.
  const touch = () =>
    home.user('bob').run(`scontrol update job=${firstPending} comment=${++updates}`)
  const completed = async () => (await controllerStatistics(home)).backfill
  // A reset also clears the depth of a cycle in progress, so it counts only if the first one is whole.
  await eventually(async () => {
    await home.user('root').run('sdiag --reset')
    updates = 0
    await touch()
    await eventually(async () => (await completed()).cycles > 0)
    assert.equal((await completed()).meanDepth, pendingJobs)
    return true
  })
  for (let round = 0; round < 100; round++) {
    await touch()
    await start(host, '-n 6 -t 60')
    await awaitOffer(2)
    await touch()
    await host.user('bob').run('scancel --me')
    await awaitOffer(8)
    const seen = await controllerStatistics(home)
    // After a slow list of the queue, the service pauses for up to 30 s [ADMIT-8].
    if (awaitsService && serviceQueries(seen) <= 0) continue
    if (updates >= changesMin && seen.backfill.cycles >= cyclesMin) return { ...seen, updates }
  }
  throw new Error(
    `backfill has not completed ${cyclesMin} cycles, or the service has sent no query`,
  )
}

t('while nobody uses it, the service only reads, and backfill reaches the same depth', async () => {
  const served = await observe({ awaitsService: true })
  await overflow.stop()
  const plain = await observe()
  await overflow.start()
  for (const { backfill: seen } of [served, plain]) {
    assert.equal([seen.meanDepth, seen.aborted], [pendingJobs, 0])
  }
  assert.ok(serviceQueries(plain) <= 0, 'only the service has queried as root')
  assert.equal(
    [...served.rpcsByType].filter(([type]) => !query.test(type) && !slurmsOwn.test(type)),
    [['REQUEST_UPDATE_JOB', served.updates]],
  )
})

async function assertForwarded(): Promise<void> {
  const ada = home.user('ada')
  ada.write('work/job.sh', '#!/bin/sh\necho $GRIDNODE_SITE\n')
  await ada.run('rm -f out; sbatch -W -p main,grid -t 5 --mem 64M -o out job.sh', { cwd: 'work' })
  assert.equal(ada.read('work/out'), `${host.name}\n`)
}

t('a job behind that queue runs at an idle host that has held and dependent jobs', async () => {
  const held = await submit(host, '-H -n 8 -t 600')
  await submit(host, `-d afterok:${held} -n 8 -t 600`)
  await assertForwarded()
})

t('[BID-16] it runs in a backfill hole, although the host predicts a late start', async () => {
  await start(host, '-n 1 -t 600')
  await submit(host, '-n 8 -t 600')
  await awaitOffer(7)
  const predicted = await host
    .user('bob')
    .run(`SLURM_TIME_FORMAT=%s ${sbatch('--test-only -t 5')} 2>&1`)
  assert.ok(Number(/start at (\d+)/.exec(predicted)![1]) > Date.now() / 1_000 + 3_600, predicted)
  await assertForwarded()
  assert.equal((await controllerStatistics(home)).backfill.aborted, 0)
})

t('the accounting has no reservation, and attributes no time to root', async () => {
  const root = home.user('root')
  const [from, to] = ['-2', '+2'].map((hours) => `$(date -d '${hours} hours' +%FT%H:00)`)
  assert.equal(await root.run(`sacctmgr -n -P show reservation start=${from} end=${to}`), '')
  await root.run(`sacctmgr -i rollup ${from} ${to}`)
  // A report includes the present hour only if it starts there.
  const report = await root.run(`set -e; for start in ${from} $(date +%FT%H:00); do
    sreport -n -P -t seconds user top start=$start end=${to} format=login,used; done`)
  assert.match(report, /^bob\|[1-9]/m)
  assert.ok(!/^root\|/m.test(report), report)
})
