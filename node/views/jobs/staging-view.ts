// Sums the staging progress of a job's tranches, as their hosts report it [PLACE-2].

import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { JobSummary } from '../../http/api/jobs.ts'
import { get } from '../../loop/tables.ts'

/** Returns undefined unless a host is fetching inputs or unpacking the image. */
export function stagingOf(tables: Tables, job: JobId): JobSummary['staging'] {
  let [bytesDone, bytesTotal, isUnpacking] = [0, 0, false]
  for (const [id, staged] of Object.entries(get(tables, 'stagings', job) ?? {})) {
    if (get(tables, 'homeTranches', id)?.state.kind !== 'live') continue
    for (const transfer of [staged.home, staged.urls]) {
      bytesDone += Math.min(transfer?.bytes_done ?? 0, transfer?.bytes_total ?? 0)
      bytesTotal += transfer?.bytes_total ?? 0
    }
    isUnpacking ||= staged.unpacking === 1
  }
  if (bytesDone === bytesTotal && !isUnpacking) return undefined
  return { bytesDone, bytesTotal, ...(isUnpacking && { unpacking: true }) }
}
