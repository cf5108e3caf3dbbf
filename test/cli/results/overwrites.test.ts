// Tests the merge of a run that has overwritten a file after another program changed it at the home.

import { join } from 'node:path'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openMergeRig, sh } from './merge-rig.ts'

const t = suite('results that supersede a local version')

async function afterEdit(ctx: Context, edit: string) {
  const base = ctx.tmp()
  const uses = fileUsesOf(parseLookups(`written ${join(base, 'work', 'table')}\n`))
  const rig = openMergeRig(base, { uses, supersedes: () => true })
  rig.send('echo sent >table')
  sh(rig.work, edit)
  await rig.run('echo result >table')
  return rig
}

t('[VALID-3] an overwritten file keeps its inode, and the local version is copied', async (ctx) => {
  const rig = await afterEdit(ctx, 'echo local >table')
  const before = sh(rig.work, 'stat -c %i table')
  await rig.merge()
  // A job on another node may have the file open, and would otherwise write to the copy.
  assert.equal(sh(rig.work, 'stat -c %i table'), before)
  assert.equal(sh(rig.work, 'cat table table?*'), 'result\nlocal\n')
})

t('[VALID-3] a local version that was made read-only is not overwritten', async (ctx) => {
  const rig = await afterEdit(ctx, 'echo local >table; chmod a-w table')
  const { conflicts } = await rig.merge()
  assert.equal([sh(rig.work, 'cat table table?*'), conflicts.length], ['local\nresult\n', 1])
})
