// Flips bits in the database files of a real site, and repairs them as the manual describes, with a
// counterparty of the latest release.

import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { readLeader } from '../../node/site/failover/status-files.ts'
import { databaseOf } from '../../node/site/failover/token-name.ts'
import { entryKey } from '../../protocol/rules/ledger/tables.ts'
import { gridnode } from '../e2e/command.ts'
import { entriesOf, settled } from '../e2e/federation.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { harm, type Harm } from '../node/store/bit-flips.ts'
import { bothVerify, openPair } from './pair.ts'
import { latest } from './versions.ts'

const t = suite('damaged databases of running sites')

async function trading(ctx: Context, ...more: string[]) {
  const options = ['--scheduler', 'embedded', '--cores', '1']
  const pair = await openPair(ctx, latest, { earlier: options, today: [...options, ...more] })
  const { today, earlier } = pair
  for (let limit = 1; limit <= 300; limit++) {
    await today.client.post('/v1/credit', { site: earlier.name, limit: String(limit) })
  }
  await settled({ sites: [today, earlier] })
  const run = (...words: string[]) => gridnode(...words, '--dir', today.directory)
  return {
    ...pair,
    run,
    async expect(code: number, pattern: RegExp, ...words: string[]): Promise<void> {
      const ran = await run(...words)
      assert.equal(ran.code, code, ran.out + ran.err)
      assert.match((ran.out + ran.err).replaceAll(/\s+/g, ' '), pattern)
    },
    async damage(index: number, how: Harm): Promise<void> {
      await today.stop()
      const database = join(today.directory, databaseOf(readLeader(today.directory)?.database ?? 0))
      await harm(database, ['ledgerEntries', entryKey(index)], how)
    },
  }
}

t('damage is reported everywhere, and repaired when the counterparty returns', async (ctx) => {
  const pair = await trading(ctx)
  const { today, earlier, folder, run, expect, damage } = pair
  await earlier.stop()
  await damage(100, 'value')
  await today.start()
  await eventually(async () => (await run('health')).code === 2)
  await today.kill()
  await today.start()
  const named = /ledger entry 100 is damaged/
  await expect(2, named, 'health')
  await expect(1, named, 'billing', 'balance')
  await expect(1, named, 'billing', 'invoice', earlier.name)
  await expect(1, named, 'billing', 'ledger', 'entries', '--from', '95')
  await expect(1, named, 'admin', 'backup', join(folder, 'backup'))
  assert.ok(!existsSync(join(folder, 'backup')))
  await expect(1, /entry 100 cannot read earlier.example.*--from DIR/, 'admin', 'repair')
  await earlier.start()
  await eventually(async () => (await run('health')).code !== 2)
  await expect(0, /./, 'billing', 'balance')
  await expect(0, /copied/, 'admin', 'backup', join(folder, 'backup'))
  await bothVerify(pair)
})

for (const failover of ['off', '20s']) {
  t(
    `exports, backups and a rebuild repair a site with failover.after = ${failover}`,
    async (ctx) => {
      const { today, earlier, folder, expect, damage } = await trading(
        ctx,
        `--set=failover.after=${failover}`,
      )
      const [exported, backup, bad] = [
        join(folder, 'export'),
        join(folder, 'backup'),
        join(folder, 'bad'),
      ]
      const before = await entriesOf(today)
      await expect(0, /written/, 'billing', 'ledger', 'export', exported)
      await earlier.stop()
      await damage(100, 'block')
      await today.start()
      await expect(1, /[1-9]\d* records repaired.*--rebuild/, 'admin', 'repair', '--from', exported)
      await expect(0, /./, 'billing', 'balance')
      await expect(1, /running|leads/, 'admin', 'repair', '--rebuild')
      await today.stop()
      await expect(0, /the ledger is complete/, 'admin', 'repair', '--rebuild')
      await today.start()
      await expect(0, /copied/, 'admin', 'backup', backup)

      await damage(200, 'key')
      await expect(0, /the ledger lacks/, 'admin', 'repair', '--rebuild')
      await today.start()
      await expect(0, /the database is intact/, 'admin', 'repair')
      assert.equal((await entriesOf(today)).slice(0, before.length), before)

      await today.stop()
      for (const how of ['key', 'block', 'zeros', 'value'] as const) {
        rmSync(bad, { recursive: true, force: true })
        cpSync(backup, bad, { recursive: true })
        await harm(join(bad, 'db'), ['ledgerEntries', entryKey(150)], how)
        await expect(1, /is damaged in the backup/, 'admin', 'restore', '--replace', bad)
      }
      await expect(0, /epoch 2/, 'admin', 'restore', '--replace', '--allow-damage', bad)
      await today.start()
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
