// Tests a job that is queued at two full sites, whose daemons are killed while it is at its gate.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Note } from '../../../node/scheduler/embedded/session.ts'
import type { StoredTranche } from '../../../node/scheduler/tranche-store.ts'
import { openStore } from '../../../node/store/level.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import {
  askedEntriesOf,
  ended,
  jobOf,
  openFederation,
  untilJob,
  verifyLedgers,
  waitForLinks,
  type Federation,
} from '../federation.ts'
import { cancel, submit, type Work } from '../jobs.ts'
import type { Site } from '../site.ts'

const t = suite('copies among running sites')
let federation: Federation
let home: Site
let host: Site

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: ['home.example', 'host.example'].map((name) => ({ name, cores: 1 })),
    set: { 'market.queue_ahead': '1.0', 'tariff.task': '"1 cr"', 'tariff.core_hour': '"0 cr"' },
  })
  home = federation.site('home.example')
  host = federation.site('host.example')
})

t.before.each(async () => {
  for (const site of federation.sites) await site.bringUp()
  await waitForLinks(federation)
})

/** Waits for the executor's records of the tranches of a job. */
function untilStored(site: Site, job: string, holds: (notes: Note[]) => boolean): Promise<unknown> {
  const directory = join(site.directory, 'embedded', 'tranches')
  const read = (name: string) =>
    JSON.parse(readFileSync(join(directory, name), 'utf8')) as StoredTranche<Note>
  return eventually(
    async () => {
      const all = (await readdir(directory)).filter((name) => name.endsWith('.json')).map(read)
      return holds(all.filter((one) => one.submission.origin?.job === job).map(({ note }) => note))
    },
    { what: `${site.name}: ${holds.toString()}`, unless: () => home.crash() ?? host.crash() },
  )
}

async function queueAtBoth(ctx: Context, options: Work['options'] = {}) {
  const directory = ctx.tmp()
  const starts = join(directory, 'starts')
  const free = ({ name }: Site): void => writeFileSync(join(directory, name), '')
  const fillers = new Map<Site, string>()
  for (const site of federation.sites) {
    const script = `while [ -d ${directory} ] && [ ! -e ${directory}/${site.name} ]; do sleep 0.3; done`
    fillers.set(
      site,
      await submit(site, { script, walltimeSeconds: 900, options: { place: 'home' } }),
    )
    await untilJob(site, fillers.get(site)!, ({ tasks }) => tasks.running === 1)
  }
  const job = await submit(home, {
    script: `echo $GRIDNODE_SITE >>${starts}`,
    startWithinSeconds: 7_200,
    options,
  })
  for (const site of federation.sites) await untilStored(site, job, (notes) => notes.length === 1)
  const runsOnceAt = async (winner: Site): Promise<void> => {
    assert.equal((await ended(home, job)).state, 'done')
    for (const [site, filler] of fillers) {
      await untilStored(site, job, (notes) => notes.length === 0)
      free(site)
      await ended(site, filler)
    }
    await verifyLedgers(federation)
    assert.equal(readFileSync(starts, 'utf8'), `${winner.name}\n`)
    assert.equal((await jobOf(home, job)).spent, winner === host ? '1000000' : '0')
  }
  const killHomeAtGate = async (): Promise<void> => {
    process.kill(home.pid(), 'SIGSTOP')
    free(host)
    await untilStored(host, job, ([note]) => note?.gate?.kind === 'reached')
    await home.kill()
    assert.equal(existsSync(starts), false)
  }
  return { job, free, runsOnceAt, killHomeAtGate }
}

t('the copy runs if its host has free cores first', async (ctx) => {
  const { free, runsOnceAt } = await queueAtBoth(ctx)
  free(host)
  await runsOnceAt(host)
})

t('[VAR-15] a host keeps no variable of a copy, whether or not it has started', async (ctx) => {
  const values = ['Tq3vNx8Kd5Wb2Rj7', 'Gm6yCf1Zs9Hp4Lu0']
  const filesWith = (value: string, ...more: string[]): string =>
    spawnSync('grep', ['-rlsD', 'skip', ...more, value, host.directory], { encoding: 'utf8' })
      .stdout
  for (const [at, winner] of [home, host].entries()) {
    const value = values[at]!
    const { free, runsOnceAt } = await queueAtBoth(ctx, {
      environment: [{ name: 'SAMPLE_SET', value }],
    })
    assert.ok(filesWith(value, '--exclude-dir=db') !== '', 'the queued copy has the value')
    free(winner)
    await runsOnceAt(winner)
    await eventually(() => filesWith(value, '--exclude-dir=db') === '')
  }
  // The daemon does the same every five minutes.
  await host.stop()
  const store = await openStore(join(host.directory, 'db'))
  const contracts = (await store.loadAll()).get('hostJobs')?.size ?? 0
  await store.inspection!.purge()
  await store.close()
  assert.equal([contracts, ...values.map((value) => filesWith(value))], [0, '', ''])
})

t('the original starts while the host is down', async (ctx) => {
  const { job, free, runsOnceAt } = await queueAtBoth(ctx)
  await host.kill()
  free(home)
  await untilJob(home, job, ({ tasks }) => tasks.done === 1)
  free(host)
  await host.start()
  await runsOnceAt(home)
})

t('a copy at its gate runs after both daemons were killed', async (ctx) => {
  const { killHomeAtGate, runsOnceAt } = await queueAtBoth(ctx)
  await killHomeAtGate()
  await host.kill()
  await Promise.all([home.start(), host.start()])
  await runsOnceAt(host)
})

t('[COPY-2] a copy releases its cores if its home stays down', async (ctx) => {
  const { free, killHomeAtGate, runsOnceAt } = await queueAtBoth(ctx)
  await killHomeAtGate()
  const next = await submit(host, { script: 'true', options: { place: 'home' } })
  assert.equal((await ended(host, next)).state, 'done')
  free(home)
  await home.start()
  await runsOnceAt(home)
})

t('[COPY-1] a host can decline copies', async (ctx) => {
  host.configure(ctx, { 'guests.copies': 'false' })
  await host.bringUp()
  await waitForLinks(federation)
  const options = { place: 'home' } as const
  const fillers = await Promise.all(
    federation.sites.map((site) =>
      submit(site, { script: 'sleep 800', walltimeSeconds: 900, options }),
    ),
  )
  for (const [at, site] of federation.sites.entries())
    await untilJob(site, fillers[at]!, ({ tasks }) => tasks.running === 1)
  const before = await askedEntriesOf(home)
  const job = await submit(home, { script: 'true', startWithinSeconds: 7_200 })
  await untilStored(home, job, (notes) => notes.length === 1)
  await cancel(home, fillers[0]!)
  assert.equal((await ended(home, job)).state, 'done')
  assert.equal((await askedEntriesOf(home)).length, before.length, 'no credit was held')
  await cancel(host, fillers[1]!)
})
