// Reports to each authority how this site has used its allocations [SLICE-5]. Credit holds appear
// only in the ledgers of home and host, so an authority cannot see them itself. Only changed
// records are sent.

import { decode, encode } from '../../protocol/base/encoding.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import {
  amount,
  hash,
  list,
  openRecord,
  shaped,
  siteName,
  text,
  unshape,
} from '../../protocol/base/shape.ts'
import type { View } from '../../protocol/base/tables.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { strandedHolds } from '../../protocol/machine/home/users/allocations.ts'
import type {
  AllocationUsage,
  ProjectUsage,
  UsageReport,
} from '../../protocol/machine/model/relation-records.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import { projectKey } from '../../protocol/rules/jobs/users/project-name.ts'

export const usagePrefix = 'gridnode/project-usage\n'
/** The authority's acknowledgment. */
export const usageAcknowledged = 'taken'

const countMax = { allocations: 200, stranded: 16, months: 8, users: 500 } as const
const requestBytesMax = 1024 * 1024
/** Everything is sent again after this time, because the authority may have been restored. */
const repeatMs = 3_600_000
const retryMs = 60_000

const reportShape = openRecord({
  allocations: list(
    openRecord({
      sid: hash(),
      held: amount(),
      spent: amount(),
      stranded: list(openRecord({ host: siteName(), amount: amount() }), {
        max: countMax.stranded,
      }),
    }),
    { max: countMax.allocations },
  ),
  months: list(
    openRecord({
      project: text({ bytesMax: 63, pattern: projectPattern }),
      month: text({ bytesMax: 7, pattern: /^\d{4}-(0[1-9]|1[0-2])$/ }),
      users: list(openRecord({ user: text({ bytesMax: 64 }), spent: amount() }), {
        max: countMax.users,
      }),
    }),
    { max: countMax.months },
  ),
})

export function readUsageReport(request: string): UsageReport | undefined {
  const decoded = decode(request.slice(usagePrefix.length), { bytesMax: requestBytesMax })
  const read = decoded.ok ? shaped(reportShape, decoded.value) : decoded
  return read.ok ? read.value : undefined
}

type Reported = AllocationUsage | ProjectUsage

function keyOf(record: Reported): string {
  return 'sid' in record ? record.sid : `${record.project}/${record.month}`
}

interface Sent {
  /** The last encoded record that the authority acknowledged, by key. */
  readonly records: Map<string, string>
  readonly sinceMs: number
  /** No request is sent before this time. */
  pausedUntilMs: number
  /**
   * Encoded allocations as of the last complete report. Nothing is sent while they are unchanged.
   */
  complete: string
}

/** Returns a function that sends the changed records, in at most one request per authority. */
export function usageReporter(
  request: (authority: SiteName, text: string) => Promise<string>,
): (view: View<CoreTables>, here: SiteName, monotonicMs: number) => Promise<void> {
  const sent = new Map<SiteName, Sent>()
  const textOf = (record: object): string => encode(unshape(record))
  return async (view, here, nowMs) => {
    await Promise.all(
      [...allocationsBy(view, here)].map(async ([authority, all]) => {
        const before = sent.get(authority)
        const known =
          before && nowMs - before.sinceMs < repeatMs
            ? before
            : { records: new Map<string, string>(), sinceMs: nowMs, pausedUntilMs: 0, complete: '' }
        sent.set(authority, known)
        const state = all.map(textOf).join()
        if (nowMs < known.pausedUntilMs || state === known.complete) return
        known.complete = ''
        const isNew = (record: Reported): boolean =>
          known.records.get(keyOf(record)) !== textOf(record)
        const names = new Set(all.map(({ sid }) => view.get('ledgerGrants', sid)!.name))
        const allocations = all.filter(isNew).slice(0, countMax.allocations)
        const months = monthsOf(view, here, names).filter(isNew).slice(0, countMax.months)
        if (allocations.length + months.length === 0) {
          known.complete = state
          return
        }
        known.pausedUntilMs = nowMs + retryMs
        const response = await request(authority, usagePrefix + textOf({ allocations, months }))
        if (response !== usageAcknowledged) return
        known.pausedUntilMs = 0
        for (const one of [...allocations, ...months]) known.records.set(keyOf(one), textOf(one))
      }),
    )
  }
}

function allocationsBy(view: View<CoreTables>, here: SiteName): Map<SiteName, AllocationUsage[]> {
  const found = new Map<SiteName, AllocationUsage[]>()
  const strandedBy = strandedHolds(view, here)
  for (const [, { sid, authority, grantee, held, spent }] of view.entries('ledgerGrants')) {
    if (grantee !== here || authority === here || view.get('departed', authority)) continue
    if (!found.has(authority)) found.set(authority, [])
    const stranded = strandedBy.get(sid)?.slice(0, countMax.stranded) ?? []
    found.get(authority)!.push({ sid, held, spent, stranded })
  }
  return found
}

/**
 * Returns the totals that `gridnode billing report` shows at this site. Users beyond the limit are summed
 * as `*`.
 */
function monthsOf(
  view: View<CoreTables>,
  here: SiteName,
  names: ReadonlySet<string>,
): ProjectUsage[] {
  const sums = new Map<string, Map<string, bigint>>()
  for (const [, used] of view.entries('usageMonths')) {
    const project = projectKey(used.project)
    if (used.home !== here || !used.slice || used.amount === 0n || !names.has(project)) continue
    const key = `${used.month}${project}`
    const users = sums.get(key) ?? new Map<string, bigint>()
    const user = users.has(used.user) || users.size < countMax.users - 1 ? used.user : '*'
    sums.set(key, users.set(user, (users.get(user) ?? 0n) + used.amount))
  }
  return [...sums].map(([key, users]) => ({
    month: key.slice(0, 7),
    project: key.slice(7),
    users: [...users].map(([user, spent]) => ({ user, spent: microcredits(spent) })),
  }))
}
