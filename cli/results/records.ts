// Stores a record for each of the user's batch jobs: the directory listing that was sent, the
// output paths, and the tasks that have been copied back. Records are in the user's state
// directory, so files are copied back with the user's permissions, regardless of which account runs
// the daemon.
//
// Invariants: a record is synced before its job is submitted, and before each report. The listing is removed once all files
// are copied back. The oldest records are pruned at the limit. Only one process of the user, on
// any login node, merges results at a time.

import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { checkedJson, parseChecked } from '../../node/system/checked-json.ts'
import { codeOf } from '../../node/system/failure.ts'
import type { TreeListing } from '../../protocol/api/batch.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { NumberedJob } from '../../protocol/base/decimal-id.ts'
import type { CopyBackReport } from '../../protocol/rules/jobs/data/copy-back-report.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { failure } from '../base/failure.ts'
import { confirmLocks, lock, type Release } from '../base/lock-file.ts'
import { loginNodeId } from '../base/lock-holder.ts'
import {
  replaceThrough,
  revalidate,
  revalidateAbsence,
  uniqueSuffix,
} from '../base/shared-files.ts'
import { makeRoom, removeOld, stateDirectory } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import { attempt } from '../submit/local-paths.ts'
import type { Destination, Share } from '../submit/share/share.ts'
import type { SoftwareSnapshot } from '../submit/software/site-layers/sent-software.ts'
import type { Withheld } from './check/variables/withheld.ts'

/** The numbers are absent until the daemon has responded to the submission. */
export interface JobRecord extends Destination, Numbers {
  /** The data directory of the daemon to which the job was submitted. */
  readonly node: string
  readonly dialect: Dialect
  readonly name: string
  /** The absolute path at which the script starts. It is inside `root`. */
  readonly directory: string
  readonly submittedEpochMs: number
  readonly command: string
  /** For Slurm's fields of these names. */
  readonly comment?: string
  readonly submitLine?: string
  /** File name patterns in the scheduler's syntax; '' for none. */
  readonly streams: {
    readonly out: string
    readonly error: string
    readonly join: boolean
    /** The files that are appended to instead of replaced. */
    readonly append?: { readonly out: boolean; readonly error: boolean }
  }
  /** The submitter's umask, for the output files. Default: that of the process that writes them. */
  readonly umask?: number
  /** The job's dependencies. Their files are copied back first. */
  readonly after?: readonly string[]
  /**
   * A task may not get or return all files of the directory, so a file that is missing from its
   * results is not deleted.
   */
  readonly hasPartialResults?: true
  /** The job is from `gridnode submit`, so the results in its own directory wait for `fetch`. */
  readonly returnsOnlyRoots?: true
  /** [MISS-8] The inputs that `--out` would return as results unless the task writes them. */
  readonly earlierOutputs?: readonly string[]
  /** [OWNER-2] Whether all tasks run in place, or those that the home gets. */
  readonly inPlace?: 'always' | 'at_home'
  /** What was not sent. A workflow manager hides these lines, so they go to a failed task's error file. */
  readonly omissions?: readonly string[]
  /** Names the output files after the daemon has purged the job. `tasks` are ranges. */
  readonly naming?: { readonly user: string; readonly array: boolean; readonly tasks: string }
  /** The outcome of the tasks in `brought`. */
  readonly totals?: Totals
  /** Differences that were known at submission. They are reported with each task's results. */
  readonly notes?: readonly string[]
  /** Names such as `run1` that the script states, so that its tasks share those directories. */
  readonly seriesNames?: readonly string[]
  /** [MISS-3] Set if the job asks for its lookups. All paths are absolute. */
  readonly snapshot?: {
    /** The time before the files were listed. */
    readonly epochMs: number
    /** The links outside the roots. */
    readonly links: readonly string[]
    /** The entries of PATH and similar variables. */
    readonly searched: readonly string[]
    /** Those of PYTHONPATH. */
    readonly modulePath?: readonly string[]
    readonly software?: SoftwareSnapshot
    /** The layers that are not software. */
    readonly dataLayers?: readonly string[]
    /** [VAR-14] The submitter's variables that were withheld. */
    readonly withheld?: Withheld
    /** The output files of a forwarded job. */
    readonly outputs?: readonly string[]
    /** [MISS-5] The directories whose other files are sent if a task misses them. */
    readonly extensible?: readonly string[]
    /** [MISS-4] Identifies the script and its directory. */
    readonly key?: string
    /** The job can run in the real directories at its home. */
    readonly hasHome?: true
    /** [VALID-3] Set for the tasks of an array. Those of a `throttled` one cannot all start together. */
    readonly array?: 'concurrent' | 'throttled'
    /** [MISS-10] The part of its time limit that was added for the recorder. */
    readonly addedSeconds?: number
  }
  /** [EARLY-1] Set if files return while a task runs. */
  readonly earlyNames?: 'provisional' | 'final'
  /** [COMMIT-6] Names the lost file, without which no further task can be merged. */
  readonly lost?: string
  /** The tasks that have been copied back. */
  readonly brought: readonly number[]
  /** The tasks that failed at copy-back. */
  readonly rejected?: readonly number[]
  /** [COMMIT-4] When a task last failed that its home had already reported as done. */
  readonly rejectedEpochMs?: number
  /** The copy-back is complete: all files have arrived, or no more will. */
  readonly whole: boolean
}

type Numbers = Omit<NumberedJob, 'taskIndices'>

export type Totals = Omit<CopyBackReport, 'tasks' | 'complete' | 'blocked'>

/** Cancelled tasks that were not copied back when the cancelling command returned. */
export interface Overdue {
  readonly tasks: readonly number[]
  /** Those after whose cancellation another job was submitted from the same directory. */
  readonly superseded: readonly number[]
  /** The time of the first cancellation. Absent once all tasks are superseded. */
  readonly epochMs?: number
}

/** A pending rescan of a job's directory before the job starts. */
export interface PendingRescan {
  readonly job: string
  readonly node: string
  /** Without it, the job starts with the files of its submission. */
  readonly share?: Share
  /** The archives of the job's layers. */
  readonly archives?: readonly ManifestFile[]

  /** Hash of the input tree that was sent at submission. */
  readonly tree: string
  /** Submission time. */
  readonly epochMs: number
  /** Earliest start time requested by the owner; 0 for immediately. */
  readonly beginEpochMs: number
  /** Jobs that write to the directory in place. The rescan waits until their results are there. */
  readonly afterJobs?: readonly string[]
  /** Only the submitting login node rescans, because another may see outdated files. */
  readonly loginNode?: string
}

export interface Records {
  /** State of append-output.ts. A job's subdirectory is removed together with its record. */
  readonly appendDirectory: string
  /** Returns undefined if the record is missing or damaged. */
  get(job: string): JobRecord | undefined
  /** Returns whether the job's copy-back has begun here and is not complete, even if its record is lost. */
  isOpen(job: string): boolean
  /** Discards the cached absence of the job's record. The caller has locked the user's files. */
  revalidate(job: string): void
  /** Stores a record. The first call for a job must include its listing. */
  put(record: JobRecord, listing?: TreeListing): void
  /** Adds the numbers of a submitted job to its record. */
  addNumbers(submitted: Numbers): void
  /** Returns the directory listing that was sent with the job. @throws CommandFailure `lost_record` */
  listing(job: string): TreeListing
  remove(job: string): void
  /** Stores how a job's directory is rescanned, and schedules that for now if `isPending`. */
  scheduleRescan(rescan: PendingRescan, isPending: boolean): void
  /** Returns undefined if the job's directory cannot be rescanned. */
  rescanOf(job: string): PendingRescan | undefined
  pendingRescans(node: string): readonly PendingRescan[]
  /** Lists the jobs of `pendingRescans`, for all daemons, without reading their records. */
  rescanIds(): readonly string[]
  awaitsRescan(job: string): boolean
  finishRescan(job: string): void
  /** [MISS-9] Retains the receipts of a task, so that `gridnode job apply` repeats no append. */
  keepReceipts(job: string, task: number): void
  /** See cancelled-jobs.ts. */
  markOverdue(job: string, tasks: readonly number[], epochMs: number): void
  supersedeOverdue(root: string): void
  overdue(job: string): Overdue | undefined
  /** Stores messages about a job's results until a command prints them. */
  addNotes(job: string, text: string): void
  /** Returns and removes the messages for the given jobs, or for all jobs. */
  takeNotes(jobs?: readonly string[]): string
  /** Returns the jobs whose copy-back is not complete. */
  open(): JobRecord[]
  /** Lists the jobs of `open` without reading their records. */
  openIds(): readonly string[]
  /** Adds the jobs that have only their listing. */
  begunIds(): readonly string[]
  /** Locks the resource with this name. Returns undefined after a timeout. */
  lock(name: string): Promise<Release | undefined>
  /**
   * Locks the user's files. Jobs with different roots exclude each other too, because they can
   * write to the same paths. Returns undefined after a timeout.
   */
  lockFiles(): Promise<Release | undefined>
}

/** The result file in which a DRMAA job records how its command ended. It is not copied back. */
export const endRecordName = '.gridnode-drmaa-end'

/** Replaces the job id for the notes about jobs that the daemon no longer has. */
export const expiredJobs = 'expired'

const recordsMax = 20_000
const keptSuffix = '-kept'
const lockWaitMs = 20_000
/** Limit per job. Further notes appear only in the error files of its tasks. */
const notesBytesMax = 16 * 1024

export function openRecords(terminal: Terminal): Records {
  const directory = stateDirectory(terminal)
  const [openDirectory, completeDirectory, sentDirectory, rescanDirectory] = [
    'open',
    'whole',
    'sent',
    'late',
  ].map((name) => join(directory, name)) as [string, string, string, string]
  const notesDirectory = join(directory, 'notes')
  const scanDirectory = join(directory, 'scans')
  const appendDirectory = join(directory, 'append')
  const partDirectory = join(directory, 'parts')
  const overdueDirectory = join(directory, 'overdue')
  const numberDirectory = join(directory, 'numbers')
  const present = attempt(() => readdirSync(directory)) ?? []
  for (const one of [
    numberDirectory,
    overdueDirectory,
    partDirectory,
    openDirectory,
    completeDirectory,
    sentDirectory,
    rescanDirectory,
    notesDirectory,
    scanDirectory,
    appendDirectory,
  ]) {
    if (present.includes(basename(one))) continue
    try {
      mkdirSync(one, { recursive: true, mode: 0o700 })
    } catch (error) {
      throw failure(
        'unwritable',
        `cannot create ${one}, where the batch commands record your jobs (${(error as NodeJS.ErrnoException).code}). ` +
          'Set XDG_STATE_HOME to a directory that you can write to.',
      )
    }
  }
  const read = <Kind = JobRecord>(path: string, retries = 3): Kind | undefined => {
    try {
      // A corrupt record must not prevent reading the others.
      return parseChecked<Kind>(readFileSync(path, 'utf8'))
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      // Another login node has replaced the file since it was opened.
      if (code === 'ESTALE' && retries > 0) return read<Kind>(path, retries - 1)
      if (code === 'ENOENT') return undefined
      throw error
    }
  }
  const write = (path: string, content: string | Buffer, isSynced = false): void => {
    confirmLocks()
    replaceThrough({ path, part: join(partDirectory, uniqueSuffix()), isSynced }, content)
  }
  const lockNamed = (name: string): Promise<Release | undefined> =>
    lock(join(directory, `lock-${sha256Hex(name).slice(0, 16)}`), terminal, lockWaitMs)
  const remove = (job: string): void => {
    rmSync(join(openDirectory, job), { force: true })
    rmSync(join(sentDirectory, job), { force: true })
    rmSync(join(rescanDirectory, job), { force: true })
    rmSync(join(scanDirectory, job), { force: true })
    rmSync(join(overdueDirectory, job), { force: true })
    rmSync(join(numberDirectory, job), { force: true })
    removeUnlessKept(join(appendDirectory, job))
  }
  const overdueOf = (job: string): Overdue =>
    read<Overdue>(join(overdueDirectory, job)) ?? { tasks: [], superseded: [] }
  let isRevalidated = false
  const readOpen = (job: string): JobRecord | undefined => {
    if (!isRevalidated) revalidate([openDirectory, completeDirectory])
    isRevalidated = true
    const record = read(join(openDirectory, job))
    if (!record || record.number !== undefined) return record
    return { ...record, ...read<Numbers>(join(numberDirectory, job)) }
  }
  const get = (job: string): JobRecord | undefined =>
    readOpen(job) ?? read(join(completeDirectory, job))
  return {
    appendDirectory,
    get,
    isOpen(job) {
      const record = get(job)
      if (record) return !record.whole
      return [openDirectory, sentDirectory].some((one) => existsSync(join(one, job)))
    },
    revalidate(job) {
      for (const one of [openDirectory, completeDirectory]) revalidateAbsence(join(one, job))
    },
    put(record, listing) {
      const { job, whole } = record
      // [COMMIT-6] A job that runs in place needs no record for its results.
      const isSynced = record.inPlace !== 'always'
      if (listing) write(join(sentDirectory, job), gzipSync(JSON.stringify(listing)), isSynced)
      for (const old of whole ? makeRoom(completeDirectory, recordsMax) : [])
        removeOld(join(appendDirectory, old))
      write(join(whole ? completeDirectory : openDirectory, job), checkedJson(record), isSynced)
      if (whole) remove(job)
    },
    // A file of their own, because another process may already be updating the record.
    addNumbers({ job, number, firstTaskNumber }) {
      if (number === undefined || !existsSync(join(openDirectory, job))) return
      write(join(numberDirectory, job), checkedJson({ number, firstTaskNumber }))
    },
    listing: (job) => readListing(join(sentDirectory, job)),
    remove,
    scheduleRescan(rescan, isPending) {
      write(join(scanDirectory, rescan.job), checkedJson(rescan))
      // The login node may be gone by the time that other jobs have ended.
      const pending = rescan.afterJobs ? rescan : { ...rescan, loginNode: loginNodeId() }
      if (isPending) write(join(rescanDirectory, rescan.job), checkedJson(pending))
    },
    rescanOf: (job) => read<PendingRescan>(join(scanDirectory, job)),
    pendingRescans: (node) =>
      readdirSync(rescanDirectory)
        .flatMap((job) => read<PendingRescan>(join(rescanDirectory, job)) ?? [])
        .filter((rescan) => rescan.node === node)
        .filter(({ loginNode = loginNodeId() }) => loginNode === loginNodeId()),
    rescanIds: () => readdirSync(rescanDirectory),
    awaitsRescan: (job) => existsSync(join(rescanDirectory, job)),
    finishRescan: (job) => rmSync(join(rescanDirectory, job), { force: true }),
    keepReceipts(job, task) {
      mkdirSync(join(appendDirectory, job), { recursive: true })
      write(join(appendDirectory, job, task + keptSuffix), '')
    },
    markOverdue(job, added, epochMs) {
      const known = overdueOf(job)
      const tasks = [...new Set([...known.tasks, ...added])]
      write(join(overdueDirectory, job), checkedJson({ epochMs, ...known, tasks }))
    },
    supersedeOverdue(root) {
      for (const job of readdirSync(overdueDirectory)) {
        const { tasks, superseded } = overdueOf(job)
        if (tasks.length === superseded.length || read(join(openDirectory, job))?.root !== root)
          continue
        write(join(overdueDirectory, job), checkedJson({ tasks, superseded: tasks }))
      }
    },
    overdue: (job) => (readdirSync(overdueDirectory).includes(job) ? overdueOf(job) : undefined),
    addNotes(job, text) {
      const file = join(notesDirectory, job)
      const size = statSync(file, { throwIfNoEntry: false })?.size
      if (size === undefined) makeRoom(notesDirectory, recordsMax)
      if ((size ?? 0) < notesBytesMax) appendFileSync(file, text, { mode: 0o600 })
    },
    takeNotes(jobs) {
      const selected = jobs && new Set(jobs)
      const taken = join(partDirectory, uniqueSuffix())
      return readdirSync(notesDirectory)
        .filter((job) => selected?.has(job) ?? true)
        .map((job) => {
          try {
            renameSync(join(notesDirectory, job), taken)
            // A killed process may have left half a line.
            return readFileSync(taken, 'utf8').replace(/[^\n]$/, '$&\n')
          } catch {
            // Another command has already printed them.
            return ''
          } finally {
            rmSync(taken, { force: true })
          }
        })
        .join('')
    },
    open: () => readdirSync(openDirectory).flatMap((job) => readOpen(job) ?? []),
    openIds: () => readdirSync(openDirectory),
    begunIds: () => [...new Set([openDirectory, sentDirectory].flatMap((one) => readdirSync(one)))],
    lock: lockNamed,
    lockFiles: () => lockNamed('files'),
  }
}

export function recordPath(terminal: Terminal, job: string): string {
  return join(stateDirectory(terminal), 'open', job)
}

export function lossText(path: string): string {
  return `its record ${path} is missing or damaged`
}

function readListing(path: string): TreeListing {
  revalidateAbsence(path)
  try {
    return JSON.parse(gunzipSync(readFileSync(path)).toString()) as TreeListing
  } catch (error) {
    // Other errors, such as those of a file server, may pass.
    if (!['ENOENT', 'Z_BUF_ERROR', 'Z_DATA_ERROR'].includes(codeOf(error))) throw error
    throw failure('lost_record', lossText(path))
  }
}

/** Returns the tasks of `keepReceipts`, given the names of a job's receipts. */
export function keptTasks(names: readonly string[]): ReadonlySet<number> {
  return new Set(
    names.flatMap((name) => (name.endsWith(keptSuffix) ? Number.parseInt(name, 10) : [])),
  )
}

function removeUnlessKept(receipts: string): void {
  revalidate([receipts])
  if (existsSync(receipts) && keptTasks(readdirSync(receipts)).size === 0)
    rmSync(receipts, { force: true, recursive: true })
}

/** [EARLY-5] Returns whether the job's files appear under their final names while it runs. */
export function hasFinalNames(record: JobRecord | undefined): boolean {
  return record?.earlyNames === 'final'
}

/** Returns the working directory for jobs that request `/`, as programs that need none do. */
export function emptyDirectory(terminal: Terminal): string {
  const directory = join(stateDirectory(terminal), 'empty')
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  return directory
}
