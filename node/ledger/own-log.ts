// Connects the live log to the state of the running daemon.

import { join } from 'node:path'
import type { KeyPair } from '../../protocol/base/crypto.ts'
import { exportMoment } from '../../protocol/machine/ledger/export-moment.ts'
import { whyNoUrgentStatements } from '../../protocol/machine/links/readiness.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { TimeDoubt } from '../../protocol/machine/model/time-doubt.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import { markName } from '../store/high-water-mark.ts'
import { writeLastExport } from '../store/last-export.ts'
import { clock } from '../system/clock.ts'
import { cosignaturesOf } from './cosignatures.ts'
import { openLiveLog, type LiveLog, type LiveLogParts } from './live-log.ts'

interface OwnLogParts extends Required<Pick<LiveLogParts, 'store' | 'snapshots'>> {
  readonly directory: string
  readonly self: Pick<Self, 'signer'>
  readonly keys: { readonly log: KeyPair }
  readonly time: { readonly siteClock: { doubt(): TimeDoubt | undefined } }
}

/** A database that is behind its high-water mark must already have been rejected. */
export function openOwnLog(
  { directory, self, keys, store, snapshots, time }: OwnLogParts,
  loop: Pick<Loop, 'tables' | 'now'>,
): Promise<LiveLog> {
  const { tables } = loop
  let exportedEpochMs = self.signer.notBeforeEpochMs ?? 0
  return openLiveLog({
    store,
    logKey: keys.log,
    markPath: join(directory, markName),
    quarantined: () => get(tables, 'quarantine', 'own')?.detail,
    early: () => {
      const why = whyNoUrgentStatements({ view: viewOf(tables), now: clock.now() })
      return why?.reason === 'not_heard'
    },
    moment() {
      const moment = exportMoment({
        view: viewOf(tables),
        now: loop.now(),
        doubt: time.siteClock.doubt(),
      })
      exportedEpochMs = Math.max(exportedEpochMs, moment.at)
      writeLastExport(directory, exportedEpochMs)
      return moment
    },
    cosignatures: ({ size, text }) => cosignaturesOf(tables, { size, text }),
    snapshots,
  })
}
