// Makes remote.toml available under the name that released clients read [GATE-4].

import { copyFileSync, lstatSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { releasedSiteFile, remoteSiteFile } from '../../protocol/rules/jobs/users/remote-site.ts'

/** COMPAT Atomically replaces a file that a released version wrote. */
export function linkReleasedSiteFile(directory: string): void {
  const path = join(directory, releasedSiteFile)
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()
  if (isLink && readlinkSync(path) === remoteSiteFile) return
  const temporary = join(directory, `.${releasedSiteFile}.${process.pid}`)
  rmSync(temporary, { force: true })
  try {
    symlinkSync(remoteSiteFile, temporary)
  } catch {
    // Some shared file systems have no symbolic links.
    copyFileSync(join(directory, remoteSiteFile), temporary)
  }
  renameSync(temporary, path)
}
