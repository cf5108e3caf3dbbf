// The final audit of a ten-year run: the independent invariants and the production verifier, on the
// ledgers of all sites that were ever members.

import { verifyLogs } from '../../../protocol/accounting/verify/verify.ts'
import { exportOf, filesOf } from '../audit/exports.ts'
import { checkBooks, checkStarts } from '../checks/accounting.ts'
import { checkReports } from '../checks/check-reports.ts'
import { checkInvariants } from '../checks/invariants.ts'
import { checkSite, requireThat } from '../checks/oracle.ts'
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
  await verify(all.map((machine) => filesOf({ ...exportOf(machine), prunedBelow: 0 })))
  if (all.some(({ mirror }) => mirror.size > 0)) {
    await verify(all.map((machine) => filesOf(exportOf(machine))))
  }
}

async function verify(logs: Parameters<typeof verifyLogs>[0]): Promise<void> {
  const { verdict, findings, unusable } = await verifyLogs(logs)
  requireThat(verdict === 'holds', 'audit', () => JSON.stringify([...findings, ...unusable]))
}
