// Reads the live ledger of a member through the local daemon.

import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import type { Client } from '../base/client.ts'
import { hasCode } from '../base/failure.ts'

/** Returns the ledger files of a site, which are fetched on demand. */
export function siteFiles(client: Client, site: string, signal: AbortSignal): LogFiles {
  return {
    name: `${site} (live)`,
    isLive: true,
    async read(path, bytesMax) {
      const parts: Uint8Array[] = []
      let size = 0
      try {
        for await (const part of client.bytes('GET /v1/sites/:site/log', {
          site,
          query: { path },
          signal,
        })) {
          parts.push(part)
          size += part.length
          if (size > bytesMax) break
        }
      } catch (error) {
        if (hasCode(error, 'not_found')) return undefined
        throw error
      }
      return Buffer.concat(parts).subarray(0, bytesMax + 1)
    },
  }
}
