// Tests which tasks a host reports as lost after its driver has lost a record.

import { queryWithForgotten } from '../../../node/host/watch/forgotten-tasks.ts'
import { forgotten } from '../../../node/scheduler/tranche-store.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { never } from '../../suites/driver-rig.ts'

const t = suite('forgotten tasks')
const [tranche, part] = ['a'.repeat(16) as TrancheId, 'b'.repeat(16)]

function host() {
  const tasks = [1, 2, 3].map((task) => ({ tranche, task, state: 'queued' }))
  const tables: Tables = new Map()
  tables.set('hostTasks', new Map(tasks.map((one) => [taskKey(tranche, one.task), one])))
  tables.set('hostTranches', new Map([[tranche, { phase: 'running' }]]))
  const scheduler = { listed: [] as object[], localId: '7' as string | undefined }
  const driver = { query: async () => scheduler.listed, find: async () => scheduler.localId }
  const query = queryWithForgotten(driver as never, tables)
  const lost = async () =>
    (await query(never)).flatMap(({ taskIndex, status }) => (status === forgotten ? taskIndex : []))
  return { scheduler, lost }
}

t('a tranche is lost once the scheduler no longer has it', async () => {
  const { scheduler, lost } = host()
  assert.equal(await lost(), [])
  scheduler.localId = undefined
  assert.equal([await lost(), await lost()], [[1, 2, 3], []])
})

t('the rest of a tranche whose first part is listed is lost once no other part runs', async () => {
  const { scheduler, lost } = host()
  scheduler.listed = [
    { tag: tranche, taskIndex: 1, status: { kind: 'running' } },
    { tag: part, taskIndex: 2, status: { kind: 'running' } },
  ]
  assert.equal(await lost(), [])
  scheduler.listed[1] = { tag: part, taskIndex: 2, status: { kind: 'ended' } }
  assert.equal(await lost(), [2, 3])
})
