// A site's billing settings, and the scheduler account to which a job is charged. They are local to
// the site: other sites never see them.

import { matchesProject, type MapRule, type Owner } from './account-map.ts'
import { projectKey } from './project-name.ts'

/** The value of one credit in a currency. */
export interface CreditValue {
  /** ISO 4217, such as `EUR`. */
  readonly currency: string
  /** Millionths of the currency's unit, as a decimal string. */
  readonly millionths: string
  /** Number of decimal places of this currency. */
  readonly decimals: number
}

/** Invoice settings. They are plain JSON, so the local API returns them unchanged. */
export interface InvoiceTerms {
  readonly creditValue?: CreditValue | undefined
  /** Time from the end of the month of a charge to its due date. */
  readonly paymentTermSeconds: number
  /** Lines of the postal address, by site name. */
  readonly addresses: Readonly<Record<string, readonly string[]>>
  readonly note: readonly string[]
  /** The numbers of periods that start at this time or later end in the federation's ID. */
  readonly suffixFromEpochMs?: number | undefined
}

export interface BillingRules extends InvoiceTerms {
  readonly usageFormat: 'ur' | 'apel'
  /** The account may contain `{home}` and `{project}`, or be `none`. */
  readonly schedulerAccounts: readonly MapRule[]
}

export const defaultTerms: InvoiceTerms = {
  paymentTermSeconds: 30 * 86_400,
  addresses: {},
  note: [],
}

/**
 * Returns the scheduler account of the first matching rule, or undefined for the scheduler's
 * default. A rule with `{project}` does not match a job without a project.
 */
export function schedulerAccountFor(
  rules: readonly MapRule[],
  { home, user, project }: Owner,
): string | undefined {
  const account = rules.find(
    (rule) =>
      (rule.home === '*' || rule.home === home) &&
      (rule.user === '*' || rule.user === user) &&
      matchesProject(rule.project, project) &&
      (project !== '' || !rule.account.includes('{project}')),
  )?.account
  return account === 'none'
    ? undefined
    : account?.replaceAll('{home}', home).replaceAll('{project}', () => projectKey(project))
}
