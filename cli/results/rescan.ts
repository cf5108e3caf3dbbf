// Includes files that a program writes just after it submits a job. The directory is rescanned
// shortly after submission, and the job starts with the files found then. A program can therefore
// use the job id in the name of an input file, as on a shared file system.
//
// Invariant: if the rescan does not happen, the job still starts, slightly later, with its original
// files. The user is notified of a rescan that fails.

import { inParallel } from '../../node/system/parallel.ts'
import { withheldDigest } from '../../protocol/api/batch.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, hasCode } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { noLine } from '../base/progress.ts'
import { requestValue } from '../jobs/job-home.ts'
import { packSnapshot } from '../submit/inputs.ts'
import { credentialLines } from '../submit/plan/share-text.ts'
import { digestOf } from '../submit/share/file-hashes.ts'
import { listShare, selectAgain, type Listing } from '../submit/share/list-share.ts'
import { uploadSnapshot } from '../submit/upload.ts'
import { isSettled } from './lost-records.ts'
import { rowsOf } from './open-jobs.ts'
import { openRecords, type JobRecord, type PendingRescan, type Records } from './records.ts'

/** Time that a program has after submission to write the job's files. */
export const rescanDelayMs = 1_000
const rescanDelayMsMax = 2_000
/** Delay after which a job starts if its directory is not rescanned. */
export const startDelayMs = 10_000
/** A job with `afterJobs` would lack their files, so it does not start without its rescan. */
export const afterJobsDelayMs = 365 * 86_400_000
export const parentsPollMs = 2_000
const concurrentRequests = 8
const staleText = 'does not see the changes to its directory since it was sent'

/** Converts a listing to its stored form, with the digest, mode and time of each file. */
export function listingOf({ manifest }: Pick<Listing, 'manifest'>) {
  return {
    files: manifest.files.map(
      (file) =>
        [
          file.path,
          file.withheldBytes ? withheldDigest : digestOf(file.chunks),
          file.executable,
          file.modifiedEpochUs ?? 0,
          file.withheldBytes ?? file.sizeBytes,
          file.mode ?? 0,
        ] as const,
    ),
    directories: manifest.directories,
    links: manifest.links ?? [],
    directoryModes: manifest.directoryModes ?? [],
  }
}

/** Rescans the job directories that are due. Returns the number of jobs that are not yet due. */
export async function rescanDue(context: Context, records: Records): Promise<number> {
  const pending = await afterParents(context, records, records.pendingRescans(context.directory))
  // Jobs from the same directory share one scan.
  const groups = Map.groupBy(pending, ({ share, archives }) => JSON.stringify([share, archives]))
  let waiting = 0
  for (const group of groups.values()) {
    const due = dueOf(group, context.terminal.nowEpochMs())
    if (due.length > 0) await rescanDirectory(context, records, due)
    waiting += group.length - due.length
  }
  return waiting
}

const parentsDue = new WeakMap<Records, number>()

/** Omits the rescans whose jobs still wait. The others become ordinary ones, as of now. */
async function afterParents(
  context: Context,
  records: Records,
  rescans: readonly PendingRescan[],
): Promise<readonly PendingRescan[]> {
  const parents = [...new Set(rescans.flatMap(({ afterJobs = [] }) => afterJobs))]
  const epochMs = context.terminal.nowEpochMs()
  if (parents.length > 0 && epochMs >= (parentsDue.get(records) ?? 0)) {
    parentsDue.set(records, epochMs + parentsPollMs)
    const open = new Set(parents.filter((job) => records.isOpen(job)))
    for (const row of await rowsOf(context, parents)) {
      if (!isSettled(row, records.get(row.job))) open.add(row.job)
    }
    for (const { afterJobs, ...rescan } of rescans) {
      if (afterJobs?.every((job) => !open.has(job))) {
        records.scheduleRescan({ ...rescan, epochMs }, true)
      }
    }
  }
  return rescans.filter(({ afterJobs }) => !afterJobs)
}

/** While submissions continue, jobs wait a little for the next ones, so that each needs no scan of its own. */
function dueOf(group: readonly PendingRescan[], nowEpochMs: number): readonly PendingRescan[] {
  const due = group.filter(({ epochMs }) => nowEpochMs >= epochMs + rescanDelayMs)
  const isOverdue = due.some(({ epochMs }) => nowEpochMs >= epochMs + rescanDelayMsMax)
  return isOverdue || due.length === group.length ? due : []
}

/**
 * Gives a held job the files as they are now, before it is released. The results of all tasks are
 * compared with one listing, so this is possible only until the first task is placed.
 */
export async function rescanHeld(context: Context, job: string): Promise<void> {
  const records = openRecords(context.terminal)
  if (records.get(job)?.whole !== false) return
  const query = { jobs: job, state: 'all' } as const
  const [row] = await context.client().call('GET /v1/batch', { query })
  if (!row?.onHold || records.rescanOf(job)?.afterJobs) return
  const rescan = row.taskRows.length === 0 && row.waiting === '' && records.rescanOf(job)
  // An earlier rescan may have replaced the tree, and the owner may have changed the begin time.
  const again = rescan && { ...rescan, tree: '', epochMs: 0 }
  // No task of such a job has run, so its only messages are those of rescans.
  if (again) records.takeNotes([job])
  const isCurrent =
    again && (await rescanDirectory(context, records, [again], !records.awaitsRescan(job)))
  const reported = again ? records.takeNotes([job]) : ''
  if (isCurrent && reported === '') return
  await context.terminal.err.write(reported || `gridnode: job ${shownId(row)} ${staleText}\n`)
}

/** Returns whether all jobs have received the current files. */
async function rescanDirectory(
  context: Context,
  records: Records,
  rescans: readonly PendingRescan[],
  keepsBegin = false,
): Promise<boolean> {
  const { share, archives = [] } = rescans[0]!
  const isRecent = (epochMs: number): boolean =>
    context.terminal.nowEpochMs() < epochMs + startDelayMs / 2
  let now: { readonly tree: string; readonly bytes: number; readonly listing: Listing } | undefined
  let problem: string | undefined
  let withheld: readonly string[] = []
  try {
    const selection = share && selectAgain(share, context.terminal)
    if (share && !selection) problem = 'the directory now exceeds the limits on what is sent'
    if (selection) {
      withheld = credentialLines(selection.omitted.filter(({ path }) => !selection.files.has(path)))
      const listing = await listShare(share, selection, context.terminal)
      const { manifest, chunks } = listing
      const snapshot = packSnapshot(
        { ...manifest, files: [...manifest.files, ...archives] },
        chunks,
      )
      if (rescans.some(({ tree }) => tree !== snapshot.treeHash)) {
        await uploadSnapshot(snapshot, context.client(), noLine)
      }
      now = { tree: snapshot.treeHash, bytes: snapshot.sizeBytes, listing }
    }
  } catch (error) {
    const isChanging = hasCode(error, 'inputs_changed')
    // Files are still being written; retry in the next round.
    if (isChanging && rescans.some(({ epochMs }) => isRecent(epochMs))) return false
    problem = (error as Error).message
  }
  let isCurrent = now !== undefined
  await inParallel(rescans, concurrentRequests, begin)
  return isCurrent

  async function begin({ job, tree, epochMs, beginEpochMs }: PendingRescan): Promise<void> {
    const hasChanged = now !== undefined && now.tree !== '' && now.tree !== tree
    let reason = problem
    reportWithheld(records, job, withheld)
    if (keepsBegin && !hasChanged) return reportStale(context, records, job, reason)
    try {
      const change = {
        ...(!keepsBegin && { begin_ms: beginEpochMs }),
        ...(hasChanged && { inputs: now!.tree, inputs_bytes: now!.bytes }),
      }
      await requestValue(context, { site: '', job, verb: 'alter', params: { change } })
      const record = records.get(job)
      if (hasChanged && record && !record.whole) {
        records.put(withStaleNote(record), listingOf(now!.listing))
      }
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error
      isCurrent = false
      if (error.code === 'unreachable' && isRecent(epochMs)) return
      // The job was cancelled, has already started, or exceeds its owner's share of the spool.
      if (hasChanged) reason = error.message
    }
    await reportStale(context, records, job, reason)
    records.finishRescan(job)
  }
}

/** Reports the files with credentials that have appeared since the submission. */
function reportWithheld(records: Records, job: string, lines: readonly string[]): void {
  const record = lines.length > 0 && records.get(job)
  if (!record || record.whole) return
  const { omissions = [] } = record
  const added = lines.filter((line) => !omissions.includes(line))
  if (added.length === 0) return
  records.addNotes(
    job,
    added.map((line) => `gridnode: job ${shownId(record)}: ${printable(line)}\n`).join(''),
  )
  records.put({ ...record, omissions: [...omissions, ...added] })
}

/** The next command prints the message, and a task that fails has it in its error file. */
async function reportStale(
  context: Context,
  records: Records,
  job: string,
  reason: string | undefined,
): Promise<void> {
  if (reason === undefined) return
  const detail = await context
    .client()
    .call('GET /v1/jobs/:id', { id: job })
    .catch(() => undefined)
  if (detail?.state === 'cancelled') return
  const record = records.get(job)
  const id = shownId(detail ?? record ?? { job })
  records.addNotes(job, `gridnode: job ${id} ${staleText}: ${printable(reason)}\n`)
  if (record && !record.whole) records.put(withStaleNote(record, reason))
}

/** Replaces the outcome of an earlier rescan. */
function withStaleNote(record: JobRecord, reason?: string): JobRecord {
  const prefix = `the job ${staleText}: `
  const others = record.omissions?.filter((line) => !line.startsWith(prefix)) ?? []
  return { ...record, omissions: reason === undefined ? others : [...others, prefix + reason] }
}
