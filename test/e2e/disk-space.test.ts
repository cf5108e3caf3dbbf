// Tests real sites on small file systems: eviction, quotas, scratch cleaners, and moving the job data.

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadConfig } from '../../node/config/config.ts'
import type { HealthResponse } from '../../protocol/api/health.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { smallDisk, withQuotas } from '../small-disk.ts'
import { ended, openFederation, runThere, untilJob, waitForLinks, whyOf } from './federation.ts'
import { cancel, resultBytes, sha256, submit, type Work } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('disk space')
const on = (path: string) => ({ 'staging.directory': JSON.stringify(join(path, 'grid')) })

function workOf(ctx: Context, mebibytes: number, more = ''): Work {
  const [path, bytes] = [
    join(ctx.tmp(), 'in'),
    Buffer.alloc(mebibytes * 2 ** 20, randomBytes(1_009)),
  ]
  writeFileSync(path, bytes)
  const script = `#!/bin/sh\n${more}\necho '${sha256(bytes)}  in' | sha256sum -c\n`
  return { script, inputs: [{ path, name: 'in' }], options: { place: 'remote' } }
}

async function openPair(ctx: Context, disks: { home: string; host: string }, within?: string[]) {
  const federation = await openFederation(ctx, {
    sites: Object.entries(disks).map(([name, path]) => ({ name, set: on(path) })),
    ...(within && { within }),
  })
  return { federation, home: federation.site('home'), host: federation.site('host') }
}

async function succeeds(site: Site, job: string): Promise<void> {
  const { state, taskRows } = await ended(site, job)
  assert.equal(state, 'done', JSON.stringify(taskRows))
}

async function warns(site: Site, text: string): Promise<boolean> {
  const { findings } = await site.client.get<HealthResponse>('/v1/health')
  return findings.some((one) => one.text.includes(text))
}

t(
  '[SPACE-5] a quota costs one transfer, which is deleted, and the site warns and recovers',
  async (ctx) => {
    const [own, other] = [smallDisk(ctx, 60), smallDisk(ctx, 30)]
    const { home, host } = await openPair(
      ctx,
      { home: own.path, host: other.path },
      withQuotas(ctx),
    )
    const tooLarge = workOf(ctx, 70)
    await assert.rejects(submit(home, tooLarge), /the disk quota/)
    await eventually(() => own.usedMib() < 30)
    await eventually(() => warns(home, 'a disk quota limits job data'))
    own.resize(200)
    await home.client.post('/v1/reload', {})

    const job = await submit(home, workOf(ctx, 40))
    await eventually(async () =>
      (await whyOf(home, job)).rounds.some(({ rows }) =>
        rows.some(({ reason }) => reason === 'spool'),
      ),
    )
    await eventually(() => warns(host, 'a disk quota limits job data'))
    assert.ok(other.usedMib() < 1)
    await succeeds(home, await submit(home, workOf(ctx, 2)))
    other.resize(200)
    await host.client.post('/v1/reload', {})
    await succeeds(home, job)
    await eventually(async () => !(await warns(host, 'quota')))

    // The task's directory is removed after the job has ended, and tmpfs cannot shrink below its use.
    await eventually(() => other.usedMib() < 60)
    other.resize(60)
    const script = '#!/bin/sh\nhead -c 30000000 /dev/zero >out\n'
    await submit(home, { script, options: { place: 'remote' } })
    await eventually(() => warns(host, 'a disk quota limits job data'))
    await eventually(() => other.usedMib() < 30, { what: 'the cached input is evicted' })
  },
)

t('[SPACE-9] a cleaner costs a new upload, and a lost file is named as such', async (ctx) => {
  const disks = { home: ctx.tmp(), host: ctx.tmp() }
  const { federation, home, host } = await openPair(ctx, disks)
  const work = { ...workOf(ctx, 5, 'head -c 99999 in >out'), outputs: ['out'] }
  const first = await submit(home, work)
  await succeeds(home, first)
  await host.stop()
  const waiting = await submit(home, work)
  for (const path of Object.values(disks)) rmSync(join(path, 'grid'), { recursive: true })
  await eventually(() => /restarting, because[^]*the site is up/.test(home.log()))
  await host.start()
  await waitForLinks(federation)
  await untilJob(home, waiting, (job) =>
    JSON.stringify(job).includes('no longer in the spool of home'),
  )
  await cancel(home, waiting)
  await assert.rejects(resultBytes(home, first, 'out'), /a scratch cleaner has removed it/)
  const again = await submit(home, work)
  await succeeds(home, again)
  for (const path of Object.values(disks)) rmSync(join(path, 'grid/chunks'), { recursive: true })
  await assert.rejects(resultBytes(home, again, 'out'), /a scratch cleaner has removed it/)
  await eventually(() => warns(home, 'have disappeared from the spool'))
  await succeeds(home, await submit(home, work))
})

t(
  '[SPACE-7] [SPACE-8] one setting moves the data of a site with results and a running task',
  async (ctx) => {
    const disk = smallDisk(ctx, 64 + 14)
    const site = (await openFederation(ctx, { sites: [{ name: 'a', cores: 1 }] })).site('a')
    const { directory } = site
    const [gate, config] = [join(ctx.tmp(), 'gate'), join(directory, 'gridnode.toml')]
    const original = readFileSync(config)
    const local = (work: Work) => submit(site, { ...work, options: {} })
    const done = await local({ ...workOf(ctx, 9, 'tail -c +2 in >out'), outputs: ['out'] })
    await succeeds(site, done)
    const result = async () => sha256(await resultBytes(site, done, 'out'))
    const expected = await result()
    const running = await local(
      workOf(ctx, 1, `touch ${gate}; while [ -e ${gate} ]; do sleep 0.2; done`),
    )
    await eventually(() => existsSync(gate))
    const queued = await local(workOf(ctx, 5))
    await site.stop()

    site.configure(ctx, on(disk.path))
    await assert.rejects(site.start(), /cannot place the job data/)
    assert.ok(disk.usedMib() > 0)
    disk.resize(400)
    await site.start()
    assert.match(site.log(), 'moving the spool')
    assert.ok(!existsSync(join(directory, 'chunks')))
    await eventually(() => warns(site, 'the job directory moves'))
    rmSync(gate)
    await eventually(() => /job directory has moved[^]*the site is up/.test(site.log()))
    for (const job of [running, queued]) await succeeds(site, job)
    assert.equal([await result(), existsSync(join(directory, 'spool'))], [expected, false])
    await site.stop()

    const aside = ctx.tmp()
    execFileSync('mount', ['--bind', disk.path, aside])
    ctx.after(() => void execFileSync('umount', ['--lazy', aside]))
    execFileSync('umount', [disk.path])
    await assert.rejects(site.start(), /is not mounted/)
    assert.equal(readdirSync(disk.path), [])
    execFileSync('mount', ['--bind', aside, disk.path])

    // Another path to the same directory moves nothing.
    site.configure(ctx, on(aside))
    await site.start()
    await site.stop()
    writeFileSync(config, original)
    await site.start()
    assert.equal([await result(), readdirSync(join(aside, 'grid'))], [expected, []])
  },
)

t('a new personal site keeps its bulk data on scratch', (ctx) => {
  const scratch = ctx.tmp()
  for (const set of [[], ['--set', `staging.jobs=${scratch}/jobs`]]) {
    const directory = join(ctx.tmp(), 'site')
    const init = ['init', '--dir', directory, '--scheduler', 'embedded', '--personal', 'a,b']
    runThere(['env', `SCRATCH=${scratch}`], [...init, ...set, 'a'])
    const { staging } = loadConfig(join(directory, 'gridnode.toml')).config
    for (const path of [staging.chunksDirectory, staging.jobsDirectory]) assert.match(path, scratch)
  }
})
