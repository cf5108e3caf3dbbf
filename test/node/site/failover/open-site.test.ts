// The leader token on real directories with the real LevelDB: takeovers, repairs and restores.

import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { localMachine, parseConfig, readConfig } from '../../../../node/config/config.ts'
import { backUp } from '../../../../node/site/backup.ts'
import { init } from '../../../../node/site/enroll.ts'
import { openGeneration } from '../../../../node/site/failover/generation.ts'
import { takeToken } from '../../../../node/site/failover/leader-token.ts'
import type { FailoverPorts } from '../../../../node/site/failover/ports.ts'
import { readLeader, readStandby } from '../../../../node/site/failover/status-files.ts'
import { systemPorts } from '../../../../node/site/failover/system-ports.ts'
import { holdSiteAsDaemon, holdStoppedSite } from '../../../../node/site/open-site.ts'
import { recover, rotate } from '../../../../node/site/repair.ts'
import { restore } from '../../../../node/site/restore.ts'
import { openStore } from '../../../../node/store/level.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { listen } from '../sponsor.ts'

const t = suite("failover of a site's data directory")
const site = 'a.example'
const log = { warn() {}, error() {} }
const noTimer = () => ({ stop() {} })
const put = (key: string) => [{ table: 'jobs', key, value: key }]

function daemonOptions(directory: string) {
  const config = { ...readConfig(join(directory, 'gridnode.toml')), failover: { afterSeconds: 5 } }
  return { directory, config, log }
}

/** Returns a site whose daemon has run once with failover, and a backup that it created. */
async function ledSite(ctx: Context) {
  const [directory, backup] = [join(ctx.tmp(), 'data'), join(ctx.tmp(), 'backup')]
  await init({ directory, site, listen, found: 'testers' })
  const held = await holdSiteAsDaemon(daemonOptions(directory))
  const store = await held.openStore()
  await backUp({ directory, store, target: backup })
  await store.close()
  held.release()
  return { directory, backup }
}

/** Leads with real files, but without timers: this process is silent except when it commits. */
async function lead(ctx: Context, directory: string, changes: Partial<FailoverPorts> = {}) {
  const ports: FailoverPorts = {
    ...systemPorts(directory, log),
    sleep: () => Promise.resolve(),
    every: noTimer,
    after: noTimer,
    exit(message) {
      throw new Error(message)
    },
    ...changes,
  }
  const token = await takeToken(ports, {
    site,
    holder: 'head1-1-ab',
    afterSeconds: 5,
    ifLed: 'wait',
  })
  const store = await openGeneration(ports, token).catch((error: unknown) => {
    token.release()
    throw error
  })
  ctx.after(() => store.close())
  return { token, store }
}

async function collect<T>(records: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const record of records) all.push(record)
  return all
}

const databases = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => name.startsWith('db'))
    .toSorted()

t('failover.timeout is "off" or a time from 5s to 10m', () => {
  const parse = (line: string) =>
    parseConfig(
      `[site]\nname = "${site}"\n[network]\nlisten = []\n[failover]\n${line}`,
      'f',
      localMachine(),
    ).failover.afterSeconds
  assert.equal(['', 'timeout = "5s"', 'timeout = "10m"'].map(parse), ['off', 5, 600])
  assert.throws(
    () => parse('timeout = "1s"'),
    /failover.timeout: expected "off" or a time from 5s to 10m, got "1s"/,
  )
  assert.throws(() => parse('timeout = "601s"'), /failover.timeout/)
})

t(
  '[FAILOVER-4] a replaced leader can no longer commit to, read or copy the database',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    const old = await lead(ctx, directory)
    await old.store.commit(put('confirmed'))
    assert.equal(readLeader(directory)?.commit, 2)
    const next = await lead(ctx, directory)
    const fenced = /no longer leads a.example and ends: ENOENT/
    await Promise.all([
      assert.rejects(old.store.commit(put('late')), fenced),
      assert.rejects(old.store.get('jobs', 'late'), fenced),
      assert.rejects(collect(old.store.range('jobs', 'a', 'z')), fenced),
      assert.rejects(collect(old.store.range('jobs', 'x', 'z')), fenced),
      assert.rejects(old.store.loadAll(), fenced),
      assert.rejects(old.store.copyTo(join(ctx.tmp(), 'copy')), fenced),
      assert.rejects(old.store.confirmed!(), fenced),
    ])
    old.token.release()
    assert.equal(readLeader(directory), next.token.current())
    assert.equal(await collect(next.store.range('jobs', 'a', 'z')), [['confirmed', 'confirmed']])
  },
)

t(
  '[FAILOVER-6] the database copy restarts if the old leader changes the LevelDB manifest',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    const real = systemPorts(directory, log)
    let isChanged = false
    const { store } = await lead(ctx, directory, {
      async copyFile(from, to) {
        await real.copyFile(from, to)
        if (isChanged) return
        isChanged = true
        // Opening a database writes a table and a new manifest, and deletes the old log.
        const source = await openStore(join(directory, 'db.1'))
        await source.commit(put('compacted'))
        await source.close()
      },
    })
    assert.equal(await store.get('jobs', 'compacted'), 'compacted')
  },
)

t(
  '[FAILOVER-6] a new leader hard-links finished LevelDB table files, but not possibly incomplete ones',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    const old = await lead(ctx, directory)
    await old.store.commit(put('kept'))
    const pathsOf = (database: string, suffix: string): string[] =>
      readdirSync(join(directory, database))
        .filter((name) => name.endsWith(suffix))
        .map((name) => join(directory, database, name))
    const tables = pathsOf('db.2', '.ldb')
    // A frozen compaction has created the files whose numbers the next database uses first.
    const log = parseInt(basename(pathsOf('db.2', '.log')[0]!), 10)
    const incomplete = [1, 2, 3].map((step) =>
      join(directory, 'db.2', `${String(log + step).padStart(6, '0')}.ldb`),
    )
    for (const path of incomplete) writeFileSync(path, 'incomplete')
    const { store } = await lead(ctx, directory)
    assert.equal(await store.get('jobs', 'kept'), 'kept')
    assert.ok(tables.length > 0 && tables.every((path) => statSync(path).nlink > 1))
    for (const path of incomplete) assert.equal(readFileSync(path, 'utf8'), 'incomplete')
  },
)

t(
  '[FAILOVER-7] a database copy that lacks confirmed commits is refused until ledger recover succeeds',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    const old = await lead(ctx, directory)
    await old.store.commit(put('lost'))
    const writeAheadLog = readdirSync(join(directory, 'db.2')).find((name) =>
      name.endsWith('.log'),
    )!
    truncateSync(join(directory, 'db.2', writeAheadLog))
    rmSync(join(directory, 'db.2.commits'))
    const lacking = /db.2 has 1 commits here, but 2 were confirmed/
    await assert.rejects(lead(ctx, directory), lacking)
    await assert.rejects(
      recover({ directory, rootKey: { text: '11'.repeat(32) } }),
      /not the root key/,
    )
    await assert.rejects(rotate({ directory }), lacking)
    assert.equal(
      databases(directory).filter((name) => /^db.[3-9]/.test(name)),
      [],
      'failed copies are removed',
    )
    assert.equal((await recover({ directory })).epoch, 2)
    assert.ok(existsSync(join(directory, 'db.2')), 'the source is not deleted at once')
    assert.equal((await rotate({ directory })).epoch, 2)
  },
)

t(
  '[FAILOVER-8] superseded database copies are deleted, and the first database does not open without the token',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    await assert.rejects(openStore(join(directory, 'db')), /db.commits records/)
    const timers: (() => void)[] = []
    const removed: string[] = []
    const done = Promise.withResolvers<void>()
    await lead(ctx, directory, {
      after: (_, fn) => (timers.push(fn), noTimer()),
      list: async (path) => (await systemPorts(directory, log).list(path)).toSorted(),
      async remove(path) {
        removed.push(path)
        if (path === 'db.1.commits') done.resolve()
      },
    })
    await lead(ctx, directory)
    removed.length = 0
    for (const fire of timers) fire()
    await done.promise
    assert.equal(
      removed.filter((name) => name !== 'db'),
      ['db.1', 'db.1.commits'],
    )
  },
)

t(
  '[FAILOVER-10] an unclean change of leader stays flagged until a daemon has completed recovery',
  async (ctx) => {
    const { directory } = await ledSite(ctx)
    const next = async (isRecovered: boolean) => {
      const held = await holdSiteAsDaemon(daemonOptions(directory))
      await (await held.openStore()).close()
      if (isRecovered) held.markRecovered()
      held.release()
      return held.leadership?.wasAbandoned
    }
    assert.equal(await next(false), false)
    const failedTakeover = await holdStoppedSite(directory, site)
    failedTakeover.release()
    assert.equal([await next(false), await next(true), await next(false)], [true, true, false])
  },
)

t(
  '[FAILOVER-12] rotate, recover and restore are refused while a leader runs, and a standby waits',
  async (ctx) => {
    const { directory, backup } = await ledSite(ctx)
    const held = await holdSiteAsDaemon(daemonOptions(directory))
    ctx.after(() => held.release())
    const refusal = / leads .*\. Stop the standby first, then /
    const rootKey = { path: join(directory, 'keys/root.key') }
    const stop = new AbortController()
    const off = { directory, config: readConfig(join(directory, 'gridnode.toml')), log }
    await Promise.all([
      assert.rejects(rotate({ directory }), refusal),
      assert.rejects(recover({ directory }), refusal),
      assert.rejects(restore({ directory, backup, rootKey, replace: true }), refusal),
      assert.rejects(holdSiteAsDaemon(off), refusal),
      assert.rejects(
        holdSiteAsDaemon({
          ...daemonOptions(directory),
          signal: stop.signal,
          onStandby: () => stop.abort(new Error('stopped')),
        }),
        /stopped/,
      ),
    ])
    assert.equal(readStandby(directory)?.counter, 1)
    assert.equal(readLeader(directory)?.generation, held.leadership?.generation)
  },
)

t(
  '[FAILOVER-12] startup fails if the leadership token file is missing, and restore repairs the site',
  async (ctx) => {
    const { directory, backup } = await ledSite(ctx)
    const leader = join(directory, 'leader')
    rmSync(join(leader, readdirSync(leader)[0]!))
    await assert.rejects(lead(ctx, directory), /leader\/ has no token/)
    renameSync(leader, join(ctx.tmp(), 'leader'))
    await assert.rejects(holdSiteAsDaemon(daemonOptions(directory)), /leader\/ has no token/)
    await restore({ directory, backup, replace: true })
    assert.equal(databases(directory), ['db', 'db.commits'])
    assert.equal((await rotate({ directory })).epoch, 2)
  },
)

t(
  'a backup omits failover state, and restore does not reset the count of leader changes',
  async (ctx) => {
    const { directory, backup } = await ledSite(ctx)
    assert.equal(
      [databases(backup), existsSync(join(backup, 'leader'))],
      [['db', 'db.commits'], false],
    )
    await assert.rejects(openStore(join(backup, 'db')), /ledger recover/)
    await assert.rejects(restore({ directory, backup }), /is not older than the backup/)
    const snapshot = join(ctx.tmp(), 'snapshot')
    cpSync(directory, snapshot, { recursive: true })
    writeFileSync(join(directory, 'db.1/CURRENT'), 'damaged')
    const { replaced = '' } = await restore({ directory, backup: snapshot })
    assert.equal(databases(replaced), ['db.1'])
    const token = readLeader(directory)
    assert.equal([token?.generation, token?.database, token?.holder], [3, 3, 'free'])
    assert.equal((await rotate({ directory })).epoch, 2)
  },
)
