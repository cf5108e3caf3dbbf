// The checks that only a ten-year run needs. They compare the sites' records with true time and
// with each other, and share no code with the rules that wrote them.

import type { Write } from '../../../protocol/base/tables.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { leafOf } from '../checks/log-bytes.ts'
import { requireThat } from '../checks/oracle.ts'
import type { Machine } from '../site/machine.ts'
import { running, siteOf, viewOf, type Federation } from './federation.ts'

/** Less than the smallest clock step of a run. */
export const toleranceMs = 120_000

/** Checks each statement when its author first logs it. `seen` has the sids of earlier ones. */
export function checkStatements(
  { world, backups, outcasts }: Federation,
  { machine, writes, seen }: { machine: Machine; writes: readonly Write[]; seen: Set<string> },
): void {
  const now = world.time.now()
  for (const { table, value } of writes) {
    if (table !== 'ledgerEntries' || typeof value !== 'string') continue
    const { kind, sid, body } = leafOf(value)
    if (body['from'] !== siteOf(machine) || seen.has(sid)) continue
    seen.add(sid)
    const at = Number(body['at'])
    // [CLOCK-3] A restore has no peers to confirm its clock, and may know only the backup's time.
    const earliest = kind === 'genesis' ? (backups.get(machine)?.epochMs ?? now) : now
    requireThat(
      at >= earliest - toleranceMs && at <= now + toleranceMs,
      'dates',
      () => `${siteOf(machine)} signs a ${kind} whose date is off by ${at - now} ms`,
    )
    const isCredit = kind === 'held' || (kind === 'credit' && body['limit'] !== '0')
    const outcast = [...outcasts].find((one) => siteOf(one) === body['to'])
    requireThat(
      !isCredit || !outcast || outcasts.has(machine),
      'expulsion',
      () => `${siteOf(machine)} signs a ${kind} for ${String(body['to'])}`,
    )
  }
}

/** A record exists until its true expiry, and is deleted within a month after it. */
export function checkExpiry({ world, expiring }: Federation): void {
  for (const one of expiring) {
    const { machine, table, key, untilEpochMs } = one
    if (!machine.process) continue
    const leftMs = untilEpochMs - world.time.now()
    const exists = viewOf(machine).get(table, key) !== undefined
    requireThat(
      exists ? leftMs > -30 * dayMs : leftMs <= toleranceMs,
      'expiry',
      () =>
        `${siteOf(machine)} ${exists ? 'retains' : 'has deleted'} ${table} ${key}, which expires in ${leftMs} ms`,
    )
    if (!exists) expiring.delete(one)
  }
}

/** Lists the running members whose policy is not the one that the operators have decided on. */
export function policyDifferences(federation: Federation): string[] {
  const { governors, witnesses, quorum, authorities, expelled } = federation.policy
  const expected = JSON.stringify([governors, witnesses, quorum, authorities, expelled])
  const decisions = new Set<string | undefined>()
  return running(federation).flatMap((machine) => {
    const { id, motion, consents } = viewOf(machine).get('council', 'federation') ?? {}
    const policy = motion ?? viewOf(machine).get('ledgerPolicy', 'federation')
    const found = JSON.stringify([
      motion?.governors.map(({ site }) => site) ?? [],
      policy?.witnesses,
      policy?.quorum,
      policy?.authorities,
      motion?.expelled.map(({ site }) => site) ?? [],
    ])
    if (consents?.length === 0) return [`${siteOf(machine)} does not know who voted for ${id}`]
    const agrees = found === expected && decisions.add(id).size === 1
    return agrees
      ? []
      : [`${siteOf(machine)} has the policy ${id?.slice(0, 8)} ${found}, not ${expected}`]
  })
}
