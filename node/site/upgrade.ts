// Migrates the configuration and the database of a site, and first makes the backup from which the
// version that wrote them can be restored.
//
// Invariants: a backup has its final name only when it is complete. It has the configuration as it
// was before any step changed it. Like every backup, it starts only in a new epoch.

import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { cp, mkdir, rename, rm, statfs } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { isoTime } from '../../protocol/base/months.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { includeName } from '../config/files/sources.ts'
import { migrateDatabase, type MigrationOptions } from '../migrations/migrate-database.ts'
import { configSteps } from '../migrations/steps.ts'
import { copyDatabase } from '../store/database-copy.ts'
import type { OpenedDatabase } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { messageOf, Problem } from '../system/failure.ts'
import { replaceFile, syncDirectory } from '../system/files.ts'
import { completeBackup, databaseBytes, protectAndSync } from './backup.ts'
import { systemPorts, type FailoverLog } from './failover/system-ports.ts'
import { databaseOf } from './failover/token-name.ts'

interface Upgrade extends Pick<MigrationOptions, 'onProgress' | 'signal'> {
  readonly directory: string
  /** The name of the open database in `directory`. */
  readonly database: string
  readonly log: FailoverLog
}

/** In the data directory, which is the only place where a service may write. It may be a link. */
export const backupsName = 'backups'
/** In `backups`: the originals of the configuration files that a step has changed. */
const keptName = 'original-config'
const workName = '.unfinished'
const progressMs = 5_000

/** Call it before the configuration of an existing site is read. @throws Problem */
export function upgradeConfig(
  directory: string,
  report = (message: string): void => void process.stderr.write(`${message}\n`),
): void {
  const kept = new Set<string>()
  const keep = (path: string): void => {
    const isFragment = basename(dirname(path)) === includeName
    const place = join(directory, backupsName, keptName, isFragment ? includeName : '')
    // The first step that changes a file has the original.
    if (kept.has(path)) return
    kept.add(path)
    mkdirSync(place, { recursive: true, mode: 0o700 })
    replaceFile(join(place, basename(path)), readFileSync(path, 'utf8'), 0o600)
  }
  for (const step of configSteps) step({ directory, keep, report })
}

/** Closes the database if it fails. @throws Problem, StoreError */
export function upgradeDatabase(opened: OpenedDatabase, upgrade: Upgrade): Promise<OpenedDatabase> {
  const { directory, log, signal } = upgrade
  let reportedMs = -Infinity
  return migrateDatabase(opened, {
    directory,
    backUp: () => backUp(upgrade, opened.commits),
    report: (message) => log.warn(message),
    onProgress(status) {
      if (clock.monotonicMs() - reportedMs < progressMs) return
      reportedMs = clock.monotonicMs()
      upgrade.onProgress?.(status)
    },
    signal,
  })
}

/** Copies files, not records, so that a damaged record does not prevent the backup. */
async function backUp(upgrade: Upgrade, commits: number): Promise<void> {
  const { directory, database, log, signal } = upgrade
  const backups = join(directory, backupsName)
  // A start that fails again and again finds the backup of its first attempt.
  const target = join(backups, `before-upgrade-${isoTime(clock.now()).slice(0, 10)}-${commits}`)
  const [work, kept] = [join(backups, workName), join(backups, keptName)]
  try {
    if (!existsSync(target)) {
      upgrade.onProgress?.(`making a backup in ${target}`)
      await rm(work, { recursive: true, force: true })
      await mkdir(work, { recursive: true, mode: 0o700 })
      await requireSpace(join(directory, database), backups)
      const [ports, copy] = [
        systemPorts(directory, log),
        join(backupsName, workName, databaseOf(0)),
      ]
      await copyDatabase(ports, { source: database, target: copy, signal })
      await completeBackup({ directory, building: work, commits })
      if (existsSync(kept)) await cp(kept, work, { recursive: true })
      await protectAndSync(work)
      await rename(work, target)
      syncDirectory(backups)
      syncDirectory(directory)
    }
    await rm(kept, { recursive: true, force: true })
  } catch (cause) {
    await rm(work, { recursive: true, force: true })
    signal?.throwIfAborted()
    throw new Problem(
      'system',
      `cannot make the backup that precedes the migration: ${messageOf(cause)}. The database was ` +
        `not changed. Free some space, or make ${backups} a link to a directory on another disk`,
      cause,
    )
  }
  log.warn(`made a backup in ${target} before migrating; delete it once the upgrade has succeeded`)
}

/** Hard links take no space at first, but the database gradually replaces the files that it shares. */
async function requireSpace(database: string, backups: string): Promise<void> {
  const [sizeBytes, { bavail, bsize }] = [await databaseBytes(database), await statfs(backups)]
  if (sizeBytes <= bavail * bsize) return
  throw new Problem(
    'system',
    `it needs ${formatBytes(sizeBytes)}, but ${backups} has ${formatBytes(bavail * bsize)} free`,
  )
}
