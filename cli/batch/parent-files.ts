// Finds the parents of a batch job whose files are not yet in the user's directories [OWNER-5].

import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import type { Context } from '../base/command.ts'
import { userName } from '../base/user-key.ts'
import { isSettled } from '../results/lost-records.ts'
import { rowsOf } from '../results/open-jobs.ts'
import { hasFinalNames, openRecords } from '../results/records.ts'
import { ownJobs } from '../submit/start-conditions.ts'

export interface Parents {
  /** The jobs that have not ended, or are not copied back. */
  readonly all: readonly string[]
  /** Those that may have tasks in a copy. */
  readonly away: readonly string[]
  /** Whether one of `all` may change the directory while it runs. */
  readonly someInPlace: boolean
  /** A job of `gridnode submit` passes its files only to a copy. */
  readonly needsOwnDirectory: boolean
}

export const noParents: Parents = {
  all: [],
  away: [],
  someInPlace: false,
  needsOwnDirectory: false,
}

/** @param name the job's name, which selects the parents of `singleton` */
export async function unfinishedParents(
  context: Context,
  after: ResolvedDependencies,
  name: string,
): Promise<Parents> {
  if (after.length === 0) return noParents
  const records = openRecords(context.terminal)
  // With `after`, a job starts while its parent runs.
  const ids = after.filter(({ kind, job }) => kind !== 'after' && job !== '').map(({ job }) => job)
  if (after.some(({ kind }) => kind === 'singleton')) {
    const copying = records.open().filter((one) => one.name === name)
    ids.push(...[...(await ownJobs(context, name, 'open')), ...copying].map(({ job }) => job))
  }
  const own = (await rowsOf(context, [...new Set(ids)]))
    .filter(({ user }) => user === userName(context.terminal))
    .map((row) => ({ row, record: records.get(row.job) }))
  const open = own.filter(({ row, record }) => !isSettled(row, record))
  return {
    all: open.map(({ row }) => row.job),
    away: open.filter(({ record }) => record?.inPlace !== 'always').map(({ row }) => row.job),
    someInPlace: open.some(
      ({ row, record }) => record?.inPlace ?? (hasFinalNames(record) || row.native),
    ),
    needsOwnDirectory: own.some(
      ({ row, record }) => !row.native && (record?.returnsOnlyRoots ?? !record),
    ),
  }
}
