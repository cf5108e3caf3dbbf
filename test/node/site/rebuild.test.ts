// Tests damage outside the ledger: what a rebuild refuses to lose, and what the daemon rewrites.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { DamageWatch } from '../../../node/site/damage/damage-watch.ts'
import { rebuild } from '../../../node/site/damage/rebuild.ts'
import { init } from '../../../node/site/enroll.ts'
import { openStore } from '../../../node/store/level.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { harm, type Harm } from '../store/bit-flips.ts'
import { listen } from './sponsor.ts'

const t = suite('damaged records outside the ledger')

async function damaged(ctx: Context, table: string, how: Harm) {
  const directory = join(ctx.tmp(), 'site')
  const database = join(directory, 'db')
  await init({ directory, site: 'a.example', listen, found: 'testers' })
  const store = await openStore(database)
  const keys = Array.from({ length: 400 }, (_, at) => String(100 + at))
  await store.commit(keys.map((key) => ({ table, key, value: sha256Hex(key) })))
  const tables = await store.loadAll()
  await store.close()
  await harm(database, [table, '300'], how)
  return { directory, database, tables }
}

for (const how of ['value', 'zeros'] as const) {
  t(`receipts with damage of kind ${how} are discarded only on request`, async (ctx) => {
    const { directory, database } = await damaged(ctx, 'receipts', how)
    await assert.rejects(rebuild(directory, { discard: false }), /some receipts .*--discard/)
    const { discarded, missing, replaced } = await rebuild(directory, { discard: true })
    assert.equal([discarded, missing, readdirSync(replaced)], [['receipts'], 0, ['db']])
    const store = await openStore(database)
    ctx.after(() => store.close())
    assert.equal(await store.get('receipts', '300'), undefined)
    assert.equal(await store.get('receipts', '499'), sha256Hex('499'))
  })

  t(`archived or resident records with damage of kind ${how} require a restore`, async (ctx) => {
    for (const table of ['archive', 'outbox']) {
      const { directory, database } = await damaged(ctx, table, how)
      const before = readdirSync(database)
      await assert.rejects(rebuild(directory, { discard: true }), /Restore a backup/)
      assert.equal(readdirSync(database), before)
    }
  })
}

t('a resident record is rewritten from memory, unless it differs from the commit', async (ctx) => {
  const { directory, database, tables } = await damaged(ctx, 'outbox', (block) => {
    block[block.indexOf(sha256Hex('300').slice(20, 26))]! ^= 1
  })
  const store = await openStore(database)
  const logger = createLogger({
    level: 'error',
    sink: { write() {} },
    readable: false,
    linesPerSecondMax: 1,
  })
  const watch = new DamageWatch({ directory, store, tables, logger })
  ctx.after(() => watch.stop().then(() => store.close()))
  watch.open()
  tables.get('outbox')!.set('300', 'uncommitted')
  assert.equal((await watch.repair([])).damaged, ['the record "300" of outbox'])
  tables.get('outbox')!.set('300', sha256Hex('300'))
  assert.equal((await watch.repair([])).remaining, 0)
  assert.equal(await store.get('outbox', '300'), sha256Hex('300'))
})
