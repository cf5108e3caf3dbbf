// Computes the order of a home's jobs from its disk, as the manual states it and without the
// dispatcher's code: the points of users, fair share, and jobs that have waited too long.

import { rangesSize } from '../../../protocol/base/ranges.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Used } from '../../../protocol/rules/jobs/queue.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

export interface ExpectedOrder {
  /** Called after each commit. */
  update(writes: readonly Write[]): void
  /** Returns whether the first job has certainly preceded the other for a whole round. */
  goesFirst(one: Job, other: Job): boolean
}

export function expectedOrder(world: World, home: Machine, roundMs: number): ExpectedOrder {
  const { owners, agePoints, fairPoints } = world.profile.queues!
  // The daemon rounds usage to core-seconds, and approximates its decay.
  const margin = fairPoints / 20
  /** By `user other`: since when the user has had more points. */
  const aheadSince = new Map<string, number>()
  /** [QUEUE-13] */
  const mayBeStarving = (job: Job): boolean => {
    const hours = (world.time.now() + home.skewMs - job.submittedEpochMs) / 3_600_000
    return hours * agePoints * coresOf(world, job) >= 1_000
  }
  return {
    update(writes) {
      if (!writes.some(({ table }) => table === 'jobs' || table === 'used')) return
      const shareOf = fairPoints > 0 ? sharesAt(world, home) : () => 0
      const points = [...owners].map(
        ([user, own]) => [user, own - fairPoints * shareOf(user)] as const,
      )
      for (const [user, own] of points) {
        for (const [other, others] of points) {
          const key = `${user} ${other}`
          if (own <= others + margin) aheadSince.delete(key)
          else if (!aheadSince.has(key)) aheadSince.set(key, world.time.now())
        }
      }
    },
    goesFirst(one, other) {
      if (mayBeStarving(other)) return false
      if (one.user === other.user) return one.submittedEpochMs < other.submittedEpochMs
      return world.time.now() - (aheadSince.get(`${one.user} ${other.user}`) ?? Infinity) >= roundMs
    },
  }
}

function coresOf({ jobs }: World, { id }: Job): number {
  return jobs.get(id)?.signed.document.cores ?? 0
}

/** [QUEUE-6] Past usage and the cores of placed tasks count equally. */
function sharesAt(world: World, { disk, skewMs }: Machine): (user: string) => number {
  const halfLifeMs = world.profile.queues!.fairHalfLifeSeconds * 1_000
  const past = [...disk.records('used').keys()].map((user) => {
    const { coreSeconds, atEpochMs } = disk.get('used', user) as Used
    return {
      user,
      amount: coreSeconds / 2 ** ((world.time.now() + skewMs - atEpochMs) / halfLifeMs),
    }
  })
  const placed = [...disk.records('jobs').keys()].map((id) => {
    const job = disk.get('jobs', id) as Job
    const open = job.total - job.done - job.failed - job.cancelled
    const tasks = open - rangesSize(job.waiting) - rangesSize(job.parked)
    return { user: job.user, amount: job.state.kind === 'ended' ? 0 : tasks * coresOf(world, job) }
  })
  const sum = (all: typeof past): number => all.reduce((total, { amount }) => total + amount, 0)
  const kinds = [past, placed].filter((all) => sum(all) > 0)
  return (user) =>
    kinds.reduce(
      (share, all) => share + sum(all.filter((one) => one.user === user)) / sum(all) / kinds.length,
      0,
    )
}
