// Lists all fuzz targets.

import { apiTargets } from './api-targets.ts'
import { baseTargets } from './base-targets.ts'
import { commandFramesTarget } from './cli/command-frames-target.ts'
import { elfTarget } from './cli/elf-target.ts'
import { errorLineTarget } from './cli/error-line-target.ts'
import { keptListingTarget } from './cli/kept-listing-target.ts'
import { overflowServiceTargets } from './cli/overflow-service-targets.ts'
import { proxyNodesTarget } from './cli/proxy-nodes-target.ts'
import { secretTarget } from './cli/secret-target.ts'
import { tesTarget } from './cli/tes-target.ts'
import { consoleTargets } from './console-targets.ts'
import { corpus } from './corpus.ts'
import { factTargets } from './fact-targets.ts'
import { federationTargets } from './federation-targets.ts'
import { leaderTokenTarget } from './leader-token-target.ts'
import { billingTarget } from './ledger/billing-target.ts'
import { metricsTargets } from './metrics-targets.ts'
import { nativeTargets } from './native/native-targets.ts'
import { nodeTargets } from './node-targets.ts'
import { routeTargets } from './route-targets.ts'
import { rulesTargets } from './rules-targets.ts'
import { scanTarget } from './scan-target.ts'
import { calendarTargets } from './schedulers/calendar-targets.ts'
import { kubernetesTargets } from './schedulers/kubernetes-targets.ts'
import { sacctExportTarget } from './schedulers/sacct-export-target.ts'
import { slurmPolicyTarget } from './schedulers/slurm-policy-target.ts'
import { sessionTargets } from './session-targets.ts'
import { stepTargets } from './step-targets.ts'
import { systemTarget } from './store/system-target.ts'
import { tableBlockTarget } from './store/table-block-target.ts'
import { storedTargets } from './stored-targets.ts'
import type { Target } from './target.ts'
import { ticketTargets } from './ticket-targets.ts'
import { userTargets } from './user-targets.ts'
import { walkTarget } from './walk-target.ts'

export function allTargets(): Target[] {
  const recorded = corpus()
  return [
    ...baseTargets(recorded),
    ...rulesTargets(recorded),
    ...nodeTargets(recorded),
    ...kubernetesTargets,
    ...federationTargets,
    ...calendarTargets,
    slurmPolicyTarget,
    sacctExportTarget,
    ...nativeTargets,
    ...metricsTargets,
    ...userTargets(),
    ...apiTargets,
    ...routeTargets,
    ...factTargets,
    leaderTokenTarget,
    billingTarget,
    tableBlockTarget,
    elfTarget,
    commandFramesTarget,
    proxyNodesTarget,
    secretTarget,
    systemTarget,
    tesTarget,
    ...overflowServiceTargets,
    keptListingTarget,
    errorLineTarget,
    scanTarget,
    ...ticketTargets(),
    ...consoleTargets(),
    ...storedTargets(),
    ...sessionTargets(),
    ...stepTargets(recorded),
    walkTarget(recorded),
  ]
}
