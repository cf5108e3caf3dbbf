// Tests what the end of a TES task reports to the daemon.

import type { Context } from '../../../cli/base/command.ts'
import { finishTask } from '../../../cli/tes/finish-task.ts'
import { savedName } from '../../../cli/tes/task-script.ts'
import type { TaskRequest } from '../../../cli/tes/task-store.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the end of a TES task')

async function finish(paths: readonly string[]) {
  const routes: string[] = []
  const tree = { files: paths.map((path) => ({ path, sizeBytes: 0 })), directories: [] }
  const client = { call: async (route: string) => (routes.push(route), tree) }
  const context = { client: () => client, suggest: () => '' } as unknown as Context
  const request = { task: { executors: [] }, directories: [] } as unknown as TaskRequest
  const row = { job: '000000000007', state: 'done', taskRows: [] } as unknown as BatchRow
  const { signal } = new AbortController()
  const { state } = await finishTask(context, request, row, { signal, note: async () => undefined })
  return [state, routes.includes('PUT /v1/jobs/:id/fetched')]
}

t('[ARCHIVE-6] its results may expire only if all outputs are delivered', async () => {
  assert.equal(await finish([savedName]), ['COMPLETE', true])
  assert.equal(await finish([]), ['SYSTEM_ERROR', false])
})
