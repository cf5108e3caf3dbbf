// Deletes the files of a settled tranche. The operation can be repeated after a crash.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { get } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { stageOwner } from '../data/input-trees.ts'
import { hasInputs, outOwner, workOf, type HostParts } from '../tranche-work.ts'

/** A terminating process may still write while its files are being removed. */
const removalTries = 3

export async function removeTranche(parts: HostParts, id: TrancheId): Promise<void> {
  for (let tries = 1; ; tries++) {
    const tranche = get(parts.loop.tables, 'hostTranches', id)
    if (!tranche) return
    try {
      await parts.driver.forget(id)
      const isDue = (task: number): boolean => !parts.kept?.homeOf({ tranche: id, task })
      await parts.workspace.removeTasks(id, [...rangesValues(tranche.tasks)].filter(isDue))
      await parts.kept?.seal(id)
      await Promise.all([parts.store.release(outOwner(id)), removeInputs(parts, id)])
      const account = get(parts.loop.tables, 'hostContracts', tranche.contract)?.account
      if (account) parts.pool.inspectSoon(account.name)
      return parts.loop.push({ kind: 'trancheRemoved', tranche: id })
    } catch (error) {
      if (tries < removalTries) await clock.sleep(1_000)
      else {
        return parts.logger.warn('cleanup failed; retrying in five minutes', {
          tranche: id,
          error: messageOf(error),
        })
      }
    }
  }
}

async function removeInputs(parts: HostParts, id: TrancheId): Promise<void> {
  const work = workOf(parts, id)
  // [FILE-5] Even a tranche without inputs may have results in the cache.
  if (work && !hasInputs(work)) return parts.data.cache.release(id)
  await Promise.all([parts.store.release(stageOwner(id)), parts.data.release(id)])
}
