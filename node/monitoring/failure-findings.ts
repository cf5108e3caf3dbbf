// The health checks of places at which tasks fail through no fault of their jobs: this site and its
// nodes, and the hosts of this site's jobs.

import { formatDuration, plural } from '../../protocol/base/units.ts'
import { currentFaults, entireHost } from '../../protocol/machine/host/failures/local-faults.ts'
import { viewOf } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import type { HealthFacts } from './health-facts.ts'

const namesShown = 5

/** [FAIL-11] */
export function checkLocalFailures({ tables, now }: HealthFacts): Found | undefined {
  const faults = currentFaults({ view: viewOf(tables), now }).sort(
    (a, b) => b.owners.length - a.owners.length,
  )
  const [worst] = faults
  if (!worst) return undefined
  const nodes = faults.map(({ node }) => node).filter((node) => node !== entireHost)
  const more = nodes.length > namesShown ? ` and ${nodes.length - namesShown} more` : ''
  const where =
    worst.node === entireHost
      ? 'at this site'
      : `on ${nodes.length > 1 ? 'nodes' : 'node'} ${nodes.slice(0, namesShown).join(', ')}${more}`
  const { owner, detail } = worst.owners.at(-1)!
  const others = worst.owners.length - 1
  const whose = others > 0 ? `${owner} and ${plural(others, 'other user')}` : owner
  return {
    text: `tasks of ${whose} fail ${where}: ${detail}`,
    todo: "check the nodes' mounts and software, then run: gridnode admin reload",
    count: faults.length,
  }
}

/** [FAIL-7] A finding is shown until it ends, or until a later task succeeds at its host. */
export function checkFailingHosts({ tables, self, now }: HealthFacts): Found | undefined {
  const hosts = [...viewOf(tables).entries('startRecords')].flatMap(([site, { failures }]) => {
    if (!failures || site === self.site) return []
    const { findings, workedEpochMs, suspendedUntilEpochMs } = failures
    const current = findings.filter(
      (one) =>
        one.epochMs > workedEpochMs && Math.max(one.untilEpochMs, suspendedUntilEpochMs) > now,
    )
    return current.length > 0 ? { site, current, suspendedMs: suspendedUntilEpochMs - now } : []
  })
  const [worst] = hosts.toSorted((a, b) => b.suspendedMs - a.suspendedMs)
  if (!worst) return undefined
  const { site, current, suspendedMs } = worst
  const avoided =
    suspendedMs > 0
      ? `all jobs avoid it for ${formatDuration(Math.ceil(suspendedMs / 60_000) * 60)}`
      : 'these jobs avoid it'
  return {
    text:
      `tasks of ${plural(current.length, 'user')} fail at ${site} and work elsewhere ` +
      `(${current.at(-1)!.detail}); ${avoided}`,
    todo: `ask the administrator of ${site} to run: gridnode health`,
    count: hosts.length,
    sinceEpochMs: current[0]!.epochMs,
  }
}
