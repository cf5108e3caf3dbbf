// Reads and writes the records of how a task ran, `<base>.start` and `<base>.end`. The supervisor
// writes them (supervisor.ts), or the script of a batch job. The node writes them for a supervisor
// that no longer can.

import { closeSync, constants, fstatSync, openSync, readSync, writeFileSync } from 'node:fs'
import { codeOf } from '../../system/failure.ts'
import type { EndedHow } from '../driver.ts'
import { peakOfTask } from './memory-groups.ts'
import { readSessions } from './process-table.ts'

export type StartRecord =
  | { readonly kind: 'absent' }
  /** Made but not written. Its maker is between two system calls, or has died there. */
  | { readonly kind: 'torn'; readonly epochMs: number }
  /**
   * Made by the node, so that no other process starts the task: for good, or until it is released.
   */
  | { readonly kind: 'cancelled' | 'held'; readonly epochMs: number }
  /** Made by a batch job, `start JOB POSITION`; see batch/job-script.ts. */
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
      /** The processor time of the tasks that its supervisor had run before. */
      readonly cpuMsBefore: number
    }

export function readStart(base: string): StartRecord {
  const file = readRecord(`${base}.start`)
  if (!file) return { kind: 'absent' }
  const { text, epochMs } = file
  if (text === 'cancelled\n') return { kind: 'cancelled', epochMs }
  if (text === 'held\n') return { kind: 'held', epochMs }
  // The job can write here, and the id becomes an argument of commands. So it must not look like an
  // option.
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

/** False when a supervisor was faster. */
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
  /** Includes the tasks that its supervisor had run before. */
  readonly cpuMs: number
  /** Of a batch job with a control group of its own. */
  readonly memoryBytesPeak?: number
  readonly epochMs: number
}

/** Undefined while the record is missing or incomplete. */
export function readEnd(base: string): EndRecord | undefined {
  const file = readRecord(`${base}.end`)
  if (!file) return undefined
  return parseEnd(file.text, file.epochMs)
}

export function parseEnd(text: string, epochMs: number): EndRecord | undefined {
  const lines = text.split('\n')
  if (lines.at(-1) !== '' || lines.at(-2) !== 'done') return undefined
  const match = /^end (exited|walltime|memory|cancelled|lost) (-1|\d{1,3}) (\d{1,12})$/.exec(
    lines[0] ?? '',
  )
  const exitCode = Number(match?.[2])
  if (!match || exitCode > 255) return undefined
  const [, peak, files] = /^peak (\d{1,15}) (\d{1,15})$/.exec(lines[3] ?? '') ?? []
  const memoryBytesPeak = peakOfTask(Number(peak), Number(files))
  return {
    how: match[1] as EndedHow,
    exitCode,
    durationMs: Number(match[3]) * 10,
    cpuMs: parseTimes(lines[2] ?? ''),
    ...(peak === undefined || memoryBytesPeak === undefined ? {} : { memoryBytesPeak }),
    epochMs,
  }
}

/** Records for a dead supervisor that it ended without recording the end of its task. */
export function recordLost(base: string): void {
  writeEnd(base, 'end lost -1 0\n\n\ndone\n')
}

/**
 * Records the end for a supervisor that its task has killed together with itself, by a signal to
 * the whole process group. Does nothing if another process is left: then only the supervisor was
 * killed.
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
 * On a full disk nothing is written. The next look finds the same, and reports the task as lost.
 */
function writeEnd(base: string, text: string): void {
  try {
    writeFileSync(`${base}.end`, text)
  } catch {
    // The disk is full, as above.
  }
}

/** Milliseconds from a line of the shell's `times`: user and system time, `0m1.25s 0m0.03s`. */
export function parseTimes(line: string): number {
  let ms = 0
  const both = [...line.matchAll(/(\d{1,9})m(\d{1,9}(?:\.\d{1,9})?)s/g)].slice(0, 2)
  for (const [, minutes, seconds] of both) {
    ms += Number(minutes) * 60_000 + Math.round(Number(seconds) * 1000)
  }
  return ms
}

const recordBytesMax = 4_096

/**
 * Reads a record of a batch job. The job can put anything in its place, such as a pipe without a
 * writer or a link to an endless device. So only a small plain file counts as a record.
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
    const bytes = Buffer.alloc(bytesMax)
    const read = readSync(handle, bytes, 0, bytesMax, 0)
    const epochMs = Math.floor(stats.mtimeMs)
    return { text: bytes.toString('utf8', 0, read), epochMs }
  } finally {
    closeSync(handle)
  }
}

/**
 * Errors that mean that there is no record: nothing is there, a link, a socket, a file on the way,
 * or a directory that the task has closed to us. A task may close its own directory, and other
 * tasks must not suffer from it.
 */
const absent: ReadonlySet<string> = new Set([
  'ENOENT',
  'ELOOP',
  'ENXIO',
  'ENOTDIR',
  'EACCES',
  'EPERM',
])
