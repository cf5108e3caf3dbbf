// Tests a site without a scheduler and without a port, which buys from another site [BUY-1].

import { connect } from 'node:net'
import { join } from 'node:path'
import { openWebSocket } from '../../../node/web/websocket.ts'
import type { OfferRow, PeerRow } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { gridnode, gridnodeAs } from '../command.ts'
import { verifyLedgers, openFederation, type Federation } from '../federation.ts'
import { siteAt, type Site } from '../site.ts'

const t = suite('a site without a scheduler')

let federation: Federation
let hub: Site
let shop: Site

async function succeeds(...args: string[]): Promise<string> {
  const { code, out, err } = await gridnode(...args)
  assert.equal(code, 0, err + out)
  return out
}

t.before(async (ctx) => {
  const founded = await openFederation(ctx, { sites: [{ name: 'hub.example' }] })
  hub = founded.sites[0]!
  const directory = join(founded.directory, 'shop')
  const args = ['--scheduler', 'none', '--listen', 'none', 'shop.example']
  await succeeds('init', '--dir', directory, ...args)
  await succeeds('join', '--dir', directory, await succeeds('invite', '--dir', hub.directory))
  shop = siteAt(ctx, 'shop.example', directory)
  await shop.start()
  federation = { ...founded, sites: [hub, shop] }
  for (const { client } of federation.sites) {
    // A round lists only the sites whose offers have arrived.
    await eventually(async () => {
      const [peer] = await client.get<PeerRow[]>('/v1/peers')
      return peer?.version !== undefined && peer.offerAgeSeconds !== undefined
    })
  }
})

t('runs its jobs elsewhere, is healthy, and is not listed in the offers', async (ctx) => {
  const ada = { user: 'ada', folder: ctx.tmp() }
  const ran = await gridnodeAs(shop, ['submit', '--wait', '-t', '1m', '--', 'true'], ada)
  assert.match(ran.out + ran.err, '1 of 1 task done at hub.example')
  for (const { client, directory } of federation.sites) {
    const offers = await client.get<OfferRow[]>('/v1/offers')
    assert.equal(
      offers.map(({ site }) => site),
      ['hub.example'],
    )
    assert.match(await succeeds('health', '--dir', directory), /^OK: /)
  }
  await verifyLedgers(federation)
})

t(
  'gridnode why explains that a job restricted to this site cannot run without a scheduler',
  async (ctx) => {
    const ada = { user: 'ada', folder: ctx.tmp() }
    for (const site of federation.sites) {
      const args = ['submit', '-q', '-t', '1m', '--sites', 'shop.example', '--', 'true']
      const job = (await gridnodeAs(site, args, ada)).out.trim()
      const why = await eventually(async () => {
        const { out } = await gridnodeAs(site, ['why', job], ada)
        return out.includes('no eligible site') ? out : undefined
      })
      assert.match(why, 'the job can run only at shop.example, which has no scheduler')
      assert.match(why, /shop\.example is not eligible: the site has no scheduler/)
    }
  },
)

t('without network.url, invite fails and the tunnel endpoint returns 404', async () => {
  const invited = await gridnode('invite', '--dir', shop.directory)
  assert.equal(invited.code, 1)
  assert.match(invited.err, 'set network.listen or network.url')
  const socket = connect(join(shop.directory, 'console.sock'))
  await assert.rejects(openWebSocket(socket, { url: 'http://localhost/v1/tunnel' }), /with 404/)
})
