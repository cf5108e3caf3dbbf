// Opens the sites that 0.7.0 left with open work (test/fixtures/sites/) in each way that a site is
// opened. No daemon starts, because the jobs of the sample have long expired.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readConfig } from '../../../node/config/config.ts'
import { membershipOf } from '../../../node/site/enrollment/existing-site.ts'
import { keyPath } from '../../../node/site/identity.ts'
import { holdSiteAsDaemon, holdStoppedSite } from '../../../node/site/open-site.ts'
import { recover } from '../../../node/site/repair.ts'
import { restore } from '../../../node/site/restore.ts'
import { upgradeConfig } from '../../../node/site/upgrade.ts'
import { openDatabase, openStore } from '../../../node/store/level.ts'
import { all } from '../../../node/store/stored-records.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('a stored site of 0.7.0')
const sample = join(import.meta.dirname, '../../fixtures/sites/0.7.0')
const stored = JSON.parse(readFileSync(join(sample, 'jobs.json'), 'utf8')) as Record<
  string,
  { job: string; spent: string }
>
const expected = Object.values(stored)
  .map(({ job, spent }) => `${job} ${spent}`)
  .toSorted()
const quiet = { warn() {}, error() {} }

function unpack(ctx: Context, site = 'home'): string {
  const folder = ctx.tmp()
  execFileSync('tar', ['-xmzf', join(sample, 'sites.tar.gz'), '-C', folder])
  return join(folder, site)
}

async function jobsIn(directory: string): Promise<string[]> {
  await using opened = new AsyncDisposableStack()
  const held = opened.adopt(await holdStoppedSite(directory, 'home', { log: quiet }), (one) =>
    one.release(),
  )
  const store = opened.adopt(await held.openStore(), (one) => one.close())
  return (
    await Array.fromAsync(all(store, 'jobs'), ([id, { spent }]) => `${id} ${spent}`)
  ).toSorted()
}

async function layoutOf(database: string): Promise<unknown> {
  const { store, outdatedLayout } = await openDatabase(database, {})
  await store.close()
  return outdatedLayout ?? 'current'
}

function onlyBackup(directory: string): string {
  const names = readdirSync(join(directory, 'backups'))
  assert.equal(names.length, 1, names.join())
  return join(directory, 'backups', names[0]!)
}

t('the first opening makes a backup of the original, which can be restored', async (ctx) => {
  const directory = unpack(ctx)
  const path = join(directory, 'gridnode.toml')
  const original = readFileSync(path, 'utf8').replace('[people]', '[people]\nown_work = 1')
  assert.match(original, /^own_work/m)
  writeFileSync(path, original)
  upgradeConfig(directory, () => {})
  assert.notMatch(readFileSync(path, 'utf8'), /^own_work/m)
  assert.equal([await jobsIn(directory), await jobsIn(directory)], [expected, expected])
  assert.equal(await layoutOf(join(directory, 'db')), 'current')

  const backup = onlyBackup(directory)
  assert.equal(readFileSync(join(backup, 'gridnode.toml'), 'utf8'), original)
  assert.ok(!readdirSync(join(backup, 'keys')).includes('root.key'))
  await assert.rejects(openStore(join(backup, 'db')), /restored from a backup/)
  const moved = join(ctx.tmp(), 'moved')
  const rootKey = { path: keyPath(directory, 'root') }
  assert.equal((await restore({ directory: moved, backup, rootKey })).epoch, 2)
  assert.equal(await layoutOf(join(moved, 'db')), 'current')
  assert.equal(await jobsIn(moved), expected)
})

t('reading the membership migrates nothing, and a recovery migrates first', async (ctx) => {
  const directory = unpack(ctx, 'partner')
  rmSync(join(directory, 'membership.json'))
  assert.equal((await membershipOf(directory))?.site, 'partner.example')
  assert.equal(await layoutOf(join(directory, 'db')), 5)
  const { epoch, tranchesEnded } = await recover({ directory })
  assert.equal([epoch, tranchesEnded > 0], [2, true])
  assert.equal(await layoutOf(join(directory, 'db')), 'current')
  onlyBackup(directory)
})

t('with failover, the leader migrates its copy before it adopts it', async (ctx) => {
  const directory = unpack(ctx)
  const read = readConfig(join(directory, 'gridnode.toml'))
  const config = { ...read, failover: { ...read.failover, afterSeconds: 20 } }
  const held = await holdSiteAsDaemon({ directory, config, log: quiet })
  const store = await held.openStore()
  await store.commit([{ table: 'timers', key: 'test', value: 1 }])
  await store.close()
  held.release()
  assert.equal(await jobsIn(directory), expected)
  const { store: copy, outdatedLayout } = await openDatabase(join(onlyBackup(directory), 'db'), {
    acceptLostCommits: true,
  })
  await copy.close()
  assert.equal(outdatedLayout, 5)
})

t('without space for the backup, nothing is migrated', async (ctx) => {
  const [directory, small] = [unpack(ctx), join(ctx.tmp(), 'small')]
  mkdirSync(small)
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=8k', 'none', small]).status !== 0)
    ctx.skip('needs root, to mount a small file system')
  ctx.after(() => execFileSync('umount', [small]))
  symlinkSync(small, join(directory, 'backups'))
  await assert.rejects(
    jobsIn(directory),
    /it needs .* has 8 KiB free. The database was not changed/,
  )
  assert.equal([await layoutOf(join(directory, 'db')), readdirSync(small)], [5, []])

  rmSync(join(directory, 'backups'))
  symlinkSync(ctx.tmp(), join(directory, 'backups'))
  assert.equal(await jobsIn(directory), expected)
  onlyBackup(directory)
})
