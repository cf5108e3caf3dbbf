// Writes a task's standard output and error to the files that the job's options name.

import { mkdir } from 'node:fs/promises'
import { dirname, isAbsolute, join } from 'node:path'
import type { BatchRow, ResultTree } from '../../../node/http/api/batch.ts'
import type { Context } from '../../console/command.ts'
import type { JobRecord } from './records.ts'
import { streamFiles } from './stream-files.ts'
import { writeOutput } from './write-whole.ts'

export interface EndedTask {
  readonly record: JobRecord
  readonly row: BatchRow
  readonly task: number
}

export async function writeStreams(
  context: Context, one: EndedTask, tree: ResultTree,
): Promise<void> {
  const client = context.client()
  const { record, row, task } = one
  const { out, error } = streamFiles(record, row, task)
  for (const { names, into } of [
    { names: error === out ? ['stdout', 'stderr'] : ['stdout'], into: out },
    { names: error === out ? [] : ['stderr'], into: error },
  ]) {
    if (into === '' || into === '/dev/null' || names.length === 0) continue
    const target = isAbsolute(into) ? into : join(record.directory, into)
    await mkdir(dirname(target), { recursive: true })
    await writeOutput(target, async (handle) => {
      for (const name of names) {
        if (!tree.files.some(({ path }) => path === name)) continue
        const bytes = client.bytes(`/v1/jobs/${row.job}/tree/file`, { task, path: name })
        for await (const piece of bytes) await handle.writeFile(piece)
      }
    })
  }
}
