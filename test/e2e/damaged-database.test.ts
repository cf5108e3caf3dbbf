// Flips bits in the database files of a real site, and repairs them as the manual describes.

import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { readLeader } from '../../node/site/failover/status-files.ts'
import { databaseOf } from '../../node/site/failover/token-name.ts'
import { entryKey } from '../../protocol/rules/ledger/tables.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { harm, type Harm } from '../node/store/bit-flips.ts'
import { gridnode } from './command.ts'
import { entriesOf, settled } from './federation.ts'
import { allVerify, openPair } from './pair.ts'

const t = suite('damaged databases of running sites')

async function trading(ctx: Context, ...more: string[]) {
  const options = ['--scheduler', 'embedded', '--cores', '1']
  const pair = await openPair(ctx, { peer: options, main: [...options, ...more] })
  const { main, peer } = pair
  for (let limit = 1; limit <= 300; limit++) {
    await main.client.post('/v1/credit', { site: peer.name, limit: String(limit) })
  }
  await settled({ sites: [main, peer] })
  const run = (...words: string[]) => gridnode(...words, '--dir', main.directory)
  return {
    ...pair,
    run,
    async expect(code: number, pattern: RegExp, ...words: string[]): Promise<void> {
      const ran = await run(...words)
      assert.equal(ran.code, code, ran.out + ran.err)
      assert.match((ran.out + ran.err).replaceAll(/\s+/g, ' '), pattern)
    },
    async damage(index: number, how: Harm): Promise<void> {
      await main.stop()
      const database = join(main.directory, databaseOf(readLeader(main.directory)?.database ?? 0))
      await harm(database, ['ledgerEntries', entryKey(index)], how)
    },
  }
}

t('damage is reported everywhere, and repaired when the counterparty returns', async (ctx) => {
  const pair = await trading(ctx)
  const { main, peer, folder, run, expect, damage } = pair
  await peer.stop()
  await damage(100, 'value')
  await main.start()
  await eventually(async () => (await run('health')).code === 2)
  await main.kill()
  await main.start()
  const named = /ledger entry 100 is damaged/
  await expect(2, named, 'health')
  await expect(1, named, 'billing', 'balance')
  await expect(1, named, 'billing', 'invoice', peer.name)
  await expect(1, named, 'billing', 'ledger', 'entries', '--from', '95')
  await expect(1, named, 'admin', 'backup', join(folder, 'backup'))
  assert.ok(!existsSync(join(folder, 'backup')))
  await expect(1, /entry 100 cannot read peer.example.*--from DIR/, 'admin', 'repair')
  await peer.start()
  await eventually(async () => (await run('health')).code !== 2)
  await expect(0, /./, 'billing', 'balance')
  await expect(0, /copied/, 'admin', 'backup', join(folder, 'backup'))
  await allVerify(folder, [main, peer])
})

for (const failover of ['off', '20s']) {
  t(
    `exports, backups and a rebuild repair a site with failover.timeout = ${failover}`,
    async (ctx) => {
      const { main, peer, folder, expect, damage } = await trading(
        ctx,
        `--set=failover.timeout=${failover}`,
      )
      const [exported, backup, bad] = [
        join(folder, 'export'),
        join(folder, 'backup'),
        join(folder, 'bad'),
      ]
      const before = await entriesOf(main)
      await expect(0, /written/, 'billing', 'ledger', 'export', exported)
      await peer.stop()
      await damage(100, 'block')
      await expect(1, /database file .* is damaged.*--rebuild/, 'start')
      await expect(2, /database file .* is damaged.*--rebuild/, 'health')
      await expect(0, /the ledger lacks/, 'admin', 'repair', '--rebuild')
      await main.start()
      await expect(0, /the database is intact/, 'admin', 'repair', '--from', exported)
      await expect(0, /./, 'billing', 'balance')
      await expect(1, /running|leads/, 'admin', 'repair', '--rebuild')
      await expect(0, /copied/, 'admin', 'backup', backup)

      await damage(200, 'key')
      await expect(0, /the ledger lacks/, 'admin', 'repair', '--rebuild')
      await main.start()
      await expect(0, /the database is intact/, 'admin', 'repair')
      assert.equal((await entriesOf(main)).slice(0, before.length), before)

      await main.stop()
      for (const how of ['key', 'block', 'zeros', 'value'] as const) {
        rmSync(bad, { recursive: true, force: true })
        cpSync(backup, bad, { recursive: true })
        await harm(join(bad, 'db'), ['ledgerEntries', entryKey(150)], how)
        await expect(1, /is damaged in the backup/, 'admin', 'restore', '--replace', bad)
      }
      await expect(0, /epoch 2/, 'admin', 'restore', '--replace', '--allow-damage', bad)
      await main.start()
      await expect(
        0,
        /1 record repaired; the database is intact/,
        'admin',
        'repair',
        '--from',
        backup,
      )
    },
  )
}
