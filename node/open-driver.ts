// Creates the site's driver, and checks that a config is usable with it and with this machine.

import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert } from '../protocol/base/assert.ts'
import type { Config } from './config/config.ts'
import { driverFor, type DriverSite } from './config/driver.ts'
import { whyProgramUnusable, whyUnusable, whyUnusableIn } from './config/files/usable.ts'
import type { Driver } from './scheduler/driver.ts'
import { keyPath } from './site/identity.ts'
import { readLastBackup } from './site/last-backup.ts'

/** Each backup is a mount in every sandbox, and bubblewrap limits the number of its arguments. */
const backupsMax = 1_000

export function openDriver(config: Config, site: Omit<DriverSite, 'backups'>): Driver {
  const driver = driverFor(config, { ...site, backups: () => knownBackups(site.directory) })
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
