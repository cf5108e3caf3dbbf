// Rejects config files that other users could change. The config names programs that the daemon
// runs, so write access to it gives access to the site's keys. The daemon's group is not trusted,
// because its members are the site's users.

import { existsSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { Problem } from '../../system/failure.ts'
import { isSameFile, type ConfigFiles } from './sources.ts'

interface Protection {
  /** The daemon's account. If it is unknown, owners are not checked. */
  readonly uid?: number | undefined
  /** The data directory, whose mode is checked elsewhere. */
  readonly directory?: string | undefined
  /** A file that is about to be replaced. */
  readonly except?: string | undefined
}

const stickyBit = 0o1000

/** Checks the files that exist, and the directories that contain them. @throws Problem */
export function requireProtected(
  { main, include, fragments }: ConfigFiles,
  { uid, directory = '/', except }: Protection,
): void {
  const paths = [main, include, ...fragments]
    .filter((path) => path !== except && existsSync(path))
    .map((path) => realpathSync(path))
  const parents = [...new Set(paths.map((path) => dirname(path)))].filter(
    (path) => (statSync(path).mode & stickyBit) === 0 && !isSameFile(path, directory),
  )
  for (const path of [...paths, ...parents]) {
    const stats = statSync(path)
    const unsafe = (what: string, fix: string): Problem =>
      new Problem('config', `${path} ${what}; run: ${fix} ${shellWord(path)}`)
    if ((stats.mode & 0o022) !== 0) {
      throw unsafe('is writable by other users, who could take over the site', 'chmod go-w')
    }
    if (uid !== undefined && stats.uid !== 0 && stats.uid !== uid) {
      throw unsafe(
        `belongs to user ${stats.uid}, not to root or the daemon's account`,
        'chown root',
      )
    }
  }
}
