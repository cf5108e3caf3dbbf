// Attaches the gateway to the site's port, and tells commands on login nodes and on the standby's
// machine where it is.

import { curlPin } from '../../protocol/api/gateway.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { adminLogger } from '../api/admin-log.ts'
import { callerWatch } from '../api/caller-watch.ts'
import { endpoints } from '../api/endpoints/table.ts'
import type { Services } from '../api/services.ts'
import { hasGeneration } from '../system/generation.ts'
import type { Logger } from '../system/logger.ts'
import type { Opened } from '../system/opened.ts'
import { updateSiteFile } from '../users/site-file.ts'
import type { CredentialParts } from './credentials.ts'
import { startGateway } from './server.ts'

export function credentialPartsOf(node: Services): CredentialParts {
  return {
    site: node.self.site,
    key: toHex(node.networkKey.publicKey),
    tables: node.tables,
    get others() {
      return node.logins.others
    },
    watch: callerWatch(node),
    noteUse: (viewer) => node.logins.remote.noteUse(viewer),
  }
}

export async function openRemoteApi(
  { opened, logger }: { readonly opened: Opened; readonly logger: Logger },
  node: Services,
): Promise<void> {
  const { isEnabled } = node.gateway
  const gateway = await startGateway({
    isEnabled,
    networkKey: node.networkKey,
    credentials: credentialPartsOf(node),
    addresses: () => (isEnabled ? node.gateway.address().addresses : []),
    endpoints,
    node,
    logger,
    logAction: adminLogger(node),
  })
  node.network.onGateway((stream, address) => gateway.accept(stream, address))
  opened.add(gateway, (one) => {
    node.network.onGateway(undefined)
    return one.stop()
  })
  if (hasGeneration()) {
    try {
      updateSiteFile(node.directory, node.gateway)
    } catch (error) {
      logger.error("commands on the standby's machine cannot find the leader", { error })
    }
  }
  if (!isEnabled) return
  node.metrics.addListener('gateway', () => gateway.counters())
  const { addresses, key } = node.gateway.address()
  logger.info('accepting remote commands', { addresses, pin: curlPin(key) })
  if (node.sharedDirectory) opened.add(node.sharedDirectory.maintain(), (timer) => timer.stop())
}
