// Tests which tasks a host reports as lost after its driver has lost a record.

import { queryWithForgotten } from '../../../node/host/watch/forgotten-tasks.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { never } from '../../suites/driver-rig.ts'

const t = suite('forgotten tasks')
const [tranche, part] = ['a'.repeat(16), 'b'.repeat(16)]

function host() {
  const tasks = [1, 2, 3].map((task) => [
    taskKey(tranche, task),
    { tranche, task, state: 'queued' },
  ])
  const tables = new Map([
    ['hostTasks', new Map(tasks)],
    ['hostTranches', new Map([[tranche, { phase: 'running' }]])],
  ])
  const scheduler = { listed: [], localId: '7' }
  const driver = { query: async () => scheduler.listed, find: async () => scheduler.localId }
  const query = queryWithForgotten(driver, tables)
  const lost = async () =>
    (await query(never)).flatMap(({ taskIndex, status }) =>
      status.how === 'lost' ? taskIndex : [],
    )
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
  scheduler.listed[1].status = { kind: 'ended', how: 'exited' }
  assert.equal(await lost(), [2, 3])
})
