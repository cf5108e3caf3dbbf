// Queries the outcome of tasks that squeue no longer reports, from slurmdbd accounting if it is
// configured and otherwise from the job completion log.
//
// Invariants: unresponsive accounting causes a SchedulerFailure, never an empty result. A single
// command queries all tasks, regardless of when they ran.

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
  preemptionOf,
  reasonOf,
  startOf,
} from './output.ts'

/** @throws SchedulerFailure if accounting is configured but does not respond */
export async function querySlurmAccounting(
  shell: BatchShell,
  missing: readonly MissingJob[],
  signal: AbortSignal,
): Promise<readonly BatchRow[]> {
  const tags = new Set(missing.map(({ tag }) => tag))
  const settings = await shell.output(['scontrol', 'show', 'config'], signal)
  if (!usesDatabase(settings)) {
    return parseCompletions(await completionLog(settings), tags)
  }
  const text = await shell.output(['sacct', ...accountingArguments(missing)], signal)
  const rows = parseAccounting(text, tags)
  if (rows.length > 0) return rows
  // Every submission leaves a row. sacct prints nothing if slurmdbd cannot query its database.
  throw new SchedulerFailure(
    'malformed',
    `sacct returned none of the ${missing.length} requested jobs`,
  )
}

/** @param settings the output of `scontrol show config` */
export function usesDatabase(settings: string): boolean {
  return /^AccountingStorageType\s*=\s*accounting_storage\/slurmdbd/m.test(settings)
}

const accountingFields = 'JobID,State,ExitCode,Submit,Start,End,TotalCPU,MaxRSS,JobName,NodeList'

/**
 * Queries by job ID, so that sacct searches all dates instead of only today. IDs are reused, and
 * sacct shows the latest job for an ID. Arrays are queried by their array ID, because tasks that
 * were cancelled while pending as a group cannot be found by their own IDs.
 */
function accountingArguments(jobs: readonly Pick<MissingJob, 'jobId'>[]): string[] {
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

interface AccountingEntry {
  readonly id: string
  readonly submittedSeconds: number
  readonly row: BatchRow
}

/** Parses the sacct rows of the tasks of `tags`. For a requeued task, returns its last run. */
export function parseAccounting(text: string, tags: ReadonlySet<string>): BatchRow[] {
  const entries: AccountingEntry[] = []
  // The job that the following steps belong to. Undefined if it is not one of the requested jobs.
  let current: AccountingEntry | undefined
  for (const line of text.split('\n')) {
    const fields = line.split('|')
    const [id = '', state = '', exit = '', submitted, start, end, cpu = '', memory = ''] = fields
    const [name = '', nodes = ''] = fields.slice(8)
    if (id.includes('.')) {
      const memoryBytesPeak = parseBytes(memory)
      if (!current || id !== `${current.id}.batch` || memoryBytesPeak === 0) continue
      entries[entries.length - 1] = {
        ...current,
        row: { ...current.row, memoryBytesPeak, isScriptMemory: true },
      }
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
        // 0 means unknown: usage is not gathered, or a step left no record.
        ...(cpuMs === 0 ? {} : { cpuMs }),
        ...startOf(phase, parseExit(exit), nodes),
        ...killOf(phase, exit),
        ...preemptionOf(state),
      },
    }
    entries.push(current)
  }
  const latest = new Map(
    entries
      .toSorted((a, b) => a.submittedSeconds - b.submittedSeconds)
      .map(({ id, row }) => [`${row.tag} ${id}`, row]),
  )
  // Tasks that were pending as a group may now have individual rows. Sort those last, so that they
  // take precedence.
  return [...latest.values()].toSorted(
    (a, b) => Number(b.positions?.length ?? 1) - Number(a.positions?.length ?? 1),
  )
}

/** Parses `[days-[hours:]]minutes:seconds.milliseconds`. */
export function parseCpuMs(text: string): number {
  const match = /^(?:(?:(\d{1,6})-)?(\d{1,2}):)?(\d{1,2}):(\d{1,2}(?:\.\d{1,6})?)$/.exec(text)
  const parts = match?.slice(1).map((part) => Number(part) || 0)
  const [days = 0, hours = 0, minutes = 0, seconds = 0] = parts ?? []
  return Math.round((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1_000)
}

/** Parses a byte count, to which some versions add a unit. Returns 0 if there is no value. */
export function parseBytes(text: string): number {
  const [, count = '0', unit = ''] = /^(\d{1,15}(?:\.\d{1,6})?)([KMGT]?)$/.exec(text) ?? []
  return Math.round(Number(count) * 1_024 ** ' KMGT'.indexOf(unit || ' '))
}

/** Number of bytes to read from the end of the completion log. */
const completionBytesMax = 16 * 1024 * 1024

/**
 * Returns the tail of the log that `JobCompType=jobcomp/filetxt` writes, or an empty string if it
 * is unreadable.
 */
export async function completionLog(settings: string): Promise<string> {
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
