// The health checks of work that cannot run or was lost: rejected submissions, partitions without
// usable nodes, and lapsed leases.

import type { PeerRow } from '../../protocol/api/jobs.ts'
import { hourMs, plural } from '../../protocol/base/units.ts'
import { whyAutoDrained } from '../../protocol/machine/host/refusals.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { hostLossText } from '../../protocol/rules/market/lost-work.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import { refusedWork } from '../views/site/admission-status.ts'
import type { HealthFacts } from './health-facts.ts'

const lossShownMs = 24 * hourMs
const errorTodo = 'fix the error that the scheduler reports, then run: gridnode admin reload'
const nodesTodo = 'return the nodes to service, or correct the partition or queue in the config'

export function checkSubmissions({ tables, self, now }: HealthFacts): Found | undefined {
  const found = refusedWork(tables, now)
  if (!found) return checkRejections(tables)
  const lacksNodes = isBatch(self) && !whyAutoDrained({ view: viewOf(tables), now })
  return {
    text: `the site accepts no work: ${found.reason}`,
    todo: lacksNodes ? nodesTodo : errorTodo,
    sinceEpochMs: found.sinceEpochMs,
  }
}

function checkRejections(tables: HealthFacts['tables']): Found | undefined {
  const fault = get(tables, 'requestTesting', 'own')?.fault
  if (!fault) return undefined
  const { words, sinceEpochMs } = fault
  return {
    text: `the scheduler has rejected every request: ${words}`,
    todo: errorTodo,
    sinceEpochMs,
  }
}

/** Reports the problems that the last `gridnode admin probe` has found. */
export function checkProbe({ probe }: HealthFacts): Found | undefined {
  const problems = (probe?.jobs ?? []).flatMap(({ name, checks }) =>
    checks.flatMap((one) => (one.result === 'problem' ? [{ ...one, name }] : [])),
  )
  const [first] = problems
  return (
    first && {
      text: `the last probe failed for ${first.name}: ${first.text}`,
      todo: `${first.todo}; then run: gridnode admin probe`,
      count: problems.length,
      sinceEpochMs: probe!.startedEpochMs,
    }
  )
}

/** Reports the unusable partitions that `checkSubmissions` does not. */
export function checkPartitions(facts: HealthFacts): Found | undefined {
  const { tables, self, now } = facts
  const capacity = get(tables, 'capacity', 'own')
  if (!capacity?.reachable || !isBatch(self) || refusedWork(tables, now)) return undefined
  // The reasons then include the fault of the job directory, which has its own check.
  if (capacity.spoolBytesFree === 0) return undefined
  const { reasons = capacity.coresTotal === 0 ? ['the scheduler has no usable nodes'] : [] } =
    capacity
  if (reasons.length === 0) return undefined
  return { text: reasons.slice(0, 3).join('; '), todo: nodesTodo, count: reasons.length }
}

function isBatch({ scheduler }: HealthFacts['self']): boolean {
  return traitsOf(scheduler).tasksRun === 'cluster'
}

/** A home reports a lapse until the host returns or is retired, and a host its losses for a day. */
export function checkLeases({
  tables,
  peers,
  now,
}: HealthFacts & { readonly peers: readonly PeerRow[] }): Found | undefined {
  const view = viewOf(tables)
  const closed = new Set(peers.filter((row) => row.closed).map(({ site }) => site))
  const hosts = [...view.entries('homeTranches')].flatMap(([, { host, state, ended, copy }]) =>
    state.kind === 'lapsed' && (!copy || copy.isGranted) && !ended && !closed.has(host)
      ? [host]
      : [],
  )
  if (hosts.length > 0) {
    const sites = [...new Set(hosts)].slice(0, 3).join(', ')
    return {
      text: `${plural(hosts.length, 'lease')} lapsed at ${sites}; the tasks are placed again`,
      todo: 'gridnode sites peers',
      count: hosts.length,
    }
  }
  const losses = view.get('guestLosses', 'own')?.filter((one) => now - one.epochMs < lossShownMs)
  const last = losses?.at(-1)
  if (!losses || !last) return undefined
  return {
    text: `a lease lapsed, and this site discarded ${hostLossText(last)}`,
    todo: 'gridnode admin guests',
    count: losses.length,
    sinceEpochMs: losses[0]!.epochMs,
  }
}
