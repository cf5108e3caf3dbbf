// Runs the site clock in the daemon: reviews it every second, stores its record and logs its steps.

import { clockStepText } from '../../protocol/api/text/clock-text.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { viewOf } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import { clock, useSiteTime } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { Listeners } from '../system/listeners.ts'
import type { Logger } from '../system/logger.ts'
import { machineClocks, readClockRecord, writeClockRecord } from './clock-record.ts'
import { openSiteClock, type ClockChange, type SiteClock } from './site-clock.ts'

type Peers = Pick<Network, 'peersUp' | 'timeOf'>

export interface ClockWatch {
  readonly siteClock: SiteClock
  readonly changed: Listeners<[ClockChange]>
  usePeers(peers: Peers): void
  stop(): Promise<void>
}

interface WatchParts {
  readonly directory: string
  readonly tables: Tables
  readonly logger: Logger
  /** Only a daemon that owns its process has one, and sets the time of the entire process. */
  readonly onClockSetBack?: (() => void) | undefined
}

const reviewMs = 1_000

export function watchClock({ directory, tables, logger, onClockSetBack }: WatchParts): ClockWatch {
  const changed = new Listeners<[ClockChange]>()
  let peers: Peers | undefined
  let saved = Promise.resolve()
  const siteClock = openSiteClock(readClockRecord(directory, viewOf(tables)), {
    ...machineClocks(),
    peerTimes: () => peers?.peersUp().flatMap((site) => peers?.timeOf(site) ?? []) ?? [],
    save(record) {
      saved = saved
        .then(() => writeClockRecord(directory, record))
        .catch((error: unknown) =>
          logger.warn('cannot store the time', { error: messageOf(error) }),
        )
    },
    changed(change) {
      const { step } = siteClock.status()
      if (change === 'set_back') {
        logger.warn('the clock was set back; restarting the services')
        onClockSetBack?.()
      } else if (step) logger.warn('the time is unconfirmed', { reason: clockStepText(step) })
      else logger.info('the time is confirmed')
      changed.notify(change)
    },
  })
  if (onClockSetBack) useSiteTime(siteClock)
  siteClock.review()
  const timer = clock.every(reviewMs, () => siteClock.review())
  return {
    siteClock,
    changed,
    usePeers: (given) => void (peers = given),
    async stop() {
      timer.stop()
      if (onClockSetBack) useSiteTime(undefined)
      await saved
    },
  }
}
