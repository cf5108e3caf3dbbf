// Copies a running site into a new directory: its database as it is at one moment, its config and
// its keys, but the root key.
//
// Invariants: the copy appears as a whole or not at all. It does not start before `ledger recover`
// has begun a new epoch in it: the site has signed more since, and would contradict itself.

import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import {
  ownTemplatesDirectory, templatesDirectory,
} from '../../protocol/scripts/site-templates.ts'
import { configFileName } from '../config/config.ts'
import { snapshotsDirectory } from '../store/snapshot-files.ts'
import { openCommitCount } from '../store/commit-count.ts'
import type { Store } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { syncDirectory } from '../system/files.ts'
import { Problem } from '../system/failure.ts'
import { databaseName } from './enrol.ts'
import { keyPath } from './identity.ts'
import { recordBackup } from './last-backup.ts'

/** What people have chosen for the web console. */
export const choicesDirectory = 'own-choices'

/** Of the site's directory, besides the database. */
const besides = [
  configFileName, 'keys', snapshotsDirectory, siteDefaultsFile, templatesDirectory,
  ownTemplatesDirectory, choicesDirectory,
]

export interface BackupOptions {
  readonly directory: string
  readonly store: Pick<Store, 'copyTo'>
  /** New, or empty. */
  readonly target: string
}

/** Returns how many records the copied database has. @throws Problem, StoreError */
export async function backUp({ directory, store, target }: BackupOptions): Promise<number> {
  const place = resolve(target)
  if (`${place}${sep}`.startsWith(`${resolve(directory)}${sep}`)) {
    throw new Problem('exists', `${place} lies in the data directory itself; a backup belongs on `
      + 'another disk')
  }
  if (existsSync(place) && readdirSync(place).length > 0) {
    throw new Problem('exists', `there is something in ${place} already; name a new directory`)
  }
  const partial = join(dirname(place), `.${basename(place)}.partial`)
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true, mode: 0o700 })
  try {
    const database = join(partial, databaseName)
    const { commits, records } = await store.copyTo(database)
    const count = openCommitCount(database)
    count.set(commits + 1)
    count.close()
    const rootKey = keyPath(directory, 'root')
    for (const name of besides) {
      if (!existsSync(join(directory, name))) continue
      cpSync(join(directory, name), join(partial, name), {
        recursive: true, preserveTimestamps: true, filter: (path) => path !== rootKey,
      })
    }
    syncDirectory(partial)
    renameSync(partial, place)
    syncDirectory(dirname(place))
    recordBackup(directory, { atEpochMs: clock.now(), target: place })
    return records
  } catch (error) {
    rmSync(partial, { recursive: true, force: true })
    throw error
  }
}
