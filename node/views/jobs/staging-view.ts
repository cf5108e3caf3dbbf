// Reports the staging progress of a job's tranches, in total and by host [PLACE-2].

import type { StagingRow, TransferRow } from '../../../protocol/api/transfers.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { get } from '../../loop/tables.ts'

/** Returns undefined unless a host is fetching inputs or unpacking an image or a layer. */
export function stagingOf(tables: Tables, job: JobId): StagingRow | undefined {
  const total = transfersOf(tables, job).reduce(added, { bytesDone: 0, bytesTotal: 0 })
  return total.bytesDone === total.bytesTotal && !total.unpacking ? undefined : total
}

/** Returns one row for each host and source, sorted so that rows keep their position. */
export function transfersOf(tables: Tables, job: JobId): TransferRow[] {
  const rows = new Map<string, TransferRow>()
  for (const [id, staged] of Object.entries(get(tables, 'stagings', job) ?? {})) {
    const tranche = get(tables, 'homeTranches', id)
    // The job does not wait for the transfers of its copies.
    if (tranche?.state.kind !== 'live' || (tranche.copy && !tranche.copy.isGranted)) continue
    for (const from of ['home', 'urls'] as const) {
      const isUnpacking = staged.unpacking === 1 && from === (staged.urls ? 'urls' : 'home')
      if (!staged[from] && !isUnpacking) continue
      const { bytes_done = 0, bytes_total: bytesTotal = 0 } = staged[from] ?? {}
      const bytesDone = Math.min(bytes_done, bytesTotal)
      const key = `${tranche.host} ${from}`
      const sum = added(rows.get(key) ?? { bytesDone: 0, bytesTotal: 0 }, {
        bytesDone,
        bytesTotal,
        ...(isUnpacking && { unpacking: true }),
        ...(staged.throttled && from === 'urls' && { throttled: true }),
      })
      rows.set(key, { site: tranche.host, from, ...sum })
    }
  }
  return [...rows].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row)
}

function added(one: StagingRow, other: StagingRow): StagingRow {
  return {
    bytesDone: one.bytesDone + other.bytesDone,
    bytesTotal: one.bytesTotal + other.bytesTotal,
    ...((one.unpacking ?? other.unpacking) && { unpacking: true }),
    ...((one.throttled ?? other.throttled) && { throttled: true }),
  }
}
