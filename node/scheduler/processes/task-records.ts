// Reads and writes the task records `<base>.start` and `<base>.end`. They are written by the
// supervisor (supervisor.ts) or by a batch job script. The daemon writes them for a supervisor that
// has died.

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { codeOf } from '../../system/failure.ts'
import type { EndedHow } from '../driver.ts'
import { peakOfTask } from './memory-groups.ts'
import { readSessions } from './process-table.ts'

export type StartRecord =
  | { readonly kind: 'absent' }
  /** Created but not yet written. The creator is between two system calls, or died there. */
  | { readonly kind: 'torn'; readonly epochMs: number }
  /**
   * Created by the daemon to prevent the task from starting, permanently or until it is released.
   */
  | { readonly kind: 'cancelled' | 'held'; readonly epochMs: number }
  /** Created by a batch job as `start JOB POSITION`; see batch/job-script.ts. */
  | {
      readonly kind: 'claimed'
      readonly job: string
      readonly jobPosition: number
      readonly epochMs: number
    }
  | {
      readonly kind: 'started'
      readonly pid: number
      readonly born: number
      readonly boot: string
      readonly epochMs: number
      /** CPU time of the supervisor's previous tasks. */
      readonly cpuMsBefore: number
    }

export function readStart(base: string): StartRecord {
  const file = readRecord(`${base}.start`)
  if (!file) return { kind: 'absent' }
  const { text, epochMs } = file
  if (text === 'cancelled\n') return { kind: 'cancelled', epochMs }
  if (text === 'held\n') return { kind: 'held', epochMs }
  // The job can write this file, and the ID is used as a command argument, so it must not look like
  // an option.
  const [, job, position] = /^start (\w[\w.[\]@#-]{0,199}) (\d{1,6})\n$/.exec(text) ?? []
  if (job !== undefined) return { kind: 'claimed', job, jobPosition: Number(position), epochMs }
  const match = /^start (\d+) (\d+) ([0-9a-f-]+)\n/.exec(text)
  if (!match) return { kind: 'torn', epochMs }
  return {
    kind: 'started',
    pid: Number(match[1]),
    born: Number(match[2]),
    boot: match[3] ?? '',
    epochMs,
    cpuMsBefore: parseTimes(text.split('\n')[2] ?? ''),
  }
}

/** Creates a `cancelled` start record. Returns false if the task was already claimed. */
export function claimCancelled(base: string): boolean {
  try {
    writeFileSync(`${base}.start`, 'cancelled\n', { flag: 'wx' })
    return true
  } catch (cause) {
    if (codeOf(cause) === 'EEXIST') return false
    throw cause
  }
}

export interface EndRecord {
  readonly how: EndedHow
  readonly exitCode: number
  readonly durationMs: number
  /** Includes the supervisor's previous tasks. */
  readonly cpuMs: number
  /** `cpuMs` covers the job's cgroup, and therefore all of its processes on this node. */
  readonly hasGroupCpu?: true
  /** Set for a batch job that has its own cgroup. */
  readonly memoryBytesPeak?: number
  readonly epochMs: number
}

/** Returns undefined while the record is missing or incomplete. */
export function readEnd(base: string): EndRecord | undefined {
  const file = readRecord(`${base}.end`)
  if (!file) return undefined
  return parseEnd(file.text, file.epochMs)
}

export function parseEnd(text: string, epochMs: number): EndRecord | undefined {
  const lines = text.split('\n')
  if (lines.at(-1) !== '' || lines.at(-2) !== 'done') return undefined
  const match =
    /^end (exited|walltime|memory|cancelled|stopped|lost) (-1|\d{1,3}) (\d{1,12})$/.exec(
      lines[0] ?? '',
    )
  const exitCode = Number(match?.[2])
  if (!match || exitCode > 255) return undefined
  const [, peak, files] = /^peak (\d{1,15}) (\d{1,15})$/.exec(lines[3] ?? '') ?? []
  const memoryBytesPeak = peakOfTask(Number(peak), Number(files))
  const groupCpuUs = Number(/^cpu (\d{1,18})$/.exec(lines.at(-3) ?? '')?.[1] ?? 0)
  return {
    how: match[1] as EndedHow,
    exitCode,
    durationMs: Number(match[3]) * 10,
    cpuMs: Math.max(parseTimes(lines[2] ?? ''), Math.round(groupCpuUs / 1_000)),
    ...(groupCpuUs > 0 && { hasGroupCpu: true }),
    ...(peak === undefined || memoryBytesPeak === undefined ? {} : { memoryBytesPeak }),
    epochMs,
  }
}

/** File times lag by up to one kernel tick, and durations are recorded in hundredths of a second. */
const recordResolutionMs = 50

/**
 * Returns the start time to report for a task whose records give `recordedEpochMs`. A rental that
 * started on time would otherwise appear to have started a few milliseconds early.
 */
export function reportedStart(recordedEpochMs: number, bookedEpochMs: number | undefined): number {
  if (bookedEpochMs === undefined) return recordedEpochMs
  const earlyMs = bookedEpochMs - recordedEpochMs
  return earlyMs > 0 && earlyMs <= recordResolutionMs ? bookedEpochMs : recordedEpochMs
}

/** Writes a `lost` record for a supervisor that died without recording the outcome of its task. */
export function recordLost(base: string): void {
  writeEnd(base, 'end lost -1 0\n\n\ndone\n')
}

/**
 * Writes the end record for a supervisor that its task killed by signaling the entire process
 * group. Does nothing if any process remains, because then only the supervisor was killed.
 */
export function recordKilled(
  base: string,
  pid: number,
  { exitCode, durationMs }: { exitCode: number; durationMs: number },
): void {
  const start = readStart(base)
  if (start.kind !== 'started' || start.pid !== pid || readEnd(base)) return
  if (readSessions(new Set([pid])).size > 0) return
  const times = `0m${start.cpuMsBefore / 1_000}s 0m0s`
  const centiseconds = Math.round(durationMs / 10)
  writeEnd(base, `end exited ${exitCode} ${centiseconds}\n\n${times}\ndone\n`)
}

/**
 * Writes nothing if the disk is full. The next check then finds the same state and reports the task
 * as lost.
 */
function writeEnd(base: string, text: string): void {
  try {
    writeFileSync(`${base}.end`, text)
  } catch {
    // The disk is full; see above.
  }
}

/** Removes the records of a task of the embedded executor. */
export function removeRecords(base: string): void {
  // Most tasks lack these records, and an exception costs more than this check.
  const optional = ['halt', 'sandbox'].filter((name) => existsSync(`${base}.${name}`))
  for (const name of ['start', 'end', ...optional]) {
    try {
      unlinkSync(`${base}.${name}`)
    } catch (cause) {
      if (codeOf(cause) !== 'ENOENT') throw cause
    }
  }
}

/**
 * Converts a line of the shell's `times` (user and system time, `0m1.25s 0m0.03s`) to milliseconds.
 */
export function parseTimes(line: string): number {
  let ms = 0
  const both = [...line.matchAll(/(\d{1,9})m(\d{1,9}(?:\.\d{1,9})?)s/g)].slice(0, 2)
  for (const [, minutes, seconds] of both) {
    ms += Number(minutes) * 60_000 + Math.round(Number(seconds) * 1000)
  }
  return ms
}

/** Makes new records visible: NFS caches negative lookups until the directory is opened again. */
export function refreshRecords(base: string): void {
  const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = constants
  try {
    closeSync(openSync(dirname(base), O_RDONLY | O_DIRECTORY | O_NOFOLLOW))
  } catch (cause) {
    if (!absent.has(codeOf(cause))) throw cause
  }
}

const recordBytesMax = 4_096
const recordBuffer = Buffer.alloc(recordBytesMax)

/**
 * Reads a record of a batch job. The job can replace it with anything, such as a FIFO without a
 * writer or a link to an endless device, so only a regular file is accepted and the read is limited
 * to `bytesMax`.
 */
export function readRecord(
  path: string,
  bytesMax = recordBytesMax,
): { text: string; epochMs: number } | undefined {
  const { O_NOCTTY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants
  let handle: number
  try {
    handle = openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
  } catch (cause) {
    if (absent.has(codeOf(cause))) return undefined
    throw cause
  }
  try {
    const stats = fstatSync(handle)
    if (!stats.isFile()) return undefined
    const bytes = bytesMax <= recordBytesMax ? recordBuffer : Buffer.alloc(bytesMax)
    const read = readSync(handle, bytes, 0, bytesMax, 0)
    const epochMs = Math.floor(stats.mtimeMs)
    return { text: bytes.toString('utf8', 0, read), epochMs }
  } finally {
    closeSync(handle)
  }
}

/**
 * Errors that indicate a missing record: the path does not exist, is a link or socket, has a file
 * as a parent, or is in a directory that the task has made inaccessible. A task may restrict its
 * own directory, and that must not affect other tasks.
 */
const absent: ReadonlySet<string> = new Set([
  'ENOENT',
  'ELOOP',
  'ENXIO',
  'ENOTDIR',
  'EACCES',
  'EPERM',
])
