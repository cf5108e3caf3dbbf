// Copies a running site into a new directory: a consistent snapshot of its database, its
// configuration and its keys, except the root key.
//
// Invariants: only the daemon's account can read a backup. It has a configuration file only when it
// is complete. It cannot be started until `restore` or `ledger recover` has opened a new epoch,
// because the site has signed more statements since and would contradict itself.

import { existsSync, readFileSync, readlinkSync } from 'node:fs'
import { chmod, copyFile, mkdir, open, readdir, stat, writeFile } from 'node:fs/promises'
import { basename, join, resolve, sep } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import type { LedgerHead, MemberKeys } from '../../protocol/rules/ledger/tables.ts'
import { siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import { ownTemplatesDirectory, templatesDirectory } from '../../protocol/scripts/site-templates.ts'
import { configFileName } from '../config/config.ts'
import { configFiles, includeName, initDefaultsName, isLink } from '../config/files/sources.ts'
import { openDiskReserve } from '../staging/disk-reserve.ts'
import { openCommitCount } from '../store/commit-count.ts'
import type { Store } from '../store/level.ts'
import { snapshotsDirectory } from '../store/snapshot-files.ts'
import { clock } from '../system/clock.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { releaseMemory } from '../system/release-memory.ts'
import { readLeader } from './failover/status-files.ts'
import { databaseOf } from './failover/token-name.ts'
import { keyPath } from './identity.ts'
import { readNamedKeys } from './key-rings.ts'
import { recordBackup } from './last-backup.ts'
import { fillDirectory } from './new-directory.ts'

/** Directory of the users' web console preferences. */
export const preferencesDirectory = 'own-choices'

/** Directory that binds user names to the subjects of an OpenID Connect provider. */
export const subjectsDirectory = 'sign-on-subjects'

/** The entries of the data directory that a backup contains besides the database. */
export const backedUpFiles: readonly string[] = [
  configFileName,
  includeName,
  initDefaultsName,
  'keys',
  snapshotsDirectory,
  siteDefaultsFile,
  templatesDirectory,
  ownTemplatesDirectory,
  preferencesDirectory,
  subjectsDirectory,
]

/** A file in a backup with the path of the config, if the site's config was a link. */
const configOriginName = 'config-origin'

interface BackupOptions {
  readonly directory: string
  readonly store: Pick<Store, 'copyTo' | 'get'>
  /** A new or empty directory. */
  readonly target: string
}

/** By destination. */
const running = new Map<string, Promise<number>>()
/** A request for a backup that takes this long may be about to time out and be repeated. */
const longMs = 5 * 60_000
const repeatWithinMs = 60_000

/**
 * Creates a backup and returns the number of records copied. A large one outlasts its request, so a
 * repeated request waits for the same backup.
 * @throws Problem, StoreError
 */
export function backUp(options: BackupOptions): Promise<number> {
  const destination = resolve(options.target)
  let backup = running.get(destination)
  if (!backup) {
    const startedMs = clock.monotonicMs()
    const forget = (): void => void running.delete(destination)
    backup = createBackup(options, destination).finally(() => {
      if (clock.monotonicMs() - startedMs < longMs) forget()
      else clock.deadline(repeatWithinMs).addEventListener('abort', forget)
    })
    running.set(destination, backup)
  }
  return backup
}

async function createBackup(
  { directory, store }: BackupOptions,
  destination: string,
): Promise<number> {
  if (`${destination}${sep}`.startsWith(`${resolve(directory)}${sep}`)) {
    throw new Problem(
      'exists',
      `${destination} is inside the data directory; put the backup on another disk`,
    )
  }
  const occupied = (): Problem =>
    new Problem('exists', `${destination} is not empty; specify a new directory`)
  const copied = await fillDirectory(destination, occupied, async (building) => {
    await requireSpace(directory, building)
    const { commits, records } = await store.copyTo(join(building, databaseOf(0)))
    await completeBackup({ directory, building, commits })
    await requireKeys(directory, store)
    await protectAndSync(building)
    return records
  }).catch((error: unknown) => {
    if (![error, (error as Error).cause].some((one) => codeOf(one) === 'EROFS')) throw error
    throw new Problem(
      'system',
      `${messageOf(error)}. The daemon writes the backup: under systemd, ` +
        'add its parent directory to ReadWritePaths of the unit',
      error,
    )
  })
  recordBackup(directory, { atEpochMs: clock.now(), target: destination })
  // The copy leaves up to 100 MiB of buffers, which the size of the heap does not show.
  await releaseMemory().catch((error: Error) => process.emitWarning(error))
  return copied
}

/** The administrator may delete the backups that have the intact key once this one has succeeded. */
async function requireKeys(directory: string, store: BackupOptions['store']): Promise<void> {
  const head = (await store.get('ledgerHead', 'head')) as LedgerHead | undefined
  const member = head && ((await store.get('ledgerMembers', head.site)) as MemberKeys | undefined)
  if (member) readNamedKeys(directory, member)
}

/** Adds everything else to a copy of the database that has `commits` commits. */
export async function completeBackup(backup: {
  readonly directory: string
  readonly building: string
  readonly commits: number
}): Promise<void> {
  const { directory, building, commits } = backup
  const count = openCommitCount(join(building, databaseOf(0)))
  count.set(commits + 1)
  count.close()
  await copyBackedUpFiles({ from: directory, to: building })
  const origin = linkTarget(directory)
  if (origin !== undefined) await writeFile(join(building, configOriginName), `${origin}\n`)
}

/** Returns the config that the site was linked to. A file system snapshot has the link itself. */
export function configOrigin(backup: string): string | undefined {
  const path = join(backup, configOriginName)
  return existsSync(path) ? readFileSync(path, 'utf8').trimEnd() : linkTarget(backup)
}

function linkTarget(directory: string): string | undefined {
  const path = join(directory, configFileName)
  return isLink(path) ? resolve(directory, readlinkSync(path)) : undefined
}

export async function copyBackedUpFiles({
  from,
  to,
}: {
  readonly from: string
  readonly to: string
}): Promise<void> {
  await copyEntries(
    backedUpFiles.filter((name) => name !== includeName),
    { from, to },
  )
  // The include directory is beside the target of a link, and its leftovers may be unreadable.
  for (const file of configFiles(join(from, configFileName)).fragments) {
    await mkdir(join(to, includeName), { recursive: true, mode: 0o700 })
    await copyFile(file, join(to, includeName, basename(file)))
  }
}

/** A backup to the file system of the database must not fill it. */
async function requireSpace(directory: string, building: string): Promise<void> {
  if ((await stat(directory)).dev !== (await stat(building)).dev) return
  const database = join(directory, databaseOf(readLeader(directory)?.database ?? 0))
  const sizeBytes = await databaseBytes(database)
  const reserve = await openDiskReserve(building)
  if (sizeBytes <= (await reserve.bytesFree())) return
  throw new Problem(
    'system',
    `a backup of ${formatBytes(sizeBytes)} would leave less than ` +
      `${formatBytes(reserve.reserveBytes)} free on the disk of ${directory}; put it on another disk`,
  )
}

export async function databaseBytes(database: string): Promise<number> {
  let sizeBytes = 0
  for (const name of await readdir(database).catch(() => [])) {
    // A compaction may delete a file meanwhile.
    sizeBytes += (await stat(join(database, name)).catch(() => undefined))?.size ?? 0
  }
  return sizeBytes
}

/**
 * Copies the entries that exist, except the root key. Symbolic links are replaced by their targets.
 */
export async function copyEntries(
  names: readonly string[],
  { from, to }: { readonly from: string; readonly to: string },
): Promise<void> {
  const rootKey = keyPath(from, 'root')
  const copy = async (source: string, target: string): Promise<void> => {
    if (source === rootKey) return
    try {
      if (!(await stat(source)).isDirectory()) return await copyFile(source, target)
      await mkdir(target, { recursive: true, mode: 0o700 })
      for (const name of await readdir(source)) await copy(join(source, name), join(target, name))
    } catch (error) {
      // The daemon may also delete a file during the copy.
      if (codeOf(error) !== 'ENOENT' || existsSync(source)) throw error
    }
  }
  for (const name of names) await copy(join(from, name), join(to, name))
}

/**
 * Sets the modes of a tree to 0700 and 0600, and syncs it to disk. A database has thousands of files,
 * and a leader that blocked on them would be replaced.
 */
export async function protectAndSync(path: string): Promise<void> {
  const isDirectory = (await stat(path)).isDirectory()
  await chmod(path, isDirectory ? 0o700 : 0o600)
  for (const name of isDirectory ? await readdir(path) : []) await protectAndSync(join(path, name))
  await using file = await open(path, 'r')
  await file.sync()
}
