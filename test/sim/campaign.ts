// Runs many seeds in sequence, and prints the outcome of each and the totals. A random campaign
// prints its seeds first, so that it can be reproduced.

import { runDecade } from './decade/run.ts'
import { runHandOvers } from './native/hand-overs.ts'
import { runProxies } from './native/proxy/proxies.ts'
import { commandFor, profileOf, type Overrides } from './profile.ts'
import { campaignAuditRounds, runAudited } from './run.ts'

export interface Campaign {
  readonly first: number
  readonly last: number
  /** No new seed is started after this time. */
  readonly secondsMax?: number
  readonly overrides: Overrides
  readonly trace?: (line: string) => void
}

export interface Counts {
  seeds: number
  failed: number[]
  jobs: number
  crashes: number
  commits: number
  messages: number
  virtualHours: number
  seconds: number
  /** Sums over the runs with rentals or interruptible jobs, and over decades. */
  outcomes: Record<string, number>
  audits: Record<string, number>
}

/** Prints a line for each seed, and the error of each seed that fails. */
export async function campaign(
  { first, last, secondsMax, overrides, trace }: Campaign,
  say: (line: string) => void,
): Promise<Counts> {
  const started = performance.now()
  const seconds = (): number => (performance.now() - started) / 1_000
  const counts: Counts = {
    seeds: 0,
    failed: [],
    jobs: 0,
    crashes: 0,
    commits: 0,
    messages: 0,
    virtualHours: 0,
    seconds: 0,
    outcomes: {},
    audits: {},
  }
  for (let seed = first; seed <= last; seed++) {
    if (secondsMax !== undefined && seconds() >= secondsMax) break
    const before = performance.now()
    counts.seeds++
    try {
      const options = trace ? { trace } : {}
      const { name, sites, jobs, commits, crashes, messages, hash, virtualMs, outcomes, audits } =
        await runSeed(seed, overrides, options)
      counts.jobs += jobs
      counts.crashes += crashes
      counts.commits += commits
      counts.messages += messages
      counts.virtualHours += virtualMs / 3_600_000
      addCounts(counts.outcomes, outcomes ?? {})
      addCounts(counts.audits, audits)
      say(
        `seed ${seed} ${name}: ${sites} sites, ${jobs} jobs, ` +
          `${crashes} crashes, ${commits} commits, ${Math.round(virtualMs / 1_000)} s virtual, ` +
          `${Math.round(performance.now() - before)} ms, ${hash}`,
      )
    } catch (error) {
      counts.failed.push(seed)
      say(error instanceof Error ? error.message : String(error))
    }
  }
  return { ...counts, seconds: seconds() }
}

export function addCounts(
  sums: Record<string, number>,
  counts: Readonly<Record<string, number>>,
): void {
  for (const [name, count] of Object.entries(counts)) sums[name] = (sums[name] ?? 0) + count
}

async function runSeed(seed: number, overrides: Overrides, options: Pick<Campaign, 'trace'>) {
  const { kind } = overrides
  if (kind === 'hand-over') return { name: kind, ...(await runHandOvers(seed, options)) }
  if (kind === 'proxy') return { name: kind, ...runProxies(seed, options) }
  const { world, ...result } =
    kind === 'decade'
      ? await runDecade(seed, options)
      : await runAudited(profileOf(seed, overrides), {
          ...options,
          auditRounds: campaignAuditRounds,
        })
  const { name, sites } = world.profile
  return { ...result, ...world.counts(), name, sites: sites.length, jobs: world.jobs.size }
}

/** Formats the totals, and the commands that reproduce the failures. */
export function summed(counts: Counts, { overrides }: Campaign): string[] {
  const { seeds, failed, jobs, crashes, commits, messages, virtualHours, seconds } = counts
  const outcomes = Object.entries(counts.outcomes).map(([name, count]) => `${count} ${name}`)
  const audits = Object.keys(counts.audits)
    .sort()
    .map((name) => `${counts.audits[name]} ${name}`)
  return [
    ...failed.map((seed) => `failed: ${commandFor(seed, overrides)}`),
    ...(outcomes.length > 0 ? [`outcomes: ${outcomes.join(', ')}`] : []),
    ...(audits.length > 0 ? [`exports: ${audits.join(', ')}`] : []),
    `${seeds} seeds: ${jobs} jobs, ${crashes} crashes, ${commits} commits, ` +
      `${messages} messages, ${virtualHours.toFixed(1)} h virtual`,
    `${failed.length} failed, ${seconds.toFixed(1)} s`,
  ]
}
