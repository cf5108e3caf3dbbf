// Finds the data directory that the RPM and the DEB create. A file in the installation names it,
// because sudo, cron and Ansible read no login profile. A checkout lacks that file, so its commands
// and tests never select a production site on the same machine.

import { existsSync, readFileSync } from 'node:fs'

/** Returns undefined if the program was not installed from a package, or the directory is missing. */
export function packagedDirectory(): string | undefined {
  const file = new URL('../../data-directory', import.meta.url)
  if (!existsSync(file)) return undefined
  const directory = readFileSync(file, 'utf8').trim()
  return existsSync(directory) ? directory : undefined
}
