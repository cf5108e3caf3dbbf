// Protects the files of a config from users and tasks. The config names programs that the daemon
// runs, so write access to it gives access to the site's keys, and it may contain proxy passwords.
// The daemon's group is not trusted, because its members are the site's users.

import { existsSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { Problem } from '../../system/failure.ts'
import { configFiles, isSameFile, type ConfigFiles, type ConfigSource } from './sources.ts'

interface Protection {
  /** The daemon's account. If it is unknown, owners are not checked. */
  readonly uid?: number | undefined
  /** The data directory, whose mode is checked elsewhere. */
  readonly directory?: string | undefined
  /** A file that is about to be replaced. */
  readonly except?: string | undefined
}

const stickyBit = 0o1000
const passwordPattern = /proxy["']?\s*=\s*["']https?:\/\/[^\s/:]*:[^\s/@]+@/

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

/** Returns a warning for each file with a password that users can read. */
export function exposedPasswords(sources: readonly ConfigSource[]): string[] {
  return sources
    .filter(({ file, text }) => passwordPattern.test(text) && (statSync(file).mode & 0o044) !== 0)
    .map(
      ({ file }) =>
        `${file} has a proxy password that other users may be able to read; move that key to a ` +
        "file in gridnode.d that belongs to the daemon's account and has mode 0400",
    )
}

/** Returns the files and directories of a site's config that are outside its data directory. */
export function privatePaths(path: string): string[] {
  try {
    const { main, include, fragments } = configFiles(path)
    const directory = realpathSync(dirname(path))
    // Only a directory stays hidden when a file in it is replaced, but tasks may need any other one.
    const own = /^.*\/etc\/gridnode[^/]*(?=\/)/.exec(main)?.[0] ?? main
    const paths = [own, include, ...fragments]
      .filter((one) => existsSync(one))
      .map((one) => realpathSync(one))
    return paths.filter(
      (one, at) =>
        ![directory, ...paths.slice(0, Math.min(at, 2))].some((outer) => isInside(one, outer)),
    )
  } catch {
    // The health check reports a config that has become unreadable.
    return []
  }
}
