// The health checks of a gateway site: its token for the other federation, and what it pays there.

import { dayMs, formatCredits, formatDuration, hourMs } from '../../../protocol/base/units.ts'
import type { DriverFinding, DriverFindings, SiteFacts } from '../driver.ts'

/** The token with which a gateway site pays in another federation. Amounts are in microcredits. */
export interface RemoteAccount {
  /** `USER@SITE`. */
  readonly name: string
  readonly federation: string
  readonly budget: bigint
  readonly spent: bigint
  readonly held: bigint
  readonly untilEpochMs: number
}

const expiryWarningMs = 7 * dayMs
const todo = 'create a token at the other site, and store it in scheduler.token_file'

/** @param account undefined until the site has reached the other federation */
export function gatewayFindings(
  account: RemoteAccount | undefined,
  site: Pick<SiteFacts, 'outage' | 'charged'>,
  nowEpochMs: number,
): DriverFindings {
  return {
    // Unlike the check `scheduler`, this one reports an outage at once, because it may be a mistake.
    federation: site.outage
      ? { text: site.outage.words, todo: `unless the other site is down, ${todo}` }
      : account && checkToken(account, nowEpochMs),
    federation_costs: account && reportCosts(account, site.charged()),
  }
}

function checkToken(account: RemoteAccount, nowEpochMs: number): DriverFinding | undefined {
  const { name, spent, budget, untilEpochMs } = account
  if (spent * 10n >= budget * 9n) {
    const text = `the token for ${name} has spent ${formatCredits(spent)} of ${formatCredits(budget)}`
    return { text, todo }
  }
  const leftMs = untilEpochMs - nowEpochMs
  if (leftMs >= expiryWarningMs) return undefined
  const left = formatDuration(Math.max(0, Math.floor(leftMs / hourMs)) * 3_600)
  return { text: `the token for ${name} expires in ${left}`, todo }
}

function reportCosts(account: RemoteAccount, charged: bigint): DriverFinding {
  const { name, federation, spent, held, budget } = account
  return {
    text:
      `in federation ${federation}, the token for ${name} has paid ${formatCredits(spent)} and ` +
      `reserved ${formatCredits(held)} of ${formatCredits(budget)}; in its own federation, this ` +
      `site has charged ${formatCredits(charged)} in total`,
    todo: 'compare the months with gridnode billing report, here and with the token',
  }
}
