// Tests the merge in its own process: on a full disk, beside a locked file, and without permission.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { buildMergeProgram, done, script, setup } from './merge-case.ts'
import { openMergeRig, sh, snapshot } from './merge-rig.ts'

const t = suite('interrupted merges')
let program = ''

t.before((ctx) => void (program = buildMergeProgram(ctx)))

t('on a full disk nothing is lost, and the merge continues when space is free', async (ctx) => {
  const unshare = ['--user', '--map-root-user', '--mount']
  if (spawnSync('unshare', [...unshare, 'true']).status !== 0) ctx.skip('needs user namespaces')
  const rig = openMergeRig(ctx.tmp())
  rig.send(setup)
  const expected = await rig.run(script)
  const disk = ctx.tmp()
  // Each attempt has one more free page. The state directory is on the same disk.
  const attempts = `mount -t tmpfs -o size=2m none ${disk}; cd ${disk}; cp -a ${rig.base}/* .
    cat /dev/zero >fill 2>/dev/null || :
    while ${process.execPath} ${program} ${disk} | tee -a ${rig.base}/outcomes | grep ENOSPC; do
      cmp -s sent/raw work/raw || cmp sent/raw work/moved; truncate -s -4K fill
    done; cp -a work ${rig.base}/final`
  const failed = execFileSync('unshare', [...unshare, 'bash', '-ec', attempts], {
    encoding: 'utf8',
  })
  assert.ok(failed.split('\n').length > 5, failed)
  assert.equal(JSON.parse(sh(rig.base, "sed 's/.*ENOSPC..//' outcomes")), done)
  assert.equal(snapshot(join(rig.base, 'final')), expected)
})

t('a locked file is not replaced', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('echo old >f')
  await rig.run('echo new >f')
  assert.match(sh(rig.work, `flock f ${process.execPath} ${program} ${rig.base}`), 'f is in use')
  assert.equal(sh(rig.work, 'cat f f.gridnode-7'), 'old\nnew\n')
})

t('an unwritable directory blocks only its own files, and all deletions', async (ctx) => {
  // The test's own directory is accessible only to root.
  const rig = openMergeRig(mkdtempSync('/tmp/gridnode-merge-'))
  ctx.after(() => rmSync(rig.base, { recursive: true }))
  rig.send('mkdir closed; echo 1 >a')
  await rig.run('mv a closed; echo 2 >b')
  sh(rig.base, 'chmod 555 work/closed; [ $UID != 0 ] || chown -R nobody .')
  const { notes, unapplied } = JSON.parse(sh('/', `${process.execPath} ${program} ${rig.base}`))
  assert.equal(notes, [
    "not copied back because permission is denied: closed/a; download them with 'gridnode fetch 000000000007'",
    'not deleted, because other changes of the task were not applied: a',
  ])
  assert.equal([unapplied, sh(rig.work, 'cat a b')], [1, '1\n2\n'])
})
