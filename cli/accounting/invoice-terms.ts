// Fetches the billing settings for `invoice` and `balance` from the daemon.

import { defaultTerms, type InvoiceTerms } from '../../protocol/rules/jobs/users/billing-rules.ts'
import type { Context } from '../base/command.ts'
import type { LedgerSources } from './open-ledgers.ts'

export const billingOption = {
  kind: 'flag',
  help: "with --from: use the local daemon's [billing] settings",
} as const

/** Exports are read without a daemon, unless the user requests its settings. */
export async function invoiceTerms(
  context: Context,
  { origin }: LedgerSources,
): Promise<InvoiceTerms> {
  return origin === 'node' || context.args.flag('billing')
    ? context.client().call('GET /v1/billing')
    : defaultTerms
}
