// Simulates users who set deadlines, and checks the outcome. A task ends late only if its host lost
// it or it exceeded its walltime at the site's speed. A task that can no longer meet its deadline
// does not keep waiting.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { requireThat } from '../checks/oracle.ts'
import { seededRandom } from '../random.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

/**
 * The time allowed between a task's latest possible start and its end. Lost commands are resent.
 */
const endedWithinMs = 75_000

/** Returns the constraints of job `index`, which is being submitted now. */
export function deadlineFor(
  world: World,
  machine: Machine,
  job: SignedJob,
  index: number,
): JobRequest | undefined {
  const { profile, time } = world
  if (!profile.deadlines) return undefined
  const random = seededRandom(profile.seed, `deadline ${index}`)
  const { walltime_seconds: walltime, user, key } = job.document
  const deadline_ms = time.now() + random.between(400, 5_000) * walltime
  const { site } = machine.identity
  // If no site fits, a site of the reference speed may still join.
  const fastest = Math.max(1_000, ...profile.sites.map(({ speedPermille }) => speedPermille))
  const lastChance = deadline_ms - Math.floor((walltime * 1_000_000) / fastest)
  time.after(Math.max(0, lastChance - time.now()) + endedWithinMs, () => nothingWaits(machine, job))
  return {
    verb: 'alter',
    job: job.id,
    user,
    key,
    home: site,
    via: site,
    at: 0,
    nonce: sha256Hex(`wish ${job.id}`).slice(0, 32), // verbatim
    change: { deadline_ms },
  }
}

type Tables = NonNullable<Machine['process']>['loop']['tables']

function rows<K extends keyof CoreTables>(tables: Tables, table: K): [string, CoreTables[K]][] {
  return [...(tables.get(table) ?? [])] as [string, CoreTables[K]][]
}

function nothingWaits(machine: Machine, job: SignedJob): void {
  const tables = machine.process!.loop.tables
  const known = tables.get('jobs')?.get(job.id) as CoreTables['jobs'] | undefined
  if (!known) return
  const waits = known.waiting.length + known.parked.length
  const queued = rows(tables, 'homeTasks').filter(
    ([key, { state }]) => key.startsWith(job.id) && state === 'queued',
  )
  requireThat(
    waits === 0 && queued.length === 0,
    'LATE-2',
    () =>
      `${job.id} still has ${waits} ranges waiting and ${queued.length} tasks queued: ${known.note}`,
  )
}

/** Runs at the end of a run. */
export function checkDeadlines(world: World): void {
  if (!world.profile.deadlines) return
  for (const machine of world.machines) {
    const tables = machine.process!.loop.tables
    const wishes = new Map(rows(tables, 'jobOrders').map(([id, { changed }]) => [id, changed]))
    for (const [key, { job, host, report }] of rows(tables, 'homeTasks')) {
      const deadline = wishes.get(job)?.deadline_ms ?? 0
      if (deadline === 0 || !report || report.started_ms === 0) continue
      const at = world.profile.sites[world.machines.findIndex((one) => one.identity.site === host)]!
      const walltime = world.jobs.get(job)!.signed.document.walltime_seconds
      const longest = Math.ceil((walltime * 1_000_000) / at.speedPermille)
      const isLonger = report.ended_ms - report.started_ms > longest
      requireThat(
        report.ended_ms <= deadline || isLonger || report.how === 'lost',
        'AWARD-6',
        () => `task ${key} at ${host} ended ${report.ended_ms - deadline} ms late`,
      )
    }
  }
}
