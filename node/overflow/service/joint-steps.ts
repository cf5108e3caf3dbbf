// [ADMIT-20] Lets the requests of one pass share their query, the write of their records, and their update.
//
// Invariant: each request gets the outcome that its own command would have had.

import { codeOf } from '../../system/failure.ts'
import { proxyPartitionOf } from '../settings.ts'
import { sharedRuns } from '../shared-runs.ts'
import { isInProxyPartition, moveToProxies, writeGrants } from './moves.ts'
import { readJob, readUserJobs, updateJob, type QueuedJob } from './slurm.ts'
import type { ProxyRecord, Service } from './state.ts'

export interface JointSteps {
  /** Returns undefined if the job has ended. It may return that of another user. */
  read(owner: Pick<QueuedJob, 'uid' | 'id'>): Promise<QueuedJob | undefined>
  /** The record counts at once, and is on the disk when this resolves. */
  store(record: ProxyRecord): Promise<void>
  move(job: QueuedJob, comment: string): Promise<void>
  comment(job: QueuedJob, comment: string): Promise<void>
}

/** A query for several jobs gets all of their user's. Sending this many costs less than another command. */
const recordsPerJobMax = 128

export function openJointSteps(service: Service): JointSteps {
  const { settings, records, queue } = service
  const read = byKey(async (owners: readonly Pick<QueuedJob, 'uid' | 'id'>[]) => {
    const { uid } = owners[0]!
    const ids = owners.map(({ id }) => id)
    const all = [...queue.jobs, ...(queue.ended ?? [])].filter((job) => job.uid === uid)
    const isJoint = ids.length > 1 && all.length <= ids.length * recordsPerJobMax
    return isJoint ? readUserJobs(settings, uid, ids) : undefined
  })
  const save = sharedRuns<void, void>(async () => {
    records.save()
    writeGrants(service)
  })
  const update = openJointUpdates(service)
  return {
    async read(owner) {
      const jobs = await read(String(owner.uid), owner)
      return jobs ? jobs.find(({ id }) => id === owner.id) : readJob(settings, owner.id)
    },
    store(record) {
      records.proxies.set(record.id, record)
      return save()
    },
    async move(job, comment) {
      const changes = [`Partition=${proxyPartitionOf(settings)}`, `Comment=${comment}`]
      const outcome = await update(job, changes)
      if (outcome === 'done') return
      // Slurm would refuse another move of a task whose proxy has started.
      const current = outcome === 'failed' && (await readJob(settings, job.id))
      if (current && isInProxyPartition(service, current)) return
      await moveToProxies(service, job, `Comment=${comment}`)
    },
    async comment(job, comment) {
      const change = `Comment=${comment}`
      if ((await update(job, [change])) !== 'done') await updateJob(settings, job, change)
    },
  }
}

/**
 * The function returns `alone`, and runs no command, if no other task of the job's array has the same
 * changes. Slurm changes the other tasks even if it refuses one.
 */
function openJointUpdates({ settings }: Service) {
  const update = byKey(async (items: readonly { job: QueuedJob; changes: readonly string[] }[]) => {
    if (items.length === 1) return 'alone' as const
    const [{ job, changes }, tasks] = [items[0]!, items.map((one) => one.job.tasks).join()]
    return updateJob(settings, { ...job, tasks }, ...changes).then(
      () => 'done' as const,
      (error: unknown) => {
        // After a timeout, the query is too old for another update.
        if (codeOf(error) === 'timeout') throw error
        return 'failed' as const
      },
    )
  })
  // Slurm passes one request to the site's filter for all tasks, so what that sets must suit each.
  return (job: QueuedJob, changes: readonly string[]) =>
    update(JSON.stringify([job.arrayId, job.request, job.limitMinutes, job.memoryMib, changes]), {
      job,
      changes,
    })
}

function byKey<Item, Result>(run: (items: readonly Item[]) => Promise<Result>) {
  const runs = new Map<string, (item: Item) => Promise<Result>>()
  return (key: string, item: Item): Promise<Result> => {
    return runs.getOrInsertComputed(key, () => sharedRuns(run))(item)
  }
}
