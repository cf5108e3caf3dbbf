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

async function afterLaterTasks(ctx: Context, sent: string, later: string) {
  const base = ctx.tmp()
  const uses = fileUsesOf(parseLookups(`written ${join(base, 'work', 'table')}\n`))
  const rig = openMergeRig(base, { uses, supersedes: () => true, precedesAppends: () => true })
  rig.send(sent)
  sh(rig.work, later)
  await rig.run('echo header >table; echo 1 >>table')
  const before = sh(rig.work, 'stat -c %i table')
  // The second merge stands for one that follows an interruption.
  await rig.merge()
  await rig.merge()
  assert.equal(sh(rig.work, 'stat -c %i table'), before)
  return sh(rig.work, 'for one in table*; do echo $(cat $one); done').trim()
}

t("[VALID-6] the table of an array's first task keeps the rows of the later ones", async (ctx) => {
  for (const sent of ['true', 'touch table', 'echo header >table', 'seq 7 9 >table']) {
    assert.equal(await afterLaterTasks(ctx, sent, 'seq 2 3 >>table'), 'header 1 2 3', sent)
  }
})

t('[VALID-6] a version that another task has written from its start is set aside', async (ctx) => {
  const rewrite = 'echo header >table; echo 2 >>table'
  for (const sent of ['true', 'seq 7 9 >table']) {
    assert.equal(await afterLaterTasks(ctx, sent, rewrite), 'header 1\nheader 2', sent)
  }
})
