// Asks Slurm how tasks ended that squeue no longer shows: its accounting if slurmdbd keeps one,
// else the log of completed jobs.
//
// Invariants: an accounting that does not answer is a SchedulerFailure, never an empty answer. One
// command asks for all tasks, whenever they ran.

import { open } from 'node:fs/promises'
import type { BatchRow, BatchShell, MissingJob } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { tagOfName } from '../batch/job-script.ts'
import { SchedulerFailure } from '../driver.ts'
import {
  killOf,
  parseCompletions,
  parseExit,
  parseSeconds,
  phaseOf,
  reasonOf,
  startOf,
} from './output.ts'

/** @throws SchedulerFailure when there is an accounting and it does not answer */
export async function askAccounting(
  shell: BatchShell,
  missing: readonly MissingJob[],
  signal: AbortSignal,
): Promise<readonly BatchRow[]> {
  const tags = new Set(missing.map(({ tag }) => tag))
  const settings = await shell.ask(['scontrol', 'show', 'config'], signal)
  if (!/^AccountingStorageType\s*=\s*accounting_storage\/slurmdbd/m.test(settings)) {
    return parseCompletions(await completionLog(settings), tags)
  }
  const text = await shell.ask(['sacct', ...accountingArguments(missing)], signal)
  const rows = parseAccounting(text, tags)
  if (rows.length > 0) return rows
  // Every submission leaves a row. When the database fails slurmdbd, it prints nothing at all.
  throw new SchedulerFailure('malformed', `sacct knows none of ${missing.length} jobs`)
}

const accountingFields = 'JobID,State,ExitCode,Submit,Start,End,TotalCPU,MaxRSS,JobName,NodeList'

/**
 * Asks by ids, because then sacct searches all times and not only today. Ids are used again, and
 * sacct shows the latest job of an id. An array is asked for as a whole: tasks that were cancelled
 * while they waited together are not found by their own ids.
 */
export function accountingArguments(jobs: readonly Pick<MissingJob, 'jobId'>[]): string[] {
  return [
    '--allusers',
    '--duplicates',
    '--noheader',
    '--parsable',
    '--noconvert',
    `--format=${accountingFields}`,
    ...jobs.map(({ jobId }) => `--jobs=${jobId}`),
  ]
}

interface Told {
  readonly id: string
  readonly submittedSeconds: number
  readonly row: BatchRow
}

/** Reads sacct's rows of the tasks of `tags`. For a requeued task, its last run. */
export function parseAccounting(text: string, tags: ReadonlySet<string>): BatchRow[] {
  const told: Told[] = []
  // The job whose steps follow; undefined when that job is not ours.
  let current: Told | undefined
  for (const line of text.split('\n')) {
    const fields = line.split('|')
    const [id = '', state = '', exit = '', submitted, start, end, cpu = '', memory = ''] = fields
    const [name = '', nodes = ''] = fields.slice(8)
    if (id.includes('.')) {
      const memoryBytesPeak = parseBytes(memory)
      if (!current || id !== `${current.id}.batch` || memoryBytesPeak === 0) continue
      told[told.length - 1] = { ...current, row: { ...current.row, memoryBytesPeak } }
      continue
    }
    current = undefined
    const [, jobId = '', index, component = '0'] = /^(\d+)(?:_(.+)|\+(\d+))?$/.exec(id) ?? []
    const tag = tagOfName(name)
    const phase = phaseOf(state)
    const positions = index === undefined ? undefined : parseIndexes(index.replace(/^\[|\]$/g, ''))
    if (tag === undefined || !tags.has(tag) || phase === undefined || positions === null) continue
    // The script runs in the first component of a heterogeneous job.
    if (Number(component) > 0) continue
    const cpuMs = parseCpuMs(cpu)
    current = {
      id,
      submittedSeconds: parseSeconds(submitted),
      row: {
        tag,
        jobId,
        positions,
        phase,
        reason: reasonOf(state),
        exitCode: parseExit(exit),
        startEpochMs: parseSeconds(start) * 1_000,
        endEpochMs: parseSeconds(end) * 1_000,
        // 0 means unknown: nothing gathers it, or a step has left no record.
        ...(cpuMs === 0 ? {} : { cpuMs }),
        ...startOf(phase, parseExit(exit), nodes),
        ...killOf(phase, exit),
      },
    }
    told.push(current)
  }
  const latest = new Map(
    told
      .toSorted((a, b) => a.submittedSeconds - b.submittedSeconds)
      .map(({ id, row }) => [`${row.tag} ${id}`, row]),
  )
  // Tasks that waited together may have rows of their own by now. The last row counts.
  return [...latest.values()].toSorted(
    (a, b) => Number(b.positions?.length ?? 1) - Number(a.positions?.length ?? 1),
  )
}

/** `[days-[hours:]]minutes:seconds.milliseconds` */
function parseCpuMs(text: string): number {
  const match = /^(?:(?:(\d{1,6})-)?(\d{1,2}):)?(\d{1,2}):(\d{1,2}(?:\.\d{1,6})?)$/.exec(text)
  const parts = match?.slice(1).map((part) => Number(part) || 0)
  const [days = 0, hours = 0, minutes = 0, seconds = 0] = parts ?? []
  return Math.round((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1_000)
}

/** Bytes. Some versions convert them and add a unit; 0 when there is no value. */
function parseBytes(text: string): number {
  const [, count = '0', unit = ''] = /^(\d{1,15}(?:\.\d{1,6})?)([KMGT]?)$/.exec(text) ?? []
  return Math.round(Number(count) * 1_024 ** ' KMGT'.indexOf(unit || ' '))
}

/** How much is read, from its end. */
const completionBytesMax = 16 * 1024 * 1024

/** The end of the log that `JobCompType=jobcomp/filetxt` writes; empty when it cannot be read. */
async function completionLog(settings: string): Promise<string> {
  const path = /^JobCompLoc\s*=\s*(\/.*)$/m.exec(settings)?.[1]
  if (!/^JobCompType\s*=\s*jobcomp\/filetxt/m.test(settings) || path === undefined) return ''
  try {
    await using file = await open(path.trim(), 'r')
    const { size } = await file.stat()
    const start = Math.max(0, size - completionBytesMax)
    const buffer = Buffer.alloc(size - start)
    const { bytesRead } = await file.read(buffer, 0, buffer.length, start)
    return buffer.toString('utf8', 0, bytesRead)
  } catch {
    return ''
  }
}
