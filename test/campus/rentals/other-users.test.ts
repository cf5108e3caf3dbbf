// What another account sees of a rental, before and after it is assigned a machine.

import { assert, suite } from '../../harness.ts'
import { openCampus } from '../campus.ts'

const t = suite("campus: another user's rental")

t('[ASSIGN-1] reverse forwarding starts its command only for an assignee', async (ctx) => {
  const campus = await openCampus(ctx, {
    sites: { embedded: {} },
    set: { 'rentals.cores': '1', 'market.window': '"20s"' },
  })
  const site = campus.site('embedded')
  const [ada, bob] = [site.user('ada'), site.user('bob')]
  const job = (await ada.run('gridnode rent -q --take 1 --begin now+2h --budget 50')).trim()
  const forward = `gridnode job forward -R 5000 ${job} -- echo started`
  const { code, out, err } = await bob.attempt(forward)
  assert.equal([code, out], [1, ''])
  assert.match(err, 'not accessible to you')
  await ada.run(`gridnode job alter ${job} --assign bob`)
  assert.equal(await bob.run(forward), 'started\n')
  assert.match(await bob.run(`gridnode why ${job}`), /^job \w+: starts in /)
})
