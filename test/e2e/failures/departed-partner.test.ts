// Tests the restore of a site whose partner has left since the backup, with real processes.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, suite } from '../../harness.ts'
import { gridnode } from '../command.ts'
import { ended, ledgerOf, openFederation, settled, waitForLinks } from '../federation.ts'
import { submit } from '../jobs.ts'

const t = suite('restore after a partner has left')

t(
  "recover --from restores the debt from the partner's export, which completes the audit",
  async (ctx) => {
    const federation = await openFederation(ctx, {
      sites: [
        { name: 'a.example', cores: 1 },
        { name: 'b.example', cores: 1 },
      ],
    })
    const [home, host] = [federation.site('a.example'), federation.site('b.example')]
    const folder = ctx.tmp()
    const [backup, theirs] = [join(folder, 'backup'), join(folder, 'a')]
    const database = join(host.directory, 'db')
    const balance = async () => BigInt((await ledgerOf(host)).pairs[0]?.balance ?? 0)
    const recover = async (...args: string[]) => {
      const { code, err } = await gridnode('ledger', 'recover', '--dir', host.directory, ...args)
      assert.equal(code, 0, err)
      await host.start()
    }
    const audit = async (name: string) => {
      await host.client.post('/v1/ledger/export', { directory: join(folder, name) })
      const { code, out } = await gridnode('audit', 'verify', '--json', theirs, join(folder, name))
      assert.equal(code, 0, out)
      const { incomplete, pairs } = JSON.parse(out) as VerifyReport
      return {
        lost: incomplete.find((gap) => gap.code === 'lost')?.subjects ?? [],
        agreed: BigInt(pairs.find(({ creditor }) => creditor === host.name)?.agreed ?? 0),
      }
    }
    await host.stop()
    cpSync(database, backup, { recursive: true })
    await host.start()
    await waitForLinks(federation)
    await ended(
      home,
      await submit(home, { script: '#!/bin/sh\nsleep 1\n', options: { place: 'remote' } }),
    )
    await settled(federation)
    const owed = await balance()
    assert.ok(owed > 0n)
    await home.client.post('/v1/ledger/export', { directory: theirs })
    await home.stop()
    await host.kill()

    rmSync(database, { recursive: true })
    cpSync(backup, database, { recursive: true })
    await recover()
    assert.equal(await balance(), 0n)
    assert.equal(await audit('incomplete'), { lost: [host.name], agreed: 0n })

    await host.stop()
    await recover('--from', theirs)
    assert.equal(await balance(), owed)
    assert.equal(await audit('complete'), { lost: [], agreed: owed })
  },
)
