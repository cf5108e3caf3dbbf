// Starts the polling of everything that a site's capacity depends on: scheduler, platform and disks.

import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Config } from '../../config/config.ts'
import type { CurrentConfig } from '../../config/current-config.ts'
import { taskProgramOf } from '../../config/task-program.ts'
import type { Loop } from '../../loop/loop.ts'
import type { Driver } from '../../scheduler/driver.ts'
import type { JobsSpace } from '../../staging/jobs-space.ts'
import type { Logger } from '../../system/logger.ts'
import type { SpoolSpace } from '../capacity/spool-space.ts'
import type { HostData } from '../data/host-data.ts'
import type { KnownFacts } from '../facts/known-facts.ts'
import { watchPlatform } from '../platform/watch-platform.ts'
import type { ProbedSite } from '../probe/site-facts.ts'
import type { Supply } from '../supply/supply.ts'
import { watchScheduler, type Watch } from './watch-scheduler.ts'

interface Sources {
  readonly data: HostData
  readonly jobsSpace: JobsSpace
  readonly space: SpoolSpace
  readonly facts: KnownFacts
  readonly supply: Pick<Supply, 'track'>
}

export function watchCapacity(
  { config, current, logger }: { config: Config; current: CurrentConfig; logger: Logger },
  driver: Driver,
  loop: Loop,
  { data, jobsSpace, space, facts, supply }: Sources,
): Watch & Pick<ProbedSite, 'offered'> {
  const hasData = traitsOf(driver.kind).images !== 'none'
  const platform = watchPlatform({ current, logger, facts, onChange: () => watch.poll() })
  current.reloaded.add(() => platform.expire())
  const watch = watchScheduler({
    platform,
    driver,
    loop,
    logger,
    allowsChildren: taskProgramOf(config) !== undefined,
    // Only its administrator knows whether the nodes of a batch scheduler reach other machines.
    allowsNetwork:
      driver.isolation?.connected !== false &&
      String(config.attributes.get('connectivity_out') ?? driver.isolation?.connected) === 'true',
    acceptsCopies: () => current.config.guestQueue.acceptsCopies,
    space: space.capacity,
    jobsSpace,
    onTasks: supply.track,
    ...(hasData && { dataCapacity: () => data.capacity() }),
    ...config.polling,
  })
  return {
    ...watch,
    offered: async (capacity) => ({
      platform: await platform.readDetected(capacity),
      data: hasData ? await data.capacity() : undefined,
    }),
    stop: async () => {
      await Promise.all([platform.stop(), watch.stop()])
    },
  }
}
