// Creates the site's driver, and checks that a config is usable with it and with this machine.

import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert } from '../protocol/base/assert.ts'
import { whyMisplaced } from './config/cluster.ts'
import { configFileName, type Config } from './config/config.ts'
import { driverFor, type DriverSite } from './config/driver.ts'
import { privatePaths } from './config/files/permissions.ts'
import { whyUnusable } from './config/files/usable.ts'
import { checkSignOnUsable } from './console/sign-on/secret.ts'
import { checkProgram } from './host/capacity/bidder.ts'
import type { Driver } from './scheduler/driver.ts'
import { keyPath } from './site/identity.ts'
import { readLastBackup } from './site/last-backup.ts'

/** Each backup is a mount in every sandbox, and bubblewrap limits the number of its arguments. */
const backupsMax = 1_000

export function openDriver(config: Config, site: Omit<DriverSite, 'hidden'>): Driver {
  const hidden = (): string[] => [
    ...(config.staging.directory === '.' ? [] : [config.staging.chunksDirectory]),
    ...knownBackups(site.directory),
    ...privatePaths(join(site.directory, configFileName)),
  ]
  const driver = driverFor(config, { ...site, hidden })
  // Traits are looked up by either kind.
  assert(driver.kind === config.scheduler.kind, 'a driver must have the configured kind')
  return driver
}

/** Returns why an otherwise valid configuration cannot be used with this machine and scheduler. */
export function checkConfigUsable(
  config: Config,
  driver: Driver,
  directory: string,
): string | undefined {
  const executor = {
    isSandboxed: driver.isolation?.sandbox === 'bubblewrap',
    hasAccounts: driver.abilities.accounts,
  }
  return (
    whyProgramUnusable(config) ?? whyUnusableIn(config, directory) ?? whyUnusable(config, executor)
  )
}

/** Returns why a program that the config names cannot run on this machine. */
export function whyProgramUnusable({ bidder, notify }: Config): string | undefined {
  return (
    checkProgram(bidder, 'market.bidder') ??
    checkProgram(notify.run, 'notify.program') ??
    checkProgram(notify.mail, 'notify.mail')
  )
}

/** Returns why the config cannot be used with this data directory. */
export function whyUnusableIn(config: Config, directory: string): string | undefined {
  return checkSignOnUsable(directory, config.signOn) ?? whyMisplaced(config, directory)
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
