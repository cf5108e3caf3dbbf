// Tests that the files of the database lose the jobs that a host has deleted.

import { hash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openStore } from '../../../node/store/level.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('purging the database')

t('[VAR-15] no file has a deleted job, whether it was in the log or in a table', async (ctx) => {
  const directory = join(ctx.tmp(), 'db')
  // Compression leaves a part of a hash as it is.
  const [early, late, kept] = ['a', 'b', 'c'].map((one) => hash('sha512', one, 'base64url'))
  const stored = () => {
    const files = readdirSync(directory).map((name) =>
      readFileSync(join(directory, name), 'latin1'),
    )
    const parts = (note: string) => note.match(/.{20}/g)!
    return [early, late, kept].map((note) => parts(note!).some((one) => files.join().includes(one)))
  }
  const job = (key: string, note?: string) => ({ table: 'hostJobs', key, value: note && { note } })
  let store = await openStore(directory)
  ctx.after(() => store.close())
  await store.commit([job('a', early), job('b', late), job('c', kept)])
  await store.commit([job('a')])
  assert.equal(stored(), [true, true, true])
  await store.inspection!.purge()
  assert.equal(stored(), [false, true, true])
  await store.commit([job('b')])
  await store.inspection!.purge()
  assert.equal(stored(), [false, false, true])
  await store.commit([job('c'), job('d', early)])
  await store.close()
  store = await openStore(directory)
  await store.inspection!.purge()
  assert.equal(stored(), [true, false, false])
  assert.equal(await store.get('hostJobs', 'd'), { note: early })
})
