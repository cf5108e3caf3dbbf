// Tests two sites on public addresses without IPv4, as `gridnode init` sets them up. Each announces
// its address, and they reconnect after both were down and one clock is two hours behind.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openFederation, type Federation } from './federation.ts'
import { requireNamespaces, openStar } from './namespaces.ts'
import type { Site } from './site.ts'

const t = suite('sites on public addresses')
const names = ['a.example', 'b.example']

/** Preloaded into the daemon to set its clock back. */
const clockBehind = (milliseconds: number): string => `const RealDate = Date
globalThis.Date = class extends RealDate {
  constructor(...values) {
    if (values.length === 0) super(RealDate.now() - ${milliseconds})
    else super(...values)
  }
  static now() { return RealDate.now() - ${milliseconds} }
}
`

let federation: Federation
let addresses: string[]
let clockFile = ''

t.before(async (ctx) => {
  requireNamespaces(ctx)
  const star = openStar(ctx, names)
  addresses = names.map((name) => `/ip6/${star.makePublic(name)}/tcp/7700`)
  clockFile = join(ctx.tmp(), 'clock.mjs')
  writeFileSync(clockFile, clockBehind(0))
  federation = await openFederation(ctx, {
    network: {
      listen: () => undefined,
      within: (site) =>
        site === names[0]
          ? star.within(site)
          : [...star.within(site), 'env', `NODE_OPTIONS=--import=${clockFile}`],
    },
    sites: names.map((name) => ({ name, cores: 1 })),
    set: { 'log.level': '"info"' },
  })
})

async function rowOf(site: Site, other: string): Promise<PeerRow> {
  const rows = await site.client.get<PeerRow[]>('/v1/peers')
  return rows.find((row) => row.site === other)!
}

t('each site learns the public address of the other', async () => {
  const [a, b] = federation.sites as [Site, Site]
  assert.equal((await rowOf(a, b.name)).addresses, [addresses[1]!])
  assert.equal((await rowOf(b, a.name)).addresses, [addresses[0]!])
})

t('both sites reconnect after a restart, with one clock two hours behind', async () => {
  const [a, b] = federation.sites as [Site, Site]
  for (const site of [a, b]) await site.stop()
  writeFileSync(clockFile, clockBehind(2 * 3_600_000))
  // The site ignores the step unless it is confirmed.
  await b.start()
  await b.client.post('/v1/clock/confirm', {})
  await b.stop()
  for (const site of [a, b]) await site.start()
  await eventually(
    async () => (await rowOf(a, b.name)).state === 'up' && (await rowOf(b, a.name)).state === 'up',
    { what: 'they are linked' },
  )
  // A newly linked peer may briefly have a different status message.
  await eventually(async () =>
    /^its clock is \S+ ahead of/.test((await rowOf(b, a.name)).trouble ?? ''),
  )
  await eventually(async () =>
    /^its clock is \S+ behind/.test((await rowOf(a, b.name)).trouble ?? ''),
  )
  for (const site of [a, b]) {
    await eventually(() => site.log().includes('the clock of a site differs from the local clock'))
  }
})
