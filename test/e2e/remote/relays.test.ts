// Two sites without a port trade through a relay, also when it is killed during a transfer.

import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { gridnode, gridnodeAs } from '../command.ts'
import { verifyLedgers, ended, openFederation, type Federation } from '../federation.ts'
import type { Site } from '../site.ts'
import { counterOf, largeResultJob, peerOf, relayBetween } from './relays.ts'

const t = suite('relays between sites without ports')
const mebibyte = 2 ** 20

let federation: Federation
let a: Site
let b: Site

t.before(async (ctx) => {
  const relay = { 'network.relay': 'true', 'network.relay_rate': '"4MiB"' }
  const closed = { 'network.listen': '[]', 'market.offer_heartbeat': '"2s"' }
  federation = await openFederation(ctx, {
    sites: [
      { name: 'hub.example', set: relay },
      { name: 'spare.example', set: relay },
      { name: 'a.example', set: closed },
      { name: 'b.example', set: closed },
    ],
  })
  ;[a, b] = [federation.site('a.example'), federation.site('b.example')]
})

/** Submits a job at a for b, and kills their relay once `receiver` has part of the data. */
async function interrupt(folder: string, receiver: Site, args: readonly string[]) {
  const relay = federation.site(await relayBetween(receiver, receiver === a ? b : a))
  const before = await counterOf(receiver, 'fetchBytesReceived')
  const submit = ['submit', '--quiet', '--walltime', '1m', '--sites', b.name, ...args]
  const { out, err, code } = await gridnodeAs(a, submit, { user: 'ada', folder })
  assert.equal(code, 0, err)
  await eventually(
    async () => (await counterOf(receiver, 'fetchBytesReceived')) > before + mebibyte,
  )
  await relay.kill()
  return { job: out.trim(), relay }
}

t(
  'an input transfer resumes through a second relay when the first relay goes down',
  async (ctx) => {
    const folder = ctx.tmp()
    assert.match(
      (await gridnode('peers', '--dir', a.directory)).out,
      /b\.example +up via \w+\.example/,
    )
    writeFileSync(join(folder, 'input'), randomBytes(12 * mebibyte))
    const check = ['sh', '-c', `test $(stat -c %s input) = ${12 * mebibyte}`]
    const { job, relay } = await interrupt(folder, b, ['--in', 'input', '--', ...check])
    assert.equal((await ended(a, job)).state, 'done')
    assert.ok((await relayBetween(a, b)) !== relay.name)
    assert.ok((await counterOf(b, 'staging_failed')) > 0)
  },
)

t('a result transfer resumes when the only relay comes back up', async (ctx) => {
  const folder = ctx.tmp()
  const { job, relay } = await interrupt(folder, a, largeResultJob(16))
  await eventually(async () => (await counterOf(a, 'result_failed')) > 0)
  await relay.start()
  assert.equal((await ended(a, job)).state, 'done')
  await gridnodeAs(a, ['fetch', job, 'fetched'], { user: 'ada', folder })
  assert.equal(statSync(join(folder, 'fetched/result')).size, 16 * mebibyte)
  await Promise.all(federation.sites.map((site) => site.bringUp()))
  await verifyLedgers(federation)
})

t('the commands peers, health and why report that no member is a relay', async (ctx: Context) => {
  for (const site of federation.sites.slice(0, 2)) {
    site.configure(ctx, { 'network.relay': 'false' })
    await site.bringUp()
  }
  const advice = 'no member relays: one that both reach can set network.relay'
  await eventually(async () => (await peerOf(a, b))?.unreachable?.text.includes(advice))
  const finding = await eventually(async () =>
    (await a.client.get<HealthResponse>('/v1/health')).findings.find(
      ({ check }) => check === 'unreachable',
    ),
  )
  assert.match(finding.text, advice)
  const as = { user: 'ada', folder: ctx.tmp() }
  const submit = ['submit', '--quiet', '--walltime', '1m', '--sites', b.name, '--', 'true']
  const job = (await gridnodeAs(a, submit, as)).out.trim()
  await eventually(
    async () =>
      (await gridnodeAs(a, ['why', job], as)).out.match(/is down;[^]*network\.relay/) !== null,
  )
})
