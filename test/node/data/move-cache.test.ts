// Tests that a change of the job directory moves or deletes only what belongs to the cache.

import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { moveCache, prepareCache } from '../../../node/data/cache-directory.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('[SPACE-8] moving the cache')

function directories(ctx: Context) {
  const [from, to] = [join(ctx.tmp(), 'from'), join(ctx.tmp(), 'to')]
  mkdirSync(join(from, 'files'), { recursive: true })
  writeFileSync(join(from, 'files/a'), '1')
  return { from, to }
}

t('a cache moves with its entries', async (ctx) => {
  const { from, to } = directories(ctx)
  await prepareCache(from, 1)
  await moveCache({ from, to })
  assert.equal([existsSync(from), readdirSync(join(to, 'files'))], [false, ['a']])
})

t('other files stay where they are', async (ctx) => {
  const { from, to } = directories(ctx)
  await prepareCache(from, 1)
  writeFileSync(join(from, 'notes.txt'), '1')
  await moveCache({ from, to })
  assert.equal([readdirSync(from), existsSync(to)], [['notes.txt'], false])
})

t('a directory that has never been a cache is unchanged', async (ctx) => {
  const { from, to } = directories(ctx)
  await moveCache({ from, to })
  assert.equal([readdirSync(join(from, 'files')), existsSync(to)], [['a'], false])
})
