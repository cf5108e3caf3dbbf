// Determines which addresses receive mail about a job, according to `notify.mail_domains`.

interface Recipients {
  readonly accepted: readonly string[]
  readonly rejected: readonly string[]
}

/**
 * @param to comma-separated addresses; '' for the user's name in the first domain
 * @param domains empty if the site sends no mail
 */
export function recipientsOf(
  { user, to }: { readonly user: string; readonly to: string },
  domains: readonly string[],
): Recipients {
  if (to === '') {
    return { accepted: domains.slice(0, 1).map((domain) => `${user}@${domain}`), rejected: [] }
  }
  const isAccepted = (address: string): boolean =>
    domains.includes(address.slice(address.indexOf('@') + 1).toLowerCase())
  const all = [...new Set(to.split(','))]
  return { accepted: all.filter(isAccepted), rejected: all.filter((one) => !isAccepted(one)) }
}

export function mailRuleText(domains: readonly string[]): string {
  return domains.length === 0
    ? 'this site sends no mail'
    : `this site sends mail only to addresses in ${domains.join(', ')}`
}
