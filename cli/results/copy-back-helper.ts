// Copies results back in a background process that runs as the user. The first submission starts
// it, and it exits after the last job. Every command that queries jobs also copies results back, so
// the helper only reduces the delay. It also writes the output and the early copies of running tasks.
//
// Invariant: there is one helper per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the helper, and the helper checks for records again after
// it releases its lock.

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes } from '../base/failure.ts'
import { hasNativeJobs } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import { openFileFollower } from './early/follow-files.ts'
import { followRoundMs, openFollower, type Follower } from './follow-streams.ts'
import { repeatOnChanges } from './job-changes.ts'
import { copyBackOpen } from './open-jobs.ts'
import { expiredJobs, openRecords, type JobRecord, type Records } from './records.ts'
import { reportToHome } from './report-outcome.ts'
import { rescanDue } from './rescan.ts'

const program = fileURLToPath(new URL('../main.ts', import.meta.url))
/** Interval between checks for job directories that are due for a rescan. */
const rescanPollMs = 200

/** Returns false if $GRIDNODE_BATCH_HELPER=off. In that case only commands copy results back. */
export function helperMayRun({ env }: Pick<Terminal, 'env'>): boolean {
  return env['GRIDNODE_BATCH_HELPER'] !== 'off'
}

/** Begins the copy-back of a job that the daemon has just accepted. */
export async function beginCopyBack(context: Context, record: JobRecord): Promise<void> {
  openRecords(context.terminal).supersedeOverdue(record.root)
  startHelper(context)
  await reportToHome(context, record)
}

/** Starts the helper if jobs need it. */
export async function resumeHelper(
  context: Context,
  { printsExpired }: { readonly printsExpired: boolean },
): Promise<void> {
  const { terminal, directory } = context
  const records = openRecords(terminal)
  if (
    helperMayRun(terminal) &&
    !records.helperRuns(directory) &&
    (hasNativeJobs(terminal) || records.open().some(({ node }) => node === directory))
  ) {
    startHelper(context)
  }
  const notes = printsExpired && !context.json ? records.takeNotes([expiredJobs]) : ''
  if (notes !== '') await terminal.err.write(notes)
}

export function startHelper(context: Context): void {
  const { terminal, directory } = context
  if (!helperMayRun(terminal)) return
  if (openRecords(terminal).helperRuns(directory)) return
  const args = [
    '--disable-warning=ExperimentalWarning',
    program,
    'compat',
    '--dir',
    directory,
    '--as',
    'own/bring',
    '--',
  ]
  // The helper runs in another directory.
  const env = { ...terminal.env }
  for (const name of ['GRIDNODE_USER_KEY', 'GRIDNODE_TOKEN_FILE']) {
    env[name] &&= resolve(terminal.cwd, env[name])
  }
  // Loaded here, because most submissions find the helper running.
  const { spawn } = process.getBuiltinModule('node:child_process')
  const child = spawn(process.execPath, args, {
    detached: true,
    stdio: 'ignore',
    cwd: '/',
    env,
  })
  // If the helper fails to start, the next command copies the results back.
  child.once('error', () => undefined)
  child.unref()
}

/** Further work of the helper. */
export interface Companion {
  isNeeded(): boolean
  /** Receives the jobs whose copy-back is not complete. */
  track?(rows: readonly BatchRow[]): void
  run(signal: AbortSignal): Promise<void>
}

/** Runs the helper until all jobs submitted to this daemon have been copied back. */
export async function runCopyBackHelper(
  context: Context,
  companions: readonly Companion[] = [],
): Promise<number> {
  const { terminal, directory } = context
  const records = openRecords(terminal)
  const jobs = (): string[] =>
    records.open().flatMap(({ job, node }) => (node === directory ? job : []))
  const isNeeded = (): boolean => companions.some((one) => one.isNeeded())
  const isOpen = (): boolean => isNeeded() || jobs().length > 0
  while (isOpen()) {
    const release = await records.helperLock(directory)
    if (!release) return exitCodes.done
    const stop = new AbortController()
    context.client().awaitJob(stop.signal)
    const late = listLateFiles(context, records, stop.signal)
    const followers = [openFollower(context, records), openFileFollower(context, records)]
    const following = followers.map((one) => follow(context, one, stop.signal))
    const track: Follower['track'] = (rows) =>
      [...followers, ...companions].forEach((one) => one.track?.(rows))
    const accompanying = Promise.all(companions.map((one) => one.run(stop.signal)))
    try {
      await repeatOnChanges(context, {
        jobs,
        version: () => `${isNeeded()} ${records.openIds().join()}`,
        round: async () => (isOpen() ? copyBackOpen(context, records, track) : undefined),
      })
    } finally {
      stop.abort()
      await Promise.all([late, ...following, accompanying])
      release()
    }
  }
  return exitCodes.done
}

async function follow(
  { terminal }: Context,
  follower: Follower,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    await follower.poll(signal)
    await terminal.sleep(followRoundMs)
  }
}

/** Rescans job directories concurrently with the copy-back, which may be slow. */
async function listLateFiles(
  context: Context,
  records: Records,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await rescanDue(context, records)
    } catch (error) {
      // If the directory is unreadable now, the job still starts after its delay.
      if (!(error instanceof CommandFailure)) throw error
    }
    await context.terminal.sleep(rescanPollMs)
  }
}
