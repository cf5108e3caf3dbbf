// The health checks of credit notes: requests that await this site, and the responses to its own.

import { printable } from '../../protocol/base/printable.ts'
import { dayMs, formatCredits } from '../../protocol/base/units.ts'
import { outcomeText } from '../../protocol/machine/ledger/credit-outcomes.ts'
import { openCreditRequests } from '../../protocol/rules/ledger/charge.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { HealthFacts } from './health-facts.ts'

type Facts = Pick<HealthFacts, 'tables' | 'self' | 'now'>

const shownMs = 14 * dayMs

export const creditNoteChecks = {
  credit_requests({ tables, self }: Facts) {
    const requests = openCreditRequests(viewOf(tables)).filter(
      ({ home, host }) => host === self.site && !get(tables, 'departed', home),
    )
    if (!requests[0]) return undefined
    const { home, hold, amount, text } = requests[0]
    return {
      text: `${home} requests a credit note of ${formatCredits(amount)} for hold ${hold.slice(0, 12)}: ${printable(text)}`,
      todo: 'gridnode billing ledger open',
      count: requests.length,
    }
  },

  credit_notes({ tables, now }: Facts) {
    const recent = (get(tables, 'creditOutcomes', 'own') ?? []).filter(
      ({ epochMs }) => Math.abs(now - epochMs) < shownMs,
    )
    const last = recent.at(-1)
    return (
      last && {
        text: printable(outcomeText(last)),
        todo: `gridnode billing invoice ${last.host}`,
        count: recent.length,
        sinceEpochMs: last.epochMs,
      }
    )
  },
}
