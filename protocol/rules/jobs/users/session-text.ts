// The text that a browser signs to open a session with its site. The page of the console uses this
// file as it is, so it imports nothing.

export interface Session {
  readonly site: string
  /** The browser's own public key, in hexadecimal. */
  readonly key: string
  readonly at: number
  /** Of the link that lets it in; '' when the site knows the key already. */
  readonly code: string
  /** What the browser calls itself. */
  readonly about: string
}

export function sessionText({ site, key, at, code, about }: Session): string {
  // This text is signed, so it must not change.
  return `gridnode session\n${site}\n${key}\n${at}\n${code}\n${about}\n`
}
