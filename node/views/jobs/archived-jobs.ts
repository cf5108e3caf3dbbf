// Finds jobs by number, id prefix, nonce, inputs or owner, whether they are resident or archived, at a cost
// that does not depend on the number of jobs.

import { jobOfDecimal, parseJobNumber } from '../../../protocol/base/decimal-id.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  blockScope,
  blockScopesNear,
  firstJobNumber,
  numberScope,
} from '../../../protocol/machine/home/archive/job-numbers.ts'
import { signerOfOwner } from '../../../protocol/machine/home/archive/job-records.ts'
import { isFinished } from '../../../protocol/machine/home/archive/move-job.ts'
import { speaksFor } from '../../../protocol/machine/home/users/users.ts'
import { indexScopes, type ArchivedOwner } from '../../../protocol/machine/model/archive-records.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { archivedRange } from '../../store/archive-range.ts'
import { newestFirst } from './lists/job-order.ts'

type Note = CoreTables['jobNotes']

const [idDigits, prefixDigits, nonceDigits] = [12, 4, 16]
/** The jobs that share a prefix of four digits, at a site that retains a hundred million. */
const matchesMax = 2_000
/** A user's keys control different jobs only if some of them are tokens or unproven. */
const sameInputsMax = 100

const prefixOfJob = ({ id }: Job): string => id.slice(0, prefixDigits)
const nonceOfNote = ({ document }: Note): string => document.nonce.slice(0, nonceDigits)
const inputsOfNote = ({ document }: Note): string => document.inputs
const inputsOfControl = ({ changed }: CoreTables['jobOrders']): string | undefined => changed.inputs
const userOfKey = ({ user }: CoreTables['keys']): string => user

const idAtHosts = ({ native }: Job): string | undefined => native?.idAtHosts

/** `prefix` has at least four digits. */
export async function jobsWithPrefix(tables: Tables, prefix: string): Promise<Job[]> {
  if (prefix.length >= idDigits) {
    const [[, left] = []] = viewOf(tables).having('jobs', idAtHosts, prefix)
    return [get(tables, 'jobs', prefix) ?? left ?? []].flat()
  }
  const resident = viewOf(tables).having('jobs', prefixOfJob, prefix.slice(0, prefixDigits))
  const range = { after: prefix, before: `${prefix}~` }
  const { records } = await archivedRange(tables, 'jobs', range, matchesMax)
  return [...resident, ...records].flatMap(([id]) =>
    id.startsWith(prefix) ? (get(tables, 'jobs', id) ?? []) : [],
  )
}

/** Selects the jobs that a number means if several have it, such as those of the caller. */
export type Preference = (id: JobId) => boolean

/**
 * [JOB-19] Returns the newest job that has this number, or a task with it. A scheduler's ids repeat
 * after its counter is reset, and any user can register a job under any id.
 */
export async function jobWithNumber(
  tables: Tables,
  number: number,
  isPreferred?: Preference,
): Promise<Job | undefined> {
  const jobs = await jobsWithNumber(tables, number, isPreferred)
  return jobs.find(({ id }) => isPreferred?.(id)) ?? jobs[0]
}

/** Returns the newest first. */
export async function jobsWithNumber(
  tables: Tables,
  number: number,
  isPreferred?: Preference,
): Promise<Job[]> {
  const inScope = async (scopeOf: (job: Job) => string | undefined, scope: string) => [
    ...viewOf(tables)
      .having('jobs', scopeOf, scope)
      .map(([, job]) => job),
    ...(await lookUp(tables, scope, matchesMax)).flatMap((id) => get(tables, 'jobs', id) ?? []),
  ]
  const jobs = await inScope(numberScope, numberScope({ number })!)
  // Only after the counter has wrapped can a number belong to both a job and a task.
  const mayBeTask =
    number >= firstJobNumber &&
    jobs.every((job) => isFinished(job) || isPreferred?.(job.id) === false)
  for (const scope of mayBeTask ? blockScopesNear(number) : []) {
    jobs.push(...(await inScope(blockScope, scope)).filter((job) => isTaskNumber(job, number)))
  }
  return jobs.sort(newestFirst)
}

export function isTaskNumber({ firstTaskNumber: first, total }: Job, number: number): boolean {
  return first !== undefined && number >= first && number < first + total
}

/**
 * [JOB-20] Returns the jobs that a user's word can mean: a number, a decimal id, or a prefix of a
 * hexadecimal id. The caller must not choose among several.
 */
export async function jobsCalled(
  tables: Tables,
  word: string,
  isPreferred?: Preference,
): Promise<Job[]> {
  const number = parseJobNumber(word)
  const numbered =
    number === undefined ? undefined : await jobWithNumber(tables, number, isPreferred)
  const prefixed = word.length < prefixDigits ? [] : await jobsWithPrefix(tables, word)
  if (word.length === idDigits && prefixed.length > 0) return prefixed
  const decimal = numbered ?? get(tables, 'jobs', jobOfDecimal(word) ?? '')
  return decimal ? [decimal, ...prefixed.filter(({ id }) => id !== decimal.id)] : prefixed
}

/** Returns the job of this key whose nonce has the same first half. */
export async function jobWithNonce(
  tables: Tables,
  { key, nonce }: Pick<Note['document'], 'key' | 'nonce'>,
): Promise<JobId | undefined> {
  const resident = viewOf(tables)
    .having('jobNotes', nonceOfNote, nonce.slice(0, nonceDigits))
    .find(([, { document }]) => document.key === key)
  return (
    (resident?.[0] as JobId | undefined) ??
    (await lookUp(tables, indexScopes.nonce(key, nonce), 1))[0]
  )
}

/** Returns whether a job that this key controls has these inputs. */
export async function hasJobWithInputs(
  tables: Tables,
  key: string,
  tree: string,
): Promise<boolean> {
  const [view, keys] = [viewOf(tables), keysSpokenFor(tables, key)]
  const isOwn = (id: string): boolean => keys.has(get(tables, 'jobNotes', id)?.document.key ?? '')
  const resident = [
    ...view.having('jobNotes', inputsOfNote, tree),
    ...view.having('jobOrders', inputsOfControl, tree),
  ]
  if (resident.some(([id]) => isOwn(id))) return true
  const users = new Set(
    [...keys].flatMap((one) => archivedOwnersOf(tables, one).map(({ user }) => user)),
  )
  const found = Array.from(users, (user) =>
    lookUp(tables, indexScopes.inputs(user, tree), sameInputsMax),
  )
  return (await Promise.all(found)).flat().some(isOwn)
}

async function lookUp(tables: Tables, scope: string, limit: number): Promise<JobId[]> {
  const range = { after: `${scope}/`, before: `${scope}/~` }
  const { records } = await archivedRange(tables, 'jobLookups', range, limit)
  return records.map(([, id]) => id as JobId)
}

/** [NAME-4] Returns the keys whose jobs this key controls. */
export function keysSpokenFor(tables: Tables, key: string): ReadonlySet<string> {
  const view = viewOf(tables)
  const user = view.get('keys', key)?.user
  const others = user === undefined ? [] : view.having('keys', userOfKey, user).map(([one]) => one)
  return new Set([key, ...others].filter((owner) => speaksFor(view, key, owner)))
}

export function archivedOwnersOf(tables: Tables, key: string): ArchivedOwner[] {
  return viewOf(tables)
    .having('archivedOwners', signerOfOwner, key)
    .map(([, owner]) => owner)
}
