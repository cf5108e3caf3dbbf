// Tests that copy-back appends in place, beside local programs that hold the file open.

import { closeSync, openSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { openMergeRig, recorded, sh } from './merge-rig.ts'

const t = suite('appending in place')

for (const start of ['', 'p,e\n']) {
  t(`a file of ${start.length} bytes that only grew keeps a local writer's lines`, async (ctx) => {
    const rig = openMergeRig(ctx.tmp())
    rig.send(`printf '${start}' >table`)
    const descriptor = openSync(join(rig.work, 'table'), 'a')
    await rig.run('echo remote >>table; touch -d 2020-01-01 table')
    const { conflicts, replaced } = await rig.merge()
    assert.equal(sh(rig.work, 'date -r table +%F'), '2020-01-01\n')
    writeSync(descriptor, 'local\n')
    closeSync(descriptor)
    assert.equal([conflicts, replaced], [[], 1])
    assert.equal(sh(rig.work, 'cat table'), `${start}remote\nlocal\n`)
  })
}

t('a file with other hard links, or with holes, is replaced', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('echo 1 | tee linked >sparse; ln linked ../twin')
  await rig.run('echo 2 >>linked; truncate -s 100M sparse')
  await rig.merge()
  assert.equal(sh(rig.work, 'cat linked ../twin'), '1\n2\n1\n')
  assert.ok(statSync(join(rig.work, 'sparse')).blocks < 20_000)
})

t('an extension without evidence of an append conflicts with a local change', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('echo 0 >table')
  await rig.run('echo remote >>table')
  sh(rig.work, 'echo local >>table')
  assert.equal((await rig.merge()).conflicts.length, 1)
  assert.equal(sh(rig.work, 'cat table table.gridnode-7'), '0\nlocal\n0\nremote\n')
})

t('[INHERIT-7] recorded appends are joined, unless they may repeat a header', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('echo id >old')
  const conflicts: string[] = []
  for (const task of [0, 1]) {
    await rig.run(
      'echo $TASK | tee -a old >>new; echo ok >>same; printf "id\\n$TASK\\n" >>headed',
      task,
    )
    conflicts.push(...(await rig.merge(task, recorded)).conflicts)
  }
  assert.match(conflicts.join('\n'), /^\S+headed was also changed.*headed.gridnode-7$/)
  assert.equal(
    sh(rig.work, 'for f in *; do echo $f $(cat $f); done'),
    'headed id 0\nheaded.gridnode-7 id 1\nnew 0 1\nold id 0 1\nsame ok ok\n',
  )
})

t('[INHERIT-7] a copy that two tasks have resumed is not appended twice', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('seq 2 >text; printf ab >binary')
  for (const task of [0, 1]) {
    await rig.run('seq 3 4 >>text; printf cd >>binary', task)
    await rig.merge(task, recorded)
  }
  assert.equal(sh(rig.work, 'cat *'), 'abcd1\n2\n3\n4\n')
})
