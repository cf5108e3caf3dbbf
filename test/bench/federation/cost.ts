// Measures the CPU time of all processes for a command, a job or a task on each route, against plain
// Slurm in the same run. Both sites run Slurm with default scheduling. A lower ratio is better.
//
//   GRIDNODE_BENCH_ROWS=array,overflow   default: all of `rows` below
//   GRIDNODE_BENCH_TASKS=1000            the size of an array; GRIDNODE_BENCH_OVERFLOW for that route
//   GRIDNODE_BENCH_SEPARATE=100          the number of separate jobs
//   GRIDNODE_BENCH_COMMANDS=200          the repetitions of a command
//   GRIDNODE_BENCH_HELD=2000             the jobs at home for `listing`
//   GRIDNODE_BENCH_CORES=32              at each site

import { loadavg } from 'node:os'
import type { Context } from '../../harness.ts'
import { benchContext } from '../context.ts'
import { printRows, type Figure } from '../results.ts'
import { parts, programsOf, sumOf, type Part, type Tally } from './cost-meter.ts'
import {
  commandLines,
  countedParts,
  openCostCampus,
  plainParts,
  type Cost,
  type CostCampus,
  type RouteName,
} from './cost-routes.ts'

const setting = (name: string, otherwise: number): number =>
  Number(process.env[`GRIDNODE_BENCH_${name}`] ?? otherwise)
const [tasks, separate] = [setting('TASKS', 1_000), setting('SEPARATE', 100)]
const [commands, held] = [setting('COMMANDS', 200), setting('HELD', 2_000)]
const cores = setting('CORES', 32)
/** Fewer would give too few samples, and more would only take time. */
const plainJobs = Math.min(200, Math.max(tasks, separate))

interface Run {
  readonly campus: CostCampus
  /** Adds a row to the tables of parts. */
  record(name: string, cost: Promise<Cost>): Promise<Cost>
  plain(): Promise<Cost>
}

const rows = {
  commands: commandFigures,
  submit: submitFigures,
  core: routeFigures('core', tasks, `a task of submit --array of ${tasks}`),
  remote: routeFigures('remote', tasks, `a task of sbatch -a of ${tasks} with --place=remote`),
  array: routeFigures('array', tasks, `a task of an array of ${tasks} that leaves (goal: 4)`),
  separate: routeFigures('separate', separate, `one of ${separate} jobs that leave (goal: 15)`),
  listing: listingFigures,
  overflow: routeFigures(
    'overflow',
    setting('OVERFLOW', tasks),
    `a task of an overflow array of ${setting('OVERFLOW', tasks)} (goal: 8)`,
  ),
}

/** Each group gets a new campus, because Slurm lists ended jobs for five minutes. */
const groups = [
  ['submit', 'core', 'remote', 'separate', 'array'],
  ['overflow'],
  ['commands'],
  ['listing'],
] as const

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const selected = process.env['GRIDNODE_BENCH_ROWS']?.split(',') ?? Object.keys(rows)
  if (!selected.every((name) => name in rows)) {
    throw new Error(`GRIDNODE_BENCH_ROWS can have ${Object.keys(rows).join(', ')}`)
  }
  const current = process.env['GRIDNODE_TEST_PROGRAM']
  process.env['GRIDNODE_TEST_PROGRAM'] = program
  ctx.after(() => (process.env['GRIDNODE_TEST_PROGRAM'] = current))
  const costs = new Map<string, Cost>()
  const record: Run['record'] = async (name, measuring) => {
    const cost = await measuring
    costs.set(name, cost)
    const load = loadavg()[0]!.toFixed(1)
    console.log(`${name}: ${cost.count} in ${cost.workSeconds.toFixed(1)} s, load ${load}`)
    return cost
  }
  let plain: Promise<Cost> | undefined
  const measured: Figure[] = []
  try {
    for (const group of groups) {
      const names = group.filter((name) => selected.includes(name))
      if (names.length === 0) continue
      const own = benchContext()
      try {
        const campus = await openCostCampus(own, { cores, scheduling: 'default' })
        const run: Run = {
          campus,
          record,
          plain: () => (plain ??= record('plain', campus.send('plain', plainJobs))),
        }
        for (const name of names) measured.push(...(await rows[name](run)))
      } finally {
        await own.end()
      }
    }
  } finally {
    printParts(costs)
  }
  return measured
}

function cpuMsOf({ tallies, count }: Cost, among: readonly Part[]): number {
  return sumOf(tallies, ({ cpuMs }) => cpuMs, among) / count
}

function figure(name: string, oursMs: number, peerName: string, peerMs: number): Figure {
  const [ours, peer] = [`${oursMs.toFixed(1)} ms`, `${peerMs.toFixed(1)} ms`]
  return { name, ours, peerName, peer, ratio: (oursMs / peerMs).toFixed(2) }
}

function routeFigures(route: RouteName, count: number, name: string) {
  return async ({ campus, record, plain }: Run): Promise<Figure[]> => {
    const peer = cpuMsOf(await plain(), plainParts)
    const ours = await record(route, campus.send(route, count))
    return [figure(name, cpuMsOf(ours, parts), 'a job of plain Slurm', peer)]
  }
}

async function commandFigures({ campus, record }: Run): Promise<Figure[]> {
  // The first command creates the user's key and starts the agent.
  await campus.repeat('gridnode', commandLines['sbatch and squeue -j'], 3)
  const measured: Figure[] = []
  for (const [name, line] of Object.entries(commandLines)) {
    const ours = await record(name, campus.repeat('gridnode', line, commands))
    const peer = await record(`Slurm's ${name}`, campus.repeat('Slurm', line, commands))
    const [title, among, plainAmong] =
      name === 'sbatch and squeue -j'
        ? ([`${name}, all processes (goal: 10)`, parts, plainParts] as const)
        : ([`${name}, the command alone (goal: 2)`, ['command'], ['command']] as const)
    measured.push(figure(title, cpuMsOf(ours, among), "Slurm's", cpuMsOf(peer, plainAmong)))
  }
  return measured
}

async function submitFigures({ campus, record }: Run): Promise<Figure[]> {
  const count = Math.min(commands, 10)
  // The first eight runs fill the code cache.
  await campus.send('submit', 8)
  const ours = await record('submit', campus.send('submit', count))
  const node = '/opt/gridnode/node_modules/.bin/node -e 0'
  const peer = await record('node -e 0', campus.repeat('Slurm', node, count))
  const name = 'gridnode submit, the command alone (goal: 4.5)'
  return [figure(name, cpuMsOf(ours, ['command']), 'node -e 0', cpuMsOf(peer, ['command']))]
}

/** The daemon polls Slurm for its jobs whether or not a user lists them, so that is subtracted. */
async function listingFigures({ campus, record }: Run): Promise<Figure[]> {
  const daemonMs = async (jobs: number): Promise<number> => {
    const list = () => campus.repeat('gridnode', commandLines.squeue, commands)
    // The daemon's code is equally warm in both cases.
    await list()
    const busy = await record(`squeue, ${jobs} jobs`, list())
    const idle = await record(`idle, ${jobs} jobs`, campus.idle(Math.max(10, busy.seconds)))
    const idleMs = (cpuMsOf(idle, ['home']) * busy.seconds) / idle.seconds
    return cpuMsOf(busy, ['home']) - idleMs / commands
  }
  // The first submission creates the user's key and state.
  await campus.repeat('gridnode', commandLines.sbatch, 1)
  await campus.clear()
  const none = await daemonMs(0)
  await campus.repeat('gridnode', commandLines.sbatch, held)
  const many = await daemonMs(held)
  return [figure(`the daemon for squeue with ${held} jobs (goal: 1.5)`, many, 'no jobs', none)]
}

function printParts(costs: ReadonlyMap<string, Cost>): void {
  const each = (value: number, { count }: Cost): string => (value / count).toFixed(1)
  const table = (title: string, of: (tally: Tally) => number, among: readonly Part[]): void => {
    console.log()
    printRows([
      [title, 'total', ...among],
      ...[...costs].map(([name, cost]) => [
        name,
        each(sumOf(cost.tallies, of, among), cost),
        ...among.map((part) => each(of(cost.tallies[part]), cost)),
      ]),
    ])
  }
  table('CPU ms for each', ({ cpuMs }) => cpuMs, parts)
  table('programs for each', programsOf, countedParts)
  table('fsyncs for each', ({ fsyncs }) => fsyncs, countedParts)
  console.log('\nrequests and programs for each, without the rare ones')
  for (const [name, cost] of costs) {
    const requests = Map.groupBy(cost.requests, (route) => route)
    console.log(`${name}: ${each(cost.requests.length, cost)} requests`)
    printFrequent(
      'HTTP',
      [...requests].map(([route, all]) => [route, all.length]),
      cost,
    )
    for (const part of countedParts) printFrequent(part, [...cost.tallies[part].programs], cost)
  }
  console.log('\nratio of CPU times: above 1 means that gridnode costs more')
}

function printFrequent(title: string, counts: [string, number][], { count }: Cost): void {
  const frequent = counts
    .filter(([, times]) => times >= count / 4)
    .toSorted(([, a], [, b]) => b - a)
    .map(([name, times]) => `${name} ${Number((times / count).toFixed(1))}`)
  if (frequent.length > 0) console.log(`  ${title}: ${frequent.join(', ')}`)
}
