// Tests that a forwarded job waits in the queues of both centers, and runs once, where it gets cores
// first. Other users' jobs wait at both all the time.
//
//   GRIDNODE_TEST_RACES=3   the minimum number of rounds in which both centers free their cores

import { setTimeout as delay } from 'node:timers/promises'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { assert, eventually, invariant, suite, type Context } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'
import { isActive, nativeJobs } from '../overflow/native-jobs.ts'
import { jobShows } from '../overflow/queue-view.ts'
import { openCenters, type Centers } from './centers.ts'
import { recordRuns, type RunReports } from './run-reports.ts'

const t = suite('centers: a job in both queues')
const racesMin = Number(process.env['GRIDNODE_TEST_RACES'] ?? 3)
let centers: Centers
let home: CampusSite
let host: CampusSite
let reports: RunReports

t.before(async (ctx) => {
  centers = await openCenters(ctx, {
    variant: 'normal',
    own: [],
    hasBusyHost: true,
    // Even the shortest run then has a price.
    set: { 'tariff.task': '"1 cr"' },
    // With the defaults, a job gains its first point of priority after ten minutes.
    homeConfiguration: ['PriorityCalcPeriod=1', 'PriorityMaxAge=30'],
  })
  home = centers.home
  host = centers.host
  reports = await recordRuns(ctx, centers.campus)
})

t('it starts in a backfill hole at the host', async (ctx) => {
  const { freeHost } = await fillBoth(ctx)
  await submit('hole')
  const [sibling] = await queuedSiblings(1)
  await freeHost()
  assert.equal(await siteOfOnlyRun('hole'), host.name)
  assert.equal(await field(host, sibling!, 'Scheduler'), 'Backfill')
  for (const site of [home, host]) {
    assert.equal(await site.user('bob').run('squeue -h -n wide -o %T'), 'PENDING\n')
  }
})

t('[PROXY-13] the idle proxy nodes change a priority as setup has announced', async () => {
  const announced = /falls by at most (\d+) of the 500 points/.exec(centers.overflow!.printed)![1]
  const ada = home.user('ada')
  const id = await submit('whole', '-p main -N 2 -n 64')
  // Without the proxy nodes, a job for the whole cluster has all points.
  const points = await eventually(() => ada.run(`sprio -h -j ${id} -o %J | grep .`))
  await ada.run(`scancel ${id}`)
  assert.equal([500 - Number(points), Number(announced)], [250, 250])
  const command = /^ +(sacct .*)/m.exec(centers.overflow!.printed)![1]!
  assert.match(await home.user('root').run(command), /^[\d.e-]+%\n$/)
})

t(
  'it ages at home like its twins without grid, and starts there if that comes first',
  async (ctx) => {
    const { freeHome } = await fillBoth(ctx)
    // Three submissions do not share a second reliably, so the job must stay between its twins.
    const ids = [
      await submit('older', '-p main'),
      await submit('aging'),
      await submit('younger', '-p main'),
    ]
    const numbers = (key: string): Promise<number[]> =>
      Promise.all(ids.map(async (id) => Number(await field(home, id, key))))
    // Slurm may show the time as unknown until its next scheduling cycle.
    const accruedSince = await eventually(async () => {
      const times = await numbers('AccrueTime')
      return times.every(Number.isFinite) ? times : undefined
    })
    assertAscending(accruedSince)
    const [sibling] = await queuedSiblings(1)

    const before = await priorities(ids)
    const after = await eventually(async () => {
      const now = await priorities(ids)
      return now.at(-1)!.age > before[0]!.age ? now : undefined
    })
    assertAscending(after.map(({ age }) => age).toReversed())
    assertAscending(after.map(({ total }) => total).toReversed())
    assert.equal(await numbers('AccrueTime'), accruedSince)
    // Slurm may show no reason until its next scheduling cycle.
    const reason = await eventually(async () => {
      const shown = await field(home, ids[1]!, 'Reason')
      return shown === 'None' ? undefined : shown
    })
    assert.match(reason, /^(Priority|Resources)$/)
    assert.equal(await field(host, sibling!, 'JobState'), 'PENDING')

    await freeHome()
    for (const name of ['older', 'aging', 'younger'])
      assert.equal(await siteOfOnlyRun(name), 'home')
    assertAscending(await numbers('StartTime'))
    assert.equal(await numbers('Restarts'), [0, 0, 0])
    assert.equal(await field(host, sibling!, 'JobState'), 'CANCELLED')
  },
)

t(
  'it runs once if the home frees its cores while the sibling reaches its gate',
  async (ctx) => {
    // The host's lead follows the results toward the value at which either center can win.
    let leadMs = 1_000
    const winners = new Set<string>()
    for (let round = 0; round < racesMin || winners.size < 2; round++) {
      assert.ok(round < racesMin + 17, `every job ran at ${[...winners].join()}`)
      const { freeHome, freeHost } = await fillBoth(ctx)
      const names = ['a', 'b', 'c', 'd'].map((letter) => `race${round}${letter}`)
      for (const name of names) await submit(name)
      await queuedSiblings(names.length)
      await freeHost()
      await delay(leadMs)
      await freeHome()
      const sites = await Promise.all(names.map(siteOfOnlyRun))
      console.log(`the host led by ${leadMs} ms: ${sites.join(' ')}`)
      for (const site of sites) winners.add(site)
      const surplus = sites.reduce((sum, site) => sum + (site === 'home' ? 1 : -1), 0)
      leadMs = Math.max(0, leadMs + surplus * (winners.size < 2 ? 400 : 100))
    }
  },
  { timeoutSeconds: 1_500 },
)

t('[NATIVE-17] a job without a time limit gets one that fits the backfill hole', async (ctx) => {
  ctx.after(await centers.fillHome())
  const ids = [await wrap('-p main,grid'), await wrap('-p main,grid -a 1-2')]
  for (const id of ids) await shows(id, /^(COMPLETED gridnode: ran at south.*\n?)+$/)
  const limits = await host.user('root').run('squeue -h -t CD -A guests -S i -o %l | tail -n 3')
  assert.equal(limits, '12:01:00\n'.repeat(3))
})

t(
  '[ADMIT-18] a job at a limit of its partition leaves, and the comment of another names its limit',
  async (ctx) => {
    const root = home.user('root')
    ctx.after(() =>
      root.run(`scancel -u ada; sacctmgr -i modify qos normal set MaxJobsPerUser=100
      scontrol update PartitionName=main QoS=`),
    )
    await root.run('sacctmgr -i modify qos normal set MaxJobsPerUser=1')
    await shows(await wrap('-p main -t 30 -n 4', 'sleep 1000'), /^RUNNING/)
    const id = await wrap('-p main,grid -t 5')
    await shows(id, /^PENDING gridnode: not forwarded: it is at the limit QOSMaxJobsPerUserLimit, /)
    await eventually(async () => {
      const text = await home.user('gridnode').run('gridnode admin stays')
      assert.match(text, 'waits at a limit that also counts forwarded jobs: QOSMaxJobsPerUserLimit')
      return true
    })
    await root.run('scancel -u ada; sacctmgr -i add qos few MaxTRESPerUser=cpu=4')
    await eventually(() => root.run('scontrol update PartitionName=main QoS=few && echo set'))
    await root.run('sacctmgr -i modify qos normal set MaxJobsPerUser=100')
    // A partition's QOS counts only the jobs that start after it has been set.
    await shows(await wrap('-p main -t 30 -n 4', 'sleep 1000'), /^RUNNING/)
    await shows(await wrap('-p main,grid -t 5'), /^COMPLETED gridnode: ran at south/)
  },
)

// From here on, the host has no running job.
t(
  "[PROXY-1] an exclusive job leaves, although its user's QOS allows only 128 CPUs",
  async (ctx) => {
    ctx.after(await centers.fillHome())
    await host.user('bob').run('scancel -n after-wide; scancel -n wide; scancel -n long')
    const id = await submit('exclusive', '--exclusive')
    assert.equal(await siteOfOnlyRun('exclusive'), host.name)
    assert.equal(await field(home, id, 'NumCPUs'), '32')
  },
)

t(
  '[NATIVE-17] a job leaves with a shorter time limit, and returns if that ends it',
  async (ctx) => {
    const freeHome = await centers.fillHome()
    ctx.after(freeHome)
    await centers.changeTo('unfiltered')
    await host.user('root').run('scancel -u bob; scontrol update PartitionName=main MaxTime=2')
    await host.user('gridnode').run('gridnode admin reload')
    await eventually(() =>
      home.user('ada').run(`gridnode sites ${host.name} | grep 'walltime .* 2m'`),
    )
    const outlasts = '[ -z "$GRIDNODE_SITE" ] || sleep 1000'
    const batch = { compat: 'slurm' } as const
    const returning = await wrap('-p main,grid -t 2', outlasts)
    const timingOut = await wrap('-p main,grid -t 1', outlasts)
    const [long, final] = [
      await wrap('-p main,grid -t 60'),
      await wrap('-p main,grid -t 2 --no-requeue'),
    ]
    const natives = [
      [await wrap('-t 2', outlasts, batch), 'killed it at a time limit of 1m'],
      [
        await wrap('-t 60', 'true', batch),
        'its time limit is 1h, but south.example allows only 1m',
      ],
      [await wrap('-t 2 --no-requeue', 'true', batch), 'only 1m, and it cannot be requeued'],
    ] as const
    await shows(long, /its time limit is 1h, but south.example allows only 1m; request .* with -t/)
    await shows(final, /its time limit is 2m, .* only 1m, and it cannot be requeued/)
    await shows(timingOut, /^TIMEOUT/)
    await shows(
      returning,
      /^PENDING gridnode: returned: south.example killed it at a time limit of 1m/,
    )
    for (const [id, text] of natives)
      await eventually(async () => {
        assert.match(
          (await home.user('ada').run(`gridnode status ${id}`)).replaceAll(/\s+/g, ' '),
          text,
        )
        return true
      })
    await freeHome()
    for (const id of [returning, natives[0][0]]) await shows(id, /^COMPLETED/)
  },
)

/** Submits a command from a new directory. */
async function wrap(
  options: string,
  command = 'true',
  more: { compat?: 'slurm' } = {},
): Promise<string> {
  const line = `cd $(mktemp -d ~/wrap.XXXX); sbatch --parsable --mem 100 ${options} --wrap '${command}'`
  return (await home.user('ada').run(line, more)).trim()
}

function shows(id: string, expected: RegExp) {
  return jobShows(home, id, expected, ['State', 'Comment'])
}

async function fillBoth(ctx: Context) {
  const [freeHome, freeHost] = await Promise.all([centers.fillHome(), centers.fillHost()])
  ctx.after(freeHome)
  ctx.after(freeHost)
  return { freeHome, freeHost }
}

/** Each job has its own directory, so that no result changes the inputs of another. */
async function submit(name: string, options = ''): Promise<string> {
  const ada = home.user('ada')
  ada.write(`${name}/job.sh`, reports.script)
  ada.write(`${name}/input`, 'input\n')
  return (await ada.run(`sbatch --parsable -J ${name} ${options} job.sh`, { cwd: name })).trim()
}

function queuedSiblings(count: number): Promise<string[]> {
  return eventually(async () => {
    const ids = (await host.user('root').run('squeue -h -t PD -A guests -o %A')).match(/\d+/g)
    assert.equal(ids?.length, count)
    return ids
  })
}

async function field(site: CampusSite, id: string, key: string): Promise<string> {
  const command = `SLURM_TIME_FORMAT=%s scontrol show job ${id} | grep -oP ' ${key}=\\K[^ :]+'`
  return (await site.user('root').run(command)).trim()
}

/** Returns the priorities in `main`, all from the same calculation. */
async function priorities(ids: readonly string[]): Promise<{ age: number; total: number }[]> {
  const text = await home.user('ada').run("sprio -h -u ada -o '%i %r %A %Y'")
  return ids.map((id) => {
    const row = new RegExp(`^ *${id} +main +(\\d+) +(\\d+)`, 'm').exec(text)
    assert.ok(row, text)
    return { age: Number(row[1]), total: Number(row[2]) }
  })
}

function assertAscending(values: readonly number[]): void {
  assert.ok(
    values.slice(1).every((value, at) => value >= values[at]!),
    values.join(' '),
  )
}

/** Waits until nothing can start the job again. It must be paid only if it ran at the host. */
async function siteOfOnlyRun(name: string): Promise<string> {
  const { id, state, comment } = await eventually(async () =>
    (await nativeJobs(home)).find((job) => job.name === name && !isActive(job)),
  )
  const known = await eventually(async () => {
    assert.equal(await host.user('root').run('squeue -h -A guests'), '')
    assert.equal(await home.client.get<JobSummary[]>('/v1/jobs', { state: 'open' }), [])
    const all = await home.client.get<JobSummary[]>('/v1/jobs', { state: 'all', limit: 1_000 })
    const own = all.filter((job) => job.name === name)
    return own.every(({ held }) => held === '0') ? own : undefined
  })
  const runs = reports.runs.filter((run) => run.name === name)
  invariant(() =>
    assert.equal(
      runs.map((run) => run.hasEnded),
      [true],
      `the runs of ${name}`,
    ),
  )
  const { site } = runs[0]!
  assert.equal(state, 'COMPLETED', comment)
  assert.equal(home.user('ada').read(`${name}/${name}.result`), `${id} input\n`)
  const payments = known.filter(({ spent }) => spent !== '0').length
  invariant(() => assert.equal(payments, site === 'home' ? 0 : 1, `the payments for ${name}`))
  return site
}
