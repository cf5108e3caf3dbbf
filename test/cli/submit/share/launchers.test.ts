// Tests that a launcher is sent with the program that it finds relative to itself.

import { assert, suite } from '../../../harness.ts'
import { shareBench } from './share-bench.ts'

const t = suite('launchers')

t('a launcher is sent with its program', async (ctx) => {
  const missed: string[] = []
  for (const root of [
    'root=$(dirname "$0")/..',
    'root=$(dirname "$(dirname "$(readlink -f "$0")")")',
    'root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)',
    `self=$0; while [ -h "$self" ]; do self=$(readlink -- "$self"); done\nroot=$(CDPATH='' cd -P -- "\${self%/*}/.." && pwd)`,
  ]) {
    const { rig, absolute, submit } = await shareBench(ctx, {
      '~/tool/bin/tool': `#!/bin/bash\n${root}\nexec python3 "$root/src/main.py"\n`,
      '~/tool/src/main.py': '',
    })
    Object.assign(rig.env, { PATH: absolute('~/tool/bin:/usr/bin:/bin') })
    const { files } = await submit('submit', '--', 'tool')
    if (!files.includes('~/tool/src/main.py')) missed.push(root)
  }
  assert.equal(missed, [])
})

t('[CHILD-1] the launcher of gridnode is not sent', async (ctx) => {
  const { rig, absolute, submit } = await shareBench(ctx, { '~/grid/bin/gridnode': '#!/bin/sh\n' })
  Object.assign(rig.env, { PATH: absolute('~/grid/bin:/usr/bin:/bin') })
  for (const command of ['gridnode', '~/grid/bin/gridnode']) {
    const { files, layers } = await submit(
      'submit',
      '--in=.',
      '--',
      'sh',
      '-c',
      `${command} status`,
    )
    assert.equal([files, layers], [[], []])
  }
})
