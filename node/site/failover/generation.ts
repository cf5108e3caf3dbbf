// Opens the database of a new leader: copies the previous one, checks the copy against the leader
// token, adopts it, and later deletes older generations [FAILOVER-6, FAILOVER-7, FAILOVER-8].
//
// Invariants: the token names a database only when it is complete and synced. Only lower
// generations are deleted, because a higher one belongs to a process that has replaced this one.

import { confirmedStore } from '../../store/confirmed-store.ts'
import { copyDatabase } from '../../store/database-copy.ts'
import type { OpenedDatabase, Store } from '../../store/level.ts'
import { StoreError } from '../../store/store-error.ts'
import { messageOf } from '../../system/failure.ts'
import type { LeaderToken } from './leader-token.ts'
import type { FailoverPorts } from './ports.ts'
import { databaseOf, generationOf } from './token-name.ts'

export interface GenerationOptions {
  /**
   * Accepts a copy with fewer commits than were confirmed. It is adopted only by its first commit,
   * the new epoch, so that a failed recovery leaves the site closed.
   */
  readonly acceptLostCommits?: boolean
  readonly signal?: AbortSignal | undefined
  /** Migrates the copy before it is adopted, so a migration that fails leaves no trace. */
  readonly upgrade?: (opened: OpenedDatabase) => Promise<OpenedDatabase>
}

/** By then the file server has released the files that a dead machine had open. */
const deleteAfterMs = 600_000
/** Older databases beyond this number are deleted at once, or a restart loop would fill the disk. */
const olderDatabasesMax = 2

/** Returns a store whose commits the token confirms. The caller releases the token. */
export async function openGeneration(
  ports: FailoverPorts,
  token: LeaderToken,
  options: GenerationOptions = {},
): Promise<Store> {
  const { generation } = token.current()
  const isAdopted = (): boolean => token.current().database === generation
  const discardUnlessAdopted = async (): Promise<void> => {
    if (!isAdopted()) await deleteDatabases(ports, (one) => one === generation)
  }
  let opened: OpenedDatabase | undefined
  try {
    const copy = await openCopy(ports, token, options)
    opened = options.upgrade ? await options.upgrade(copy) : copy
    if (!options.acceptLostCommits) await adoptDatabase(ports, token, opened.commits)
  } catch (error) {
    await opened?.store.close()
    await discardUnlessAdopted()
    throw error
  }
  const store = confirmedStore(opened, (commit) =>
    isAdopted() ? token.confirm(commit) : adoptDatabase(ports, token, commit),
  )
  const deleteOlder = (retained: number): void => {
    if (isAdopted()) void deleteDatabases(ports, (one) => one < generation - retained)
  }
  deleteOlder(Math.max(olderDatabasesMax, generation - token.previous.database))
  const deleting = ports.after(deleteAfterMs, () => deleteOlder(0))
  return {
    ...store,
    async close() {
      deleting.stop()
      await store.close()
      await discardUnlessAdopted()
    },
  }
}

/** Makes the complete, synced database of the token's generation the site's database. */
export async function adoptDatabase(
  ports: FailoverPorts,
  token: LeaderToken,
  commits: number,
): Promise<void> {
  await token.adopt(commits)
  // db/ is stale now, so nothing may open it without the token before it is deleted [FAILOVER-12].
  await ports.writeCount(databaseOf(0), Number.MAX_SAFE_INTEGER)
}

async function openCopy(
  ports: FailoverPorts,
  token: LeaderToken,
  { acceptLostCommits = false, signal }: GenerationOptions,
): Promise<OpenedDatabase> {
  const { generation, database, commit } = token.current()
  const [source, target] = [databaseOf(database), databaseOf(generation)]
  // The count is read first, because the old leader may complete one more commit during the copy.
  const required = Math.max(commit, await ports.readCount(source))
  await copyDatabase(ports, { source, target, signal })
  await ports.writeCount(target, required)
  await ports.sync('.')
  // The count is compared here, so that the error names the source and not the discarded copy.
  const opened = await ports.open(target, { acceptLostCommits: true, isCopy: true })
  if (opened.commits >= required || acceptLostCommits) return opened
  await opened.store.close()
  throw new StoreError(
    'QUARANTINE',
    `${source} has ${opened.commits} commits here, but ${required} were confirmed. Check the ` +
      'mount and start again. If the storage has lost them: gridnode billing ledger recover',
  )
}

/** Logs a failure instead of throwing it. The next leader tries again. */
async function deleteDatabases(
  ports: FailoverPorts,
  isObsolete: (generation: number) => boolean,
): Promise<void> {
  try {
    for (const name of await ports.list('.')) {
      const generation = generationOf(name)
      if (generation === undefined || name === 'db.commits') continue
      if (isObsolete(generation)) await ports.remove(name)
    }
  } catch (error) {
    ports.warn(`cannot delete an obsolete database: ${messageOf(error)}`)
  }
}
