// Tests in which directory a PBS script starts.

import { assert, suite } from '../../../harness.ts'
import { run } from '../../fixture-node.ts'
import { shareBench } from '../../submit/share/share-bench.ts'
import { put, sent } from './submit-rig.ts'

const t = suite('start directory of qsub')

t('a script starts in the home directory if its paths exist only there', async (ctx) => {
  const layout = { '~/tools/env.sh': '', '~/job/in': '', '~/data/a': '' }
  const { rig } = await shareBench(ctx, layout)
  const submit = async (text: string, command = 'posix/qsub') => {
    put(rig, { 'job.sh': `#!/bin/bash\n${text}\n` })
    const words = ['compat', '--dir', rig.node.directory, '--as', command, '--', 'job.sh']
    const { code, err } = await run(ctx, words, { cwd: rig.cwd, env: rig.env })
    assert.equal(code, 0, err)
    const isMoved = String(rig.job().body['script']).includes('cd "$HOME"; ')
    assert.equal(err.includes('starts in your home directory'), isMoved, err)
    return isMoved
  }
  assert.ok(await submit('#PBS -N x\n. tools/env.sh; cd job; cat in'))
  assert.match(Object.keys(sent(rig)).join(), 'tools/env.sh')
  assert.ok(await submit('cd job; cat in'))
  assert.ok(await submit('. tools/env.sh; cd $PBS_O_WORKDIR; cat in'))
  for (const text of [
    'cd $PBS_O_WORKDIR; cd data',
    'cat in; cd data',
    'mkdir data; cd data',
    'ls .',
  ])
    assert.equal(await submit(text), false, text)
  assert.equal(await submit('#$ -cwd\ncd data', 'grid_engine/qsub'), false)
  assert.equal(await submit('cd data', 'slurm/sbatch'), false)
})
