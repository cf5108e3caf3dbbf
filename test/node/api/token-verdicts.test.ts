// Tests what a token may report about its own job, with a real daemon in the test's process.

import { assert, suite } from '../../harness.ts'
import { call, newIdentity, openSite } from './revoked-callers.ts'

const t = suite("a token's reports on its jobs")

t('[MISS-2] a token may report the verdict on a run, and nothing else', async (ctx) => {
  const site = await openSite(ctx, {})
  const token = await site.token(await site.local(newIdentity('ada')), 'gateway')
  const job = await site.submit(token, {})
  const report = (update: object): Promise<string> =>
    call(token.via, `PUT /v1/jobs/${job}/native`, update).then(() => 'accepted', String)
  assert.equal(await report({ checked: { task: 0 } }), 'accepted')
  for (const update of [{ stays: 'x' }, { checked: { task: 0 }, read: { n: 0, bytes: '' } }])
    assert.match(await report(update), 'not_allowed: the token portal')
})
