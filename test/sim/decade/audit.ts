// The final audit of a ten-year run: the independent invariants and the production verifier, on the
// ledgers of all sites that were ever members.

import { verifyLogs } from '../../../protocol/accounting/verify/verify.ts'
import { draft } from '../../../protocol/base/tables.ts'
import {
  encodeBundle,
  encodeTile,
  tilePath,
  tilesFor,
  tileWidth,
} from '../../../protocol/base/tiles.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import {
  decisionsName,
  decisionsOf,
  decisionsText,
} from '../../../protocol/rules/ledger/decisions.ts'
import { nodeKey } from '../../../protocol/rules/ledger/tables.ts'
import { memoryFiles } from '../../protocol/rules/ledger/exports.ts'
import { checkBooks, checkStarts, leavesOf } from '../checks/accounting.ts'
import { checkReports } from '../checks/check-reports.ts'
import { checkInvariants } from '../checks/invariants.ts'
import { checkSite, requireThat } from '../checks/oracle.ts'
import type { Machine } from '../site/machine.ts'
import { headShown } from '../site/show-head.ts'
import { running, siteOf, type Federation } from './federation.ts'

export async function audit(federation: Federation): Promise<void> {
  const { world } = federation
  const all = world.machines.filter((one) => one.federation)
  const last = running(federation)
  // Each job was checked when it ended, because its records expire.
  checkBooks({ ...world, machines: last, jobs: new Map() })
  for (const machine of last) {
    checkSite(machine)
    checkReports(machine, all.map(siteOf))
  }
  for (const machine of all) checkStarts(machine)
  checkInvariants(all)
  await verify(all.map((machine) => exportOf(machine, 0)))
  if (all.some(({ mirror }) => mirror.size > 0)) {
    await verify(all.map((machine) => exportOf(machine, machine.mirror.size)))
  }
}

async function verify(logs: Parameters<typeof verifyLogs>[0]): Promise<void> {
  const { verdict, findings, unusable } = await verifyLogs(logs)
  requireThat(verdict === 'holds', 'audit', () => JSON.stringify([...findings, ...unusable]))
}

/** Returns the files of an export without the entries below `first`. */
function exportOf(machine: Machine, first: number): ReturnType<typeof memoryFiles> {
  const { disk, identity, snapshots } = machine
  const leaves = leavesOf(machine).map((note) => Buffer.from(note))
  const files = new Map<string, Uint8Array>()
  const write = (path: string, text: string): void =>
    void (text && files.set(path, Buffer.from(text)))
  write(
    'checkpoint',
    headShown((table, key) => disk.get(table, key), identity.log, { known: 0, also: 0 })!.note,
  )
  write(decisionsName, decisionsText(decisionsOf(draft<CoreTables>(disk.load()))))
  if (first > 0) write('pruned', `${first}\n`)
  for (const [size, text] of snapshots) write(`snapshot/${size}`, text)
  const nodeAt = (level: number, index: number) =>
    disk.get('ledgerNodes', nodeKey(level, index)) as Uint8Array
  for (const tile of tilesFor({ from: 0, size: leaves.length })) {
    const start = tile.index * tileWidth
    if (tile.level !== 'entries') files.set(tilePath(tile), encodeTile(tile, nodeAt))
    else if (start >= first)
      files.set(tilePath(tile), encodeBundle(leaves.slice(start, start + tile.width)))
  }
  return memoryFiles(siteOf(machine), files)
}
