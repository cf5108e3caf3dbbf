// The health checks of a gateway site: its token for the other federation, and what it pays there.

import type { Finding } from '../../protocol/api/health.ts'
import { formatCredits, formatDuration } from '../../protocol/base/units.ts'
import { sorted } from '../loop/tables.ts'
import type { HealthFacts } from './health-facts.ts'

type Found = Pick<Finding, 'text' | 'todo'> | undefined

const expiryWarningMs = 7 * 86_400_000
const todo = 'create a token at the other site, and store it in scheduler.token_file'

/** Unlike the check `scheduler`, this one reports an outage at once, because it may be a mistake. */
export function checkFederation({
  isGatewaySite,
  remoteAccount,
  schedulerSilent,
  now,
}: HealthFacts): Found {
  if (!isGatewaySite) return undefined
  if (schedulerSilent) {
    return { text: schedulerSilent.words, todo: `unless the other site is down, ${todo}` }
  }
  if (!remoteAccount) return undefined
  const { name, spent, budget, untilEpochMs } = remoteAccount
  if (spent * 10n >= budget * 9n) {
    const text = `the token for ${name} has spent ${formatCredits(spent)} of ${formatCredits(budget)}`
    return { text, todo }
  }
  if (untilEpochMs - now >= expiryWarningMs) return undefined
  const left = formatDuration(Math.max(0, Math.floor((untilEpochMs - now) / 3_600_000)) * 3_600)
  return { text: `the token for ${name} expires in ${left}`, todo }
}

export function reportFederationCosts({ self, tables, remoteAccount }: HealthFacts): Found {
  if (!remoteAccount) return undefined
  const { name, federation, spent, held, budget } = remoteAccount
  const charged = sorted(tables, 'usageMonths')
    .filter(([, { home, site }]) => site === self.site && home !== site)
    .reduce((sum, [, { amount }]) => sum + amount, 0n)
  return {
    text:
      `in federation ${federation}, the token for ${name} has paid ${formatCredits(spent)} and ` +
      `reserved ${formatCredits(held)} of ${formatCredits(budget)}; in its own federation, this ` +
      `site has charged ${formatCredits(charged)} in total`,
    todo: 'compare the months with gridnode report, here and with the token',
  }
}
