// Compares the table of sbatch's options with the newest Slurm that the tests run.

import { sbatchOptionNames } from '../../protocol/scripts/slurm/options.ts'
import { assert, suite } from '../harness.ts'
import { openCluster } from './slurm-rig.ts'

const t = suite('the options of sbatch')

t('every option in the help is known', async (ctx) => {
  const help = await (await openCluster(ctx)).command(['sbatch', '--help'])
  const names = Array.from(help.matchAll(/^ +(?:-\w, )?--([a-z-]+)/gm), ([, name]) => name!)
  assert.ok(names.length > 80)
  assert.equal(
    names.filter((name) => !sbatchOptionNames.includes(name)),
    [],
  )
})
