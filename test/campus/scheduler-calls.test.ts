// Measures the calls to the Slurm controller for one long task, as counted by sdiag.

import { clock } from '../../node/system/clock.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openCampus } from './campus.ts'

const t = suite('campus: calls to the scheduler')

t('one running task causes at most one scheduler call every two seconds', async (ctx) => {
  const site = (await openCampus(ctx, { sites: { slurm: {} } })).site('slurm')
  const [ada, root] = [site.user('ada'), site.user('root')]
  const job = (await ada.run('gridnode submit -q -t 1h -- sleep 3000')).trim()
  await eventually(async () => /1 running/.test(await ada.run(`gridnode status ${job}`)))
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
