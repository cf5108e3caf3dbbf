// LevelDB 1.20 loses a deletion if it puts the versions of a key in several files of one level. It
// keeps old versions only for a snapshot.

import { hash } from 'node:crypto'
import { join } from 'node:path'
import { Level } from 'level'
import { migrateDatabase } from '../../../node/migrations/migrate-database.ts'
import { openUnchecked } from '../../../node/store/database.ts'
import { namespaceOf, storedKey } from '../../../node/store/keyspace.ts'
import { setLayout } from '../../../node/store/layout.ts'
import { openDatabase, openStore } from '../../../node/store/level.ts'
import { sealRecord } from '../../../node/store/sealed-record.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('old versions of a record')

/** 6 MiB that cannot be compressed. A file has 2 MiB. */
const versions = Array.from({ length: 48 }, (_, at) =>
  hash('shake128', String(at), { outputLength: 2 ** 16 }),
)

async function filesWith(directory: string, key: string): Promise<number> {
  await using database = await openUnchecked(directory)
  const lines = database.listFiles().split('\n')
  return lines.filter((line) => line.includes(`:${key}' @`)).length
}

t('an open range or a backup keeps none, and still reads its own moment', async (ctx) => {
  const directory = join(ctx.tmp(), 'db')
  const store = await openStore(directory)
  const put = (key: string, value: unknown) => store.commit([{ table: 'hostJobs', key, value }])
  const keys = Array.from({ length: 3_000 }, (_, at) => String(1_000 + at))
  await store.commit([...keys, 'hot'].map((key) => ({ table: 'hostJobs', key, value: 'first' })))
  const range = store.range('hostJobs', '', '~')[Symbol.asyncIterator]()
  await range.next()
  const backup = store.copyTo(`${directory}.copy`)
  for (const value of [...versions, undefined]) await put('hot', value)
  await store.inspection!.purge()
  const rest = await Array.fromAsync({ [Symbol.asyncIterator]: () => range })
  assert.equal([rest.length, rest.at(-1)], [keys.length, ['hot', 'first']])
  assert.ok((await backup).records > keys.length)
  await store.close()
  assert.equal(await filesWith(directory, 'hot'), 0)
})

t('an upgrade removes those that an earlier release has split between files', async (ctx) => {
  const directory = join(ctx.tmp(), 'db')
  const old = await openStore(directory)
  await old.commit([setLayout(5)]).finally(() => old.close())
  {
    await using level = new Level(directory) as Level & { compactRange(...keys: string[]): unknown }
    await level.open()
    await using _ = level.iterator()
    const key = storedKey(namespaceOf('archive'), 'split')
    for (const value of versions) await level.put(key, sealRecord(key, value))
    await level.del(key)
    await level.compactRange('', '~')
  }
  assert.ok((await filesWith(directory, 'split')) > 1)
  const { store } = await migrateDatabase(await openDatabase(directory, {}), { directory })
  assert.equal(await store.get('archive', 'split'), undefined)
  await store.close()
  assert.equal(await filesWith(directory, 'split'), 0)
})
