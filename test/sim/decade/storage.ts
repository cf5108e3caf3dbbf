// Backs up, restores and prunes the databases of a ten-year run, and rotates their keys.

import { tileWidth } from '../../../protocol/base/tiles.ts'
import { hourMs } from '../../../protocol/base/units.ts'
import { unreconciledPeer } from '../../../protocol/machine/ledger/daily.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { leavesOf } from '../checks/accounting.ts'
import { logOf } from '../checks/log-bytes.ts'
import { requireThat } from '../checks/oracle.ts'
import { must } from '../site/identity.ts'
import type { Machine } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { loseMark, recoverMachine, rotateKeys } from '../site/restoring.ts'
import {
  boot,
  insist,
  peersOf,
  record,
  running,
  settle,
  siteOf,
  skip,
  stop,
  viewOf,
  wait,
  type Federation,
} from './federation.ts'
import { awaitAgreement } from './governance.ts'
import { retireDeparted } from './membership.ts'
import { pairWith, trade } from './trade.ts'

export function backUp({ backups, world }: Federation, machine: Machine): void {
  backups.set(machine, { epochMs: world.time.now(), copy: machine.disk.copy() })
}

/** Follows "A new epoch" in docs/admin/, on the same machine or on a new one. */
export function restore(federation: Federation, machine: Machine): void {
  const { backups, expiring, random } = federation
  if (!backups.has(machine)) backUp(federation, machine)
  const backup = backups.get(machine)!
  trade(federation, pairWith(federation, machine))
  stop(machine)
  machine.disk.putBack(backup.copy)
  machine.restored = 'known'
  machine.restores++
  if (random.bernoulli(500)) {
    loseMark(machine)
    machine.systemClock!.record = undefined
  }
  const prunedBelow =
    (machine.disk.get('pruned', 'own') as { below: number } | undefined)?.below ?? 0
  for (const key of [...machine.mirror.keys()].toSorted().slice(prunedBelow))
    machine.mirror.delete(key)
  for (const one of expiring) {
    if (one.machine === machine && one.createdEpochMs >= backup.epochMs) expiring.delete(one)
  }
  rejoin(federation, machine)
  wait(federation, 60_000)
  importExports(federation, machine)
  settle(federation)
  retireDeparted(federation, machine)
  backUp(federation, machine)
  trade(federation, pairWith(federation, machine))
  record(federation, 'restores', machine)
}

export function rotate(federation: Federation, machine: Machine): void {
  stop(machine)
  rotateKeys(machine)
  startMachine(machine)
  settle(federation)
  record(federation, 'key rotations', machine)
}

/** Starts a site whose database is months old. It needs an export if it knows none of its peers. */
export function rejoin(federation: Federation, machine: Machine): void {
  boot(machine)
  const peers = peersOf(federation, machine)
  if (!peers.some((peer) => machine.disk.has('members', siteOf(peer)))) {
    recoverFrom({ machine, peer: federation.random.pick(peers) })
    record(federation, 'imports of members', machine)
  }
  awaitAgreement(federation, machine)
}

function recoverFrom({ machine, peer }: { machine: Machine; peer: Machine }): void {
  stop(machine)
  recoverMachine(machine, leavesOf(peer))
  startMachine(machine)
}

/** Runs `recover --from` with the export of each site that cannot resend a lost statement. */
function importExports(federation: Federation, machine: Machine): void {
  for (const peer of federation.world.machines) {
    if (peer === machine) continue
    const hasLeft = peer.isGone || federation.outcasts.has(peer)
    const known = new Set(leavesOf(machine))
    const unavailable = logOf(peer).leaves.slice(0, hasLeft ? undefined : peer.mirror.size)
    const isNeeded = unavailable.some(
      ({ body, note }) => [body['from'], body['to']].includes(siteOf(machine)) && !known.has(note),
    )
    if (!isNeeded) continue
    recoverFrom({ machine, peer })
    record(
      federation,
      hasLeft ? 'imports from departed sites' : 'imports from pruned sites',
      machine,
    )
  }
}

const sizeOf = ({ disk }: Machine): number => disk.records('ledgerEntries').size

/** Prunes all complete bundles, by default of the longest log. */
export function prune(
  federation: Federation,
  machine = running(federation).toSorted((a, b) => sizeOf(b) - sizeOf(a))[0]!,
): void {
  const { outage } = federation
  while (sizeOf(machine) < tileWidth) trade(federation, pairWith(federation, machine))
  // A pair reconciles at most once per hour.
  skip(federation, hourMs)
  const response = insist(federation, machine, { kind: 'snapshotRequested' })
  const snapshot = response.kind === 'snapshot' ? response.size : 0
  const statements = leavesOf(machine).map((note) => must(parseStatement(note)).statement)
  const peers = statements.map((statement, index) =>
    unreconciledPeer({ site: siteOf(machine), index, statement }, (pair) =>
      viewOf(machine).get('ledgerReconciled', pair),
    ),
  )
  const end = peers.findIndex(
    (peer, index) => index === snapshot || (outage && peer === siteOf(outage.machine)),
  )
  const below = end - (end % tileWidth)
  if (below <= machine.mirror.size) return
  const sites = [...new Set(peers.slice(machine.mirror.size, below))].filter(
    (site) => site !== undefined,
  )
  insist(federation, machine, { kind: 'pruneRequested', below, snapshot, sites })
  requireThat(
    machine.mirror.size === below,
    'pruning',
    () => `${siteOf(machine)} has pruned ${machine.mirror.size} of ${below} entries`,
  )
  record(federation, 'prunings', machine)
}
