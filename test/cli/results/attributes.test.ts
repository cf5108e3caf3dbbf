// Tests whether a file may have extended attributes that a task has missed.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadAddon } from '../../../node/system/addon.ts'
import { assert, suite } from '../../harness.ts'
import { openMergeRig, sh } from './merge-rig.ts'

const t = suite('extended attributes')
const rules = import.meta.resolve('../../../cli/results/check/misses/other-answers.ts')

t('[HOST-12] any file may have attributes if the addon cannot list them', (ctx) => {
  const path = join(ctx.tmp(), 'plain')
  writeFileSync(path, '')
  const script = `const { mayHaveUserAttributes } = await import(process.argv[1])
    process.stdout.write(String(mayHaveUserAttributes(process.argv[2])))`
  const answer = (...flags: string[]): string =>
    execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script, rules, path], {
      encoding: 'utf8',
    })
  assert.equal(answer('--no-addons'), 'true')
  if (!loadAddon().ok) ctx.skip('needs a C compiler')
  assert.equal(answer(), 'false')
})

t('a new result has no permission that the default ACL of its directory withholds', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  rig.send('mkdir project')
  // The entries of the owner, the group and others: rwx, r-x and none.
  const acl = '0200000001000700ffffffff04000500ffffffff20000000ffffffff'
  const set = `os.setxattr("project", "system.posix_acl_default", bytes.fromhex("${acl}"))`
  sh(rig.work, `python3 -c 'import os; ${set}'`)
  const script =
    'umask 022; cd project; mkdir -p a/b; mkdir -m 700 c; touch a/b/new; echo >>new.log'
  await rig.run(script)
  await rig.merge()
  const modes = "find project -printf '%p %m\\n' | sort"
  const merged = sh(rig.work, modes)
  assert.equal(merged, sh(rig.work, `rm -r project/*; (${script}); ${modes}`))
  assert.match(merged, 'project/a/b/new 640')
})
