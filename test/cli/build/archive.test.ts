// Tests the archive for machines without npm. Unpacked into a folder with a space in its name, it
// runs the demo with only system programs in the PATH.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { writeArchive } from '../../../cli/build/archive.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('release archive')
const root = join(import.meta.dirname, '../../..')

t('contains everything that the program needs, including Node.js', async (ctx) => {
  const archive = await writeArchive(root, ctx.tmp(), 1)
  const folder = join(ctx.tmp(), 'a folder')
  const temporary = join(ctx.tmp(), 'tmp')
  for (const path of [folder, temporary]) mkdirSync(path)
  const unpacked = spawnSync('tar', ['-xzf', archive, '-C', folder], { encoding: 'utf8' })
  assert.equal([unpacked.status, unpacked.stderr], [0, ''])
  const [name = ''] = readdirSync(folder)
  const demo = spawnSync(join(folder, name, 'cli/gridnode'), ['demo'], {
    cwd: '/',
    encoding: 'utf8',
    env: { PATH: '/usr/bin:/bin', HOME: temporary, TMPDIR: temporary },
  })
  assert.equal(demo.status, 0, demo.stdout + demo.stderr)
  assert.match(demo.stdout, /Verified: 3 ledgers/)
  assert.match(demo.stdout, /^ {2}gridnode demo --keep$/m)
})
