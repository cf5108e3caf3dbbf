// [STAY-7] Finds the scheduler that keeps a job's queued tasks, because it does not let them be held.

import type { SiteName } from '../../../base/ids.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'

export function refusedHold(
  view: Turn['view'],
  { contracts }: Job,
): { readonly host: SiteName; readonly reason: string } | undefined {
  for (const id of contracts.flatMap((one) => view.get('homeContracts', one)?.tranches ?? [])) {
    const queued = view.get('queuedTranches', id)
    const reason = queued && view.get('trancheOrders', id)?.holdRefusal
    if (reason) return { host: queued.host, reason }
  }
  return undefined
}
