// Finds out which job of the scheduler runs which task. An array has a job for each task. A job
// that has time left when its task has ended goes on with other tasks (job-script.ts). The jobs of
// those other tasks are then not needed.
//
// Invariants: only the process that makes a task's start record may start the task. So the driver
// makes that record itself where a task must not start. A job is suspended, signalled or ended for
// a task only after it has been told to begin no further one.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { codeOf } from '../../system/failure.ts'
import type { LocalAccount } from '../driver.ts'
import { readEnd, readRecord, readStart } from '../processes/task-records.ts'
import { leaveNote } from './control.ts'
import type { BatchRow, BatchShell } from './dialect.ts'
import { requireSuccess } from './shell.ts'
import { endByRecord, isAlive, type BatchTask } from './task-state.ts'

/** The positions of a tranche, a line each. */
const indexBytesMax = 64 * 1024

/**
 * Reads which tasks the jobs of a tranche have begun since the last call. Ends the tasks that ran
 * in these jobs before.
 */
export function followJobs(
  tasks: readonly BatchTask[],
  places: ReadonlyMap<number, BatchRow>,
): void {
  for (const { position, base, ownJob } of tasks) {
    const phase = places.get(position)?.phase
    const runs = phase === 'running' || phase === 'suspended'
    if (!runs && (ownJob.isOver || (phase !== undefined && isAlive(phase)))) continue
    const lines = readRecord(`${base}.next`, indexBytesMax)?.text.split('\n').slice(0, -1) ?? []
    for (const line of lines.slice(ownJob.read)) {
      const next = /^\d{1,6}$/.test(line) ? tasks[Number(line)] : undefined
      const start = next && readStart(next.base)
      // The job writes the line before it makes the start record.
      if (start?.kind === 'absent' || start?.kind === 'torn') break
      if (
        next &&
        next.position !== ownJob.latest &&
        start?.kind === 'claimed' &&
        start.jobPosition === position
      ) {
        const before = tasks[ownJob.latest]!
        const record = readEnd(before.base)
        if (!record && runs) break
        if (record) endByRecord(before, record)
        next.jobPosition = position
        next.cpuMsBefore = record?.cpuMs ?? 0
        ownJob.latest = next.position
      }
      ownJob.read++
    }
    // Lines that a shared file system shows later are not needed: the tasks' own records say the
    // same.
    ownJob.isOver = !runs
  }
}

/** The rows by task instead of by job. */
export function rowsOfTasks(
  tasks: readonly BatchTask[],
  places: ReadonlyMap<number, BatchRow>,
): Map<number, BatchRow> {
  const rows = new Map<number, BatchRow>()
  for (const { position, jobPosition } of tasks) {
    const row = places.get(jobPosition)
    if (row) rows.set(position, row)
  }
  return rows
}

/** Jobs that still wait although their tasks have run elsewhere or ended. */
export function idleJobs(
  tasks: readonly BatchTask[],
  places: ReadonlyMap<number, BatchRow>,
): number[] {
  return tasks
    .filter(({ position, jobPosition, status }) => {
      const phase = places.get(position)?.phase
      return (
        (phase === 'queued' || phase === 'held') &&
        (jobPosition !== position || status.kind === 'ended')
      )
    })
    .map(({ position }) => position)
}

/**
 * Tells the jobs of these tasks to begin no further ones, so that a command for the job concerns
 * the task alone. Returns the tasks that still run.
 */
export async function beginNoFurther(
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
  await leaveNote(shell, bases, { ending: 'last', text: '' }, account, signal)
  // A job records the end of its task before it looks for the note.
  return tasks.filter(({ base }) => !readEnd(base))
}

/**
 * Makes the start records of tasks in the node's name, so that no job starts them. A held task can
 * still be started by its own job, after the scheduler has released it. Returns the tasks that
 * nobody had started.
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
  if (tasks.length === 0) return []
  if (account) {
    // Run as the account: a link in its directories may lead anywhere.
    const lines = `set -C; state=$1; shift
for base; do mkdir -p "\${base%/*}"; { echo "$state" >"$base.start"; } 2>/dev/null; done; :`
    const argv = ['/bin/sh', '-c', lines, 'sh', state, ...tasks.map(({ base }) => base)]
    requireSuccess('sh', await shell.run({ argv, account }, signal))
  } else {
    for (const { base } of tasks) writeOnce(`${base}.start`, `${state}\n`)
  }
  return tasks.filter(({ base }) => {
    const { kind } = readStart(base)
    return kind === state || kind === 'held'
  })
}

/** A task that has closed its directory to us has started. */
function writeOnce(path: string, text: string): void {
  try {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text, { flag: 'wx' })
  } catch (cause) {
    const code = codeOf(cause)
    if (!['EEXIST', 'EACCES', 'EPERM'].includes(code)) throw cause
  }
}
