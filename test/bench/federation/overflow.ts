// Measures overflow on the campus against the same Slurm without it, both with default settings:
// the time of a small job, the rate of `sbatch`, and the memory of waiting proxies.
//
//   GRIDNODE_BENCH_PROXIES=100   the number of waiting proxies

import { setTimeout as pause } from 'node:timers/promises'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { openCampus, type CampusSite, type User } from '../../campus/campus.ts'
import { isActive, nativeJobs, occupyMain, plainPath } from '../../campus/overflow/native-jobs.ts'
import { setUpOverflow } from '../../campus/overflow/overflow-site.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import {
  median,
  paired,
  rateFigure,
  seconds,
  timeFigure,
  type Figure,
  type Pair,
} from '../results.ts'

const proxies = Number(process.env['GRIDNODE_BENCH_PROXIES'] ?? 100)
const submissions = 500
const users = ['ada', 'bob', 'eve', 'ivy', 'joe']
/** Slurm's default `batch_sched_delay`. */
const schedulingCycleMs = 3_000
const random = seededRandom(seed, 'overflow benchmark')

export async function figures(ctx: Context): Promise<Figure[]> {
  const campus = await openCampus(ctx, {
    inPlace: true,
    set: { 'log.level': '"info"', 'market.window': '"1s"' },
    sites: { slurm: { users, rhel8: false, slurm: { scheduling: 'default' } }, embedded: {} },
  })
  const [home, host] = [campus.site('slurm'), campus.site('embedded')]
  const overflow = await setUpOverflow(home)
  for (const name of users) home.user(name).write('work/input', 'data\n')
  const times = await jobTimes(home)
  await occupyMain(home)
  const rates = await paired(
    3,
    () => submissionRate(home, 'main,grid'),
    async () => {
      await overflow.stop('TERM')
      const rate = await submissionRate(home, 'main')
      await overflow.start()
      return rate
    },
  )
  return [
    rateFigure(
      'sbatch -p main,grid while jobs are forwarded (goal: 1)',
      'sbatch -p main',
      'jobs/s',
      rates,
    ),
    ...times,
    ...(await proxyMemory(home, host)),
  ]
}

function shell(user: User, script: string): Promise<string> {
  return user.run(`set -e; unset GRIDNODE_DIR; ${script}`, {
    cwd: 'work',
    env: { PATH: plainPath },
  })
}

async function jobTimes(home: CampusSite): Promise<Figure[]> {
  const [first, later]: [Pair[], Pair[]] = [[], []]
  for (const user of users.map((name) => home.user(name))) {
    const pairs = await paired(
      3,
      () => jobTime(user, 'grid', /^embedded-head\ndata\n$/),
      () => jobTime(user, 'main', /^n[12]\ndata\n$/),
    )
    first.push(pairs[0]!)
    later.push(...pairs.slice(1))
  }
  return Object.entries({ first, later }).map(([which, pairs]) => {
    const figure = timeFigure(`a user's ${which} small job (goal: 5 s added)`, 'at home', pairs)
    const added = median(pairs.map(({ ours }) => ours)) - median(pairs.map(({ peer }) => peer))
    return { ...figure, ours: `${figure.ours}, ${added.toFixed(1)} s added` }
  })
}

/** From `sbatch` until Slurm logs the completion. `sbatch --wait` polls too rarely to measure it. */
async function jobTime(user: User, partition: string, result: RegExp): Promise<number> {
  // Otherwise each job would arrive at the same point of Slurm's cycle.
  await pause(random.int(schedulingCycleMs))
  const duration = await seconds(async () => {
    const wrap = "--wrap 'hostname | cat - input >result'"
    const id = await shell(user, `sbatch --parsable -p ${partition} -t 5 --mem 64M ${wrap}`)
    const completed = new RegExp(`^JobId=${id.trim()} .* JobState=COMPLETED `, 'm')
    await eventually(() => completed.test(user.read('/var/spool/scheduler/log/jobcomp.txt')))
  })
  assert.match(user.read('work/result'), result)
  return duration
}

async function submitSleepers(user: User, partitions: string, count: number): Promise<void> {
  const sbatch = `sbatch -p ${partitions} -t 60 --mem 64M --wrap 'exec sleep 1h'`
  await shell(user, `for job in $(seq ${count}); do ${sbatch}; done`)
}

async function submissionRate(home: CampusSite, partitions: string): Promise<number> {
  const ada = home.user('ada')
  const duration = await seconds(() => submitSleepers(ada, partitions, submissions))
  await ada.run('scancel --me -t PD; scancel --me')
  await eventually(async () => {
    const open = await home.client.get<JobSummary[]>('/v1/jobs', { state: 'open' })
    return open.length === 0 && (await nativeJobs(home)).filter(isActive).length === 1
  })
  return submissions / duration
}

/** Uses the proportional set size, which divides each shared page among its processes. */
async function proxyMemory(home: CampusSite, host: CampusSite): Promise<Figure[]> {
  await host
    .user('gridnode')
    .run(`sed -i 's/^cores = .*/cores = ${proxies}/' $GRIDNODE_DIR/gridnode.toml`)
  await host.restart()
  const [bob, root] = [home.user('bob'), home.user('root')]
  await submitSleepers(bob, 'main,grid', proxies)
  await eventually(async () => {
    const jobs = (await nativeJobs(home)).filter(isActive)
    return jobs.filter(({ comment }) => comment.includes('running at')).length === proxies
  })
  const megabytes = async (listPids: string): Promise<number> => {
    const text = await root.run(
      `for pid in $(${listPids}); do cat /proc/$pid/smaps_rollup || :; done`,
    )
    const sizes = [...text.matchAll(/^Pss: +(\d+) kB/gm)].map(([, kib]) => Number(kib) * 1024)
    assert.ok(sizes.length > 0, listPids)
    return sizes.reduce((sum, bytes) => sum + bytes, 0) / 1e6
  }
  const shells = 'pgrep -u bob -P $(pgrep -d, slurmstepd)'
  const proxy = (await megabytes(shells)) / proxies
  const step = (await megabytes(`ps -o ppid= $(${shells})`)) / proxies
  // The user's other processes are the agent and the holder of its lock.
  const agent = (await megabytes('pgrep -u bob')) / proxies - proxy
  const native = await megabytes('ps -o ppid= $(pgrep -u root -fx "sleep 10h")')
  const total = proxy + step + agent
  const text = (value: number): string => `${value.toFixed(2)} MB`
  const parts = {
    'the proxy': proxy,
    'its slurmstepd': step,
    "its share of the user's agent": agent,
  }
  return [
    {
      name: `memory for each of ${proxies} waiting proxies (goal: 5 MB)`,
      ours: text(total),
      peerName: "a native job's slurmstepd",
      peer: text(native),
      ratio: (native / total).toFixed(2),
    },
    ...Object.entries(parts).map(([name, value]) => ({
      name: `  ${name}`,
      ours: text(value),
      peerName: '',
      peer: '',
      ratio: '',
    })),
  ]
}
