// Runs one year of the ten-year simulation, and tests that each of its checks detects a violation.

import { dayMs } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'
import { startMachine } from '../site/process.ts'
import { checkExpiry, policyDifferences } from './checks.ts'
import { insist, stop, wait } from './federation.ts'
import { founded, runDecade } from './run.ts'
import { trade } from './trade.ts'

const t = suite('ten years of a federation')

t('one year with every kind of episode maintains the invariants', async () => {
  const { virtualMs, audits } = await runDecade(7, { isShort: true })
  assert.ok(virtualMs >= 365 * dayMs)
  for (const name of [
    'differing exports',
    'decisions',
    'allocations',
    'a departed site',
    'a restored site',
  ])
    assert.ok(audits[`audits with ${name}`], `no audit had ${name}`)
})

t('the checks detect the dates and deletions of a daemon that trusts a wrong clock', () => {
  const { federation, home, host } = founded()
  trade(federation, { home, host })
  checkExpiry(federation)
  stop(home)
  delete home.systemClock
  home.skewMs += 400 * dayMs
  startMachine(home)
  assert.throws(() => wait(federation, 300_000), /dates: site-a.example signs/)
  assert.throws(() => checkExpiry(federation), /expiry: site-a.example has deleted jobs/)
})

t('the checks detect another policy, and credit for an outcast', () => {
  const { federation, home, host } = founded()
  assert.equal(policyDifferences(federation), [])
  insist(federation, home, {
    kind: 'policyRequested',
    policy: { witnesses: [], quorum: 0, authorities: [] },
  })
  assert.match(policyDifferences(federation).join(), 'site-a.example has the policy')
  federation.outcasts.add(home)
  assert.throws(() => trade(federation, { home, host }), /expulsion: site-b.example signs a held/)
})
