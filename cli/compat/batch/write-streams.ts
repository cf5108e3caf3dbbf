// Writes a task's standard output and standard error to the files specified in the job's options.

import { mkdir } from 'node:fs/promises'
import { dirname, isAbsolute, join } from 'node:path'
import type { BatchRow, ResultTree } from '../../../node/http/api/batch.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { appendOutput } from './append-output.ts'
import { writeOutput, type Write } from './atomic-write.ts'
import { openRecords, type JobRecord } from './records.ts'
import { streamFiles } from './stream-files.ts'

export interface EndedTask {
  readonly record: JobRecord
  readonly row: BatchRow
  readonly task: number
}

export async function writeStreams(
  context: Context,
  one: EndedTask,
  tree: ResultTree,
): Promise<void> {
  const client = context.client()
  const { record, row, task } = one
  const { out, error } = streamFiles(record, row, task)
  const { append } = record.streams
  for (const { names, into, appends } of [
    { names: error === out ? ['stdout', 'stderr'] : ['stdout'], into: out, appends: append?.out },
    { names: error === out ? [] : ['stderr'], into: error, appends: append?.error },
  ]) {
    if (into === '' || into === '/dev/null' || names.length === 0) continue
    const target = isAbsolute(into) ? into : join(record.directory, into)
    const files = names.flatMap((name) => tree.files.find(({ path }) => path === name) ?? [])
    const write: Write = async (handle) => {
      for (const { path, sizeBytes } of files) {
        let size = 0
        for await (const piece of client.bytes(`/v1/jobs/${row.job}/tree/file`, { task, path })) {
          await handle.writeFile(piece)
          size += piece.length
        }
        if (size !== sizeBytes) {
          throw failure(
            'cut_short',
            `incomplete download of ${path}: received ${size} of ${sizeBytes} bytes`,
          )
        }
      }
    }
    await mkdir(dirname(target), { recursive: true })
    if (appends) {
      // A task that is requeued after it has ended appends again.
      const started = row.taskRows.find((other) => other.task === task)?.startedEpochMs
      const key = JSON.stringify([names, started, files.map(({ digest }) => digest)])
      await appendOutput(openRecords(context.terminal), { record, task, key, target }, write)
    } else await writeOutput(target, write)
  }
}
