// Steps the clock of real daemons.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ClockStatus } from '../../protocol/api/health.ts'
import { dayMs, hourMs } from '../../protocol/base/units.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { commandsAt, findingOf } from './failures/commands.ts'
import { ended, jobOf, settled, untilJob } from './federation.ts'
import { logOf, resultBytes, submit } from './jobs.ts'
import { allVerify, openPair } from './pair.ts'
import { siteAt, type Site } from './site.ts'

const t = suite('wrong clocks')
const options = '--scheduler embedded --cores 2 --memory 4GiB --set scheduler.sandbox=none'.split(
  ' ',
)
const remote = { script: 'echo result', options: { place: 'remote' } } as const

/** Stops the site, and returns it with a clock that the test can set. */
async function withClock(ctx: Context, site: Site) {
  const file = join(ctx.tmp(), 'error')
  const setError = (errorMs: number): void => {
    writeFileSync(`${file}.new`, String(errorMs))
    renameSync(`${file}.new`, file)
  }
  setError(0)
  writeFileSync(
    `${file}.cjs`,
    `const { now } = Date; Date.now = () => now() + Number(require('fs').readFileSync('${file}'))`,
  )
  await site.stop()
  const within = ['env', `NODE_OPTIONS=--require=${file}.cjs`]
  return { site: siteAt(ctx, site.name, site.directory, within), setError }
}

async function reboot(site: Site, whileDown: () => void, downMs = 0): Promise<void> {
  await site.stop()
  const path = join(site.directory, 'clock')
  const record = JSON.parse(readFileSync(path, 'utf8')) as { epochMs: number }
  writeFileSync(path, JSON.stringify({ ...record, epochMs: record.epochMs - downMs, boot: 'old' }))
  whileDown()
  await site.start()
}

function untilRight(site: Site): Promise<unknown> {
  return eventually(async () => {
    const status = await site.client.get<ClockStatus>('/v1/clock').catch(() => undefined)
    return (
      status !== undefined && !status.step && Math.abs(status.siteEpochMs - Date.now()) < hourMs
    )
  })
}

async function runsElsewhere(home: Site): Promise<string> {
  const job = await submit(home, remote)
  assert.equal((await ended(home, job)).state, 'done')
  return job
}

t('[CLOCK-1] [CLOCK-3] jobs, results and dates survive a wrong clock', async (ctx) => {
  const pair = await openPair(ctx, { peer: options, main: options })
  const { site, setError } = await withClock(ctx, pair.main)
  await site.start()
  const finished = await runsElsewhere(site)
  // Results expire only once they are delivered.
  await resultBytes(site, finished, 'stdout')
  const gate = join(pair.folder, 'gate')
  const running = await submit(site, {
    ...remote,
    script: `until [ -e ${gate} ]; do sleep 1; done`,
  })
  await untilJob(site, running, ({ tasks }) => tasks.running === 1)

  setError(400 * dayMs)
  await eventually(async () => (await findingOf(site, 'clock_step')).includes('ahead'))
  await runsElsewhere(pair.peer)
  await reboot(site, () => undefined)
  await eventually(async () => (await findingOf(site, 'clock_step')).includes('contradict'))
  setError(0)
  await untilRight(site)

  writeFileSync(gate, '')
  assert.equal((await ended(site, running)).state, 'done')
  assert.equal(await logOf(site, finished), 'result\n')
  assert.equal(await findingOf(site, 'future_dates'), '')

  await reboot(site, () => undefined, 100 * dayMs)
  await untilRight(site)
  await runsElsewhere(pair.peer)
  await settled({ sites: [site, pair.peer] })
  await allVerify(pair.folder, [site, pair.peer])

  await pair.peer.stop()
  await reboot(site, () => setError(100 * dayMs))
  const local = await submit(site, { script: 'true' })
  assert.equal((await ended(site, local)).state, 'done')
  assert.equal((await jobOf(site, finished)).state, 'done')
  assert.ok((await commandsAt(ctx, site)('admin', 'clock')).includes('only local jobs'))
  await commandsAt(ctx, site)('admin', 'clock', '--confirm')
  await eventually(() =>
    jobOf(site, finished).then(
      () => false,
      () => true,
    ),
  )
  assert.equal((await jobOf(site, local)).state, 'done')
})
