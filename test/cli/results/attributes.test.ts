// Tests whether a file may have extended attributes that a task has missed.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadAddon } from '../../../node/system/addon.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite } from '../../harness.ts'
import { run } from '../../node/host/recorded-task.ts'
import { openMergeRig, sh } from './merge-rig.ts'

const t = suite('extended attributes')
const rules = import.meta.resolve('../../../cli/results/check/misses/other-answers.ts')

/** The entries of the owner, the group and others are rwx, rwx and none. */
function setAcl(path: string): string {
  const acl = '0200000001000700ffffffff04000700ffffffff20000000ffffffff'
  return `python3 -c 'import os; os.setxattr("${path}", "system.posix_acl_default", bytes.fromhex("${acl}"))'`
}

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

t(
  'without a record, a new result gets what the default ACL of its directory leaves',
  async (ctx) => {
    const rig = openMergeRig(ctx.tmp())
    rig.send('mkdir project')
    sh(rig.work, setAcl('project'))
    const script =
      'umask 022; cd project; mkdir -p a/b; mkdir -m 700 c; touch a/b/new; echo >>new.log'
    await rig.run(script)
    await rig.merge()
    const modes = "find project -printf '%p %m\\n' | sort"
    const merged = sh(rig.work, modes)
    assert.equal(merged, sh(rig.work, `rm -r project/*; (${script}); ${modes}`))
    assert.match(merged, 'project/a/b/new 660')
  },
)

t('[HOST-21] a mode is in doubt if the host did not know the default ACL', async (ctx) => {
  const script = `umask 022; touch plain; seq 9 >a; gzip a; echo true >b; chmod +x b; cp b c
    mkdir -m 755 d; touch own; chmod 600 own`
  const { cwd, entries } = await run(ctx, script)
  const base = ctx.tmp()
  const lookups = (await entries()).map((one) => ({
    ...one,
    path: one.path.replaceAll(cwd, join(base, 'work')),
  }))
  const rig = openMergeRig(base, { uses: fileUsesOf(lookups) })
  rig.send(':')
  sh(rig.work, setAcl('.'))
  await rig.run(script)
  const [, paths] = (await rig.merge()).shortfall!.split('would have changed: ')
  assert.equal(paths!.split(', ').toSorted(), ['a.gz', 'b', 'c', 'd'])
  assert.equal(sh(rig.work, 'stat -c %a plain a.gz own'), '660\n640\n600\n')
})

t('[HOST-22] a copy of software is in doubt if it would get another mode here', async (ctx) => {
  const base = ctx.tmp()
  sh(
    base,
    'umask 022; echo key >closed; echo text >open; echo shared >wide; chmod 600 closed; chmod 664 wide',
  )
  const lines = ['closed', 'open', 'wide'].map(
    (name) => `opened ${base}/${name}\nmode /${0o644}${base}/work/${name}\n`,
  )
  const rig = openMergeRig(base, {
    uses: fileUsesOf(parseLookups(`full /modes\n${lines.join('')}`)),
  })
  rig.send(':')
  await rig.run(`for name in closed open wide; do cat ${base}/$name >$name; done`)
  assert.match((await rig.merge()).shortfall!, /mode of an input here: closed$/)
})

t("[HOST-21] a default ACL of the host does not replace the task's umask", async (ctx) => {
  const script = 'umask 077; touch a; mkdir b; umask 022; touch c; stat -c %a a b c'
  const within = ['sh', '-ec', `${setAcl('.')}; ${setAcl('.gridnode')}; exec "$@"`, 'sh']
  assert.equal(await (await run(ctx, script, { within })).out, '600\n700\n644\n')
})

t('[HOST-21] a host cannot set more than permissions', async (ctx) => {
  const base = ctx.tmp()
  const work = join(base, 'work')
  const record = `full /modes\nmode /4095${work}/new\nmoved /etc/passwd/${work}/d\n`
  const rig = openMergeRig(base, { uses: fileUsesOf(parseLookups(record)) })
  rig.send('echo a >old')
  await rig.run('echo b >old; touch new; mkdir d')
  await rig.merge(0, (tree) => ({
    ...tree,
    files: tree.files.map((file) => ({ ...file, mode: 0o7755 })),
    directoryModes: [{ path: 'd', mode: 0o7755 }],
  }))
  assert.equal(sh(rig.work, 'stat -c %a old new d'), '755\n755\n755\n')
})

t("[HOST-12] the record shows that the job's own directory was left backdated", async (ctx) => {
  const linesOf = async (script: string) => (await run(ctx, script)).lines(/attribute/)
  assert.equal(await linesOf('touch -d 2020-06-01 .'), ['attribute /job'])
  assert.equal(await linesOf('touch -d 2020-06-01 .; touch new'), [])
})
