// Builds the text that a browser signs to open a session with its site. The web console loads this
// file directly, so it has no imports.

export interface Session {
  readonly site: string
  /** The browser's public key, in hexadecimal. */
  readonly key: string
  readonly at: number
  /** The code from the login link; '' if the site already knows the key. */
  readonly code: string
  /** The browser's description of itself. */
  readonly about: string
}

export function sessionText({ site, key, at, code, about }: Session): string {
  // This text is signed, so it must not change.
  return `gridnode session\n${site}\n${key}\n${at}\n${code}\n${about}\n`
}
