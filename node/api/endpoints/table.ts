// The table of all local API endpoints. The API is stable: routes, parameters and JSON keys keep
// their meaning, and changes only add to them.

import type { Route } from '../../../protocol/api/route-request.ts'
import type { Endpoint } from '../../http/endpoint.ts'
import type { Services } from '../services.ts'
import { allocationEndpoints } from './allocations.ts'
import { billingEndpoints } from './billing.ts'
import { clockEndpoints } from './clock.ts'
import { consoleJobEndpoints } from './console-jobs.ts'
import { consoleEndpoints } from './console.ts'
import { copyBackEndpoints } from './copy-back.ts'
import { gainEndpoints } from './gain.ts'
import { gatewayEndpoints } from './gateway.ts'
import { inputEndpoints } from './inputs.ts'
import { invitationEndpoints } from './invitations.ts'
import { jobMetricsEndpoint } from './job-metrics.ts'
import { jobEndpoints } from './jobs.ts'
import { ledgerEndpoints } from './ledger.ts'
import { logLineEndpoints } from './log-lines.ts'
import { nativeJobEndpoints } from './native-jobs.ts'
import { openApiEndpoint, portalEndpoints } from './portal.ts'
import { probeEndpoints } from './probe.ts'
import { quoteEndpoints } from './quotes.ts'
import { relationEndpoints } from './relations.ts'
import { reportEndpoints } from './reports.ts'
import { sessionEndpoints } from './sessions.ts'
import { signOnEndpoints } from './sign-on.ts'
import { siteLayersEndpoint } from './site-layers.ts'
import { siteEndpoints } from './site.ts'
import { stayEndpoints } from './stays.ts'
import { systemLayerEndpoints } from './system-layer.ts'
import { templateEndpoints } from './templates.ts'
import { tunnelEndpoint } from './tunnel.ts'
import { usersEndpoints } from './users.ts'

export const endpoints: readonly Endpoint<Services>[] = complete([
  ...siteEndpoints,
  ...probeEndpoints,
  ...systemLayerEndpoints,
  ...clockEndpoints,
  ...invitationEndpoints,
  ...gatewayEndpoints,
  tunnelEndpoint,
  ...inputEndpoints,
  siteLayersEndpoint,
  ...copyBackEndpoints,
  ...nativeJobEndpoints,
  ...stayEndpoints,
  ...gainEndpoints,
  ...jobEndpoints,
  ...sessionEndpoints,
  ...quoteEndpoints,
  ...usersEndpoints,
  ...ledgerEndpoints,
  ...reportEndpoints,
  ...consoleEndpoints,
  ...signOnEndpoints,
  ...consoleJobEndpoints,
  ...templateEndpoints,
  ...billingEndpoints,
  ...relationEndpoints,
  ...logLineEndpoints,
  jobMetricsEndpoint,
  ...portalEndpoints,
  ...allocationEndpoints,
  openApiEndpoint(() => endpoints),
]).map(respondingOnceConfirmed)

/** Does not compile unless `table` serves every route of the contract. */
export function complete<Served extends Route>(
  table: readonly Endpoint<Services, Served>[] &
    NoInfer<[Route] extends [Served] ? unknown : { missing: Exclude<Route, Served> }>,
): readonly Endpoint<Services>[] {
  return table
}

/** [FAILOVER-3] Handlers read the loop's tables, which are ahead of the commit in progress. */
function respondingOnceConfirmed(endpoint: Endpoint<Services>): Endpoint<Services> {
  return {
    ...endpoint,
    handle(node, params, caller) {
      const reply = endpoint.handle(node, params, caller)
      const { confirmed } = node
      return confirmed ? reply.then((value) => confirmed().then(() => value)) : reply
    },
  }
}
