// Polls the output of running tasks and adds it to their output files.
//
// Invariants: the cost of a round does not depend on the number of tasks; with many of them, each is
// polled less often. A failure here loses nothing, because the copy-back completes the files and
// reports its errors.

import { statSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import type { Records } from './records.ts'
import {
  outputFilesOf,
  progressOf,
  writePieces,
  writtenBytes,
  type BatchTask,
  type OutputFile,
  type Piece,
  type Progress,
  type StreamName,
  type Written,
} from './write-streams.ts'

export interface Follower {
  /** Sets the jobs whose running tasks are followed. */
  track(rows: readonly BatchRow[]): void
  /** Creates the files of tasks that have started, and polls the tasks that are due. */
  poll(signal?: AbortSignal): Promise<void>
  /** Returns the time at which `poll` has work, or Infinity. */
  dueEpochMs(): number
}

interface Followed {
  one: BatchTask
  isStarted: boolean
  dueEpochMs: number
  pauseMs: number
}

/** The shortest interval between two polls. */
const roundMs = 500
const createdPerRound = 250
const polledPerRound = 8
/** The pause of a task grows while it writes nothing. */
const pauseMsMin = 1_000
const pauseMsMax = 3_000
/**
 * The later tasks of an array are followed only after this time. The output of a short one would
 * otherwise be requested from its host just before it arrives with the results.
 */
const laterTaskDelayMs = 5_000
const pieceBytesMax = 8 * 1024 * 1024
const requestMsMax = 10_000

export function openFollower(context: Context, records: Records): Follower {
  const { terminal } = context
  let followed = new Map<string, Followed>()
  let nextEpochMs = 0
  const visit = async (task: Followed, signal: AbortSignal | undefined): Promise<void> => {
    let hasGrown = false
    for (const file of outputFilesOf(task.one)) {
      try {
        const source = task.isStarted ? { context, signal } : undefined
        if (await update(records, file, source)) hasGrown = true
      } catch (error) {
        // Failures of the daemon, the network and the file system have a code; bugs do not.
        if ((error as { code?: unknown }).code === undefined) throw error
      }
    }
    task.isStarted = true
    task.pauseMs = hasGrown ? pauseMsMin : Math.min(pauseMsMax, task.pauseMs * 1.5)
    task.dueEpochMs = terminal.nowEpochMs() + task.pauseMs
  }
  return {
    track(rows) {
      const running = new Map<string, Followed>()
      for (const row of rows) {
        const tasks = row.taskRows.filter(
          ({ state, inPlace }) => !inPlace && ['running', 'suspended'].includes(state),
        )
        const record = tasks.length > 0 ? records.get(row.job) : undefined
        if (!record || record.whole) continue
        for (const taskRow of tasks) {
          const key = `${row.job} ${taskRow.task}`
          const one = { record, row: { ...row, taskRows: [taskRow] }, task: taskRow.task }
          const known = followed.get(key) ?? {
            one,
            isStarted: false,
            dueEpochMs: record.brought.length > 0 ? terminal.nowEpochMs() + laterTaskDelayMs : 0,
            pauseMs: pauseMsMin,
          }
          known.one = one
          running.set(key, known)
        }
      }
      followed = running
    },
    dueEpochMs: () => Math.max(nextEpochMs, earliest(followed.values())),
    async poll(signal) {
      const all = [...followed.values()]
      const isDue = ({ dueEpochMs }: Followed): boolean => dueEpochMs <= terminal.nowEpochMs()
      const unstarted = all.filter((task) => !task.isStarted && isDue(task))
      for (const task of unstarted.slice(0, createdPerRound)) await visit(task, signal)
      const due = all
        .filter((task) => task.isStarted && isDue(task))
        .toSorted((a, b) => a.dueEpochMs - b.dueEpochMs)
      await Promise.all(due.slice(0, polledPerRound).map((task) => visit(task, signal)))
      nextEpochMs = terminal.nowEpochMs() + roundMs
    },
  }
}

export function earliest(all: Iterable<{ readonly dueEpochMs: number }>): number {
  return [...all].reduce((first, { dueEpochMs }) => Math.min(first, dueEpochMs), Infinity)
}

interface Source {
  readonly context: Context
  readonly signal: AbortSignal | undefined
}

/** Without a source, only creates the file. Returns whether the task has written anything. */
async function update(
  records: Records,
  file: OutputFile,
  source: Source | undefined,
): Promise<boolean> {
  const status = statSync(file.target, { throwIfNoEntry: false })
  const known = progressOf(records, file)
  // The reader of a pipe would take the first piece for the entire output.
  if (known?.isFinal || status?.isFile() === false) return false
  const isLost = !known || (!file.appends && !status && writtenBytes(known) > 0)
  const continued = source && !isLost ? await readPieces(source, file, known) : undefined
  if (continued?.length === 0 || (!source && !isLost)) return false
  const pieces = continued ?? (source && (await readPieces(source, file, {}))) ?? []
  await writePieces(records, file, { known, pieces, isRestart: !continued })
  return pieces.length > 0
}

/** Returns undefined if the task has been restarted with other output. */
async function readPieces(
  source: Source,
  file: OutputFile,
  progress: Progress,
): Promise<Piece[] | undefined> {
  const pieces: Piece[] = []
  for (const stream of file.streams) {
    const piece = await readPiece(source, file, { stream, written: progress[stream] })
    if (piece === 'restarted') return undefined
    if (piece) pieces.push(piece)
  }
  return pieces
}

/** The daemon sends a new run from its start, which may repeat the output of the earlier runs. */
async function readPiece(
  { context, signal }: Source,
  { record, task }: OutputFile,
  { stream, written }: { readonly stream: StreamName; readonly written: Written | undefined },
): Promise<Piece | 'restarted' | undefined> {
  const { bytes: offset = 0, crc: writtenCrc = 0, tranche: writtenTranche } = written ?? {}
  const query = { task, stream, offset, tranche: writtenTranche }
  const blocks: Buffer[] = []
  let [tranche, end, crc] = ['', 0, 0]
  const stop = new AbortController()
  const timer = setTimeout(() => stop.abort(), requestMsMax)
  try {
    const signals = AbortSignal.any([stop.signal, ...(signal ? [signal] : [])])
    for await (const line of context
      .client()
      .lines('GET /v1/jobs/:id/log/lines', { id: record.job, query, signal: signals })) {
      if (line.kind !== 'data' || (tranche !== '' && line.tranche !== tranche)) break
      timer.refresh()
      const block = Buffer.from(line.bytes, 'base64')
      const repeated = Math.max(0, offset - (line.next - block.length))
      if (repeated > 0) crc = crc32(block.subarray(0, repeated), crc)
      ;[tranche, end] = [line.tranche, line.next]
      if (repeated < block.length) blocks.push(block.subarray(repeated))
      if (end - offset >= pieceBytesMax) break
    }
  } finally {
    clearTimeout(timer)
    stop.abort()
  }
  if (tranche === '') return undefined
  if (tranche !== writtenTranche && (end < offset || crc !== writtenCrc)) return 'restarted'
  const bytes = Buffer.concat(blocks)
  const after = {
    tranche,
    bytes: end,
    crc: bytes.length > 0 ? crc32(bytes, writtenCrc) : writtenCrc,
  }
  return { stream, bytes, after }
}
