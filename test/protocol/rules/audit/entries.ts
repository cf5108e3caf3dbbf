// Gives a comparison of logs access to entries that are in memory.

import type { AuditedLog, Entries } from '../../../../protocol/rules/audit/audited-log.ts'
import { openPartialReplay } from '../../../../protocol/rules/audit/balances.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import { must, view, type TestSite } from '../ledger/sites.ts'

/** The logs must be unpruned prefixes of those of the sites. */
export function entriesOf(sites: readonly Pick<TestSite, 'name' | 'tables'>[]): Entries {
  const read = ({ site, size }: AuditedLog) =>
    [...view(sites.find(({ name }) => name === site) as TestSite).entries('ledgerEntries')]
      .slice(0, size)
      .map(([, note]) => must(parseStatement(note)))
  return {
    statementAt: (log, { from, to, e, n }) =>
      read(log).find(
        ({ statement: one }) =>
          one.kind !== 'federation' &&
          one.from === from &&
          one.to === to &&
          one.e === e &&
          one.n === n,
      ),
    balancesAt(log, points) {
      const replay = openPartialReplay(log, points)
      for (const [index, entry] of read(log).entries()) replay.take(entry, index)
      return replay.result()
    },
  }
}
