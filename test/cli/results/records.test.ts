// Tests that the record of a job reaches stable storage before `put` returns.

import fs, { readlinkSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { relative } from 'node:path'
import { stateDirectory } from '../../../cli/base/state-directory.ts'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { openRecords, type JobRecord } from '../../../cli/results/records.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the records of jobs')

t('[COMMIT-6] each file is synced before it gets its name, and then its directory', (ctx) => {
  const terminal = { env: { HOME: ctx.tmp() } } as unknown as Terminal
  const { fsyncSync } = fs
  const synced: string[] = []
  const replaceSync = (sync: typeof fsyncSync): void => {
    Object.assign(fs, { fsyncSync: sync })
    syncBuiltinESMExports()
  }
  ctx.after(() => replaceSync(fsyncSync))
  replaceSync((handle) => {
    const path = relative(stateDirectory(terminal), readlinkSync(`/proc/self/fd/${handle}`))
    synced.push(path.split('/')[0]!)
  })
  const [records, record] = [openRecords(terminal), { job: 'j', whole: false } as JobRecord]
  records.put(record, { files: [], directories: [] })
  records.put({ ...record, whole: true })
  assert.equal(synced, ['parts', 'sent', 'parts', 'open', 'parts', 'whole'])
})
