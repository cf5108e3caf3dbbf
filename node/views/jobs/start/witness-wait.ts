// Finds out whether a job's tasks wait for witnesses to cosign their credit hold [GRANT-1].

import { trancheIdOf, type Sid } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { viewOf } from '../../../loop/tables.ts'

/** Returns the text for the job's owner, or undefined if no task waits for witnesses. */
export function witnessWait(tables: Tables, job: Job): string | undefined {
  const view = viewOf(tables)
  for (const [hold] of view.entries('proofsOwed')) {
    const tranche = view.get('homeTranches', trancheIdOf(hold as Sid))
    if (tranche?.job !== job.id || tranche.state.kind !== 'awarded') continue
    return job.wait?.reason === 'witnesses' ? job.note : 'waiting for witnesses'
  }
  return undefined
}
