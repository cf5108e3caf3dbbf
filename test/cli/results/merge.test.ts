// Compares the merge of a task's results with what the same script leaves in place, and restores
// the earlier files.

import fs, { statSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { assert, suite, type Context } from '../../harness.ts'
import { openMergeRig, sh, snapshot } from './merge-rig.ts'

const t = suite('merging results')
const group = process.getuid!() === 0 ? 100 : process.getgroups!().at(-1)!

function open(ctx: Context, setup: string) {
  const rig = openMergeRig(ctx.tmp())
  rig.send(setup)
  return rig
}

const types = (path: string, version: number): string[] => [
  ':',
  `echo ${version} >${path}`,
  `mkdir ${path}`,
  `mkdir -p ${path}/empty${version} ${path}/sub; echo ${version} >${path}/sub/f${version}`,
  `ln -s file${version} ${path}`,
  `ln -s directory${version} ${path}`,
  `ln -s missing${version} ${path}`,
]
const pairs = [...types('', 0).keys()].flatMap((from, _, all) =>
  all.map((to) => ({ from, to, path: `p${from}${to}` })),
)
const before = `for i in 1 2; do echo $i >file$i; mkdir directory$i; echo $i >directory$i/f; done
  ${pairs.map(({ from, path }) => types(path, 1)[from]).join('\n')}`
const after = `rm -rf p*; ${pairs.map(({ to, path }) => types(path, 2)[to]).join('\n')}`

t('[ARCHIVE-5] every change between types is applied, and can be undone', async (ctx) => {
  const rig = open(ctx, before)
  const [original, expected] = [snapshot(rig.work), await rig.run(after)]
  const outcome = await rig.merge()
  assert.equal(outcome, { deleted: 11, replaced: 24, notes: [], conflicts: [], unapplied: 0 })
  assert.equal(snapshot(rig.work), expected)
  assert.equal(await rig.merge(), outcome)
  await rig.restore()
  const restored = snapshot(rig.work).split('\n')
  assert.equal(
    original.split('\n').filter((line) => !restored.includes(line)),
    [],
  )
})

t('a local change survives every change of the task', async (ctx) => {
  const rig = open(ctx, before)
  await rig.run(after)
  sh(rig.work, pairs.map(({ path }) => `rm -rf ${path}; echo local >${path}`).join('\n'))
  const { conflicts, deleted, replaced } = await rig.merge()
  assert.equal(sh(rig.work, 'cat p??'), 'local\n'.repeat(pairs.length))
  assert.equal(sh(rig.work, 'cat p?[14].gridnode-7 p?3.gridnode-7/sub/f2'), '2\n'.repeat(21))
  assert.equal([conflicts.length, deleted, replaced], [40, 0, 0])
})

t('without a complete change set, nothing is deleted and the kept paths are named', async (ctx) => {
  const rig = open(ctx, 'mkdir -p raw/a; echo 1 >raw/a/f')
  await rig.run('rm -r raw')
  const earlier = await rig.merge(0, ({ changes: _, ...tree }) => tree)
  const incomplete = await rig.merge(0, (tree) => ({
    ...tree,
    changes: { ...tree.changes!, complete: false },
  }))
  assert.equal(
    [...earlier.notes, ...incomplete.notes, sh(rig.work, 'cat raw/a/f')],
    [
      'not deleted, because the host has not reported its deletions: raw',
      'not deleted, because the results are incomplete: raw',
      '1\n',
    ],
  )
})

t('lines are joined only on evidence of an append', async (ctx) => {
  const rig = open(ctx, 'seq 3 | tee t.csv >t.log; : >best.json')
  for (const task of [1, 2]) {
    await rig.run('seq 5 >t.csv; echo 4 >>t.log; echo $TASK >best.json', task)
    await rig.merge(task)
  }
  assert.equal(
    sh(rig.work, 'for f in *; do echo $f $(cat $f); done'),
    'best.json 1\nbest.json.gridnode-7 2\nt.csv 1 2 3 4 5\nt.log 1 2 3 4 4\n',
  )
})

t('a directory that tasks create with conflicting contents is kept whole for each', async (ctx) => {
  const rig = open(ctx, ':')
  const script = `for d in runs/version_0 out; do
    mkdir -p $d/ck; echo $TASK | tee $d/params >$d/ck/$TASK; done`
  await rig.run(script, 1)
  await rig.merge(1)
  await rig.run(script, 2)
  assert.equal((await rig.merge(2)).conflicts.length, 2)
  assert.equal(sh(rig.work, 'grep -r . * | LC_ALL=C sort').trim().split('\n'), [
    'out.gridnode-7_2/ck/2:2',
    'out.gridnode-7_2/params:2',
    'out/ck/1:1',
    'out/ck/2:2',
    'out/params:1',
    'runs/version_0.gridnode-7_2/ck/2:2',
    'runs/version_0.gridnode-7_2/params:2',
    'runs/version_0/ck/1:1',
    'runs/version_0/params:1',
  ])
})

t('conflicts in many directories list their parent once, and have a limit', async (ctx) => {
  const rig = open(ctx, ':')
  const script = 'for d in s{1..20}; do mkdir $d; echo $TASK >$d/f; done'
  await rig.run(script, 1)
  sh(rig.work, `${script}; mkdir s1.gridnode-7_{2..17} s2.gridnode-7_{2..16}`)
  const { opendirSync } = fs
  let listings = 0
  fs.opendirSync = (path, options) => {
    if (path === rig.work) listings++
    return opendirSync(path, options)
  }
  syncBuiltinESMExports()
  await rig.merge(1).finally(() => {
    fs.opendirSync = opendirSync
    syncBuiltinESMExports()
  })
  assert.equal([listings, sh(rig.work, 'echo s[12].*_1')], [1, 's2.gridnode-7_1\n'])
})

t('an open SQLite database gets a conflict copy', async (ctx) => {
  const rig = openMergeRig(ctx.tmp())
  for (const [name, rows] of Object.entries({ old: 0, new: 50 })) {
    using database = new DatabaseSync(join(rig.base, name))
    database.exec('PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; CREATE TABLE t(x)')
    database.exec('INSERT INTO t VALUES (zeroblob(999));'.repeat(rows))
  }
  rig.send('cp ../old r.db')
  await rig.run('cp ../new r.db')
  using local = new DatabaseSync(join(rig.work, 'r.db'))
  local.exec('INSERT INTO t VALUES (1)')
  assert.match((await rig.merge()).conflicts.join(), 'r.db is in use by another program')
  assert.equal(local.prepare('PRAGMA integrity_check').get()!['integrity_check'], 'ok')
  sh(rig.work, 'cmp r.db ../old; cmp r.db.gridnode-7 ../new')
})

t(
  'a database is replaced only if the journal that the task removed is deleted too',
  async (ctx) => {
    for (const [edit, expected] of [
      [':', 'r.db:new\n'],
      ['echo local >f', 'r.db-wal:old\nr.db.gridnode-7:new\nr.db:old\n'],
    ] as const) {
      const rig = open(ctx, 'echo old | tee r.db >r.db-wal')
      await rig.run('echo new | tee r.db >f; rm r.db-wal')
      sh(rig.work, edit)
      await rig.merge()
      assert.equal(sh(rig.work, 'grep -H . r.db* | LC_ALL=C sort'), expected)
    }
  },
)

t('a rewritten file keeps its group and holes, and a broken hard link is reported', async (ctx) => {
  const rig = open(ctx, `echo 1 >f; chgrp ${group} f; ln f ../other`)
  const expected = await rig.run('truncate -s 4M f; echo 2 >>f; truncate -s 8M f')
  assert.equal((await rig.merge()).notes, [
    'replaced by a new file, so its other hard links are unchanged: f',
  ])
  const { gid, blocks } = statSync(join(rig.work, 'f'))
  assert.equal([snapshot(rig.work), gid, blocks < 1_024], [expected, group, true])
})

t('a conflict on a name of 250 bytes gets a copy', async (ctx) => {
  const name = 'n'.repeat(250)
  const rig = open(ctx, ':')
  await rig.run(`echo task >${name}; echo other >other`)
  sh(rig.work, `echo local >${name}`)
  await rig.merge()
  assert.equal(sh(rig.work, 'cat * | sort'), 'local\nother\ntask\n')
})

t('a new link cannot lead to a local file that was not sent', async (ctx) => {
  const rig = open(ctx, ':')
  await rig.run('mkdir d; echo host >f; ln -s d l1; ln -s f l2; ln -s d/key l3; ln -s out/x l4')
  sh(rig.work, 'mkdir d; echo own | tee f >d/key; ln -s .. out')
  assert.equal((await rig.merge()).notes.length, 4)
  assert.equal(sh(rig.work, 'find . -type l'), './out\n')
})

t('restore keeps later edits, and can select paths or write elsewhere', async (ctx) => {
  const rig = open(ctx, 'mkdir d; echo old | tee a b >d/c; touch -d @1000000000 a')
  await rig.run('echo job | tee a >b; rm -r d')
  await rig.merge()
  sh(rig.work, 'echo later >b')
  await rig.restore({ paths: [join(rig.work, 'd/c')], into: join(rig.base, 'into') })
  assert.equal(sh(rig.base, 'grep -r . into; ls work'), 'into/d/c:old\na\nb\n')
  await rig.restore()
  assert.equal(
    sh(rig.work, 'grep -r . *; stat -c %Y a'),
    'a:old\nb:old\nb.gridnode-7:later\nd/c:old\n1000000000\n',
  )
  assert.equal(new Set((await rig.restore()).map(({ outcome }) => outcome)), new Set(['unchanged']))
})

t('moved files and directories keep their group', async (ctx) => {
  const rig = open(ctx, `mkdir -p d/s; echo 1 >d/s/f; echo 2 >g; chgrp -R ${group} *; chmod 2770 d`)
  const expected = await rig.run('mv d e; mv g h')
  await rig.merge()
  assert.equal([snapshot(rig.work), sh(rig.work, `find * ! -gid ${group}`)], [expected, ''])
})

t("a task's mode does not expose what the owner has made private", async (ctx) => {
  const rig = open(ctx, 'mkdir d; echo 1 | tee a b c; chmod 644 a b c; chmod 755 d')
  await rig.run('echo 2 >b; chmod +x a b; chmod 400 c; chmod g+w d')
  sh(rig.work, 'chmod go= a b c d')
  for (const { notes } of [await rig.merge(), await rig.merge()]) {
    assert.match(notes.join(), /^the task's mode was not fully applied, .*: [abd], [abd], [abd]$/)
  }
  assert.equal(sh(rig.work, 'stat -c %a a b c d; cat b'), '600\n600\n400\n700\n2\n')
})

t('a file that is written again with the sent content conflicts with its deletion', async (ctx) => {
  const rig = open(ctx, 'echo A >x; touch -d @1000000000 x')
  await rig.run('echo A >x')
  sh(rig.work, 'rm x')
  assert.match((await rig.merge()).conflicts.join(), 'x was deleted by another task or program')
  assert.equal(sh(rig.work, 'cat x.gridnode-7'), 'A\n')
})
