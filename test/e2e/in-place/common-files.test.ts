// Tests arrays whose tasks create the same files, as they may on a shared file system.
// group: recorder-sites

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, run, type Place } from '../batch-place.ts'
import {
  copiedBack,
  gridnode,
  newPlace,
  openSites,
  pauseAs,
  pausedAs,
  put,
  read,
  remotePlace,
  sbatch,
} from './two-sites.ts'

const t = suite('the common files of an array')
t.before(openSites)

/** Asserts that each task has succeeded in its first run. */
async function runArray(here: Place, tasks: number, script: string): Promise<void> {
  const row = await copiedBack(sbatch(here, `-a1-${tasks}`, '-o', 'log', '--wrap', script))
  const notes = attempt(here, ['squeue']).err
  assert.equal([row.state, /runs again/.test(notes)], ['done', false], notes + read(here, 'log'))
}

t('[VALID-3] a Python sweep creates one directory, imports and appends to one table', async () => {
  const here = remotePlace()
  put(join(here.directory, 'model.py'), 'def fit(n): return n * n\n')
  put(
    join(here.directory, 'sweep.py'),
    `import os, sys, model
n = int(sys.argv[1])
os.makedirs('results', exist_ok=True)
with open('results/config.json', 'w') as file: file.write('{}')
with open(f'results/{n}', 'w') as file: print(model.fit(n), file=file)
with open('table', 'a') as file: print(n, file=file)
`,
  )
  await runArray(here, 20, 'python3 sweep.py $SLURM_ARRAY_TASK_ID')
  assert.equal(readdirSync(join(here.directory, 'results')).length, 21)
  assert.equal(new Set(read(here, 'table').trim().split('\n')).size, 20)
})

t('[VALID-3] tasks copy one input, build one index and save one session', async () => {
  const here = remotePlace()
  put(join(here.directory, 'params'), 'rate 1\n')
  const script = `mkdir -p out; cp params out/params; [ -e index ] || wc -c params >index
    [ ! -e .session ] || exit 3; echo $SLURM_ARRAY_TASK_ID | tee .session >out/$SLURM_ARRAY_TASK_ID`
  await runArray(here, 3, script)
  const sessions = readdirSync(here.directory).filter((name) => name.startsWith('.session'))
  assert.equal(sessions.map((name) => read(here, name)).toSorted(), ['1\n', '2\n', '3\n'])
  assert.equal(readdirSync(join(here.directory, 'out')).toSorted(), ['1', '2', '3', 'params'])
})

t('[HOST-2] git has no reason to rewrite the index of a copy', async () => {
  const here = remotePlace()
  const commit = 'git -c user.name=A -c user.email=a@example.org commit -qm first'
  run(here, ['sh', '-c', `echo a >a; touch -d 2020-01-01 a; git init -q; git add a; ${commit}`])
  const index = read(here, '.git/index')
  await runArray(here, 3, 'git describe --always --dirty >rev$SLURM_ARRAY_TASK_ID')
  assert.equal(read(here, 'rev3'), run(here, ['git', 'describe', '--always']))
  assert.equal(read(here, '.git/index'), index)
})

t(
  '[VALID-3] a task of a throttled array sees the file of the tasks that it has waited for',
  async () => {
    const here = remotePlace()
    const update = 'rows=$(cat all 2>/dev/null); echo $rows $SLURM_ARRAY_TASK_ID >all'
    const script = `echo result >$SLURM_ARRAY_TASK_ID; ${update}`
    const row = await copiedBack(sbatch(here, '-a1-4%2', '-o', 'log', '--wrap', script))
    assert.equal(row.state, 'done')
    assert.match(read(here, 'all'), /^(\d ){2,3}\d\n$/)
  },
)

t('[VALID-3] it also does if a task that overlaps with it has replaced the file', async () => {
  const here = remotePlace()
  const script = `n=$SLURM_ARRAY_TASK_ID; rows=$(cat all 2>/dev/null)
    [ -n "$rows" ] || { ${pauseAs('row$n')}; }; echo result >$n; echo $rows $n >all`
  const id = sbatch(here, '-a1-3%2', '-o', 'log', '--wrap', script)
  const [first, second] = [await pausedAs('row1'), await pausedAs('row2')]
  put(join(first, 'go'), '')
  const third = await pausedAs('row3')
  put(join(second, 'go'), '')
  await eventually(() => read(here, '2') !== '')
  if (existsSync(third)) put(join(third, 'go'), '')
  assert.equal((await copiedBack(id)).state, 'done')
  assert.match(read(here, 'all'), /^\d 3\n$/)
})

t('[MISS-3] a job of submit finds the directories that exist', () => {
  const code = 'import os\ntry: os.mkdir(chr(111) + "ld")\nexcept FileExistsError: print("exists")'
  const here = newPlace({ 'job.sh': '#!/bin/sh\npython3 make.py\n', 'make.py': code })
  put(join(here.directory, 'old/result'), 'earlier')
  gridnode(here, 'submit', '--sites=remote', '--fetch=results', 'job.sh')
  assert.equal(read(here, 'results/stdout'), 'exists\n')
})
