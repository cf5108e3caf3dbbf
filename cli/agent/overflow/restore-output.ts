// [FORWARD-8] Writes a forwarded job's output again, because Slurm empties the output files when it
// starts a requeued job.

import { appendFileSync, statSync } from 'node:fs'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { Context } from '../../base/command.ts'
import { hasCode } from '../../base/failure.ts'
import { openRecords } from '../../results/records.ts'
import { outputFilesOf, writeAgain, type StreamName } from '../../results/write-streams.ts'

export async function restoreOutput(
  context: Context,
  row: BatchRow,
  emptied: readonly StreamName[],
): Promise<void> {
  const records = openRecords(context.terminal)
  const record = records.get(row.job)
  if (!record) return
  const tree = await context
    .client()
    .call('GET /v1/jobs/:id/tree', { id: row.job, query: { task: 0 } })
    .catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error
    })
  for (const file of tree ? outputFilesOf({ record, row, task: 0 }) : []) {
    const bytes = tree!.files
      .filter(({ path }) => file.streams.some((stream) => stream === path))
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const status = statSync(file.target, { throwIfNoEntry: false })
    if (!status?.isFile()) continue
    if (status.size < bytes || (bytes > 0 && emptied.includes(file.streams[0]!))) {
      await writeAgain(context, file, { tree: tree!, lostBytes: bytes - status.size })
    }
    if (status.size === 0 && file.streams.includes('stderr')) {
      appendFileSync(file.target, records.takeNotes([row.job]))
    }
  }
}
