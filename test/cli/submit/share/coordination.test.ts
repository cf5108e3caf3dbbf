// Tests which jobs stay at a home that runs them in place, because copies of their files would not do.

import { assert, suite } from '../../../harness.ts'
import { shareBench } from './share-bench.ts'

const t = suite('coordination through files')

const layout = {
  '~/job/step': '0\n',
  '~/job/items': 'a\nb\n',
}
const array = '--array=1-3'

t('tasks that coordinate stay at a home that runs them in place', async (ctx) => {
  const { wrap } = await shareBench(ctx, layout, { inPlace: true })
  for (const [script, reason] of [
    ['flock -w 5 items true', 'flock as a lock'],
    ['(flock 9; true) 9>guard', 'flock as a lock'],
    ['[ $SLURM_ARRAY_TASK_ID = 1 ] && echo a,b >table; echo 1,2 >>table', 'and append to table'],
  ] as const) {
    const { place, err } = await wrap(script, array)
    assert.equal([place, err.includes(reason)], ['home', true], `${script}: ${err}`)
  }
  assert.equal((await wrap('true', `${array}%1`)).place, 'home')
})

t('independent tasks may travel', async (ctx) => {
  const { wrap } = await shareBench(ctx, layout, { inPlace: true })
  for (const [script, option] of [
    ['cat step >>log; mkdir -p locks; mkdir blocks || exit 1; mkdir out || true', array],
    ['[ -f table ] || echo a,b >table; echo 1,2 >>table', array],
    ['echo a >log.$SLURM_ARRAY_TASK_ID; echo b >>log.$SLURM_ARRAY_TASK_ID', array],
    ['flock /tmp/guard true; mkdir /tmp/lock', array],
  ] as const) {
    const { place, err } = await wrap(script, option)
    assert.equal([place, err], ['anywhere', ''], script)
  }
})

t('a job that gets a copy anyway has a warning', async (ctx) => {
  const files = {
    '~/job/job.sh': '#!/bin/sh\n#GRID --place anywhere\nflock guard true\n',
  }
  const copying = await shareBench(ctx, files)
  const inPlace = await shareBench(ctx, files, { inPlace: true })
  const warning = /warning: .*flock as a lock, but each task has its own copy/
  const { place, err } = await copying.wrap('flock guard true', array)
  assert.equal([place, warning.test(err)], ['anywhere', true], err)
  assert.match((await inPlace.submit('sbatch', array, 'job.sh')).err, warning)
})

t(
  'an unchecked job stays if its directory is too large, unless it lists its inputs',
  async (ctx) => {
    const big = 'x'.repeat(4096)
    const placeOf = async (files: Record<string, string>, script: string, policy: object) => {
      const bench = await shareBench(
        ctx,
        { '~/job/in': '', '~/job/job.sh': script, ...files },
        policy,
      )
      const env = { GRIDNODE_SHARE_BYTES: '2KiB', GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' }
      Object.assign(bench.rig.env, env)
      return (await bench.submit('sbatch', 'job.sh')).place
    }
    const [plain, declaring] = ['#!/bin/sh\ncat in\n', '#!/bin/sh\n#GRID --in in\ncat in\n']
    const inPlace = { inPlace: true }
    assert.equal(
      [
        await placeOf({ '~/job/data/a': big }, plain, inPlace),
        await placeOf({ '@/scratch/raw/a': big, '~/job/data': '-> @/scratch/raw' }, plain, inPlace),
        await placeOf({ '~/job/data/a': big }, declaring, inPlace),
        await placeOf({ '~/job/data/a': big }, plain, {}),
      ],
      ['home', 'home', 'anywhere', 'anywhere'],
    )
  },
)

t('a workflow manager stays only if it submits to the scheduler', async (ctx) => {
  const files = {
    '~/job/conf/outer.config': "includeConfig 'outer.config'\nincludeConfig '../site.config'",
    '~/job/site.config': "executor {\n  name = 'sge'\n}",
    '~/job/nextflow.config':
      "// executor = 'lsf'\nprofiles {\n  a { x = 1 }\n  b {\n    process.executor = 'slurm'\n  }\n}",
    '~/.config/snakemake/site/config.yaml': 'cluster: sbatch',
  }
  const { wrap } = await shareBench(ctx, files, { inPlace: true })
  for (const [script, stays] of [
    ['nextflow run a.nf -c site.config', true],
    ['nextflow run a.nf -profile a,b', true],
    ['nextflow run a.nf -profile a', false],
    ['nextflow run a.nf -c conf/outer.config', true],
    ['export NXF_EXECUTOR=slurm; nextflow run a.nf', true],
    ['export SNAKEMAKE_PROFILE=site; snakemake', true],
    ['snakemake --workflow-profile none --profile site', true],
    ['snakemake -e slurm', true],
    ['snakemake --executor slurm', true],
    ['snakemake --profile site', true],
    ['snakemake --executor slurm-jobstep --cluster-config x', false],
  ] as const) {
    const { place, err } = await wrap(script)
    assert.equal([place === 'home', err.includes('submits jobs')], [stays, stays], script + err)
  }
})

t('a script for an unsupported scheduler stays until it has #GRID lines', async (ctx) => {
  const start = '#!/bin/sh\n#COBALT -n 4\n'
  const { submit } = await shareBench(ctx, {
    '~/job/a.sh': `${start}true\n`,
    '~/job/b.sh': `${start}#GRID --cores 1\ntrue\n`,
  })
  const { place, err } = await submit('submit', 'a.sh')
  assert.match(err, /line 2: .*unsupported scheduler/)
  assert.equal([place, (await submit('submit', 'b.sh')).place], ['home', 'anywhere'])
})
