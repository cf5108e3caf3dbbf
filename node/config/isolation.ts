// Determines from the config whether tasks can reach the site's keys, and whether the administrator
// has accepted that risk.

import type { Finding } from '../../protocol/api/health.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { UnisolatedUse } from '../../protocol/rules/jobs/users/account-map.ts'
import type { Config } from './config.ts'

/** Returns which tasks may run under the daemon's account without a sandbox. */
export function unisolatedUse({ accounts, scheduler, api }: Config): UnisolatedUse {
  const isForwarded = traitsOf(scheduler.kind).tasksRun === 'forwarded'
  if (accounts.shared !== false || isSandboxOff(scheduler) || isForwarded) return 'all'
  // Only the daemon's own account can submit through a private socket.
  return (api.socketMode & 0o077) === 0 ? 'own' : 'none'
}

/** Returns how tasks can reach the site's keys, unless the config accepts that. */
export function exposureOf(
  config: Config,
  isSandboxed: boolean,
): Pick<Finding, 'text' | 'todo'> | undefined {
  // All tasks of a personal site are those of the daemon's owner.
  if (!needsSandbox(config) || config.accounts.ownSites?.length) return undefined
  const { scheduler } = config
  const isEmbedded = scheduler.kind === 'embedded'
  if (isEmbedded && isSandboxed) return undefined
  const text = {
    all: "tasks run under the daemon's account without a sandbox and can read this site's keys",
    own: 'the site accepts no guest jobs: they would run as the daemon without a sandbox',
    none: 'the site accepts no jobs: they would run as the daemon without a sandbox',
  }[unisolatedUse(config)]
  const fix = isEmbedded
    ? 'install bubblewrap and restart the daemon'
    : 'set up job accounts in accounts.map'
  return { text, todo: `${fix}, or accept the risk with accounts.shared = true` }
}

/**
 * [FAILOVER-14] Returns why failover is refused: tasks could read the keys in the shared directory,
 * and the configuration does not accept that risk.
 */
export function whyFailoverUnsafe(config: Config, isSandboxed: boolean): string | undefined {
  if (config.failover.afterSeconds === 'off' || !needsSandbox(config)) return undefined
  const isEmbedded = config.scheduler.kind === 'embedded'
  if (isEmbedded && isSandboxed) return undefined
  return (
    "failover.timeout: tasks would run under the daemon's account without a sandbox, and could " +
    "read this site's keys on the shared file system. " +
    `${isEmbedded ? 'Install or fix bubblewrap' : 'Set up job accounts in accounts.map'}, or ` +
    'accept the risk with accounts.shared = true'
  )
}

/** Returns whether only a sandbox would protect the keys, and the config does not waive it. */
function needsSandbox({ accounts, scheduler }: Config): boolean {
  if (accounts.map.length > 0 || accounts.shared === true) return false
  return traitsOf(scheduler.kind).seesSiteFiles && !isSandboxOff(scheduler)
}

function isSandboxOff(scheduler: Config['scheduler']): boolean {
  return scheduler.kind === 'embedded' && scheduler.sandbox === 'none'
}
