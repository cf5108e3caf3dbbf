// Derives user names from logins that include a domain, such as `ada@uni.example` (SSSD) and
// `UNI\ada` (Winbind). User names are sent to other sites, and a signed job can have neither.

interface DomainLogin {
  readonly domain: string
  /** The name without its domain: `ada`. */
  readonly short: string
  /** Qualified name, such as `ada.uni.example`, for a login whose short name is ambiguous. */
  readonly long: string
}

/** Returns undefined for a login without a domain. */
export function domainLogin(login: string): DomainLogin | undefined {
  const { short, domain } =
    (
      /^(?<short>[^@\\]+)@(?<domain>[^@\\]+)$/.exec(login) ??
      /^(?<domain>[^@\\]+)\\(?<short>[^@\\]+)$/.exec(login)
    )?.groups ?? {}
  return short && domain ? { domain, short, long: `${short}.${domain}` } : undefined
}

// These are defined here so that a command can sign a request without loading the job format.

export const userPattern = /^[A-Za-z0-9._-]{1,64}$/

/** Returns the signer name of a user's key: `<user>/gridnode/user`. */
export function userSignerName(user: string): string {
  return `${user}/gridnode/user`
}
