// The section `[billing]` of the config: invoices, usage records and scheduler accounts.

import * as v from 'valibot'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { parseMapRule, type MapRule } from '../../protocol/rules/jobs/users/account-map.ts'
import type { BillingRules, CreditValue } from '../../protocol/rules/jobs/users/billing-rules.ts'
import * as fields from './fields.ts'
import { key } from './fields.ts'

/** The currencies of ISO 4217 whose minor unit is not a hundredth. */
const noDecimals = 'BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX VND VUV XAF XOF XPF'.split(' ')
const threeDecimals = 'BHD IQD JOD KWD LYD OMR TND'.split(' ')

const textLines = (): fields.Field<readonly string[]> =>
  fields.lines('lines of text', (text) =>
    /^\P{Cc}{1,200}$/u.test(text)
      ? ok(text)
      : refuse({ detail: `expected a line of 1 to 200 characters, got ${fields.describe(text)}` }),
  )

export const billingSchema = v.object({
  credit_value: key(
    'The value of one credit in a currency, such as "0.02 EUR". Invoices then show their total ' +
      'in that currency. "none": credits only.',
    fields.textAs(
      'an amount with at most 6 decimals and a currency code, such as "0.02 EUR", ' + 'or "none"',
      parseCreditValue,
    ),
    'none',
  ),
  payment_term: key(
    "The time from the end of a month to the due date of that month's charges.",
    fields.seconds({ min: 0, max: 3_660 * 86_400 }),
    '30d',
  ),
  note: key(
    "Lines to print on this site's invoices, such as bank details and a tax number.",
    textLines(),
    [],
  ),
  usage_format: key(
    'The format of the files that ledger.usage_records writes: "ur" (OGF Usage Record 2.0) or ' +
      '"apel" (EMI Compute Accounting Record, which APEL reads).',
    fields.word('ur', 'apel'),
    'ur',
  ),
  scheduler_accounts: key(
    'The scheduler account to which a job is charged (sbatch --account), by the first rule that ' +
      'matches, such as "a.example * physics = grid_physics". The account may contain {home} and ' +
      '{project}. With none, or without a matching rule, the default account applies.',
    fields.lines('rules HOME USER PROJECT = ACCOUNT', parseAccountRule),
    [],
  ),
  addresses: key(
    'The postal addresses on invoices, of this site and of others.',
    fields.tableOf(
      'addresses',
      {
        expected: 'the name of a site',
        ok: (name) => parseSiteName(name) !== undefined,
        max: limits.sitesMax,
      },
      textLines(),
    ),
    {},
    { example: '"site-b.example" = ["University of B", "1 College Road", "B-Town"]' },
  ),
})

export function buildBilling(read: v.InferOutput<typeof billingSchema>): BillingRules {
  return {
    creditValue: read.credit_value === 'none' ? undefined : read.credit_value,
    paymentTermSeconds: read.payment_term,
    addresses: Object.fromEntries(read.addresses),
    note: read.note,
    usageFormat: read.usage_format,
    schedulerAccounts: read.scheduler_accounts,
  }
}

function parseCreditValue(text: string): CreditValue | 'none' | undefined {
  if (text === 'none') return text
  const [, whole, fraction = '', currency] =
    /^(\d{1,9})(?:\.(\d{1,6}))? ([A-Z]{3})$/.exec(text) ?? []
  if (currency === undefined) return undefined
  const millionths = BigInt(`${whole}${fraction.padEnd(6, '0')}`)
  const decimals = noDecimals.includes(currency) ? 0 : threeDecimals.includes(currency) ? 3 : 2
  return millionths === 0n ? undefined : { currency, millionths: String(millionths), decimals }
}

/** The left side is that of accounts.map. Scheduler accounts have looser names than Unix ones. */
function parseAccountRule(text: string): Outcome<MapRule, { readonly detail: string }> {
  const [, left, account = ''] = /^(.*\s=\s+)(\S+)$/.exec(text.trim()) ?? []
  const rule = parseMapRule(left === undefined ? text : `${left}none`)
  if (!rule.ok) return rule
  return /^(?![-.@])(?:[\w.@-]|\{home\}|\{project\}){1,64}$/.test(account)
    ? ok({ ...rule.value, account })
    : refuse({
        detail:
          'expected an account of letters, digits, . _ - @, {home} and {project}, ' +
          `or none, got ${fields.describe(account)}`,
      })
}
