// Tests that the space of the site limits the inputs that a job names, but not its other files.
// tier: full

import { assert, suite } from '../../../harness.ts'
import { shareBench } from './share-bench.ts'

const t = suite('named inputs')
const large = 'x\n'.repeat(100_000)
const limits = { shareBytesMax: 100_000, namedBytesMax: 500_000, homeAccess: 'sandbox' } as const

t('[SPACE-3] named inputs do not count toward the limit of the directory', async (ctx) => {
  const layout = { '~/job/in.bin': large, '~/job/data/a': large, '~/job/notes': '' }
  const bench = await shareBench(ctx, layout, limits)
  for (const script of ['cat in.bin data/*', 'cat in.bin; grep -r y data']) {
    const { files, err } = await bench.wrap(script)
    assert.equal(files, Object.keys(layout).toSorted())
    assert.ok(!err.includes('too large'), err)
  }
})

t('[SPACE-3] other large files stay at home, and explicit limits hold', async (ctx) => {
  const layout = { '~/job/a': large, '~/job/other': large, '~/job/third': large }
  const bench = await shareBench(ctx, layout, limits)
  assert.equal((await bench.wrap('cat a')).files, ['~/job/a'])
  assert.match((await bench.call('sbatch', '--wrap', 'cat a other third')).err, 'does not fit')
  bench.rig.env['GRIDNODE_SHARE_BYTES'] = '100KiB'
  assert.match((await bench.call('sbatch', '--wrap', 'cat a')).err, 'does not fit')
})
