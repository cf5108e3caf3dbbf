// Determines how a task ended, as the `stat` of `drmaa_wait`: with an exit code, by a signal, or
// before its command started.

import { join, relative } from 'node:path'
import type { Context } from '../../base/command.ts'
import { hasCode } from '../../base/failure.ts'
import type { Line } from '../../batch/rows.ts'
import { endRecordName } from '../../results/records.ts'

/** Must match libdrmaa.c. The low 8 bits contain the exit code or the signal number. */
const [exited, signaled, aborted, coreDumped] = [1 << 8, 1 << 9, 1 << 10, 1 << 11]
const [sigkill, sigterm, signalMax] = [9, 15, 64]
const recordBytesMax = 64

export async function statOf(context: Context, line: Line): Promise<number> {
  const { state, exitCode, startedEpochMs } = line
  if (startedEpochMs === undefined || state === 'lost') return aborted
  if (state === 'done') return exited
  if (state !== 'failed') return signaled | (state === 'memory' ? sigkill : sigterm)
  return failedStat(exitCode, await readEndRecord(context, line))
}

/**
 * @param record the text that task-script.ts wrote, or ''. It writes nothing for a plain signal,
 * because SIGKILL may kill the script along with the command.
 */
export function failedStat(exitCode: number, record: string): number {
  if (record === 'aborted') return aborted
  const signal = exitCode - 128
  if (record === 'exited' || signal < 1 || signal > signalMax) return exited | (exitCode & 255)
  return signaled | signal | (record === 'core' ? coreDumped : 0)
}

async function readEndRecord(context: Context, { row, record, task }: Line): Promise<string> {
  const path = join(record ? relative(record.root, record.directory) : '', endRecordName)
  let text = ''
  try {
    const query = { task: task ?? 0, path }
    for await (const piece of context
      .client()
      .bytes('GET /v1/jobs/:id/tree/file', { id: row.job, query })) {
      text += Buffer.from(piece).toString()
      if (text.length > recordBytesMax) break
    }
  } catch (error) {
    if (!hasCode(error, 'not_found')) throw error
  }
  return text.trim()
}
