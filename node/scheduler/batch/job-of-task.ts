// Tracks which scheduler job runs which task. An array has one job per task. A job that has time
// left after its task finishes runs other tasks (job-script.ts), whose own jobs are then no longer
// needed.
//
// Invariants: only the process that creates a task's start record may start the task, so the driver
// creates the record itself to prevent a start. A job is suspended, signaled or cancelled on behalf
// of a task only after it has been instructed not to start further tasks.

import { writeFileSync } from 'node:fs'
import { codeOf } from '../../system/failure.ts'
import type { ControlAction, LocalAccount, Submission } from '../driver.ts'
import { readEnd, readRecord, readStart } from '../processes/task-records.ts'
import { writeRecord } from './control.ts'
import type { BatchRow, BatchShell } from './dialect.ts'
import { requireSuccess } from './shell.ts'
import { endByRecord, isAlive, rowOfTask, type BatchTask } from './task-state.ts'

/** Size limit of a `.next` file, which lists positions of a tranche, one per line. */
const indexBytesMax = 64 * 1024

/**
 * Reads which tasks the jobs of a tranche have started since the last call, and marks the preceding
 * tasks of those jobs as finished.
 */
export function followJobs(
  tasks: readonly BatchTask[],
  rowsByPosition: ReadonlyMap<number, BatchRow>,
): void {
  for (const { position, base, ownJob } of tasks) {
    const phase = rowsByPosition.get(position)?.phase
    const isRunning = phase === 'running' || phase === 'suspended'
    if (!isRunning && (ownJob.isOver || (phase !== undefined && isAlive(phase)))) continue
    const lines = readRecord(`${base}.next`, indexBytesMax)?.text.split('\n').slice(0, -1) ?? []
    for (const line of lines.slice(ownJob.read)) {
      const next = /^\d{1,6}$/.test(line) ? tasks[Number(line)] : undefined
      const start = next && readStart(next.base)
      // The job writes the line before it creates the start record.
      if (start?.kind === 'absent' || start?.kind === 'torn') break
      if (
        next &&
        next.position !== ownJob.latest &&
        start?.kind === 'claimed' &&
        start.jobPosition === position
      ) {
        const before = tasks[ownJob.latest]!
        const record = readEnd(before.base)
        if (!record && isRunning) break
        if (record) endByRecord(before, record)
        next.jobPosition = position
        next.cpuMsBefore = record?.cpuMs ?? 0
        ownJob.latest = next.position
      }
      ownJob.read++
    }
    // Lines that appear late on a shared file system are not needed, because the task records
    // contain the same information.
    ownJob.isOver = !isRunning
  }
}

/** Returns the rows keyed by task position instead of job position. */
export function rowsOfTasks(
  tasks: readonly BatchTask[],
  rowsByPosition: ReadonlyMap<number, BatchRow>,
): Map<number, BatchRow> {
  const rows = new Map<number, BatchRow>()
  for (const task of tasks) {
    const row = rowsByPosition.get(task.jobPosition)
    if (row) rows.set(task.position, rowOfTask(task, row))
  }
  return rows
}

/**
 * Returns the jobs that are still pending although their tasks have run elsewhere or finished. Once
 * all tasks have finished, it also returns those that run: a task can forge the records that say so.
 */
export function idleJobs(
  tasks: readonly BatchTask[],
  rowsByPosition: ReadonlyMap<number, BatchRow>,
): number[] {
  const isFinished = tasks.every(({ status }) => status.kind === 'ended')
  return tasks
    .filter(({ position, jobPosition, status }) => {
      const phase = rowsByPosition.get(position)?.phase
      if (phase === 'running' || phase === 'suspended') return isFinished
      return (
        (phase === 'queued' || phase === 'held') &&
        (jobPosition !== position || status.kind === 'ended')
      )
    })
    .map(({ position }) => position)
}

/**
 * Ensures that no other job of the tranche undoes the action. Returns the tasks that the action
 * still applies to.
 */
export async function prepareControl(
  shell: BatchShell,
  tranche: {
    readonly submission: Submission
    readonly tasks: readonly BatchTask[]
    readonly jobId: string
    readonly worklifeSeconds: number
    readonly isRepeated?: true
  },
  { tasks, action }: { readonly tasks: readonly BatchTask[]; readonly action: ControlAction },
  signal: AbortSignal,
): Promise<readonly BatchTask[]> {
  const { account } = tranche.submission
  if (action.kind === 'hold' && tranche.isRepeated) {
    // The scheduler may have a second job for each task, which is not held.
    const paths = tasks.map(({ base }) => `${base}.main`)
    await createRecords(shell, { paths, text: `${tranche.jobId}\n`, account }, signal)
  } else if (action.kind === 'release' || tranche.worklifeSeconds === 0) return tasks
  return action.kind === 'hold'
    ? await lockTasks(shell, { tasks, state: 'held', account }, signal)
    : await preventFurtherTasks(shell, { all: tranche.tasks, tasks, account }, signal)
}

/**
 * Instructs the jobs of these tasks not to start further tasks, so that a command on the job
 * affects only the current task. Returns the tasks that are still running.
 */
export async function preventFurtherTasks(
  shell: BatchShell,
  {
    all,
    tasks,
    account,
  }: {
    /** All tasks of the tranche. */
    readonly all: readonly BatchTask[]
    readonly tasks: readonly BatchTask[]
    readonly account: LocalAccount | undefined
  },
  signal: AbortSignal,
): Promise<BatchTask[]> {
  for (const task of tasks) {
    const start = readStart(task.base)
    if (start.kind === 'claimed' && all[start.jobPosition]) task.jobPosition = start.jobPosition
  }
  const bases = [...new Set(tasks.map(({ jobPosition }) => all[jobPosition]!.base))]
  const paths = bases.map((base) => `${base}.last`)
  await createRecords(shell, { paths, text: '', account }, signal)
  // A job writes its task's end record before it checks for the control file.
  return tasks.filter(({ base }) => !readEnd(base))
}

/**
 * Creates the start records of tasks on behalf of the daemon, so that no job starts them. A held
 * task can still be started by its own job after the scheduler releases it. Returns the tasks that
 * no job had started.
 */
export async function lockTasks(
  shell: BatchShell,
  {
    tasks,
    state,
    account,
  }: {
    readonly tasks: readonly BatchTask[]
    readonly state: 'cancelled' | 'held'
    readonly account: LocalAccount | undefined
  },
  signal: AbortSignal,
): Promise<BatchTask[]> {
  const paths = tasks.map(({ base }) => `${base}.start`)
  await createRecords(shell, { paths, text: `${state}\n`, account }, signal)
  return tasks.filter(({ base }) => {
    const { kind } = readStart(base)
    return kind === state || kind === 'held'
  })
}

/** Leaves existing entries alone, so that a task cannot delay or prevent its cancellation. */
export async function createRecords(
  shell: BatchShell,
  {
    paths,
    text,
    account,
  }: {
    readonly paths: readonly string[]
    readonly text: string
    readonly account: LocalAccount | undefined
  },
  signal: AbortSignal,
): Promise<void> {
  if (!account) return paths.forEach((path) => writeOnce(path, text))
  if (paths.length === 0) return
  // Run as the account, because a symbolic link in its directories could point anywhere. With
  // `set -C` alone, the shell would still open a FIFO and wait for a reader.
  const lines = `set -C; text=$1; shift
for path; do
  [ -d "\${path%/*}" ] || mkdir -p "\${path%/*}"
  [ -e "$path" ] || printf %s "$text" >"$path"
done 2>/dev/null; :`
  const argv = ['/bin/sh', '-c', lines, 'sh', text, ...paths]
  requireSuccess('sh', await shell.run({ argv, account }, signal))
}

/**
 * Creates a file unless it exists. Access errors are ignored: a task that has revoked access to its
 * directory has already started.
 */
function writeOnce(path: string, text: string): void {
  try {
    writeRecord(path, (at) => writeFileSync(at, text, { flag: 'wx' }))
  } catch (cause) {
    if (codeOf(cause) !== 'EEXIST') throw cause
  }
}
