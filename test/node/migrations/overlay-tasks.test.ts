// Tests the conversion of the tranches that version 0.6.0 has staged for overlays.

import { mkdirSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { overlayTasks } from '../../../node/migrations/overlay-tasks.ts'
import { trancheStore } from '../../../node/scheduler/tranche-store.ts'
import { placeSentinel, sentinelState } from '../../../node/staging/sentinel.ts'
import {
  readSharedTree,
  treeDirectoryName,
  writeSharedTree,
} from '../../../node/staging/tree-record.ts'
import { assert, suite } from '../../harness.ts'
import { migrated } from './migrated.ts'

const t = suite('migration: tasks with overlays')

t('[STAGE-13] their tasks do not start and count as cleaned, and others are kept', async (ctx) => {
  const directory = ctx.tmp()
  const jobs = join(directory, 'jobs')
  writeFileSync(join(directory, 'job-data.json'), '{"chunks":[],"jobs":{"path":"jobs"}}')
  mkdirSync(jobs)
  await using root = await open(jobs)
  const driver = trancheStore(join(directory, 'embedded', 'tranches'))
  const tags = ['a', 'b'].map((digit) => digit.repeat(16))
  for (const [sequence, tag] of tags.entries()) {
    const overlay = sequence === 0 && { work: '/work' }
    mkdirSync(join(jobs, treeDirectoryName(tag)))
    await writeSharedTree(jobs, tag, { path: '/tree', ...overlay })
    await placeSentinel(root, tag, { accessedEpochMs: 1e12, modifiedEpochMs: 1e12 })
    const submission = { tag, command: ['sh'], inputTree: { files: '/tree/files', ...overlay } }
    driver.save({ sequence, submission: submission as never, note: {} })
  }
  await migrated(ctx, [], [overlayTasks], directory)
  const states = await Promise.all(tags.map((tag) => sentinelState(root, tag)))
  assert.equal(states, ['removed', 'intact'])
  for (const tag of tags) assert.equal(await readSharedTree(jobs, tag), { path: '/tree' })
  assert.equal(
    driver.load().map(({ submission }) => [submission.command, submission.inputTree]),
    [
      [['false'], { files: '/tree/files' }],
      [['sh'], { files: '/tree/files' }],
    ],
  )
})
