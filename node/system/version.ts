// The version of the running program, and that of its installation, which an upgrade may replace.

import { readFileSync } from 'node:fs'

export const version = installedVersion()

/** Returns the version that this program would have if it started now. */
export function installedVersion(): string {
  const text = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  return (JSON.parse(text) as { readonly version: string }).version
}
