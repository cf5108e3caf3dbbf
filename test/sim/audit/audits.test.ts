// Tests that the audit detects each kind of forged export, accepts exports from both sides of a key
// rotation and a pruning, and that the simulator's checks detect a wrong report.

import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, suite } from '../../harness.ts'
import { settle, wait } from '../decade/federation.ts'
import { changePolicy } from '../decade/governance.ts'
import { founded } from '../decade/run.ts'
import { prune, rotate } from '../decade/storage.ts'
import { trade } from '../decade/trade.ts'
import { auditForged, auditGenuine, openAuditor, type AuditCounts } from './audits.ts'
import { checkAccusations, checkPairs } from './check-report.ts'
import { exportOf } from './exports.ts'
import { forgers } from './forgeries.ts'

const t = suite('audits of simulated exports')

t(
  '[AUDIT-3] [AUDIT-6] [AUDIT-8] each kind of forgery is named, or fails its period if it is unproven',
  async () => {
    const { federation, home, host } = founded()
    changePolicy(federation)
    trade(federation, { home, host })
    trade(federation, { home: host, host: home })
    wait(federation, 60_000)
    settle(federation)
    const counts: AuditCounts = {}
    const auditor = openAuditor(federation.world, federation.exports, counts)
    for (const kind of Object.keys(forgers)) {
      const outcome = `${kind} ${kind.endsWith(' truncations') ? 'refused' : 'named'}`
      for (let round = 0; round < 100 && !counts[outcome]; round++) await auditForged(auditor, kind)
      assert.ok(counts[outcome], `no ${outcome}`)
    }
  },
)

t('[AUDIT-4] exports from before and after a key rotation and a pruning agree', async () => {
  const { federation, home, host } = founded()
  const steps = [() => undefined, rotate, prune].map((step) => {
    step(federation, host)
    trade(federation, { home, host })
    settle(federation)
    return [exportOf(home), exportOf(host)] as const
  })
  const counts: AuditCounts = {}
  const auditor = openAuditor(federation.world, federation.exports, counts)
  for (const [ours] of steps)
    for (const [, theirs] of steps) await auditGenuine(auditor, [ours, theirs])
  assert.equal([counts['audits with rotated keys'], counts['audits with a pruned site']], [6, 3])
})

t('the checks detect a false accusation, a wrong balance and a late "complete up to"', async () => {
  const { federation, home, host } = founded()
  trade(federation, { home, host })
  const early = exportOf(home)
  trade(federation, { home, host })
  const audit = await auditGenuine(openAuditor(federation.world, federation.exports), [
    early,
    exportOf(host),
  ])
  const changed = (change: Partial<VerifyReport>) => ({
    ...audit,
    report: { ...audit.report, ...change },
  })
  const { site, path } = audit.report.logs[0]!
  const findings = [{ site, path, index: undefined, rule: 'I3', detail: '' }] as const
  assert.throws(() => checkAccusations(changed({ findings })), /an honest site is accused/)
  const withPairs = (change: object) =>
    changed({ pairs: audit.report.pairs.map((pair) => ({ ...pair, ...change })) })
  assert.throws(() => checkPairs(withPairs({ agreed: 1n })), /agreed is 1, but/)
  assert.throws(
    () => checkPairs(withPairs({ completeUntilEpochMs: Infinity })),
    /is complete up to/,
  )
})
