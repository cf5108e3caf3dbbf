// Inspects a site that exists, for a repeated `init` or `join`, and links it to a config file
// outside its data directory.
//
// Invariants: a new config must keep every value of the one that it replaces. Replaced files are
// preserved, and an interrupted replacement can be repeated.

import {
  existsSync,
  mkdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { join } from 'node:path'
import { isoTime } from '../../../protocol/base/months.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { configFileName, loadConfig } from '../../config/config.ts'
import { valuesByKey } from '../../config/files/merge.ts'
import { hasEntry, includeName } from '../../config/files/sources.ts'
import { clock } from '../../system/clock.ts'
import { Problem } from '../../system/failure.ts'
import { syncDirectory } from '../../system/files.ts'
import { keyPath } from '../identity.ts'
import { unfinishedEntries } from '../new-directory.ts'
import { databaseName, holdStoppedSite, usesFailover } from '../open-site.ts'
import { readMembershipFile, recordMembership, type Membership } from './membership-file.ts'

const keysShownMax = 10

/** Returns whether `init` has completed in this directory. */
export function isSite(directory: string): boolean {
  const hasState = existsSync(keyPath(directory, 'network')) || hasDatabase(directory)
  return hasState && unfinishedEntries(directory).length === 0
}

/**
 * Rejects a directory that has only a config, or another account's keys. Call it before a lock or a
 * database file is created, because these would obstruct init or that account.
 */
export function requireSite(directory: string): void {
  if (!isSite(directory)) {
    throw new Problem(
      'config',
      `${directory} has no keys yet; create the site with 'gridnode init'`,
    )
  }
  const owner = statSync(keyPath(directory, 'network'), { throwIfNoEntry: false })?.uid
  const uid = process.getuid?.()
  if (owner === undefined || owner === uid) return
  throw new Problem(
    'key',
    `the keys in ${directory} belong to user ${owner}. Run the daemon as that user, for example ` +
      `with 'systemctl start gridnode'. To change its account, run: chown -R ${uid} ${shellWord(directory)}`,
  )
}

/** Describes the site in `directory`. Returns undefined unless it has `accounts.own_sites`. */
export async function personalSite(
  directory: string,
): Promise<
  { site: string; federation: string | undefined; ownSites: readonly string[] } | undefined
> {
  const { site, accounts } = loadConfig(join(directory, configFileName)).config
  const { ownSites = [] } = accounts
  if (ownSites.length === 0) return undefined
  return { site: site.name, federation: (await membershipOf(directory))?.federation, ownSites }
}

function hasDatabase(directory: string): boolean {
  if (existsSync(join(directory, databaseName, 'CURRENT'))) return true
  return existsSync(join(directory, 'keys')) && usesFailover(directory)
}

/** Returns undefined for a site that has not joined a federation. @throws Problem, StoreError */
export async function membershipOf(directory: string): Promise<Membership | undefined> {
  const recorded = readMembershipFile(directory)
  if (!hasDatabase(directory)) {
    if (!recorded) return undefined
    throw new Problem(
      'exists',
      `${recorded.site} is a member of ${recorded.federationName}, but its database in ` +
        `${directory} is missing; see 'gridnode help admin restore'`,
    )
  }
  if (recorded) return recorded
  const held = await holdStoppedSite(directory, `the site in ${directory}`)
  try {
    const store = await held.openStore({ asFound: true })
    try {
      const head = ledgerHead(draft<CoreTables>(await store.loadAll()))
      if (head) recordMembership(directory, head)
      return head
    } finally {
      await store.close()
    }
  } finally {
    held.release()
  }
}

/** Lists the keys that `actual` lacks or sets differently. Values may be secret, so none is shown. */
export function differingKeys(texts: {
  readonly expected: string
  readonly actual: string
}): string | undefined {
  const actual = valuesByKey(texts.actual)
  const keys = [...valuesByKey(texts.expected)]
    .filter(([key, value]) => actual.get(key) !== value)
    .map(([key]) => key)
  const more = keys.length > keysShownMax ? ` and ${keys.length - keysShownMax} more` : ''
  return keys.length === 0 ? undefined : keys.slice(0, keysShownMax).join(', ') + more
}

/**
 * Replaces the site's config with a link to `file`, whose merged content is `text`.
 * @returns the directory with the replaced files, if there were any
 */
export function linkConfig(
  directory: string,
  { file, text }: { readonly file: string; readonly text: string },
): string | undefined {
  const path = join(directory, configFileName)
  if (isInside(realpathSync(file), realpathSync(directory))) {
    throw new Problem('config', `--config: expected a file outside ${directory}, got ${file}`)
  }
  const keys = existsSync(path)
    ? differingKeys({ expected: loadConfig(path).text, actual: text })
    : undefined
  if (keys !== undefined) {
    throw new Problem(
      'exists',
      `${file} omits or changes keys of ${path}: ${keys}; nothing was changed. Copy these keys, ` +
        `or delete ${path} to discard them, and repeat the command.`,
    )
  }
  if (!existsSync(path)) rmSync(path, { force: true })
  const replaced = join(directory, `replaced-${isoTime(clock.now()).replaceAll(':', '')}`)
  // The main file goes first, so that the site cannot start without its fragments.
  const names = [configFileName, includeName].filter((name) => hasEntry(join(directory, name)))
  for (const name of names) {
    mkdirSync(replaced, { recursive: true, mode: 0o700 })
    renameSync(join(directory, name), join(replaced, name))
  }
  symlinkSync(file, path)
  syncDirectory(directory)
  return names.length > 0 ? replaced : undefined
}
