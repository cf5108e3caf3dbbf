// Creates the driver for the configured scheduler.

import { join, resolve } from 'node:path'
import { unreachable } from '../../protocol/base/assert.ts'
import { namedAccounts } from '../../protocol/rules/jobs/users/account-map.ts'
import type { RentalConfig } from '../scheduler/batch/rentals/reservations.ts'
import type { Driver } from '../scheduler/driver.ts'
import { EmbeddedDriver } from '../scheduler/embedded/driver.ts'
import { FederationDriver } from '../scheduler/federation/driver.ts'
import { gridEngineDriver } from '../scheduler/grid-engine/driver.ts'
import { htcondorDriver } from '../scheduler/htcondor/driver.ts'
import { watchedKubernetesDriver } from '../scheduler/kubernetes/checks/cluster-watch.ts'
import { lsfDriver } from '../scheduler/lsf/driver.ts'
import { noScheduler } from '../scheduler/no-scheduler.ts'
import { pbsDriver } from '../scheduler/pbs/driver.ts'
import { torqueDriver } from '../scheduler/pbs/torque.ts'
import { slurmDriver, type SlurmConfig as SlurmDriverConfig } from '../scheduler/slurm/driver.ts'
import { resultBytesMax } from '../staging/space/default-limits.ts'
import { clusterSettingsOf } from './cluster.ts'
import type { Config } from './config.ts'
import type { SlurmConfig } from './scheduler.ts'

export interface DriverSite {
  /** The data directory. */
  readonly directory: string
  readonly federation: string
  readonly rentals: RentalConfig
  /** Returns the copies of the data directory and the config outside it, which a sandbox hides. */
  readonly hidden: () => string[]
}

export function driverFor(config: Config, site: DriverSite): Driver {
  const { directory, federation, rentals } = site
  const { scheduler } = config
  if (scheduler.kind === 'embedded') {
    return new EmbeddedDriver({
      stateDirectory: join(directory, 'embedded'),
      cores: scheduler.cores,
      memoryBytes: scheduler.memoryBytes,
      walltimeSecondsMax: scheduler.walltimeSecondsMax,
      speedPermille: scheduler.speedPermille,
      limits: scheduler.limits,
      ...(scheduler.sandbox !== 'none' && {
        sandbox: {
          kind: scheduler.sandbox,
          hide: [directory, resolve(directory, config.staging.jobsDirectory)],
          show: scheduler.sandboxShow,
          network: scheduler.sandboxNetwork,
          outbound:
            scheduler.sandboxNetwork &&
            String(config.attributes.get('connectivity_out')) !== 'false',
          hideNow: site.hidden,
        },
      }),
    })
  }
  const stateDirectory = join(directory, scheduler.kind)
  switch (scheduler.kind) {
    case 'grid-engine':
      return gridEngineDriver({ ...scheduler.driver, stateDirectory, rentals })
    case 'pbs':
      return pbsDriver({ ...scheduler.driver, stateDirectory })
    case 'torque':
      return torqueDriver({ ...scheduler.driver, stateDirectory })
    case 'lsf':
      return lsfDriver({ ...scheduler.driver, stateDirectory })
    case 'htcondor':
      return htcondorDriver({ ...scheduler.driver, stateDirectory })
    case 'kubernetes':
      return watchedKubernetesDriver(stateDirectory, {
        settings: clusterSettingsOf(config, directory)!,
        stateDirectory: join(directory, 'kubernetes-health'),
        taskDirectory: resolve(directory, config.staging.jobsDirectory, '.health'),
      })
    case 'slurm':
      return slurmFor(scheduler, { stateDirectory, rentals, ...jobUsersOf(config) })
    case 'federation':
      return new FederationDriver({
        ...scheduler.driver,
        stateDirectory,
        tokenPath: resolve(directory, scheduler.driver.tokenPath),
        proxy: config.network.proxy,
        site: config.site.name,
        federation,
        resultBytesMax: (freeBytes) => resultBytesMax(config.staging, freeBytes),
        pollMs: config.polling.busyMs,
      })
    case 'none':
      return noScheduler
    default:
      return unreachable(scheduler)
  }
}

/** Without a map, jobs run as the daemon's user. With `{user}`, they may run as any user. */
function jobUsersOf({ accounts }: Config): Pick<SlurmDriverConfig, 'jobUsers'> {
  if (accounts.map.length === 0) return {}
  const isOpen = accounts.map.some(({ account }) => account.includes('{'))
  return { jobUsers: isOpen ? [] : namedAccounts(accounts) }
}

function slurmFor(
  scheduler: SlurmConfig,
  site: Pick<SlurmDriverConfig, 'stateDirectory' | 'rentals' | 'jobUsers'>,
): Driver {
  const { environment, binDirectory, partition, extraArguments } = scheduler
  const { memoryEnforced, worklifeSeconds, bubblewrap, apptainer, routes } = scheduler
  return slurmDriver({
    ...site,
    environment,
    ...(binDirectory !== undefined && { binDirectory }),
    ...(partition !== undefined && { partition }),
    extraArguments,
    memoryEnforced,
    worklifeSeconds,
    bubblewrap,
    ...(apptainer && { apptainer }),
    routes,
  })
}
