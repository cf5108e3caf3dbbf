// Tests that the batch commands report the options that they ignore.

import { assert, suite } from '../../../harness.ts'
import { openRig, put } from './submit-rig.ts'

const t = suite('ignored options of the batch commands')

t('are reported on standard error, from the script and from the command line', async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, {
    's.sh': '#!/bin/sh\n#SBATCH --qos=long\ntrue\n#SBATCH -n 4\n',
    'p.sh': '#!/bin/sh\n#PBS -k oe\ntrue\n',
    'g.sh': '#!/bin/sh\n#$ -R y\ntrue\n',
  })
  const named = async (command: string, ...args: string[]): Promise<readonly string[]> => {
    const { code, out, err } = await rig.call(command, ...args)
    assert.equal([code, out.includes('ignored')], [0, false], err)
    return err.match(/(?<=^gridnode: ).*(?= is ignored: \w)/gm) ?? []
  }
  assert.equal(await named('slurm/sbatch', '--nice=5', 's.sh'), [
    '--nice',
    'line 2: #SBATCH --qos',
    'line 4: #SBATCH',
  ])
  assert.equal(await named('slurm/sbatch', '--quiet', 's.sh'), [])
  assert.equal(await named('slurm/sbatch', '-t', '1', '-t', '2', '--wrap', 'true'), [])
  assert.equal(await named('posix/qsub', 'p.sh'), ['line 2: #PBS -k'])
  assert.equal(await named('grid_engine/qsub', 'g.sh'), ['line 2: #$ -R'])
  assert.equal(await named('lsf/bsub', '-We', '5', 'true'), ['-We'])
})

t(
  'options that control the command itself (-terse, -verify, -z, -Q) are not ignored',
  async (ctx) => {
    const rig = await openRig(ctx)
    put(rig, { 'job.sh': '#!/bin/sh\n#$ -terse\ntrue\n' })
    assert.match((await rig.call('grid_engine/qsub', '-verify', 'job.sh')).out, 'not submitted')
    assert.throws(() => rig.job(), /no job was/)
    assert.match((await rig.call('grid_engine/qsub', 'job.sh')).out, /^\d+\n$/)
    for (const [command, option] of [
      ['posix/qsub', '-z'],
      ['slurm/sbatch', '-Q'],
    ] as const) {
      const { code, out } = await rig.call(command, option, 'job.sh')
      assert.equal([code, out], [0, ''])
    }
  },
)
