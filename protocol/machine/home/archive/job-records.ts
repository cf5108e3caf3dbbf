// Enumerates the records that belong to a job, whether it is resident or archived.

import { compareBytes, type JobId, type TrancheId } from '../../../base/ids.ts'
import { rangesValues } from '../../../base/ranges.ts'
import type { HomeTask, HomeTranche, Job } from '../../model/home-records.ts'
import { auctionKey, taskKey, type CoreTables } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { tasksOf } from '../records.ts'

type Reads = Pick<Turn['view'], 'get' | 'having'>
type Note = CoreTables['jobNotes']

/** The tables whose keys start with the job's id. */
export const tablesByJob = [
  'jobs',
  'jobNotes',
  'jobOrders',
  'inherited',
  'jobPieces',
  'children',
  'auctions',
  'homeTasks',
] as const
export type JobTable =
  | (typeof tablesByJob)[number]
  | 'auctionKeys'
  | 'homeContracts'
  | 'homeTranches'
  | 'trancheOrders'
  | 'suppliedFiles'

const jobOfTranche = ({ job }: HomeTranche): string => job

export function trancheIdsOf(view: Reads, id: JobId): readonly TrancheId[] {
  const resident = view.having('homeTranches', jobOfTranche, id).map(([, one]) => one.id)
  return [...new Set([...(view.get('archivedJobs', id)?.tranches ?? []), ...resident])].sort(
    compareBytes,
  )
}

export function taskRecordsOf(view: Reads, id: JobId): HomeTask[] {
  const numbers = rangesValues(tasksOf(view.get('jobNotes', id)!.document))
  return Array.from(numbers).flatMap((task) => view.get('homeTasks', taskKey(id, task)) ?? [])
}

/** Some of the returned keys may have no record. */
export function recordKeysOf(view: Reads, job: Job): (readonly [JobTable, string])[] {
  const { id } = job
  const keys: (readonly [JobTable, string])[] = []
  for (const table of tablesByJob) {
    if (table !== 'auctions' && table !== 'homeTasks') keys.push([table, id])
  }
  for (const task of rangesValues(tasksOf(view.get('jobNotes', id)!.document))) {
    keys.push(['homeTasks', taskKey(id, task)])
  }
  for (let round = 1; round <= job.round; round++) {
    const auction = view.get('auctions', auctionKey(id, round))
    if (auction) keys.push(['auctions', auctionKey(id, round)], ['auctionKeys', auction.id])
  }
  for (const contract of job.contracts)
    keys.push(['homeContracts', contract], ['suppliedFiles', contract])
  for (const tranche of trancheIdsOf(view, id)) {
    keys.push(['homeTranches', tranche], ['trancheOrders', tranche], ['suppliedFiles', tranche])
  }
  return keys
}

export const signerOfNote = ({ document }: Note): string => document.key
export const signerOfOwner = ({ key }: CoreTables['archivedOwners']): string => key
export const userOfOwner = ({ user }: CoreTables['archivedOwners']): string => user

/** Returns whether any retained job was signed with this key. */
export function hasSignedJobs(view: Pick<Turn['view'], 'countHaving'>, key: string): boolean {
  return (
    view.countHaving('jobNotes', signerOfNote, key) > 0 ||
    view.countHaving('archivedOwners', signerOfOwner, key) > 0
  )
}

/** Returns whether a host may still claim or report for the job. */
export function isUnsettled(view: Pick<Reads, 'get'>, job: Job): boolean {
  return job.contracts.some((id) => (view.get('homeContracts', id)?.tranches.length ?? 0) > 0)
}
