// Measures overflow between two Slurm sites with default settings, whose queues are never empty: the
// home controller's RPCs for a short array task, and the time from free cores to a script's start.
//
//   GRIDNODE_BENCH_TASKS=200   the size of the array

import { loadavg } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { openCampus, type CampusSite } from '../../campus/campus.ts'
import { setUpOverflow, slurmDirectory } from '../../campus/overflow/overflow-site.ts'
import { controllerStatistics } from '../../campus/overflow/sdiag.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { median, seconds, type Figure, type Pair } from '../results.ts'

const tasks = Number(process.env['GRIDNODE_BENCH_TASKS'] ?? 200)
const rounds = 5
const cores = 32
const wide = `-J wide -n ${cores} -t 60`
/** Slurm's default `bf_interval`, and the longest interval of the host's polls. */
const cycleMs = 30_000
const random = seededRandom(seed, 'busy overflow benchmark')

type ArrayRun = Awaited<ReturnType<typeof runArray>>

export async function figures(ctx: Context): Promise<Figure[]> {
  const nodes = ['n1', 'n2'].map((name) => ({ name, cpus: cores / 2 }))
  const site = { rhel8: false, slurm: { scheduling: 'default', nodes } } as const
  const campus = await openCampus(ctx, {
    inPlace: true,
    set: { 'log.level': '"info"', 'market.window': '"1s"' },
    sites: { north: site, south: site },
  })
  const [home, host] = [campus.site('north'), campus.site('south')]
  const overflow = await setUpOverflow(home)
  // The wide job waits for the long one, so all other cores are a hole for backfill.
  for (const one of [home, host]) await start(one, '-J long -t 1200')
  await fill(home)
  for (const one of [home, host]) await submit(one, wide)

  const forwarded = await runArray(home, 'main,grid', host.name)
  const inHole = await startTimes(home, host, 'in a backfill hole')
  const atHead = await startTimes(home, host, 'first in the queue')

  await overflow.stop()
  await home.stop()
  await home.user('bob').run('scancel -n filler')
  return [...arrayFigures(forwarded, await runArray(home, 'main', '')), ...atHead, ...inHole]
}

async function submit(
  site: CampusSite,
  options: string,
  script = 'exec sleep 1d',
): Promise<string> {
  const sbatch = `sbatch --parsable -o /dev/null --mem 64M ${options} --wrap '${script}'`
  return (await site.user('bob').run(sbatch)).trim()
}

async function start(site: CampusSite, options: string): Promise<void> {
  const id = await submit(site, options)
  // It would otherwise wait for a cycle of backfill.
  await site.user('root').run(`scontrol update job=${id} priority=4294967000
    until [[ $(squeue -h -t R -j ${id}) ]]; do sleep 1; done`)
}

function fill(site: CampusSite): Promise<void> {
  return start(site, `-J filler -n ${cores - 1} -t 600`)
}

/** Reads Slurm's log, because a query would count as an RPC. */
async function awaitCompleted(home: CampusSite, name: string, count: number): Promise<void> {
  const line = new RegExp(` Name=${name} JobState=COMPLETED `, 'g')
  const completed = (): number =>
    home.user('root').read(`${slurmDirectory}/log/jobcomp.txt`).match(line)?.length ?? 0
  for (let done = 0; done < count; done = completed()) await eventually(() => completed() > done)
}

async function runArray(home: CampusSite, partitions: string, where: string) {
  const [ada, name] = [home.user('ada'), partitions.replace(',', '-')]
  ada.write(`${name}/job.sh`, '#!/bin/sh\necho "at $GRIDNODE_SITE"\n')
  await home.user('root').run('sdiag --reset')
  const duration = await seconds(async () => {
    await ada.run(`sbatch -J ${name} -p ${partitions} -a 1-${tasks} -t 5 --mem 64M job.sh`, {
      cwd: name,
    })
    await awaitCompleted(home, name, tasks)
  })
  const statistics = await controllerStatistics(home)
  assert.equal(await ada.run('cat slurm-*.out', { cwd: name }), `at ${where}\n`.repeat(tasks))
  return { ...statistics, duration, load: loadavg()[1]! }
}

function arrayFigures(ours: ArrayRun, plain: ArrayRun): Figure[] {
  const row = (name: string, of: (run: ArrayRun) => number): Figure => ({
    name,
    ours: of(ours).toFixed(2),
    peerName: 'plain Slurm',
    peer: of(plain).toFixed(2),
    ratio: '',
  })
  const parts = (['rpcsByUser', 'rpcsByType'] as const).flatMap((by) =>
    [...new Set([...ours[by].keys(), ...plain[by].keys()])].map((key) =>
      row(`  ${key}`, (run) => (run[by].get(key) ?? 0) / tasks),
    ),
  )
  const total = (run: ArrayRun): number => [...run.rpcsByType.values()].reduce((a, b) => a + b)
  return [
    row(`controller RPCs for each of ${tasks} tasks (goal: 10)`, (run) => total(run) / tasks),
    ...parts,
    row('tasks per minute', ({ duration }) => (60 * tasks) / duration),
    row("the machine's load average", ({ load }) => load),
  ]
}

/** A local job waits beside the copy, so that both get their cores in the same cycle. */
async function startTimes(
  home: CampusSite,
  host: CampusSite,
  place: 'in a backfill hole' | 'first in the queue',
): Promise<Figure[]> {
  const [ada, bob] = [home.user('ada'), host.user('bob')]
  const now = 'date +%s.%N'
  const pairs: Pair[] = []
  for (let round = 0; round < rounds; round++) {
    const name = `${place.replaceAll(' ', '-')}-${round}`
    await fill(host)
    ada.write(`${name}/job.sh`, `#!/bin/sh\n${now}\n`)
    await ada.run(`sbatch -J ${name} -p main,grid -t 5 --mem 64M -o out job.sh`, { cwd: name })
    await submit(host, `-J ${name} -t 5 -o ${name}`, now)
    await eventually(async () => (await bob.run('squeue -h -t PD -o %u')).includes('gridjob'))
    if (place === 'first in the queue') {
      await bob.run('scancel -n wide')
      await submit(host, `${wide} --nice=1000000`)
    }
    await pause(random.int(cycleMs))
    const freed = Number(await bob.run(`${now}; scancel -n filler`))
    for (const site of [home, host]) await awaitCompleted(site, name, 1)
    pairs.push({
      ours: Number(ada.read(`${name}/out`)) - freed,
      peer: Number(bob.read(name)) - freed,
    })
  }
  const text = (of: (pair: Pair) => number): string => {
    const all = pairs.map(of)
    return `${median(all).toFixed(1)} s (${Math.min(...all).toFixed(1)} to ${Math.max(...all).toFixed(1)})`
  }
  return [
    {
      name: `free cores to the script's start, ${place} (goal: 10 s)`,
      ours: text(({ ours }) => ours),
      peerName: "the host's own job",
      peer: text(({ peer }) => peer),
      ratio: '',
    },
    {
      name: `  after the host's own job, at a load average of ${loadavg()[1]!.toFixed(1)}`,
      ours: text(({ ours, peer }) => ours - peer),
      peerName: '',
      peer: '',
      ratio: '',
    },
  ]
}
