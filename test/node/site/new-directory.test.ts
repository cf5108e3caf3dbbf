// A site's files are created inside their directory, completely or not at all.

import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fillDirectory } from '../../../node/site/new-directory.ts'
import { Problem } from '../../../node/system/failure.ts'
import { assert, suite } from '../../harness.ts'

const t = suite("creating a site's data directory")
const occupied = (names: readonly string[]) => new Problem('exists', `has ${names.join()}`)

async function build(building: string): Promise<void> {
  mkdirSync(join(building, 'keys'))
  writeFileSync(join(building, 'gridnode.toml'), '')
}

t('an empty mount point is populated without being replaced', async (ctx) => {
  const directory = ctx.tmp()
  mkdirSync(join(directory, 'lost+found'))
  const { ino } = statSync(directory)
  await fillDirectory(directory, occupied, build)
  assert.equal(readdirSync(directory).sort(), ['gridnode.toml', 'keys', 'lost+found'])
  assert.equal(statSync(directory).ino, ino)
})

t('a failure leaves nothing behind, even after some files were moved', async (ctx) => {
  const [empty, fresh] = [ctx.tmp(), join(ctx.tmp(), 'fresh')]
  for (const directory of [empty, fresh]) {
    await assert.rejects(
      fillDirectory(directory, occupied, async (building) => {
        mkdirSync(join(building, 'keys'))
      }),
      /ENOENT.*gridnode\.toml/,
    )
  }
  assert.equal([readdirSync(empty), existsSync(fresh)], [[], false])
})

t(
  'a retry replaces the files left by a killed attempt, but refuses to replace unrelated files',
  async (ctx) => {
    const directory = ctx.tmp()
    for (const path of ['.unfinished/site/db', 'keys/old']) {
      mkdirSync(join(directory, path), { recursive: true })
    }
    await assert.rejects(fillDirectory(directory, occupied, build), /has keys/)
    writeFileSync(join(directory, '.unfinished/moving'), 'keys\ndb')
    await fillDirectory(directory, occupied, build)
    assert.equal(readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort(), [
      'gridnode.toml',
      'keys',
    ])
  },
)

t('a concurrent second attempt is refused', async (ctx) => {
  const directory = ctx.tmp()
  await fillDirectory(directory, occupied, async (building) => {
    await build(building)
    await assert.rejects(fillDirectory(directory, occupied, build), /another process is writing/)
  })
  assert.equal(readdirSync(directory).sort(), ['gridnode.toml', 'keys'])
})
