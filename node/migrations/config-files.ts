// Stores the names of config-keys.ts in the config files that are the site's own.
//
// Invariant: a file that may be managed elsewhere is never written. That is one outside the data
// directory, a link, a read-only file, or a file of another owner.

import { chmodSync, existsSync, lstatSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { configFileName } from '../config/config.ts'
import {
  hasEntry,
  readInitDefaults,
  readSources,
  siteConfigFiles,
  type ConfigSource,
} from '../config/files/sources.ts'
import { messageOf } from '../system/failure.ts'
import { replaceFile } from '../system/files.ts'
import { renamingAdvice } from './config-keys.ts'
import type { ConfigStep, MigratingConfig } from './step.ts'

export const configKeyNames: ConfigStep = (site) => {
  const main = join(site.directory, configFileName)
  if (!hasEntry(main)) return
  const files = siteConfigFiles(main)
  const defaults = readInitDefaults(site.directory)
  if (!defaults && !existsSync(files.include)) protect(site, main)
  for (const source of [...readSources(files), ...(defaults ? [defaults] : [])]) {
    const warnings = renamingAdvice(source)
    if (warnings.length === 0 || stored(site, source)) continue
    for (const warning of warnings) site.report(warning)
  }
}

/** Versions up to 0.7.0 accepted any mode in a site that has no other config file. */
function protect(site: MigratingConfig, file: string): void {
  const { mode } = lstatSync(file)
  if ((mode & 0o022) === 0 || !isOwn(site, file)) return
  chmodSync(file, mode & 0o755)
  site.report(`removed the permission of other users to write ${file}`)
}

function stored(site: MigratingConfig, { file, text }: ConfigSource): boolean {
  const { mode, gid, nlink } = lstatSync(file)
  // A replacement would have the daemon's group, and would not reach other hard links.
  const isReplaceable = gid === process.getegid!() && nlink === 1 && (mode & 0o200) !== 0
  if (!isReplaceable || !isOwn(site, file)) return false
  try {
    site.keep(file)
    replaceFile(file, text, mode & 0o777)
  } catch (error) {
    site.report(`cannot rewrite ${file}: ${messageOf(error)}`)
    return false
  }
  site.report(`renamed the former keys in ${file}`)
  return true
}

function isOwn({ directory }: MigratingConfig, file: string): boolean {
  const stats = lstatSync(file)
  return (
    stats.isFile() &&
    stats.uid === process.geteuid!() &&
    isInside(realpathSync(file), realpathSync(directory))
  )
}
