// Suspends a system layer of version 0.6.0 or earlier. It has all readable files of a node, including
// those of no package, which may be licensed or contain passwords.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SystemLayer } from '../../protocol/api/system-layer.ts'
import { parseJson } from '../system/decoding.ts'
import { replaceFile } from '../system/files.ts'
import type { ConfigStep } from './step.ts'

export const uncheckedSystemLayer: ConfigStep = ({ directory, report }) => {
  const path = join(directory, 'system-layer', 'published.json')
  if (!existsSync(path)) return
  // `publish-system --show` reports a damaged record.
  const layer = parseJson(readFileSync(path, 'utf8')) as Partial<SystemLayer> | undefined
  if (!layer || layer.chosen) return
  const none = { listed: [], files: 0 }
  const suspended = 'it includes files of no package'
  replaceFile(path, JSON.stringify({ suspended, ...layer, chosen: none, unchosen: none }), 0o600)
  report(`jobs no longer take the system along: ${suspended}; run 'gridnode admin publish-system'`)
}
