// Request and response types for sign-on to the web console, and for login links.

/** What the login page shows. */
export interface SignOnInfo {
  readonly method: 'off' | 'proxy' | 'oidc'
  /** The name of the account, such as `your university account`; '' for none. */
  readonly label: string
  /** The page that ends the session at the proxy or provider. */
  readonly logoutUrl?: string
}

export interface SignOnStart {
  /** Where the browser authenticates. */
  readonly url: string
  /** A secret that the page keeps until the browser returns. */
  readonly attempt: string
}

export interface SignOnFinish {
  /** A login code for `POST /v1/session`. */
  readonly code: string
}

export const linkSecondsDefault = 7 * 86_400
export const linkSecondsMax = 30 * 86_400

/** A login link that has been neither used nor revoked. */
export interface LinkRow {
  readonly id: string
  readonly user: string
  readonly role: 'user' | 'auditor'
  readonly issuedBy: string
  readonly createdEpochMs: number
  /** The link can be opened until this time. */
  readonly untilEpochMs: number
  /** Duration of an auditor's access, from the time at which the link is opened. */
  readonly accessSeconds?: number
}

export interface NewLink extends LinkRow {
  /** Shown only once. Without `console.url` it is only the fragment, `#in=CODE`. */
  readonly link: string
}
