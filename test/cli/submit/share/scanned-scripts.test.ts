// Tests what a job's document states about helper scripts, programs and shell start-up files.

import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { redirectionsOf } from '../../../../protocol/rules/jobs/redirections.ts'
import { rootsDirectory } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite } from '../../../harness.ts'
import { softwareBench } from '../software/software-bench.ts'
import { shareBench } from './share-bench.ts'

const t = suite('the scripts that a submitted job runs')

const documentOf = ({ rig }: Awaited<ReturnType<typeof shareBench>>) =>
  rig.job().body as unknown as JobDocument

t('[INHERIT-7] appends are found in helpers and programs, and behind links', async (ctx) => {
  const bench = await shareBench(ctx, {
    '~/job/add.sh': 'echo 1 >>"$1"; rm -f old; for m in gcc/9; do module load $m; done',
    '~/job/fit.py': 'open("fit.csv", "a")',
    '~/job/out': '-> @/scratch/out',
    '@/scratch/out/t.csv': '',
  })
  await bench.wrap('sh add.sh out/t.csv; python3 fit.py; echo 1 >>old')
  const paths = [rootsDirectory + bench.absolute('@/scratch/out/t.csv'), 'fit.csv', 'old', 't.csv']
  const document = documentOf(bench)
  assert.equal(paths.map(redirectionsOf(document)), ['append', 'append', 'overwrite', undefined])
  assert.equal(document.platform?.modules, ['gcc/9'])
})

t('[INHERIT-7] appends are relative to the root of the tree, not to the directory', async (ctx) => {
  const bench = await shareBench(ctx, { '~/p/all': '', '~/p/run/t': '' }, { cwd: '~/p/run' })
  await bench.wrap('echo 1 >>t; echo 1 >>../all')
  const found = ['run/t', 'all', 't', 'run/all'].map(redirectionsOf(documentOf(bench)))
  assert.equal(found, ['append', 'append', undefined, undefined])
})

t('the variables of a login have the values that bash assigns', async (ctx) => {
  const bench = await shareBench(ctx, {
    '~/.bashrc': 'export A=${B:-1} C="x #y"\n: <<OLD\nA=2\nOLD\nunused() {\n  C=3\n}\nD=4\n',
  })
  await bench.wrap("echo $A $C '$D'", '--export=NONE')
  assert.equal(
    documentOf(bench).environment.filter(({ name }) => name.length === 1),
    [
      { name: 'A', value: '1' },
      { name: 'C', value: 'x #y' },
    ],
  )
})

t('PATH entries of a start-up file are found in functions and loops', (ctx) => {
  const bench = softwareBench(ctx, {
    '~/.bashrc': `add() { case :$PATH: in *:$1:*) ;; *) PATH=$1:$PATH;; esac; }
      for d in a{1..20} tools; do add $HOME/$d/bin; done
      unused() {
        PATH=$HOME/old/bin:$PATH
      }`,
    '~/tools/bin/tool': '#!/bin/sh\n',
    '~/old/bin/tool': '#!/bin/sh\n',
  })
  assert.equal(bench.find('tool', {}, false).shellSetup, 'export PATH=~/tools/bin:"$PATH"\n')
})
