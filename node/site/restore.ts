// Restores a backup into a data directory and starts a new ledger epoch in it. The restored site is
// first built in a subdirectory, so a wrong key or a damaged backup changes nothing.
//
// Invariants: no key is removed or overwritten, and the new epoch follows every epoch that the
// directory has keys for. The database is moved into place last: until then the site does not
// start, and the command can be repeated. Replaced files are preserved. The root key is not stored.
// A link to a config outside the directory stays or is recreated, because the administrator manages
// that file.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { KeyPair } from '../../protocol/base/crypto.ts'
import { isoTime } from '../../protocol/base/months.ts'
import { draft } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { ledgerHead, type LedgerHead } from '../../protocol/rules/ledger/tables.ts'
import { configFileName } from '../config/config.ts'
import { hasEntry, includeName, isLink, readInitDefaults } from '../config/files/sources.ts'
import { migrateDatabase } from '../migrations/migrate-database.ts'
import { commitCountPath, parseCommitCount } from '../store/commit-count.ts'
import {
  damageOf,
  describeDamage,
  firstDamage,
  isCorrupt,
  type Damage,
} from '../store/damage/damage.ts'
import { ledgerScan } from '../store/damage/ledger-check.ts'
import { fileScan } from '../store/damage/table-check.ts'
import { markName } from '../store/high-water-mark.ts'
import { openDatabase, openStore, type Store } from '../store/level.ts'
import { StoreError } from '../store/store-error.ts'
import { clock } from '../system/clock.ts'
import { codeOf, Problem } from '../system/failure.ts'
import { syncDirectory } from '../system/files.ts'
import {
  backedUpFiles,
  configOrigin,
  copyBackedUpFiles,
  copyEntries,
  protectAndSync,
} from './backup.ts'
import { checkFileName } from './damage/check-file.ts'
import { requireOwner } from './directory-access.ts'
import { loadDeployed } from './enrollment/planned-config.ts'
import { readLeader } from './failover/status-files.ts'
import {
  databaseOf,
  formatToken,
  free,
  generationOf,
  leaderDirectory,
} from './failover/token-name.ts'
import { keyPath } from './identity.ts'
import { readRings } from './key-rings.ts'
import { lastBackupName } from './last-backup.ts'
import { acquireLock, isLocked, lockName } from './lock.ts'
import { createDirectory, fileSystemEntries } from './new-directory.ts'
import {
  databaseName,
  heldByLock,
  holdStoppedSite,
  usesFailover,
  type HeldSite,
} from './open-site.ts'
import { recover, rootKeyOf, type Recovered, type RootKeySource } from './repair.ts'

interface RestoreOptions {
  readonly directory: string
  readonly backup: string
  /** The default is `keys/root.key` in the data directory. */
  readonly rootKey?: RootKeySource | undefined
  /** Also replaces a database that is not older than the backup. */
  readonly replace?: boolean
  /** Skips the verification of the backup's records. */
  readonly allowDamage?: boolean
}

export interface Restored extends Recovered {
  /** The directory with the files that were replaced, if there were any. */
  readonly replaced?: string
  /** The linked config that remains in use instead of the backup's. */
  readonly keptConfig?: string
  /** The config that the site was linked to, if the backup's copy is used instead. */
  readonly unusedConfig?: { readonly path: string; readonly reason: string }
}

const workName = '.restoring'
/** A listing may miss a token that is being renamed, and a leader renames it once a second. */
const tokenPollsMax = 10
const tokenPollMs = 200

/** @throws Problem, StoreError */
export async function restore(options: RestoreOptions): Promise<Restored> {
  const [directory, backup] = [resolve(options.directory), resolve(options.backup)]
  const source = await requireBackup(backup, directory)
  const rootKey = rootKeyOf(directory, options.rootKey)
  createDirectory(directory)
  requireOwnSite(directory, backup)
  const held = await holdForRestore(directory)
  const work = join(directory, workName)
  try {
    rmSync(work, { recursive: true, force: true })
    mkdirSync(work, { mode: 0o700 })
    await copyBackedUpFiles({ from: backup, to: work })
    await copyEntries([source], { from: backup, to: work })
    renameSync(join(work, source), join(work, databaseName))
    await protectAndSync(work)
    if (!options.allowDamage) await requireIntact(join(work, databaseName), backup)
    const head = await headOf(await migratedCopy(work, directory))
    if (!head) throw new Problem('config', `the database in ${backup} has no ledger`)
    if (!options.replace) await requireOlder(directory, held, head)
    const recovered = await startEpoch({ directory, work, rootKey })
    const commits = parseCommitCount(
      readFileSync(join(work, commitCountPath(databaseName)), 'latin1'),
    )
    const unusedConfig = relinkConfig({ directory, backup }, recovered.site)
    const replaced = await moveIntoPlace(work, directory, held)
    await held.adopt(commits)
    const keys = join(directory, 'keys', `e${recovered.epoch}`)
    const keptConfig = linkedConfig(directory)
    return {
      ...recovered,
      keys,
      ...(keptConfig !== undefined && { keptConfig }),
      ...(unusedConfig && { unusedConfig }),
      ...(replaced === undefined ? {} : { replaced }),
    }
  } finally {
    rmSync(work, { recursive: true, force: true })
    held.release()
  }
}

/** A directory that has lost its leader token is restored as a site without one. */
async function holdForRestore(directory: string): Promise<HeldSite> {
  for (let poll = 0; usesFailover(directory) && poll < tokenPollsMax; poll++) {
    if (readLeader(directory)) return holdStoppedSite(directory, `the site in ${directory}`)
    await clock.sleep(tokenPollMs)
  }
  return heldByLock(directory, acquireLock(directory))
}

/** Returns the name of the backup's database. A file system snapshot may contain a leader token. */
async function requireBackup(backup: string, directory: string): Promise<string> {
  if (backup === directory) {
    throw new Problem(
      'config',
      `${backup} is the data directory itself. To start a new epoch with its current database, ` +
        'run gridnode billing ledger recover',
    )
  }
  const token = readLeader(backup)
  const database = databaseOf(token?.database ?? 0)
  for (const name of [configFileName, 'keys/network.key', `${database}/CURRENT`]) {
    if (statSync(join(backup, name), { throwIfNoEntry: false })) continue
    throw new Problem('config', `${backup} is not a complete backup: ${name} is missing`)
  }
  let isRunning = isLocked(backup)
  if (token && token.holder !== free) {
    await clock.sleep(tokenPollMs * tokenPollsMax)
    isRunning ||= formatToken(readLeader(backup) ?? token) !== formatToken(token)
  }
  if (isRunning) throw new Problem('locked', `a daemon is running on ${backup}; stop it`)
  return database
}

/** The directory must be empty, or belong to the site of the backup. */
function requireOwnSite(directory: string, backup: string): void {
  requireOwner(directory)
  const key = keyPath(directory, 'network')
  if (existsSync(key)) {
    if (readFileSync(key).equals(readFileSync(keyPath(backup, 'network')))) return
    throw new Problem(
      'exists',
      `${directory} and ${backup} contain the keys of different sites; nothing was changed. ` +
        'Choose another --dir',
    )
  }
  const allowed = new Set([
    ...fileSystemEntries,
    workName,
    lockName,
    'spool',
    'keys',
    configFileName,
    includeName,
  ])
  const names = readdirSync(directory).filter((name) => !allowed.has(name))
  if (names.length === 0) return
  throw new Problem(
    'exists',
    `${directory} is not empty (it contains ${names.slice(0, 3).join(', ')}) and has no ` +
      'keys/network.key; nothing was changed. Empty it, or choose another --dir',
  )
}

async function requireIntact(database: string, backup: string): Promise<void> {
  const damage = await damageIn(database).catch((error: unknown) => {
    if (!isCorrupt(error)) throw error
    return damageOf(error)
  })
  if (!damage) return
  throw new StoreError(
    'CORRUPT',
    `${describeDamage(damage)} is damaged in the backup ${backup}; nothing was changed. Restore ` +
      "another backup. If none is intact, add --allow-damage, and then run 'gridnode admin repair'",
  )
}

async function damageIn(database: string): Promise<Damage | undefined> {
  // The files are checked first, because opening may compact them.
  let damage = await firstDamage(fileScan(database))
  if (damage) return damage
  const store = await openStore(database, { acceptLostCommits: true })
  try {
    for (const scan of [ledgerScan(store), store.inspection!.records])
      damage ??= await firstDamage(scan)
    return damage
  } finally {
    await store.close()
  }
}

/** The backup itself stays as it is, so the copy needs none. The caller has checked its files. */
async function migratedCopy(work: string, directory: string): Promise<Store> {
  const opened = await openDatabase(join(work, databaseName), {
    acceptLostCommits: true,
    allowDamage: true,
  })
  return (await migrateDatabase(opened, { directory })).store
}

async function headOf(store: Store): Promise<LedgerHead | undefined> {
  try {
    return ledgerHead(draft<CoreTables>(await store.loadAll()))
  } finally {
    await store.close()
  }
}

async function requireOlder(directory: string, held: HeldSite, backup: LedgerHead): Promise<void> {
  if (!existsSync(join(directory, held.database))) return
  const head = await held
    .openStore({ acceptLostCommits: true, asFound: true })
    .then(headOf)
    .catch((error: unknown) => {
      if (codeOf(error) !== 'CORRUPT') throw error
    })
  if (!head || (head.epoch - backup.epoch || head.frontier.size - backup.frontier.size) < 0) return
  const position = ({ epoch, frontier }: LedgerHead): string =>
    `epoch ${epoch}, ${frontier.size} ledger entries`
  throw new Problem(
    'exists',
    `the database in ${directory} (${position(head)}) is not older than ` +
      `the backup (${position(backup)}); nothing was changed. Start the site. If it reports ` +
      'QUARANTINE, run gridnode billing ledger recover. To discard that database, add --replace',
  )
}

async function startEpoch({
  directory,
  work,
  rootKey,
}: {
  readonly directory: string
  readonly work: string
  readonly rootKey: KeyPair
}): Promise<Recovered> {
  // Epochs that started after the backup must not be signed a second time.
  const rings = readRings(directory).map((ring) => join('keys', basename(ring.directory)))
  await copyEntries(rings, { from: directory, to: work })
  await protectAndSync(join(work, 'keys'))
  return await recover({ directory: work, rootKey: { pair: rootKey }, allowDamage: true })
}

async function moveIntoPlace(
  work: string,
  directory: string,
  held: HeldSite,
): Promise<string | undefined> {
  if (!existsSync(keyPath(directory, 'network'))) chmodSync(directory, 0o700)
  addKeys(join(work, 'keys'), join(directory, 'keys'))
  await protectAndSync(join(directory, 'keys'))
  const replaced = join(directory, `replaced-${isoTime(clock.now()).replaceAll(':', '')}`)
  const kept =
    linkedConfig(directory) === undefined ? ['keys'] : ['keys', configFileName, includeName]
  const names = [...backedUpFiles.filter((name) => !kept.includes(name)), markName]
  const old = held.leadership
    ? [held.database]
    : [
        `${databaseName}.opening`,
        databaseName,
        commitCountPath(databaseName),
        ...readdirSync(directory).filter((name) => (generationOf(name) ?? 0) > 0),
        leaderDirectory,
      ]
  // The old database is moved first, along with the copy that an interrupted open would restore.
  for (const name of [...old, lastBackupName, checkFileName, ...names]) {
    if (!hasEntry(join(directory, name))) continue
    mkdirSync(replaced, { recursive: true, mode: 0o700 })
    renameSync(join(directory, name), join(replaced, name))
  }
  const moves = [
    ...names.map((name) => [name, name] as const),
    [commitCountPath(databaseName), commitCountPath(held.ownDatabase)],
    [databaseName, held.ownDatabase],
  ] as const
  for (const [from, to] of moves) {
    if (existsSync(join(work, from))) renameSync(join(work, from), join(directory, to))
    syncDirectory(directory)
  }
  return existsSync(replaced) ? replaced : undefined
}

/** Recreates the link to a deployed config. An unusable file must not prevent the recovery. */
function relinkConfig(
  { directory, backup }: RestoreOptions,
  site: string,
): Restored['unusedConfig'] {
  const path = configOrigin(backup)
  if (path === undefined || linkedConfig(directory) !== undefined) return undefined
  if ([directory, backup].some((outer) => isInside(path, outer))) return undefined
  try {
    const { name } = loadDeployed({ file: path, directory }, readInitDefaults(backup)).config.site
    if (name !== site) return { path, reason: `it configures the site ${name}` }
  } catch (error) {
    if (!(error instanceof Problem)) throw error
    return { path, reason: error.message }
  }
  if ([configFileName, includeName].some((name) => hasEntry(join(directory, name)))) {
    return { path, reason: 'the data directory had its own configuration' }
  }
  symlinkSync(path, join(directory, configFileName))
  return undefined
}

/** Returns the target of the config's link, unless the link is broken. */
function linkedConfig(directory: string): string | undefined {
  const path = join(directory, configFileName)
  return isLink(path) && existsSync(path) ? realpathSync(path) : undefined
}

/** Moves the missing files. A ring's keys are moved before the note that makes them valid. */
function addKeys(source: string, target: string): void {
  if (!existsSync(target)) {
    renameSync(source, target)
    return
  }
  if (!statSync(source).isDirectory()) return
  const names = readdirSync(source)
  const isKey = (name: string): boolean => name.endsWith('.key')
  for (const name of [...names.filter(isKey), ...names.filter((one) => !isKey(one)).toSorted()]) {
    addKeys(join(source, name), join(target, name))
  }
}
