// Tests `restore` on data directories: what it refuses, what it keeps, and that it can be repeated.

import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { backUp } from '../../../node/site/backup.ts'
import { init } from '../../../node/site/enroll.ts'
import { keyPath } from '../../../node/site/identity.ts'
import { readNamedKeys, requireNewestKeys } from '../../../node/site/key-rings.ts'
import { readLastBackup } from '../../../node/site/last-backup.ts'
import { acquireLock } from '../../../node/site/lock.ts'
import { recover } from '../../../node/site/repair.ts'
import { restore } from '../../../node/site/restore.ts'
import { checkMark, markName } from '../../../node/store/high-water-mark.ts'
import { openStore } from '../../../node/store/level.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { listen } from './sponsor.ts'

const t = suite('restoring a site from a backup')
const site = 'site-a.example'

async function backedUp(ctx: Context) {
  const top = ctx.tmp()
  const [directory, backup, path] = [join(top, 'data'), join(top, 'backup'), join(top, 'root.key')]
  await init({ directory, site, listen, found: 'testers' })
  renameSync(keyPath(directory, 'root'), path)
  const store = await openStore(join(directory, 'db'))
  await backUp({ directory, store, target: backup })
  await store.close()
  return { directory, backup, rootKey: { path } }
}

/** Performs the checks of a starting daemon. */
async function epochAtStart(directory: string): Promise<number> {
  const store = await openStore(join(directory, 'db'))
  try {
    const view = draft<CoreTables>(await store.loadAll())
    await checkMark(join(directory, markName), store, view.get('ledgerHead', 'head'))
    const member = view.get('ledgerMembers', site)!
    requireNewestKeys(directory, member)
    readNamedKeys(directory, member)
    return openHead(view).epoch
  } finally {
    await store.close()
  }
}

t(
  'restores into an empty mount point, makes permissions private, and does not store the root key',
  async (ctx) => {
    const { backup, rootKey } = await backedUp(ctx)
    chmodSync(keyPath(backup, 'log'), 0o644)
    const directory = ctx.tmp()
    chmodSync(directory, 0o755)
    mkdirSync(join(directory, 'lost+found'))
    const text = readFileSync(rootKey.path, 'utf8')
    const done = await restore({ directory, backup, rootKey: { text } })
    assert.equal([done.epoch, done.keys, done.replaced], [2, join(directory, 'keys/e2'), undefined])
    assert.equal(await epochAtStart(directory), 2)
    assert.equal(
      [directory, keyPath(directory, 'log')].map((path) => statSync(path).mode & 0o777),
      [0o700, 0o600],
    )
    assert.equal([keyPath(directory, 'root'), join(backup, 'keys/e2')].filter(existsSync), [])
  },
)

t(
  'is refused if the daemon is running, the backup is outdated or foreign, or the root key is wrong',
  async (ctx) => {
    const [own, other] = [await backedUp(ctx), await backedUp(ctx)]
    const lock = acquireLock(own.directory)
    await assert.rejects(restore({ ...own, replace: true }), /is already running on/)
    lock.release()
    const before = readdirSync(own.directory)
    await assert.rejects(restore(own), /is not older than the backup .* add --replace/)
    await assert.rejects(restore({ ...other, directory: own.directory }), /keys of different sites/)
    await assert.rejects(
      restore({ ...own, rootKey: other.rootKey, replace: true }),
      /this is not the root key of site-a\.example/,
    )
    await assert.rejects(restore({ ...own, rootKey: undefined }), /--root-key FILE/)
    await assert.rejects(restore({ ...own, backup: ctx.tmp() }), /not a complete backup/)
    const used = ctx.tmp()
    writeFileSync(join(used, 'thesis.tex'), '')
    await assert.rejects(restore({ ...own, directory: used }), /not empty \(it contains thesis/)
    assert.equal(readdirSync(own.directory), before)
    assert.equal(await epochAtStart(own.directory), 1)
  },
)

t(
  'replaces a damaged database, saves a copy of it, and starts a ledger epoch with an unused number',
  async (ctx) => {
    const own = await backedUp(ctx)
    const { directory } = own
    await recover(own)
    const note = readFileSync(join(directory, 'keys/e2/renewal'), 'utf8')
    await assert.rejects(restore(own), /epoch 2, .* is not older than the backup \(epoch 1,/)
    writeFileSync(join(directory, 'db/CURRENT'), 'damaged')
    assert.ok(readLastBackup(directory))
    const { replaced = '' } = await restore(own)
    assert.equal(await epochAtStart(directory), 3)
    assert.equal(readFileSync(join(directory, 'keys/e2/renewal'), 'utf8'), note)
    assert.equal(readFileSync(join(replaced, 'db/CURRENT'), 'utf8'), 'damaged')
    assert.equal(readLastBackup(directory), undefined)
    await restore({ ...own, replace: true })
    assert.equal(await epochAtStart(directory), 4)
  },
)

t(
  'if interrupted while moving files, leaves a site that cannot start, and can be repeated',
  async (ctx) => {
    const own = await backedUp(ctx)
    const whole = ctx.tmp()
    await restore({ ...own, directory: whole })
    const order = ['keys', 'gridnode.toml', markName, 'db.commits']
    for (const count of [0, 1, 2, 3, 4]) {
      const directory = ctx.tmp()
      cpSync(whole, join(directory, '.restoring'), { recursive: true })
      for (const name of order.slice(0, count)) {
        renameSync(join(directory, '.restoring', name), join(directory, name))
      }
      if (count >= 3)
        await assert.rejects(epochAtStart(directory), /gridnode billing ledger recover/)
      const { epoch } = await restore({ ...own, directory })
      assert.equal([epoch, await epochAtStart(directory)], count === 0 ? [2, 2] : [3, 3])
      assert.ok(!existsSync(join(directory, '.restoring')))
    }
  },
)
