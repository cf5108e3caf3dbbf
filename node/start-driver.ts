// Starts the site's scheduler driver, with what the daemon adds to every kind.

import { join } from 'node:path'
import { submittedGuestCores } from '../protocol/machine/host/guest-capacity.ts'
import type { CurrentConfig } from './config/current-config.ts'
import { queuesIn } from './config/prices.ts'
import { nativeSchedulerOf, type NativeScheduler } from './home/native/watch-native.ts'
import { withHistory } from './host/accounts/recording-driver.ts'
import { withGuestCores } from './host/capacity/guest-cores.ts'
import { viewOf } from './loop/tables.ts'
import { checkConfigUsable, openDriver } from './open-driver.ts'
import type { Storage, StorageParts } from './open-storage.ts'
import { measuredDriver, type MeasuredDriver } from './scheduler/measured-driver.ts'
import { messageOf, Problem } from './system/failure.ts'
import { type Measurements } from './system/measurements.ts'
import { type Opened } from './system/opened.ts'

export async function startDriver(
  {
    directory,
    config,
    current,
    logger,
    tables,
    self,
    store,
  }: StorageParts &
    Pick<Storage, 'tables' | 'self' | 'store'> & { readonly current: CurrentConfig },
  opened: Opened,
  measures: Measurements,
): Promise<{ readonly driver: MeasuredDriver; readonly native: NativeScheduler | undefined }> {
  const rentals = {
    siteId: `${self.federation} ${self.site}`,
    isOffered: () => current.config.rentals !== undefined,
  }
  const plain = openDriver(config, { directory, rentals, federation: self.federation })
  const measured = measuredDriver(plain, measures.scheduler)
  const driver = opened.add(
    withGuestCores(withHistory(measured, { store, logger }), {
      stateDirectory: join(directory, config.scheduler.kind, 'guests'),
      logger,
      coresMax: () => current.config.guests?.cores ?? 0,
      submittedCores: () => submittedGuestCores(viewOf(tables), self.site),
    }),
    (one) => one.stop(),
  )
  await driver.start().catch((cause: unknown) => {
    const why = messageOf(cause)
    throw new Problem('scheduler', `cannot use the ${driver.kind} scheduler: ${why}`)
  })
  const error = driver.isolation?.sandboxFault
  if (error !== undefined) logger.warn('tasks run without a sandbox', { error })
  driver.trackQueues?.(queuesIn(config.prices))
  const why = checkConfigUsable(config, driver, directory)
  if (why !== undefined) throw new Problem('config', why)
  return { driver, native: nativeSchedulerOf(plain) }
}
