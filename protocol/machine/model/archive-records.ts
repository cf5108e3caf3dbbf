// Defines the records with which a home finds, counts and purges its archived jobs.

import { sha256Hex } from '../../base/crypto.ts'
import type { JobId, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { UsageProfile } from '../../rules/jobs/usage/usage-summary.ts'
import type { HomeTask, Job } from './home-records.ts'

/** An expired job counts as failed. */
export type FinishedKind = 'done' | 'failed' | 'cancelled'

/** Resource usage of the tasks whose CPU time was measured. */
export interface TaskUsage {
  readonly tasks: number
  readonly cpuMs: number
  readonly ranMs: number
  readonly memoryBytesPeak: number
}

/** What lists need of an archived job's tasks, and what cannot be derived from its other records. */
export interface ArchivedJob {
  readonly tranches: readonly TrancheId[]
  /** Its key in `purgeQueue`. */
  readonly queued: string
  readonly states: Readonly<Partial<Record<HomeTask['state'], number>>>
  readonly failed: Ranges
  readonly used: TaskUsage
  /** Absent for a job with few tasks. */
  readonly profile?: UsageProfile
  readonly resultBytes: number
  readonly hosts: readonly (HostTotals & { readonly host: SiteName })[]
}

/** The tasks that have finished at a host, and those that were lost there. */
export interface HostTotals {
  readonly finished: number
  readonly lost: number
}

/** Has the fields that most queries select by, so that they need not read the job. */
export interface IndexRow extends Pick<Job, 'id' | 'name' | 'user' | 'submittedEpochMs'> {
  readonly key: string
  readonly kind: FinishedKind
  readonly endedEpochMs: number
}

/** The totals of the archived jobs with one user name and signing key. */
export interface ArchivedOwner extends Readonly<Record<FinishedKind, number>> {
  readonly user: string
  readonly key: string
  readonly spent: bigint
  readonly resultBytes: number
}

/** The part of `purgeQueue` with the jobs that ended in one hour. */
export interface PurgeHour {
  readonly hour: number
  readonly first: number
  readonly next: number
  /** The earliest submission among them, which limits a search by end time. */
  readonly submittedEpochMs: number
}

export interface JobArchiveTables {
  /** Always archived. By job. */
  archivedJobs: ArchivedJob
  /** Always archived. By `scope/position`; see `indexScopes` and `positionOf`. */
  jobIndex: IndexRow
  /** Always archived. By `indexScopes.nonce`, `inputs` or a scope of job-numbers.ts, and the job. */
  jobLookups: JobId
  /** Always archived. By `hour/number`. */
  purgeQueue: { readonly job: JobId; readonly endedEpochMs: number }
  /** By hour since the epoch. */
  purgeHours: PurgeHour
  /** By host: the totals of the archived jobs. */
  archivedHosts: HostTotals
  /** By `key/user`. */
  archivedOwners: ArchivedOwner
}

const short = (text: string): string => sha256Hex(text).slice(0, 16)

/** Names and users may contain any character, so their scopes are hashes. */
export const indexScopes = {
  all: 'a',
  user: (user: string): string => `u${short(user)}`,
  name: (user: string, name: string): string => `n${short(`${user}\n${name}`)}`,
  /** The first half of a nonce identifies a submission through the API. */
  nonce: (key: string, nonce: string): string => `o${short(`${key}\n${nonce.slice(0, 16)}`)}`,
  inputs: (user: string, tree: string): string => `i${short(`${user}\n${tree}`)}`,
}

const timeMax = 99_999_999_999_999

/** Sorts newest first, and by id within the same time. */
export function positionOf({
  id,
  submittedEpochMs,
}: {
  id: string
  submittedEpochMs: number
}): string {
  return `${String(timeMax - submittedEpochMs).padStart(14, '0')}${id}`
}

export function finishedKind(how: 'done' | 'failed' | 'cancelled' | 'expired'): FinishedKind {
  return how === 'expired' ? 'failed' : how
}
