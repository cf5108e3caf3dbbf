// Compares the guest jobs that a host at a center wins and completes with those that plain sbatch
// runs there.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import type { SlurmCluster } from '../../real/slurm-cluster.ts'
import { jobOf, openFederation, settled, whyOf, type Federation } from '../federation.ts'
import { submit } from '../jobs.ts'
import type { Site } from '../site.ts'
import { mixedJobs, startCenter, type Job, type Profile } from './center.ts'
import { allocationsOf, isStarved, plainFailures, type Allocation } from './slurm-runs.ts'

const routeLinesMax = 15
const microcreditsPerCoreSecond = 1_000

/** Returns the core-seconds that the host has billed, and those that Slurm has recorded. */
export async function checkCenter(
  ctx: Context,
  profile: Profile,
  sleepSeconds: number,
): Promise<{ billed: number; used: number }> {
  assert.ok(profile.routes.length <= routeLinesMax)
  const cluster = await startCenter(ctx, profile)
  const failures = await plainFailures(cluster, profile)
  const allowed = profile.forbidden.filter((options) => !failures.has(options))
  assert.equal(allowed, [], 'the rules of the profile are in force')
  assert.ok(!failures.has('brief'), `plain sbatch runs no job: ${failures.get('brief')}`)

  const federation = await openSites(ctx, cluster, profile)
  const outcomes = await runAsGuest(federation, failures, sleepSeconds)
  // Slurm stores the comment, which identifies a job, only when the job ends.
  const states = ['sacct', '-XnP', '-S', 'now-1days', '--format=State']
  await eventually(async () => !(await cluster.command(states)).includes('RUNNING'))
  const allocations = await allocationsOf(cluster, 'gridnode')
  const billed = sum(outcomes.map(({ detail }) => billedSeconds(detail)))
  const used = sum(allocations.map(({ coreSeconds }) => coreSeconds))
  const totals = `billed ${billed} core-seconds, and sacct has ${used}`
  const rows = outcomes.map((one) => rowOf(one, failures, allocations))
  console.log([`\n${profile.name}: ${totals}`, ...rows].join('\n  '))
  assert.equal(
    outcomes.flatMap((one) => faultOf(one, failures, allocations) ?? []),
    [],
  )
  return { billed, used }
}

function openSites(ctx: Context, cluster: SlurmCluster, profile: Profile): Promise<Federation> {
  return openFederation(ctx, {
    set: { 'credit.default_limit': '"1000000 cr"', 'tariff.core_hour': '"3.6 cr"' },
    sites: [
      { name: 'home.example' },
      {
        name: 'center.example',
        scheduler: 'slurm',
        set: {
          'scheduler.conf': JSON.stringify(cluster.confPath),
          'scheduler.routes': `[${profile.routes.join(', ')}]`,
        },
      },
    ],
  })
}

interface Outcome {
  readonly job: Job
  readonly detail: JobDetail
  /** The center's response in the last auction. */
  readonly response: string
}

/**
 * Submits all jobs at once. Those that plain sbatch cannot run are submitted again to the idle
 * cluster, so that a refusal cannot be due to load.
 */
async function runAsGuest(
  federation: Federation,
  failures: ReadonlyMap<string, string>,
  sleepSeconds: number,
): Promise<Outcome[]> {
  const home = federation.site('home.example')
  const first = await submitAll(home, mixedJobs, sleepSeconds)
  const runnable = first.filter(({ job }) => !failures.has(job.name))
  await untilEach(runnable, async (id) => (await jobOf(home, id)).endedEpochMs)
  const second = await submitAll(
    home,
    mixedJobs.filter(({ name }) => failures.has(name)),
    sleepSeconds,
  )
  await untilEach(second, (id) => responseTo(home, id))
  const outcomes = async (): Promise<Outcome[]> =>
    await Promise.all(
      [...first, ...second].map(async ({ job, id }) => ({
        job,
        detail: await jobOf(home, id),
        response: (await responseTo(home, id)) ?? '',
      })),
    )
  const isOpen = ({ detail }: Outcome): boolean => isWon(detail) && !detail.endedEpochMs
  if (!(await outcomes()).some(isOpen)) await settled(federation)
  return await outcomes()
}

/** Returns at the deadline without an error, because the caller reports every job's state. */
async function untilEach(
  jobs: readonly { readonly id: string }[],
  holds: (id: string) => Promise<unknown>,
): Promise<void> {
  const left = [...jobs]
  await eventually(
    async () => {
      while (left[0] && (await holds(left[0].id))) left.shift()
      return left.length === 0
    },
    { timeoutSeconds: 600 },
  ).catch(() => {})
}

async function submitAll(
  home: Site,
  jobs: readonly Job[],
  sleepSeconds: number,
): Promise<{ job: Job; id: string }[]> {
  const submitted = []
  for (const job of jobs) {
    const { name, minutes, nodes, cores, memoryMib, gpus, tasks } = job
    const id = await submit(home, {
      script: `#!/bin/sh\nsleep ${sleepSeconds}\n`,
      cores,
      memoryMib,
      walltimeSeconds: minutes * 60,
      budgetCredits: 100_000,
      ...(tasks > 1 && { tasks: `1-${tasks}` }),
      options: { name, place: 'remote', ...(nodes > 1 && { nodes }), ...(gpus > 0 && { gpus }) },
    })
    submitted.push({ job, id })
  }
  return submitted
}

/** Undefined until the center has bid or refused, or the home has excluded it. */
async function responseTo(home: Site, id: string): Promise<string | undefined> {
  const { rounds, wait, note } = await whyOf(home, id)
  const row = rounds
    .filter(({ closedEpochMs }) => closedEpochMs !== undefined)
    .flatMap(({ rows }) => rows)
    .findLast(({ site, verdict }) => site === 'center.example' && /bid|refused|unfit/.test(verdict))
  if (row) return [row.verdict, row.reason, row.detail].filter(Boolean).join(': ')
  // The home holds no auction for a job that the offer or an earlier refusal excludes.
  return /^(walltime|cores|memory|gpus|nodes|ability)$/.test(wait?.reason ?? '') ? note : undefined
}

function faultOf(
  { job, detail, response }: Outcome,
  failures: ReadonlyMap<string, string>,
  allocations: readonly Allocation[],
): string | undefined {
  if (failures.has(job.name)) {
    if (response === '') return `${job.name} got no response: ${detail.note}`
    const hasBid = isWon(detail) || response.startsWith('bid')
    return hasBid ? `${job.name} was won, but with sbatch: ${failures.get(job.name)}` : undefined
  }
  if (detail.tasks.done < job.tasks) return `${job.name} is ${detail.state}: ${detail.note}`
  if (!allocations.some(({ name }) => name === job.name)) return `${job.name} is not in sacct`
  return isStarved(job, allocations) ? `${job.name} got less than it requested` : undefined
}

function rowOf(
  { job, detail, response }: Outcome,
  failures: ReadonlyMap<string, string>,
  allocations: readonly Allocation[],
): string {
  const used = sum(allocations.map((one) => (one.name === job.name ? one.coreSeconds : 0)))
  const result = isWon(detail)
    ? `${detail.state}, billed ${billedSeconds(detail)} of ${used}`
    : response
  return `${job.name.padEnd(16)} sbatch: ${failures.get(job.name) ?? 'runs'} | gridnode: ${result}`
}

function isWon({ contracts }: JobDetail): boolean {
  return contracts.length > 0
}

function billedSeconds({ spent }: JobDetail): number {
  return Math.round(Number(spent) / microcreditsPerCoreSecond)
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
