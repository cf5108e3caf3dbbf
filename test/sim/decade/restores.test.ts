// Tests restores that meet credit notes, pruned peers and departed members.

import { assert, suite } from '../../harness.ts'
import { audit } from './audit.ts'
import { members, stop, viewOf } from './federation.ts'
import { join, leave } from './membership.ts'
import { founded } from './run.ts'
import { backUp, prune, rejoin, restore } from './storage.ts'
import { pairWith, refund, trade } from './trade.ts'

const t = suite('restores in an old federation')

t('a restored host logs its credit note after the charge', async () => {
  const { federation, home, host } = founded()
  backUp(federation, host)
  refund(federation, { home, host })
  restore(federation, host)
  await audit(federation)
})

t('a host resends the pruned tariff of a lost contract', async () => {
  const { federation, home, host } = founded()
  while (host.disk.records('ledgerEntries').size < 256) trade(federation, { home, host })
  prune(federation, host)
  assert.ok(host.mirror.size > 0)
  const customer = federation.world.machines[3]!
  assert.ok(
    ![...viewOf(customer).entries('ledgerTariffs')].some(
      ([, { site }]) => site === host.identity.site,
    ),
  )
  backUp(federation, customer)
  trade(federation, { home: customer, host })
  restore(federation, customer)
  assert.equal(federation.events['imports from pruned sites'], undefined)
  await audit(federation)
})

t('an export supplies the statements that a peer has pruned', async () => {
  const { federation, home, host } = founded()
  backUp(federation, home)
  trade(federation, { home, host })
  prune(federation, host)
  restore(federation, home)
  assert.equal(federation.events['imports from pruned sites'], 1)
  await audit(federation)
})

t('an export reconnects a site whose known members have all left', () => {
  const { federation, host } = founded()
  stop(host)
  for (const leaver of members(federation).filter((one) => one !== host)) {
    join(federation)
    leave(federation, leaver)
  }
  rejoin(federation, host)
  assert.equal(federation.events['imports of members'], 1)
  trade(federation, pairWith(federation, host))
})
