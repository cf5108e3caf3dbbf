// Tests the file in which the daemon describes its site to remote commands.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { GatewayInfo } from '../../../node/users/gateway-info.ts'
import { updateSiteFile } from '../../../node/users/site-file.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('remote site file')

function gatewayAt(address: string, isEnabled = true): GatewayInfo {
  const site = { site: 'a.example', key: 'ab'.repeat(32), addresses: [address] }
  return { isEnabled, address: () => site, portAddresses: () => [] } as unknown as GatewayInfo
}

t('[GATE-4] the file follows the addresses, and is removed with the remote API', (ctx) => {
  const directory = ctx.tmp()
  for (const address of ['head1:7700', 'head1:7700', 'head2:7700']) {
    updateSiteFile(directory, gatewayAt(address))
    assert.match(readFileSync(join(directory, 'remote.toml'), 'utf8'), address)
  }
  updateSiteFile(directory, gatewayAt('head3:7700', false))
  assert.equal(readdirSync(directory), [])
})
