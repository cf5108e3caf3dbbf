// Reports transfer progress to the watchers of a job, at a limited rate.

import type { HomeParts } from '../../home/home-work.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import type { Watchers } from '../../loop/watchers.ts'
import { openTransferMeter } from '../../system/transfer-meter.ts'
import { paced } from './job-streams.ts'
import { noteTransfer } from './long-transfers.ts'

export function progressOf(
  loop: Loop,
  watchers: Watchers,
): {
  onServed(contract: string, bytes: number, deferredBytes: number): void
  openProgress: HomeParts['openProgress']
} {
  const served = new Map<string, number>()
  const emit = paced((job, event) => watchers.publish(job, event))
  return {
    onServed(contract, bytes, deferredBytes) {
      const record = get(loop.tables, 'homeContracts', contract)
      const inputBytes =
        record &&
        (get(loop.tables, 'inherited', record.job)?.inputs?.bytes ??
          get(loop.tables, 'jobNotes', record.job)?.document.inputs_bytes)
      const bytesTotal = (inputBytes ?? 0) - deferredBytes
      if (!record || bytesTotal <= 0) return
      const bytesDone = Math.min(bytesTotal, (served.get(contract) ?? 0) + bytes)
      served.set(contract, bytesDone)
      const { host: site, job } = record
      emit(job, { kind: 'transfer', direction: 'in', site, bytesDone, bytesTotal })
      if (bytesDone >= bytesTotal) served.delete(contract)
    },
    openProgress({ job, task, host: site }) {
      const meter = openTransferMeter<'returning'>((sample) =>
        noteTransfer({ tables: loop.tables, watchers }, job, task, { ...sample, site }),
      )
      // The tree also has the unchanged inputs, which the first update counts as done.
      let present: number | undefined
      return {
        ...meter,
        update({ bytesDone, bytesTotal }) {
          present = Math.min(present ?? bytesDone, bytesDone)
          meter.update('returning', bytesDone - present, bytesTotal - present)
          emit(job, { kind: 'transfer', direction: 'out', site, bytesDone, bytesTotal })
        },
      }
    },
  }
}
