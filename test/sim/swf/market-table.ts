// Compares pricing strategies over the same window of logs, by waiting times and by each site's
// earnings. It uses only the rules, without daemons and messages, so a month takes seconds.

import { strategyOf, type Strategy, type StrategyName } from '../actors/strategies.ts'
import type { Ran } from './central.ts'
import { thrifty, withDeadline } from './constraints.ts'
import { runMarket } from './quick.ts'
import { aligned, offsetOf, readWorkloads, type Windows } from './replay.ts'
import { boundedSlowdown, quantile, waitSeconds } from './results.ts'
import type { TraceJob, Workload } from './workload.ts'

interface Scene {
  readonly name: string
  /** One for each site. The last one applies to all further sites. */
  readonly strategies: readonly StrategyName[]
  readonly users: (job: TraceJob, at: number) => TraceJob
}

const scenes: readonly Scene[] = [
  { name: 'flat prices', strategies: ['flat'], users: thrifty },
  { name: 'prices by the load', strategies: ['load'], users: thrifty },
  { name: 'cheap nights', strategies: ['night'], users: thrifty },
  { name: 'each site another way', strategies: ['load', 'night', 'program'], users: thrifty },
  {
    name: 'flat prices, deadlines',
    strategies: ['flat'],
    users: (job, at) => withDeadline(thrifty(job, at), at),
  },
]

export function marketTable(
  options: Windows & { readonly queueAheadPermille: number },
  say: (line: string) => void,
): void {
  const workloads = readWorkloads(options, say)
  const runs = runScenes(workloads, options.queueAheadPermille)
  for (const line of aligned(sceneRows(workloads, runs))) say(line)
}

export interface SceneRun {
  readonly name: string
  readonly jobs: number
  readonly ran: readonly Ran[]
  /** The microcredits that each site received from the others and paid to them. */
  readonly earned: readonly bigint[]
  readonly spent: readonly bigint[]
}

export function runScenes(workloads: readonly Workload[], queueAheadPermille: number): SceneRun[] {
  return scenes.map(({ name, strategies, users }) => {
    const wanted = workloads.map((one) => ({ ...one, jobs: one.jobs.map(users) }))
    const ways = wanted.map((one, at): Strategy =>
      strategyOf(strategies[at] ?? strategies.at(-1)!, offsetOf(one, 0)),
    )
    const ran = runMarket(wanted, { queueAheadPermille, strategies: ways })
    const sums = (of: (one: Ran) => number | undefined): bigint[] =>
      workloads.map((_, site) =>
        ran.reduce((sum, one) => (of(one) === site ? sum + (one.paid ?? 0n) : sum), 0n),
      )
    return {
      name,
      jobs: wanted.reduce((sum, { jobs }) => sum + jobs.length, 0),
      ran,
      earned: sums(({ at }) => at),
      spent: sums(({ job }) => job.site),
    }
  })
}

function sceneRows(workloads: readonly Workload[], runs: readonly SceneRun[]): string[][] {
  const head = [
    '',
    'wait, mean',
    '95 %',
    'slowdown, mean',
    'moved',
    'too late',
    ...workloads.map(({ name }) => `${name.replace(/-.*/, '')} earns`),
  ]
  return [
    head,
    ...runs.map(({ name, jobs, ran, earned }) => {
      const waits = ran.map(waitSeconds)
      const mean = (values: readonly number[]): number =>
        values.reduce((sum, value) => sum + value, 0) / values.length
      return [
        name,
        minutes(mean(waits)),
        minutes(quantile(waits, 0.95)),
        mean(ran.map(boundedSlowdown)).toFixed(1),
        String(ran.filter(({ job, at }) => job.site !== at).length),
        String(jobs - ran.length),
        ...earned.map(thousands),
      ]
    }),
  ]
}

function minutes(seconds: number): string {
  return `${(seconds / 60).toFixed(0)} min`
}

/** Formats an amount of credits. */
function thousands(amount: bigint): string {
  return `${(Number(amount) / 1e9).toFixed(1)}k`
}
