// Replaces the database of a stopped site with a copy of its intact records, because LevelDB cannot
// remove a malformed block, and recreates the files that can be derived. No commit is lost, so the
// site stays in its epoch.
//
// Invariants: the old database is preserved. The copy has every resident record. It may lack ledger
// records, which the daemon repairs, and other records only with the administrator's consent.

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { isoTime } from '../../../protocol/base/months.ts'
import { openDamageCheck, type CheckState } from '../../ledger/damage/damage-check.ts'
import { commitCountPath, openCommitCount } from '../../store/commit-count.ts'
import { isCorrupt } from '../../store/damage/damage.ts'
import { salvage } from '../../store/damage/salvage.ts'
import { deleteSurplus } from '../../store/damage/surplus-records.ts'
import { isLog, recoverFiles } from '../../store/database-files.ts'
import { markName, readMark } from '../../store/high-water-mark.ts'
import { openStore } from '../../store/level.ts'
import { StoreError, storeError } from '../../store/store-error.ts'
import { clock } from '../../system/clock.ts'
import { Problem } from '../../system/failure.ts'
import { syncDirectory } from '../../system/files.ts'
import { protectAndSync } from '../backup.ts'
import { requireOwner } from '../directory-access.ts'
import { requireSite } from '../enrollment/existing-site.ts'
import { readLeader } from '../failover/status-files.ts'
import { holdStoppedSite, type HeldSite } from '../open-site.ts'
import { writeCheckState } from './check-file.ts'

export interface Rebuilt {
  readonly records: number
  /** Number of ledger records that the daemon has yet to repair. */
  readonly missing: number
  /** The kinds of records of which some were discarded. */
  readonly discarded: readonly string[]
  /** Number of deleted records that had returned, and were deleted again. */
  readonly surplus: number
  /** The directory with the old database. */
  readonly replaced: string
}

/** The tables whose readers tolerate missing records. */
const discardable: Readonly<Record<string, string>> = {
  receipts: 'receipts',
  receiptPlaces: 'receipts',
  digestRecords: 'records of local tasks',
  documentLines: 'private documents',
  accountHistory: 'records of guest accounts',
  spoolContents: 'small job files',
}

/** @throws Problem, StoreError */
export async function rebuild(
  directory: string,
  { discard }: { readonly discard: boolean },
): Promise<Rebuilt> {
  requireSite(directory)
  requireOwner(directory)
  const held = await holdStoppedSite(directory, `the site in ${directory}`)
  const work = join(directory, '.rebuilding')
  const [source, target] = [join(directory, held.database), join(work, 'db')]
  try {
    rmSync(work, { recursive: true, force: true })
    recoverFiles(source)
    if (!readdirSync(source).some(isLog))
      throw new StoreError('CORRUPT', `${source} has lost its write-ahead log`)
    const { records, commits, incomplete } = await salvage(
      { source, scratch: join(work, 'old') },
      target,
    )
    const count = openCommitCount(source)
    count.close()
    if (commits < Math.max(1, count.last, readLeader(directory)?.commit ?? 0)) {
      throw new StoreError('CORRUPT', 'its latest commits are lost')
    }
    const hasMark = isMarkUsable(directory)
    if (!hasMark && count.last === 0)
      throw new StoreError('CORRUPT', 'nothing shows that it has the latest commits')
    const surplus = (await deleteSurplus(target)).length
    const state = await checkCopy(target)
    const discarded = requireDiscardable(incomplete, discard)
    await protectAndSync(target)
    const replaced = await replaceDatabase(directory, held, { target, commits })
    // The count has proven what the mark would. The daemon writes a new one before it publishes.
    if (!hasMark) renameSync(join(directory, markName), join(replaced, markName))
    writeCheckState(directory, state)
    return { records, missing: state.found.length, discarded, surplus, replaced }
  } catch (cause) {
    const error = cause instanceof Problem ? cause : storeError(cause, `rebuilding ${source}`)
    if (!isCorrupt(error)) throw error
    throw new StoreError(
      'CORRUPT',
      'the damage affects records that the site cannot work without; nothing was changed. ' +
        'Restore a backup: gridnode admin restore --replace BACKUP',
      error,
    )
  } finally {
    rmSync(work, { recursive: true, force: true })
    held.release()
  }
}

function isMarkUsable(directory: string): boolean {
  try {
    readMark(join(directory, markName))
    return true
  } catch (error) {
    if (!isCorrupt(error)) throw error
    return false
  }
}

function requireDiscardable(tables: readonly string[], discard: boolean): string[] {
  const needed = tables.find((table) => !discardable[table])
  if (needed) throw new StoreError('CORRUPT', `the table ${needed} is damaged`)
  const kinds = [...new Set(tables.map((table) => discardable[table]!))]
  if (discard || kinds.length === 0) return kinds
  throw new Problem(
    'exists',
    `some ${kinds.join(' and ')} may be damaged, and cannot be repaired; nothing was changed. Add ` +
      '--discard to continue without the damaged ones, or restore a backup',
  )
}

/** Opening the copy compares its resident records with the last commit mark. */
async function checkCopy(target: string): Promise<CheckState> {
  const store = await openStore(target, { isCopy: true })
  try {
    let state!: CheckState
    const check = openDamageCheck({ store, save: (next) => (state = next) })
    for (let isOver = false; !isOver;) isOver = await check.step()
    return state
  } finally {
    await store.close()
  }
}

async function replaceDatabase(
  directory: string,
  held: HeldSite,
  { target, commits }: { readonly target: string; readonly commits: number },
): Promise<string> {
  const [old, own] = [join(directory, held.database), join(directory, held.ownDatabase)]
  const time = isoTime(clock.now()).replaceAll(':', '')
  const replaced = join(directory, `replaced-${time}`)
  mkdirSync(replaced, { mode: 0o700 })
  const move = (from: string, to = join(replaced, basename(from))): void => {
    if (existsSync(from)) renameSync(from, to)
    syncDirectory(directory)
  }
  if (held.leadership) {
    move(target, own)
    move(commitCountPath(target), commitCountPath(own))
    await held.adopt(commits)
    move(old)
  } else {
    // After a crash between the renames, the next start moves a database of this name into place.
    const staged = `${own}.opening`
    move(staged)
    move(target, staged)
    move(old)
    move(staged, own)
  }
  return replaced
}
