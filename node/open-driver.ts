// Creates the driver for the configured scheduler.

import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { unreachable } from '../protocol/base/assert.ts'
import type { Config } from './config/config.ts'
import type { SlurmConfig } from './config/scheduler.ts'
import { resultBytesMax } from './config/settings.ts'
import { checkSignOnUsable } from './console/sign-on/secret.ts'
import { checkProgram } from './host/bidder.ts'
import type { RentalConfig } from './scheduler/batch/rentals/reservations.ts'
import type { Driver } from './scheduler/driver.ts'
import { EmbeddedDriver } from './scheduler/embedded/driver.ts'
import { FederationDriver } from './scheduler/federation/driver.ts'
import { gridEngineDriver } from './scheduler/grid-engine/driver.ts'
import { htcondorDriver } from './scheduler/htcondor/driver.ts'
import { kubernetesDriver } from './scheduler/kubernetes/driver.ts'
import { lsfDriver } from './scheduler/lsf/driver.ts'
import { noScheduler } from './scheduler/no-scheduler.ts'
import { pbsDriver } from './scheduler/pbs/driver.ts'
import { torqueDriver } from './scheduler/pbs/torque.ts'
import { slurmDriver } from './scheduler/slurm/driver.ts'
import { keyPath } from './site/identity.ts'
import { whyFailoverUnsafe } from './site/isolation-advice.ts'
import { whyMisplaced } from './site/kubernetes/setup-check.ts'
import { readLastBackup } from './site/last-backup.ts'

/** Each backup is a mount in every sandbox, and bubblewrap limits the number of its arguments. */
const backupsMax = 1_000

export function driverFor(
  config: Config,
  directory: string,
  rentals: RentalConfig,
  federation: string,
): Driver {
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
          view: scheduler.sandboxView,
          hideNow: () => knownBackups(directory),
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
    case 'kubernetes': {
      const volumePath =
        scheduler.driver.volumePath ?? resolve(directory, config.staging.jobsDirectory)
      return kubernetesDriver({ ...scheduler.driver, volumePath, stateDirectory })
    }
    case 'slurm':
      return slurmFor(scheduler, stateDirectory, rentals)
    case 'federation':
      return new FederationDriver({
        ...scheduler.driver,
        stateDirectory,
        tokenPath: resolve(directory, scheduler.driver.tokenPath),
        site: config.site.name,
        federation,
        resultBytesMax: resultBytesMax(config),
        pollMs: config.polling.busyMs,
      })
    case 'none':
      return noScheduler
    default:
      return unreachable(scheduler)
  }
}

function slurmFor(scheduler: SlurmConfig, stateDirectory: string, rentals: RentalConfig): Driver {
  const { confPath, binDirectory, partition, extraArguments } = scheduler
  const { memoryEnforced, worklifeSeconds, bubblewrap } = scheduler
  return slurmDriver({
    stateDirectory,
    ...(confPath !== undefined && { confPath }),
    ...(binDirectory !== undefined && { binDirectory }),
    ...(partition !== undefined && { partition }),
    extraArguments,
    memoryEnforced,
    worklifeSeconds,
    bubblewrap,
    rentals,
  })
}

/** Returns why an otherwise valid configuration cannot be used with this machine and scheduler. */
export function checkConfigUsable(
  config: Config,
  driver: Driver,
  directory: string,
): string | undefined {
  const {
    bidder,
    notify: { run, mail },
  } = config
  const programs = { 'market.bidder': bidder, 'notify.run': run, 'notify.mail': mail }
  for (const [key, program] of Object.entries(programs)) {
    const why = checkProgram(program, key)
    if (why !== undefined) return why
  }
  const signOn = checkSignOnUsable(directory, config.signOn)
  if (signOn !== undefined) return signOn
  const unsafe = whyFailoverUnsafe(config, driver.isolation?.sandbox === 'bubblewrap')
  if (unsafe !== undefined) return unsafe
  const misplaced = whyMisplaced(config, directory)
  if (misplaced !== undefined) return misplaced
  if (config.accounts.map.length === 0 || driver.abilities.accounts) return undefined
  if (driver.kind === 'kubernetes') return 'pods do not run under job accounts; remove accounts.map'
  if (driver.kind === 'federation') return 'a gateway site runs no tasks; remove accounts.map'
  if (driver.kind === 'none') return 'a site without a scheduler runs no tasks; remove accounts.map'
  return (
    'with the embedded executor, accounts.map requires a daemon that runs as root and the ' +
    'bubblewrap sandbox; provide both, or remove accounts.map'
  )
}

/** Returns the last backup and any other copies of a data directory next to it. */
function knownBackups(directory: string): string[] {
  const target = readLastBackup(directory)?.target
  if (target === undefined) return []
  try {
    const parent = realpathSync(dirname(target))
    return readdirSync(parent, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => join(parent, name))
      .filter((path) => existsSync(keyPath(path, 'network')))
      .slice(-backupsMax)
  } catch {
    // A directory that the daemon cannot list may still be accessible by name.
    return [target]
  }
}
