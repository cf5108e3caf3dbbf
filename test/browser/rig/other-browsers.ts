// Checks what other browsers and other origins can access while a user's browser is logged in.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { AccountResponse } from '../../../protocol/api/users.ts'
import { gridnodeAs } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import type { Page } from './browser.ts'

/** A page from another port of this machine can neither read from the console nor embed it. */
export async function isClosedToOthers(ctx: Context, page: Page, link: string): Promise<void> {
  const server = createServer((_, response) => {
    response.setHeader('content-type', 'text/html').end('<!doctype html><iframe></iframe>')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  ctx.after(() => server.close())
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const { origin } = new URL(link)
  const session = '0'.repeat(64)
  const answers = await page.evaluate<readonly string[]>(`Promise.all([
    ['/v1/view/door', {}], ['/v1/jobs', { headers: { 'x-gridnode-session': '${session}' } }],
    ['/v1/jobs', { method: 'POST', body: '{}' }],
  ].map(([path, options]) => fetch('${origin}' + path, options)
    .then(() => 'read', () => 'closed')))`)
  assert.equal(answers, ['closed', 'closed', 'closed'])
  const framed = page.waitForEvent('console', (said) => said.text().includes('frame-ancestors'))
  await page.evaluate(`document.querySelector('iframe').src = '${origin}'`)
  await framed
}

/**
 * Revokes the most recent browser login. After a daemon restart it is still revoked, and the other
 * login still works.
 */
export async function staysEnded({
  ended,
  other,
  site,
  as,
}: {
  readonly ended: Page
  readonly other: Page
  readonly site: Site
  readonly as: { readonly user: string; readonly folder: string }
}): Promise<void> {
  const listed = await gridnodeAs(site, ['account', 'keys', '--json'], as)
  const { keys } = JSON.parse(listed.out) as AccountResponse
  const [last] = keys.toSorted((a, b) => b.sinceEpochMs - a.sinceEpochMs)
  const removed = await gridnodeAs(site, ['account', 'keys', 'remove', last!.key], as)
  assert.equal(removed.code, 0, removed.err)
  await ended.reload()
  await ended.waitForSelector('text=no longer logged in')
  await site.stop()
  await other.waitForSelector('text=Disconnected since')
  await site.start()
  await other.waitForSelector('text=Disconnected since', { state: 'detached' })
  await ended.reload()
  await ended.waitForSelector('text=no longer logged in')
}
