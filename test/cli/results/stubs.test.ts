// Tests the copy-back of a task that had only the stub of a private file.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { listingOf } from '../../../cli/results/rescan.ts'
import type { ResultTree } from '../../../protocol/api/batch.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openMergeRig, sh } from './merge-rig.ts'

const t = suite('copy-back of private files')

const supply = { named: [], declared: [], expected: [], umask: 0o022, runsGit: false }

/** Runs a script on a stub of `notes`. The task's tree has that stub, as an earlier host returns it. */
async function afterTask(ctx: Context, script: string, size = 7) {
  const rig = openMergeRig(ctx.tmp())
  rig.send(`umask 022; echo a >a; echo secret >notes; truncate -s ${size} notes; chmod 600 notes`)
  const sent = listingOf(await rig.list(rig.work, { supply: { ...supply, hasRecord: true } }))
  sh(rig.base, ': >sent/notes; touch -r work/notes sent/notes')
  await rig.run(script)
  const stored = join(rig.base, 'task0.json')
  const [, tree] = JSON.parse(readFileSync(stored, 'utf8')) as unknown[]
  writeFileSync(stored, JSON.stringify([sent, tree]))
  return { ...rig, notes: () => sh(rig.work, 'head -c 99 notes* 2>/dev/null || echo gone') }
}

const withoutStub = (tree: ResultTree): ResultTree => ({
  ...tree,
  files: tree.files.filter(({ path }) => path !== 'notes'),
})

t(
  '[SUPPLY-8] an untouched stub leaves the file as it is, whether or not it returns',
  async (ctx) => {
    for (const edit of [undefined, withoutStub]) {
      const rig = await afterTask(ctx, 'echo b >a')
      const { notes, conflicts, replaced } = await rig.merge(0, edit)
      assert.equal([rig.notes(), notes, conflicts, replaced], ['secret\n', [], [], 1])
    }
  },
)

for (const [script, expected] of [
  ['rm notes', 'gone\n'],
  ['echo new >notes', 'new\n'],
  [': >notes; touch -d tomorrow notes', ''],
  ['mv a notes', 'a\n'],
] as const) {
  t(`[SUPPLY-8] '${script}' has the effect of a plain run, and can be undone`, async (ctx) => {
    const rig = await afterTask(ctx, script)
    const { notes, conflicts } = await rig.merge()
    assert.equal([rig.notes(), notes, conflicts], [expected, [], []])
    await rig.restore()
    assert.equal([rig.notes(), sh(rig.work, 'stat -c %a notes')], ['secret\n', '600\n'])
  })

  t(`[SUPPLY-8] '${script}' does not displace an edit of the same size`, async (ctx) => {
    const rig = await afterTask(ctx, script)
    sh(rig.work, 'echo edited >notes; touch -d yesterday notes')
    const { shortfall } = await rig.merge()
    assert.equal([sh(rig.work, 'cat notes'), shortfall === undefined], ['edited\n', false])
  })
}

t('[SUPPLY-8] a private file stays if its copy cannot be written', async (ctx) => {
  const rig = await afterTask(ctx, 'rm notes')
  await rig.merge()
  await rig.restore()
  const copy = sh(rig.base, 'find . -path "*/undo-files/*"').trim()
  const next = await afterTask(ctx, 'rm notes')
  sh(next.base, `mkdir -p ${copy}`)
  await assert.rejects(next.merge(), /EISDIR/)
  assert.equal(next.notes(), 'secret\n')
})

t('[SUPPLY-8] a private file that is too large to copy cannot be restored', async (ctx) => {
  const rig = await afterTask(ctx, 'rm notes', 65 * 2 ** 20)
  assert.equal((await rig.merge()).deleted, 0)
  const [{ outcome, error = '' } = {}] = await rig.restore()
  assert.equal([outcome, rig.notes()], ['failed', 'gone\n'])
  assert.match(error, 'no copy of it was kept')
})
