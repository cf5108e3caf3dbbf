// Tests the conversion of the plans of waiting jobs.

import { openTable } from '../../../cli/base/state-table.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import type { NativeRecord } from '../../../cli/batch/native/native-records.ts'
import { jobPlans } from '../../../cli/migrations/job-plans.ts'
import { migrateUserState } from '../../../cli/migrations/migrate.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('migration of plans')
const variables = (values: Record<string, string>) =>
  Object.entries(values).map(([name, value]) => ({ name: `GRIDNODE_${name}`, value }))

t('a waiting job keeps its umask, limits, signal and layout', async (ctx) => {
  const terminal = { ...processTerminal(), env: { HOME: ctx.tmp() } }
  const options = {
    environment: variables({ SIGNAL: 'B:USR1@60', UMASK: '077' }),
    runVariables: variables({ SLOTS: '2x4', IMPLIED_NTASKS: '1' }),
  }
  const environment = variables({ PROCESS: 'umask=022 STACK=8', PBS_SERVER: 'head' })
  const tables = ['native', 'forwarding'].map((name) =>
    openTable<NativeRecord>({ terminal, directory: terminal.env.HOME }, name),
  )
  const plan = { batch: { options }, variables: { environment }, env: {}, cwd: '/' }
  for (const table of tables) table.put('a', { plan } as unknown as NativeRecord)
  await migrateUserState(terminal)
  for (const table of tables) {
    const converted = table.get('a')!.plan!
    assert.equal(converted.variables.facts, {
      process: { umask: '022', limits: [{ name: 'STACK', value: '8', quiet: 0 }] },
      pbs_server: 'head',
    })
    assert.equal(converted.batch.options, {
      ...options,
      slots: [{ nodes: 2, processes: 4 }],
      hasImpliedTasks: true,
      warningSignal: { name: 'USR1', seconds: 60, to_script: 1 },
      umask: '077',
    })
  }
  assert.equal(jobPlans.changes(terminal), [])
})
