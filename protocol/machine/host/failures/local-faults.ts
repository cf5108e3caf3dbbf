// Tracks the nodes of this host at which tasks fail through no fault of their jobs, and selects the
// nodes that a submission excludes [FAIL-11]. It also records what homes find about the entire site.
//
// Invariant: the tasks of one owner exclude a node only for that owner, and no exclusion leaves a
// submission without a node.

import { clip } from '../../../base/clip.ts'
import type { SiteName } from '../../../base/ids.ts'
import type { View } from '../../../base/tables.ts'
import { dayMs, plural } from '../../../base/units.ts'
import {
  avoidedMs,
  avoidedNodesMax,
  quickMsMax,
  type FailureFinding,
} from '../../../rules/jobs/failures.ts'
import type { ObservedTask } from '../../model/events.ts'
import type { LocalFaults, OwnerFault } from '../../model/failure-records.ts'
import type { HostTranche } from '../../model/host-records.ts'
import type { CoreTables } from '../../model/tables.ts'
import { count, type Turn } from '../../model/turn.ts'

type Ended = Extract<ObservedTask['status'], { kind: 'ended' }>

interface Reader {
  readonly view: Pick<View<CoreTables>, 'get' | 'entries'>
  readonly now: number
}

/** The key of the entire host in `localFaults`. */
export const entireHost = ''

const ownersMin = 2
const ownersMax = 16
const ownersPerHomeMax = 4
const nodesMax = 1_024
/** An owner whose tasks do not start on more nodes than this is sent to another site. */
const retriedNodesMax = 2

const none: LocalFaults = { failedEpochMs: 0, workedEpochMs: 0, owners: [] }

function ownerOf({ view }: Reader, { home, contract }: HostTranche): string {
  return `${view.get('hostJobs', contract)?.document.user ?? ''}@${home}`
}

/**
 * [FAIL-10] Records a task whose command did not start, and returns how it ends: `lost` if another
 * node will be tried, or `refused`, after which the home prefers other sites.
 */
export function noteSetupFailure(
  turn: Turn,
  tranche: HostTranche,
  { node, words = '' }: Ended,
): 'lost' | 'refused' {
  const owner = ownerOf(turn, tranche)
  count(turn, 'setups_failed')
  addFault(turn, node ?? entireHost, { owner, detail: words })
  const failing = faultyNodes(turn).filter(({ owners }) => hasOwner(owners, owner))
  const fault = failing.find((one) => one.node === node)?.owners.at(-1)
  if (!fault || !excludedNodes(turn, tranche).includes(node!)) return 'refused'
  // A tranche that is younger than the exclusion shows that no other node fits.
  const isIneffective = tranche.takenEpochMs > fault.untilEpochMs - avoidedMs(fault.times)
  return isIneffective || failing.length > retriedNodesMax ? 'refused' : 'lost'
}

/** Records the end of a task whose command has started. */
export function noteExit(turn: Turn, tranche: HostTranche, ended: Ended): void {
  const { view, now } = turn
  const { node, exitCode, startedEpochMs, endedEpochMs } = ended
  const ranMs = endedEpochMs - startedEpochMs
  if (exitCode !== 0) {
    if (node !== undefined && ranMs <= quickMsMax) update(turn, node, { failedEpochMs: now })
    return
  }
  for (const key of node === undefined ? [entireHost] : [entireHost, node]) {
    const known = view.get('localFaults', key)
    if (!known || known.owners.length === 0) continue
    const [owner, workedEpochMs] = [ownerOf(turn, tranche), now - ranMs]
    // The fault is retained, so that the period grows if it recurs.
    const owners = known.owners.map((one) =>
      one.owner === owner && one.epochMs < workedEpochMs ? { ...one, untilEpochMs: 0 } : one,
    )
    update(turn, key, { owners, workedEpochMs: Math.max(known.workedEpochMs, workedEpochMs) })
  }
}

/** [FAIL-9] A home can name only a node at which this host has seen a task fail. */
export function onFinding(turn: Turn, from: SiteName, finding: FailureFinding): void {
  const { user, node, tasks, detail } = finding
  if (node !== undefined && !turn.view.get('localFaults', node)) return
  const text = `${plural(tasks, 'task')} failed quickly (${detail}), while others ran elsewhere`
  addFault(turn, node ?? entireHost, { owner: `${user}@${from}`, detail: text })
}

function addFault(turn: Turn, key: string, fault: Pick<OwnerFault, 'owner' | 'detail'>): void {
  const { view, now } = turn
  const { owner } = fault
  const recent = (view.get('localFaults', key) ?? none).owners.filter(
    (one) => now - Math.max(one.epochMs, one.untilEpochMs) < dayMs,
  )
  const known = recent.find((one) => one.owner === owner)
  // Tasks that were submitted before the exclusion do not extend it.
  const isCurrent = known !== undefined && known.untilEpochMs > now
  const times = isCurrent ? known.times : (known?.times ?? 0) + 1
  const untilEpochMs = isCurrent ? known.untilEpochMs : now + avoidedMs(times)
  const added = { owner, detail: clip(fault.detail, 400), epochMs: now, untilEpochMs, times }
  const home = owner.slice(owner.lastIndexOf('@'))
  const others = recent.filter((one) => one !== known)
  const dropped = others.filter((one) => one.owner.endsWith(home)).slice(0, 1 - ownersPerHomeMax)
  const owners = [...others.filter((one) => !dropped.includes(one)), added].slice(-ownersMax)
  update(turn, key, { owners, failedEpochMs: now })
}

function update({ view }: Turn, key: string, fields: Partial<LocalFaults>): void {
  const known = view.get('localFaults', key)
  if (!known && view.count('localFaults') >= nodesMax) {
    const [oldest] = [...view.entries('localFaults')].reduce((a, b) =>
      a[1].failedEpochMs <= b[1].failedEpochMs ? a : b,
    )
    view.remove('localFaults', oldest)
  }
  view.put('localFaults', key, { ...none, ...known, ...fields })
}

export interface CurrentFault {
  /** `entireHost` for the site. */
  readonly node: string
  /** Oldest first, and not empty. */
  readonly owners: readonly OwnerFault[]
  /** Several owners are affected, and no task has succeeded there since. */
  readonly isCommon: boolean
}

export function currentFaults({ view, now }: Reader): CurrentFault[] {
  return [...view.entries('localFaults')].flatMap(([node, known]) => {
    const owners = known.owners.filter(({ untilEpochMs }) => untilEpochMs > now)
    const unrefuted = owners.filter(({ epochMs }) => epochMs > known.workedEpochMs)
    return owners.length > 0 ? { node, owners, isCommon: unrefuted.length >= ownersMin } : []
  })
}

function faultyNodes(reader: Reader): CurrentFault[] {
  return currentFaults(reader).filter(({ node }) => node !== entireHost)
}

function hasOwner(owners: readonly OwnerFault[], owner: string): boolean {
  return owners.some((one) => one.owner === owner)
}

/** [FAIL-11] Returns the nodes that the submission of a tranche excludes. */
export function excludedNodes(reader: Reader, tranche: HostTranche): string[] {
  const { view } = reader
  const total = view.get('capacity', 'own')?.more?.nodesTotal ?? 1
  const faults = faultyNodes(reader)
  const owner = ownerOf(reader, tranche)
  const nodes = new Set([
    ...(tranche.avoidedNodes ?? []).filter((node) => view.get('localFaults', node)),
    ...faults.filter(({ owners }) => hasOwner(owners, owner)).map(({ node }) => node),
    ...faults
      .filter(({ isCommon }) => isCommon)
      .slice(0, Math.floor(total / 2))
      .map(({ node }) => node),
  ])
  return nodes.size < total ? [...nodes].slice(0, avoidedNodesMax) : []
}

/** A reload is the administrator's statement that the faults are fixed. */
export function forgetFaults({ view }: Turn): void {
  for (const [key] of Array.from(view.entries('localFaults'))) view.remove('localFaults', key)
}
