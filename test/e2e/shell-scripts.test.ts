// Runs shell scripts that submit jobs and fetch their results, as users write them.

import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'
import { run } from './command.ts'
import { addSite } from './pair.ts'
import { program, type Site } from './site.ts'

const t = suite('shell scripts of users')
let site: Site
let home = ''

t.before(async (ctx) => {
  home = ctx.tmp()
  const options = ['--cores=2', '--set=accounts.shared=true', '--set=api.remote=true']
  // The default limit on results depends on the disk.
  options.push('--set=staging.spool_max=20GiB', '--scheduler=embedded')
  site = await addSite(ctx, ctx.tmp(), { name: 'a', options })
})

async function shell(ctx: Context, script: string) {
  const env = {
    HOME: home,
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER_KEY: join(home, 'key'),
    PATH: `${dirname(program)}:/usr/bin:/bin`,
  }
  const ran = await run('sh', ['-ec', script], { cwd: ctx.tmp(), env })
  assert.equal(ran.code, 0, ran.err + ran.out)
  return ran
}

t('[RUN-13] temporary files above the limit fail a job unless --out omits them', async (ctx) => {
  const { out, err } = await shell(
    ctx,
    `mkdir res; echo own >res/tmp
    gridnode submit -q --fetch res -- sh -c 'echo 1 >tmp; echo ok' >/dev/null
    cat res/stdout res/tmp
    gridnode submit -q --wait --out tmp -- sh -c 'truncate -s 11G big; echo 1 >tmp' >/dev/null
    gridnode submit -q --wait -- truncate -s 11G big >/dev/null || echo failed`,
  )
  assert.equal(out, 'ok\nown\nfailed\n')
  assert.match(err, 'big was not returned')
})

t(
  '[INHERIT-10] a dependent job can create the directory that its parent left, or read it',
  async (ctx) => {
    const { out, err } = await shell(
      ctx,
      `a=$(gridnode submit -q -- sh -ec 'mkdir work; echo 1 >work/x; echo 2 >y')
    gridnode submit --after afterok:$a --fetch b -- sh -ec 'mkdir work; cat y' >&2
    gridnode submit --after afterok:$a --fetch c -- sh -ec 'mkdir -p work; cat work/x' >&2
    cat b/stdout c/stdout`,
    )
    assert.equal(out, '2\n1\n')
    assert.match(err, 'the script creates work')
  },
)

t(
  '[INHERIT-9] a dependent job gets its program, and results instead of their old copies',
  async (ctx) => {
    const { out } = await shell(
      ctx,
      `a=$(gridnode submit -q -- sh -c 'echo new >x; echo new >declared; echo same >y')
    echo old >x; echo own >declared; echo same >y; echo 'cat x y declared' >step.sh
    printf '#!/bin/sh\\n#SBATCH -t 1 -o log\\nsh step.sh\\n' >b.sh
    b=$(gridnode submit -q --after afterok:$a --in declared --fetch b b.sh)
    rm x y
    gridnode submit --after afterok:$b --fetch c -- cat x y >&2
    cat b/log c/stdout`,
    )
    assert.equal(out, 'new\nsame\nown\nnew\nsame\n')
  },
)

t("[CHILD-1] a task runs the host's gridnode", async (ctx) => {
  const { out } = await shell(
    ctx,
    `gridnode submit --fetch res --sites home --may-submit 5 -- sh -c 'gridnode submit -q -- true' >&2
    cat res/stdout`,
  )
  assert.match(out, /^[0-9a-f]{12}\n$/)
})

t(
  'comments that resemble directives give warnings, and a directory of credentials exists',
  async (ctx) => {
    const { err } = await shell(
      ctx,
      `mkdir app; echo API_TOKEN=x7Kq92mZpL4vTb81 >app/.env
    printf '#!/bin/sh\\n# GRID --budget 5\\n#grid --nx 100\\nrmdir app\\n' >a.sh
    gridnode submit -q --wait --in app a.sh`,
    )
    assert.match(err, /warning: line 2: #GRID --budget is ignored[^]*warning: line 3/)
  },
)

t('fetch creates a link, and fails for one that it does not download', async (ctx) => {
  const { out, err } = await shell(
    ctx,
    `mkdir d; ln -s /bin/sh d/sh; echo 1 >input.dat
    gridnode submit --in d --out d --fetch res -- touch d/x >&2 || echo $?
    gridnode submit --in d --in input.dat --fetch new -- sh -ec 'ln -s input.dat copy
      echo 2 >a; ln -s a latest; ln -s unsent broken; ln -s $PWD/a whole' >&2
    readlink new/latest new/broken new/whole; cat new/copy
    gridnode submit --fetch failed -- sh -c 'ln -s /bin/sh sh; exit 3' >&2 || echo $?`,
  )
  assert.equal(out, '1\na\nunsent\na\n1\n3\n')
  assert.match(err, 'are not downloaded: d/sh -> /bin/sh')
})

t('a job can create a directory that also exists locally', async (ctx) => {
  const { out } = await shell(
    ctx,
    `mkdir out; echo old >out/x
    gridnode submit --fetch res -- sh -ec 'mkdir out; echo new >out/y; cat out/*' >&2
    cat res/stdout`,
  )
  assert.equal(out, 'new\n')
})
