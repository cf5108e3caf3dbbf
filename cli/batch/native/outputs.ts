// [NATIVE-8] Reads the output files of the user's native tasks, for `gridnode logs` and for the daemon.

import { constants, open } from 'node:fs/promises'
import { homedir } from 'node:os'
import { resolve } from 'node:path'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { TaskRow } from '../../../protocol/api/jobs.ts'
import { toBase64 } from '../../../protocol/base/crypto.ts'
import {
  outputBytesMax,
  outputTasksMax,
  readBytesMax,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Context } from '../../base/command.ts'
import { userName } from '../../base/user-key.ts'
import type { JobHome } from '../../jobs/job-home.ts'
import { updateNative } from '../../jobs/native/owner-scheduler.ts'
import { streamFiles } from '../../results/stream-files.ts'
import { openNativeRecords, type OutputNames } from './native-records.ts'

type Stream = 'stdout' | 'stderr'

const followMs = 500
const finalStates = ['done', 'failed', 'cancelled']

/** Returns undefined if the stream has no file of its own. */
function pathOf(names: OutputNames, row: TaskRow, stream: Stream): string | undefined {
  const { task, nativeId } = row
  // The scheduler has its own IDs for the tasks of an array.
  const own = names.array && nativeId && { firstTaskNumber: nativeId, taskIndices: String(task) }
  const files = streamFiles(names, { ...names, ...own, job: '', taskRows: [row] }, task)
  const name = stream === 'stdout' ? files.out : files.error === files.out ? '' : files.error
  return name === '' ? undefined : resolve(names.directory, name.replace(/^~(?=\/)/, homedir()))
}

interface Piece {
  readonly bytes: Buffer
  readonly sizeBytes: number
}

/**
 * Returns undefined if the file cannot be read.
 *
 * @param offset negative for the end of the file
 */
async function readPiece(path: string, offset: number, max: number): Promise<Piece | undefined> {
  try {
    // Opening a FIFO must not block.
    await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
    const status = await file.stat()
    const sizeBytes = status.isFile() ? status.size : 0
    const start = offset < 0 ? Math.max(0, sizeBytes + offset) : offset
    const buffer = Buffer.alloc(Math.max(0, Math.min(max, sizeBytes - start)))
    if (buffer.length === 0) return { bytes: buffer, sizeBytes }
    const { bytesRead } = await file.read(buffer, 0, buffer.length, start)
    return { bytes: buffer.subarray(0, bytesRead), sizeBytes }
  } catch {
    return undefined
  }
}

/** Reads the output of native tasks from their files, and any other output from the daemon. */
export function withLocalOutput(context: Context, home: JobHome): JobHome {
  const names = openNativeRecords(context).outputs.get(home.job)
  if (!names) return home
  return {
    ...home,
    async *log(request, signal) {
      following: for (let offset = 0; ; await context.terminal.sleep(followMs, signal)) {
        const [row] = (await home.status(String(request.task))).taskRows
        if (!row?.inPlace) break
        const path = pathOf(names, row, request.stream)
        if (path === undefined) return
        const isLast = !request.follow || finalStates.includes(row.state)
        // Until the task starts, the file is that of an earlier job.
        while (row.startedEpochMs !== undefined || !request.follow) {
          const piece = await readPiece(path, offset, readBytesMax)
          if (!piece && offset === 0 && isLast) break following
          if (!piece || piece.bytes.length === 0) break
          offset += piece.bytes.length
          yield piece.bytes
        }
        if (isLast) return
      }
      yield* home.log(request, signal)
    },
  }
}

/** Answers the daemon's next requests for output. */
export async function serveOutput(context: Context, signal: AbortSignal): Promise<void> {
  const client = context.client()
  const query = { user: userName(context.terminal) }
  for (const read of await client.call('GET /v1/native-jobs/reads', { query, signal })) {
    const { job, n, row, stream, offset } = read
    const names = openNativeRecords(context).outputs.get(job)
    if (!names) continue
    const path = pathOf(names, row, stream)
    const piece = path === undefined ? undefined : await readPiece(path, offset, readBytesMax)
    await updateNative(context, job, { read: { n, bytes: toBase64(piece?.bytes ?? Buffer.of()) } })
  }
}

/** Gives the daemon the end of the output of a finished job. Failed tasks go first. */
export async function storeOutputs(context: Context, { job, taskRows }: BatchRow): Promise<void> {
  const names = openNativeRecords(context).outputs.get(job)
  if (!names) return
  const rows = taskRows
    .filter(({ inPlace, startedEpochMs }) => inPlace && startedEpochMs !== undefined)
    .toSorted((a, b) => Number(b.state === 'failed') - Number(a.state === 'failed'))
    .slice(0, outputTasksMax)
  const outputs = []
  for (const row of rows) {
    const [stdout, stderr] = [await endOf(names, row, 'stdout'), await endOf(names, row, 'stderr')]
    outputs.push({ task: row.task, stdout, stderr })
  }
  if (outputs.length > 0) await updateNative(context, job, { outputs })
}

async function endOf(names: OutputNames, row: TaskRow, stream: Stream): Promise<string> {
  const path = pathOf(names, row, stream)
  if (path === undefined) return ''
  const piece = await readPiece(path, -outputBytesMax, outputBytesMax)
  const notice = !piece
    ? `gridnode: cannot read ${path}\n`
    : piece.sizeBytes > outputBytesMax
      ? `gridnode: this is only the end of ${path}\n`
      : ''
  return toBase64(Buffer.concat([Buffer.from(notice), piece?.bytes ?? Buffer.of()]))
}
