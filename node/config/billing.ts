// The `[billing]` section of the config: invoices, usage records and scheduler accounts.

import * as v from 'valibot'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { monthStart, parseMonth } from '../../protocol/base/months.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { parseMapRule, type MapRule } from '../../protocol/rules/jobs/users/account-map.ts'
import type { BillingRules, CreditValue } from '../../protocol/rules/jobs/users/billing-rules.ts'
import * as fields from './fields.ts'
import { key } from './fields.ts'

/** ISO 4217 currencies whose minor unit is not one hundredth. */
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
    'Value of one credit in a currency, such as "0.02 EUR". If set, invoices also show their ' +
      'total in that currency. With "none" they show credits only.',
    fields.textAs(
      'an amount with at most 6 decimals and a currency code, such as "0.02 EUR", ' + 'or "none"',
      parseCreditValue,
    ),
    'none',
  ),
  payment_term: key(
    "Time from the end of a month to the due date of that month's charges.",
    fields.seconds({ min: 0, max: 3_660 * 86_400 }),
    '30d',
  ),
  note: key(
    "Lines to print on this site's invoices, such as bank details and a tax number.",
    textLines(),
    [],
  ),
  number_suffix_from: key(
    "First month whose invoice numbers end in the federation's ID, for sites that trade in " +
      'several federations. Choose a month that has not been invoiced, such as "2027-03".',
    fields.textAs('a month such as "2027-03", or "never"', (text) =>
      text === 'never' ? text : parseMonth(text),
    ),
    'never',
  ),
  usage_format: key(
    'Format of the files written by ledger.usage_records: "ur" (OGF Usage Record 2.0) or ' +
      '"apel" (EMI Compute Accounting Record, as read by APEL).',
    fields.word('ur', 'apel'),
    'ur',
  ),
  scheduler_accounts: key(
    'Rules that select the scheduler account to which a job is charged (sbatch --account), ' +
      'such as "a.example * physics = grid_physics". The first matching rule applies. The ' +
      'account may contain {home} and {project}. If the account is none or no rule matches, the ' +
      'default account is used.',
    fields.lines('rules HOME USER PROJECT = ACCOUNT', parseAccountRule),
    [],
  ),
  addresses: key(
    'Postal addresses of this site and other sites, as printed on invoices.',
    fields.tableOf(
      'addresses',
      {
        expected: 'a site name',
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
    ...(read.number_suffix_from !== 'never' && {
      suffixFromEpochMs: monthStart(read.number_suffix_from),
    }),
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

/**
 * Parses a rule. The left side is as in accounts.map, but scheduler account names are less
 * restricted than Unix ones.
 */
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
