// What another account sees of a rental, before and after it is assigned a machine.
// group: campus-services

import { assert, suite } from '../../harness.ts'
import { servicesCampus } from '../groups.ts'

const t = suite("campus: another user's rental")

t('[ASSIGN-1] reverse forwarding starts its command only for an assignee', async (ctx) => {
  const campus = await servicesCampus()
  const site = campus.site('embedded')
  const [owner, bob] = [site.user(campus.newUser(ctx)), site.user('bob')]
  const job = (
    await owner.run('gridnode rent -q --sites embedded.example --take 1 --begin now+2h --budget 50')
  ).trim()
  const forward = `gridnode job forward -R 5000 ${job} -- echo started`
  const { code, out, err } = await bob.attempt(forward)
  assert.equal([code, out], [1, ''])
  assert.match(err, 'not accessible to you')
  await owner.run(`gridnode job alter ${job} --assign bob`)
  assert.equal(await bob.run(forward), 'started\n')
  assert.match(await bob.run(`gridnode why ${job}`), /^job \w+: starts in /)
})
