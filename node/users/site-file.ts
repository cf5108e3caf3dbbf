// Writes remote.toml, through which commands on other machines find the site [GATE-4].

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { formatRemoteSite, remoteSiteFile } from '../../protocol/rules/jobs/users/remote-site.ts'
import { codeOf } from '../system/failure.ts'
import { replaceFile } from '../system/files.ts'
import { hasGeneration } from '../system/generation.ts'
import { usableAddresses, type GatewayInfo } from './gateway-info.ts'

/** Creates or updates the file, or removes it if the gateway is disabled. */
export function updateSiteFile(directory: string, gateway: GatewayInfo): void {
  const path = join(directory, remoteSiteFile)
  if (!gateway.isEnabled) return rmSync(path, { force: true })
  const address = gateway.address()
  // The announced addresses include the standby's, which the limit must not remove.
  const first = hasGeneration() ? address.addresses : []
  const addresses = usableAddresses([...first, ...gateway.portAddresses(), ...address.addresses])
  if (addresses.length === 0) {
    throw new Error('the site has no address; set network.listen or console.url')
  }
  const text = formatRemoteSite({ ...address, addresses })
  if (!hasText(path, text)) replaceFile(path, text, 0o644)
}

function hasText(path: string, text: string): boolean {
  try {
    return readFileSync(path, 'utf8') === text
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
    return false
  }
}
