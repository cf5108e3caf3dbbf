// Tests that copy-back moves and links files as the task did.

import type { ResultTree } from '../../../protocol/api/batch.ts'
import { assert, suite } from '../../harness.ts'
import { openMergeRig, sh } from './merge-rig.ts'

const t = suite('moved and linked results')

const linking =
  (...names: string[]) =>
  (tree: ResultTree): ResultTree => ({
    ...tree,
    files: tree.files.map((one) => (names.includes(one.path) ? { ...one, linkGroup: 1 } : one)),
  })

t(
  '[HOST-10] each of several equal files keeps its inode when their directory is moved',
  async (ctx) => {
    const rig = openMergeRig(ctx.tmp())
    rig.send('mkdir d; touch -d @1000000000 d/{1..99} copied; ln copied ../held')
    const before = sh(rig.work, 'stat -c %i d/*')
    await rig.run('mv d e; cp copied copy; rm copied')
    assert.equal((await rig.merge()).shortfall, undefined)
    assert.equal(sh(rig.work, 'stat -c %i e/*; stat -c %h copy; ls'), `${before}1\ncopy\ne\n`)
  },
)

t(
  '[HOST-10] a script that links its result succeeds in its first and its second run',
  async (ctx) => {
    for (const setup of [':', 'echo old >result; ln result latest']) {
      const rig = openMergeRig(ctx.tmp())
      rig.send(setup)
      await rig.run('echo new >result; ln -f result latest')
      assert.equal((await rig.merge(0, linking('result', 'latest'))).shortfall, undefined)
      assert.equal(sh(rig.work, 'echo more >>result; cat latest'), 'new\nmore\n')
    }
  },
)

t('[HOST-10] a host cannot link a private file to one that the next job sends', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('touch .pgpass')
  await rig.run('touch notes')
  await rig.merge(0, (tree) => {
    const files = [...tree.files, { ...tree.files[0]!, path: '.pgpass' }]
    return linking('notes', '.pgpass')({ ...tree, files })
  })
  assert.equal(sh(rig.work, 'stat -c %h notes .pgpass'), '1\n1\n')
})

t(
  "[HOST-10] a directory gets the task's time, unless it changes during the download",
  async (ctx) => {
    for (const isChanged of [false, true]) {
      const rig = openMergeRig(ctx.tmp())
      rig.send('mkdir d other; touch -d @1000000000 d other')
      await rig.run('echo new >d/f; touch -d @1100000000 d other')
      const { bytes } = rig.context.client()
      Object.assign(rig.context.client(), {
        bytes(...given: Parameters<typeof bytes>) {
          if (isChanged) sh(rig.work, 'sleep 0.02; touch d/local other/local')
          return bytes(...given)
        },
      })
      await rig.merge()
      const dated = sh(rig.work, 'find d other -type d ! -newermt @1100000000 -newermt @1099999999')
      assert.equal(dated, isChanged ? '' : 'd\nother\n')
    }
  },
)

t('[HOST-10] an append leaves the time of a directory that was not sent', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send(':')
  sh(rig.work, 'mkdir d; echo a >d/all.log; touch -d @1000000000 d')
  await rig.run('mkdir d; echo b >>d/all.log')
  await rig.merge()
  assert.equal(sh(rig.work, 'cat d/all.log; stat -c %Y d'), 'a\nb\n1000000000\n')
})
