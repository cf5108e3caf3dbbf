// Tests how the size limit is explained.

import { assert, suite } from '../../../harness.ts'
import { run } from '../../fixture-node.ts'
import { shareBench } from './share-bench.ts'

const t = suite('reason of an oversized job')

t('states the limit once for several files', async (ctx) => {
  const paths = ['~/data/a', '~/data/b', '~/data/c']
  const files = Object.fromEntries(paths.map((path) => [path, 'x'.repeat(5_000)]))
  const bench = await shareBench(ctx, {
    ...files,
    '~/job.sh': `#!/bin/sh\ncat ${paths.join(' ')}\n`,
  })
  bench.rig.env['GRIDNODE_SHARE_BYTES'] = '1KiB'
  const { cwd, env, node } = bench.rig
  const argv = ['explain', '--dir', node.directory, bench.absolute('~/job.sh')]
  const { out } = await run(ctx, argv, { cwd, env })
  assert.equal(out.match(/does not fit/g)?.length, 1, out)
  assert.match(out, 'also beyond that limit: ~/data/b, ~/data/c')
})
