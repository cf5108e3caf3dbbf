// Tests that current and released versions find each other's description of a remote site.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { siteFileIn } from '../../../cli/base/site-selection.ts'
import { replaceFile } from '../../../node/system/files.ts'
import type { GatewayInfo } from '../../../node/users/gateway-info.ts'
import { updateSiteFile } from '../../../node/users/site-file.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('remote site file')

function gatewayAt(address: string, isEnabled = true): GatewayInfo {
  const site = { site: 'a.example', key: 'ab'.repeat(32), addresses: [address] }
  return { isEnabled, address: () => site, portAddresses: () => [] } as unknown as GatewayInfo
}

t('[GATE-4] every version reads what any version wrote last', (ctx) => {
  const directory = ctx.tmp()
  const released = join(directory, 'door.toml')
  const bothRead = (text: string): void => {
    for (const path of [released, siteFileIn(directory)])
      assert.match(readFileSync(path, 'utf8'), text)
  }
  for (const address of ['head1:7700', 'head1:7700', 'head2:7700']) {
    replaceFile(released, 'written by 0.3.0', 0o644)
    bothRead('written by 0.3.0')
    updateSiteFile(directory, gatewayAt(address))
    bothRead(address)
    assert.equal(siteFileIn(directory), join(directory, 'remote.toml'))
  }
  updateSiteFile(directory, gatewayAt('head3:7700'))
  bothRead('head3:7700')
  updateSiteFile(directory, gatewayAt('head3:7700', false))
  assert.equal(readdirSync(directory), [])
})
