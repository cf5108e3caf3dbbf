// The version of the running program. It is read at startup, because an upgrade may replace the
// file while the daemon is running.

import { readFileSync } from 'node:fs'

const description = JSON.parse(
  readFileSync(new URL('../../package.json', import.meta.url), 'utf8'),
) as { readonly version: string }

export const { version } = description
