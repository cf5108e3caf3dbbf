// Decides how much of a job a reader may see [NAME-7]. Browsers and the users of a shared socket
// follow the same rules, which `console.job_visibility` selects.
//
// Invariant: a summary has no free text from a job, its host or its owner's requests, because such
// text can quote file names and arguments. The job's name is the exception.

import type { JobDetail, JobSummary, TaskRow, WhyResponse } from '../../../protocol/api/jobs.ts'
import { reasonPhrase } from '../../../protocol/base/standard-names.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { speaksFor } from '../../../protocol/machine/home/users/users.ts'
import type { Viewer } from '../../http/caller.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { assignedTo } from './assignees.ts'

/** On a socket, `user` is unverified, so access depends on `key`. Both are '' without a key. */
type UserReader = Pick<Viewer, 'user' | 'key' | 'isAdmin' | 'others'>

/** An `unrestricted` reader sees all jobs in full, and owns none. */
export type Reader = UserReader | 'unrestricted'

/** What a response reveals of a job. Only its owner and operators have `control`. */
export type JobPart = 'control' | 'contents' | 'summary'

/** [NAME-4] Returns whether this key, or another key of the same user, signed the job. */
export function isOwn(tables: Tables, job: string, key: string): boolean {
  const owner = get(tables, 'jobNotes', job)?.document.key
  return owner !== undefined && speaksFor(viewOf(tables), key, owner)
}

/** Returns whether the jobs of other users are hidden from this reader. */
export function seesOnlyOwn(reader: Reader): reader is UserReader {
  return reader !== 'unrestricted' && !reader.isAdmin && reader.others === 'none'
}

/** Returns the part of a query that selects the jobs whose summary the reader may see. */
export function visibleTo(reader: Reader): { readonly ownedBy?: string } {
  return seesOnlyOwn(reader) ? { ownedBy: reader.key } : {}
}

/** Returns the reader's name if the site has verified it, otherwise ''. */
export function provenName(tables: Tables, { key }: UserReader): string {
  const known = get(tables, 'keys', key)
  return known?.state === 'good' ? known.user : ''
}

export function maySee(tables: Tables, job: string, reader: Reader, part: JobPart): boolean {
  if (reader === 'unrestricted' || reader.isAdmin || isOwn(tables, job, reader.key)) return true
  return part === 'summary'
    ? reader.others !== 'none' || assignedTo(tables, job, reader.key).length > 0
    : part === 'contents' && reader.others === 'all'
}

/** Marks a job that the reader does not control, and removes what is private. */
export function asSeen<Job extends JobSummary>(tables: Tables, reader: Reader, job: Job): Job {
  if (maySee(tables, job.job, reader, 'control')) return job
  const { allowance: _, copyBack: _copyBack, ...rest } = job
  const rental =
    job.rental && reader !== 'unrestricted' && rentalFor(provenName(tables, reader), job.rental)
  const texts = maySee(tables, job.job, reader, 'contents') ? {} : publicTexts(job)
  return { ...rest, ...texts, ...(rental && { rental }), isOthers: true } as Job
}

/** A reason can name the owner's files and variables. Programs rely on its presence. */
function publicTexts(job: JobSummary): Pick<JobSummary, 'note' | 'native' | 'proxy'> {
  const { native, proxy } = job
  const hidden = 'only its owner and operators see the reason'
  return {
    note: publicNote(job),
    ...(native?.staysBecause && { native: { ...native, staysBecause: hidden } }),
    ...(proxy && {
      proxy: {
        ...proxy,
        ...(proxy.waitsBecause && { waitsBecause: hidden }),
        ...(proxy.returnedBecause && { returnedBecause: hidden }),
      },
    }),
  }
}

function rentalFor(
  user: string,
  { assignments: all = [], ...rental }: NonNullable<JobSummary['rental']>,
): JobSummary['rental'] {
  const assignments = all.filter((one) => one.user === user)
  return { ...rental, ...(assignments.length > 0 && { assignments }) }
}

function publicNote({ wait }: Pick<JobSummary, 'wait'>): string {
  return wait ? `pending: ${reasonPhrase(wait.reason)}` : ''
}

/** Removes the free text. The reason code and the exit code remain. */
export function publicTask({ detail: _, ...row }: TaskRow): TaskRow {
  return row
}

/** Removes the private fields from a result of `asSeen`. */
export function publicDetail({ uploads: _uploads, data: _data, ...detail }: JobDetail): JobDetail {
  const { streams: _, unreturned: _files, asked: _asked, givenBack: _back, ...shown } = detail
  const {
    checkpoint: _patterns,
    lostCheckpoint: _lost,
    argsText: _args,
    token: _token,
    failsAt: _places,
    keptRuns: _runs,
    usage,
    ...rest
  } = shown
  return {
    ...rest,
    script: '',
    outputs: [],
    requirements: '',
    taskRows: detail.taskRows.map(publicTask),
    // The advice quotes the script's directives.
    ...(usage?.finished && { usage: { finished: usage.finished } }),
    isSummary: true,
  }
}

export function publicWhy({ givenBack: _, ...why }: WhyResponse): WhyResponse {
  const rounds = why.rounds.map((round) => ({
    ...round,
    rows: round.rows.map(({ detail, ...row }) =>
      detail === undefined ? row : { ...row, detail: reasonPhrase(row.reason ?? row.verdict) },
    ),
  }))
  return { ...why, note: publicNote(why), rounds }
}
