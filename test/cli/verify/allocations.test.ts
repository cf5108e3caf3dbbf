// Tests that a grantee's snapshot after its common point with a host incriminates no honest site.

import { verifyLogs } from '../../../cli/verify/verify.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { memoryFiles, type Files } from '../../protocol/rules/ledger/exports.ts'
import {
  acceptInput,
  credits,
  hear,
  heldInput,
  holdInput,
  must,
  say,
  start,
  tell,
  usageInput,
} from '../../protocol/rules/ledger/sites.ts'
import {
  close,
  copyOf,
  falsify,
  limit,
  restore,
  snapshot,
  world,
} from '../../verifiers/audit-world.ts'
import { later } from '../accounting/three-sites.ts'

const t = suite('audits of allocations')

/** Site a accepts a charge of b on its allocation. The backups precede the acceptance. */
function spent(ctx: Context) {
  const { a, b, deal, out } = world(ctx.tmp())
  const common = { to: '*', at: start + 1 } as const
  const policy = { version: 1, witnesses: [], quorum: 0, authorities: [a.name] }
  tell(a, b, { ...common, kind: 'policy', about: 'federation', ...policy })
  const terms = { name: 'sky', amount: credits(900), starts: 0, until: start + 1_000 }
  const grant = tell(a, b, { ...common, kind: 'grant', grantee: a.name, ...terms }).sid
  const hold = tell(a, b, holdInput(deal, 100, { grant, at: start + 2 })).sid
  tell(b, a, later(heldInput(deal, hold), 3))
  const claim = { amount: 100, core_s: 1, final: 1 } as const
  const usage = tell(b, a, later(usageInput(deal, hold, claim), 4)).sid
  const backups = [copyOf(a), copyOf(b)] as const
  tell(a, b, later(acceptInput(deal, hold, { usage, amount: 100, final: 1 }), 5))
  return { a, b, out, grant, backups }
}

async function named(...all: readonly Files[]): Promise<string[]> {
  const { findings } = await verifyLogs(all.map((files, at) => memoryFiles(`log-${at}`, files)))
  return findings.map(({ site, between, rule }) => `${between?.join(' or ') ?? site} ${rule}`)
}

t('[AUDIT-7] a grantee that rewrites an acceptance does not incriminate the host', async (ctx) => {
  const { b, out, backups } = spent(ctx)
  const host = snapshot(b, 10)(await out(b, 20))
  const [fork] = backups
  for (const ms of [5, 30]) say(fork, limit(b, ms))
  const prune = snapshot(fork, 40)
  const mirror = await out(fork, 50)
  assert.equal(await named(mirror, prune(await out(fork, 60)), host), ['a or b I2'])
})

t('[AUDIT-7] an acceptance that both sites lost in restores incriminates neither', async (ctx) => {
  const { b, out, backups } = spent(ctx)
  const pruneHost = snapshot(b, 10)
  const host = await out(b, 20)
  const [grantee, partner] = [restore(backups[0], 30), restore(backups[1], 30)]
  const toGrantee = close(partner, grantee, 40)
  const toPartner = close(grantee, partner, 40)
  must(hear(grantee, partner, toGrantee))
  must(hear(partner, grantee, toPartner))
  const prune = snapshot(grantee, 50)
  const [mirror, pruned] = [await out(grantee, 60), prune(await out(grantee, 70))]
  assert.equal(await named(mirror, pruned, pruneHost(host)), [])
  assert.equal(await named(pruned, host), [])
})

t("[AUDIT-7] a host's earlier export disproves a snapshot that omits spending", async (ctx) => {
  const { a, b, out, grant } = spent(ctx)
  const host = await out(b, 20)
  tell(a, b, limit(b, 30))
  falsify(a, 'ledgerGrants', grant, { spent: credits(0) })
  assert.equal(await named(snapshot(a, 40)(await out(a, 50)), host), ['a I7'])
})
