// Measures the calls to the Slurm controller for one long task, as counted by sdiag.
// group: campus-services

import { clock } from '../../node/system/clock.ts'
import { assert, eventually, suite } from '../harness.ts'
import { servicesCampus } from './groups.ts'

const t = suite('campus: calls to the scheduler')

t('one running task causes at most one scheduler call every two seconds', async (ctx) => {
  const campus = await servicesCampus()
  const site = campus.site('slurm')
  const [user, root] = [site.user(campus.newUser(ctx)), site.user('root')]
  const job = (await user.run('gridnode submit -q --place home -t 1h -- sleep 3000')).trim()
  await eventually(async () => /1 running/.test(await user.run(`gridnode status ${job}`)))
  await root.run('sdiag --reset')
  const sinceMs = clock.monotonicMs()
  // A slow machine only lowers the rate, and a daemon that polls too often never meets the limit.
  const calls = await eventually(
    async () => {
      const seconds = (clock.monotonicMs() - sinceMs) / 1_000
      if (seconds < 30) return undefined
      const [, count] = /^\s+gridnode +\( *\d+\) count:(\d+)/m.exec(await root.run('sdiag')) ?? []
      return Number(count) <= seconds / 2 ? Number(count) : undefined
    },
    { what: 'the daemon has made at most half a call a second' },
  )
  assert.ok(calls > 0)
})
