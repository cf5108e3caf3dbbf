// Decides when a job may begin: turns names of other jobs and times of day into fields of its
// document.

import type { JobSummary } from '../../node/http/api/jobs.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { jobOfDecimal } from '../../protocol/base/decimal-id.ts'
import { isPattern } from '../../protocol/base/name-pattern.ts'
import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import { nextTime } from '../../protocol/scripts/options/begin-time.ts'
import type { BeginOption, DependenciesOption } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'
import { openUser } from '../base/user-key.ts'
import { allJobs } from '../jobs/job-filter.ts'

/** The dependencies and the begin of one job, as its document has them. */
const parentsMax = 256

/** In the submitter's time zone, unless `begin` has an offset. */
export function beginEpochMs(
  begin: BeginOption | undefined,
  nowEpochMs: number,
): number | undefined {
  if (begin === undefined) return undefined
  if (begin.kind === 'in') return nowEpochMs + begin.seconds * 1_000
  if (begin.utcOffsetMinutes !== undefined) {
    const offsetMs = begin.utcOffsetMinutes * 60_000
    return nextUtcEpochMs(begin, new Date(nowEpochMs + offsetMs)) - offsetMs
  }
  const now = new Date(nowEpochMs)
  const { year, month, day, hour, minute, second } = nextTime(begin, {
    year: now.getFullYear(),
    month: now.getMonth() + 1,
    day: now.getDate(),
    hour: now.getHours(),
    minute: now.getMinutes(),
    second: now.getSeconds(),
  })
  return new Date(year, month - 1, day, hour, minute, second).getTime()
}

function nextUtcEpochMs(begin: BeginOption & { readonly kind: 'at' }, now: Date): number {
  const { year, month, day, hour, minute, second } = nextTime(begin, {
    year: now.getUTCFullYear(),
    month: now.getUTCMonth() + 1,
    day: now.getUTCDate(),
    hour: now.getUTCHours(),
    minute: now.getUTCMinutes(),
    second: now.getUTCSeconds(),
  })
  return Date.UTC(year, month - 1, day, hour, minute, second)
}

/** The jobs that a name means. `newest`: only the last one, open or ended. */
export interface NamedParents {
  readonly kind: 'newest' | 'all'
  /** With `all`: whether an ended job still counts, because its results are not here yet. */
  counts?(job: string): boolean
}

/**
 * Finds the jobs that are waited for. They belong to this home; a job that is given by name also
 * belongs to this user.
 *
 * @throws when there is none; with `all`, a job that is not there counts as over
 */
export async function resolveDependencies(
  context: Context,
  dependencies: DependenciesOption | undefined,
  names: NamedParents = { kind: 'newest' },
): Promise<ResolvedDependencies> {
  const found = new Map<string, ResolvedDependencies[number]>()
  for (const { kind, job: word, delaySeconds } of dependencies?.list ?? []) {
    const jobs = kind === 'singleton' ? [''] : await jobsOf(context, word, names)
    for (const job of jobs) found.set(`${kind} ${job}`, { kind, job, delay_seconds: delaySeconds })
  }
  if (found.size <= parentsMax) return [...found.values()]
  throw usageFailure(
    `it would wait for ${found.size} jobs, and at most ${parentsMax} are taken; ` +
      'hand in tasks that belong together as one array',
  )
}

/**
 * Finds a job by its id, by the first digits of the id, by the decimal id of the batch commands, or
 * by name.
 */
async function jobsOf(
  context: Context,
  word: string,
  names: NamedParents,
): Promise<readonly string[]> {
  const decimal = jobOfDecimal(/^[0-9]+/.exec(word)?.[0] ?? '')
  const isNumber = /^[0-9]+(\[\])?$/.test(word)
  const ids = [
    ...(isNumber && decimal ? [decimal] : []),
    ...(/^[0-9a-f]{4,12}$/.test(word) ? [word] : []),
  ]
  for (const id of ids) {
    try {
      return [(await context.client().get<JobSummary>(`/v1/jobs/${id}`)).job]
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
    }
  }
  if (/^[0-9]+[_[]/.test(word)) {
    throw usageFailure(`${word} is a task: a job waits for whole jobs, or with aftercorr by task`)
  }
  if (names.kind === 'all') {
    return (await ownJobs(context, word))
      .filter(({ job, endedEpochMs }) => endedEpochMs === undefined || names.counts?.(job) === true)
      .map(({ job }) => job)
  }
  const meant = isPattern(word)
    ? await ownJobs(context, word)
    : await context.client().get<readonly JobSummary[]>('/v1/jobs', {
        state: 'all',
        owner: ownKey(context),
        name: word,
        limit: 1,
      })
  if (meant.length > 0) return meant.map(({ job }) => job)
  throw failure(
    'unknown_job',
    `you have no job ${word} at this node to wait for; 'gridnode ` + "status' lists the jobs",
  )
}

/** This user's jobs with a name, the newest first. The name may contain * and ?. */
export function ownJobs(
  context: Context,
  name: string,
  state: 'open' | 'all' = 'all',
): Promise<readonly JobSummary[]> {
  const chosen = { [isPattern(name) ? 'like' : 'name']: name }
  return allJobs(context, { state, owner: ownKey(context), ...chosen })
}

function ownKey({ terminal }: Context): string {
  return toHex(openUser(terminal).signer.key.publicKey)
}
