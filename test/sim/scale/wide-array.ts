// Measures an array that fills every core of an idle federation several times: how soon all sites
// are in use, how close the makespan is to the optimum, and how many messages it takes.

import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Policy } from '../../../protocol/rules/jobs/job.ts'
import { openFederation } from './federation.ts'

export interface WideArrayOptions {
  readonly seed: number
  readonly tasks: number
  readonly taskMs: number
  readonly policy?: Policy
}

export interface WideArrayRun {
  readonly sites: number
  readonly tasks: number
  readonly sitesUsed: number
  /** From the submission until the last of these sites has started a task. */
  readonly allInUseMs: number
  /** From the submission until the job has ended at its home. */
  readonly makespanMs: number
  readonly optimumMs: number
  readonly rounds: number
  /** Calls for bids to other sites. */
  readonly calls: number
  /** All direct messages, excluding gossip and connection setup. */
  readonly messages: number
}

export const coresEach = 2
/** Until the sites of a full mesh have granted each other credit. */
const warmMs = 5_000
const stepMs = 50
const makespanMsMax = 3_600_000

export function runWideArray(sites: number, options: WideArrayOptions): WideArrayRun {
  const { seed, tasks, taskMs, policy = 'balanced' } = options
  const setup = { coresEach, runMs: taskMs, queueAheadPermille: 1_000, hasCreditEverywhere: true }
  const federation = openFederation(sites, seed, new Set([0]), setup)
  const { time, machines, network } = federation
  const sent = (counts: (kind: string) => boolean): number =>
    [...network.counted.sums].reduce(
      (sum, [kind, one]) => sum + (counts(kind) ? one.messages : 0),
      0,
    )
  const isDirect = (kind: string): boolean => kind !== 'link' && !kind.startsWith('gossip')
  time.runUntil(time.now() + warmMs)
  const [submittedMs, messagesBefore] = [time.now(), sent(isDirect)]
  federation.submit(0, {
    tasks: `1-${tasks}`,
    array: 1,
    place: 'anywhere',
    policy,
    walltime_seconds: (6 * taskMs) / 1_000,
  })
  let [sitesUsed, allInUseMs] = [0, 0]
  do {
    time.runUntil(time.now() + stepMs)
    if (time.now() - submittedMs > makespanMsMax) throw new Error('the array does not finish')
    const used = machines.filter(({ scheduler }) => scheduler.starts.size > 0).length
    if (used > sitesUsed) [sitesUsed, allInUseMs] = [used, time.now() - submittedMs]
  } while (federation.open() > 0)
  const [job] = machines[0]!.process!.loop.tables.get('jobs')!.values() as Iterable<
    CoreTables['jobs']
  >
  if (job?.done !== tasks) throw new Error(`the array failed: ${job?.note}`)
  return {
    sites,
    tasks,
    sitesUsed,
    allInUseMs,
    makespanMs: time.now() - submittedMs,
    optimumMs: Math.ceil(tasks / (sites * coresEach)) * taskMs,
    rounds: job.round,
    calls: sent((kind) => kind === 'announce'),
    messages: sent(isDirect) - messagesBefore,
  }
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

/** Formats the runs as a Markdown table, with one column for each. */
export function wideArrayTable(runs: readonly WideArrayRun[]): string[] {
  const row = (name: string, cell: (run: WideArrayRun) => string | number): string =>
    `| ${name} | ${runs.map(cell).join(' | ')} |`
  return [
    row('sites', (run) => run.sites),
    `|---|${'---|'.repeat(runs.length)}`,
    row('tasks', (run) => run.tasks),
    row('sites used', (run) => run.sitesUsed),
    row('time until all of them are in use', (run) => seconds(run.allInUseMs)),
    row('makespan', (run) => seconds(run.makespanMs)),
    row('ratio to the optimum', (run) => (run.makespanMs / run.optimumMs).toFixed(2)),
    row('auction rounds', (run) => run.rounds),
    row('calls for bids', (run) => run.calls),
    row('messages per task, without gossip', (run) => (run.messages / run.tasks).toFixed(1)),
  ]
}
