// Copies the files of a database that another process may still have open [FAILOVER-6]. That
// process may compact it meanwhile, so a copy counts only if the manifest was the same before and
// after it, and no file disappeared. The source is never modified.
//
// Tables never change once written, so most are shared as hard links, and the time and space that the
// copy itself takes hardly depend on the size of the database.

import { codeOf } from '../system/failure.ts'
import { StoreError, storeError } from './store-error.ts'

export interface CopyPorts {
  /** Returns no names if the directory does not exist. */
  list(directory: string): Promise<readonly string[]>
  /** Returns a value that changes whenever the database's manifest does; '' if it has none. */
  readManifest(database: string): Promise<string>
  makeDirectory(directory: string): Promise<void>
  /** @throws ENOENT if the source does not exist */
  copyFile(from: string, to: string): Promise<void>
  /** Creates a hard link, or returns false if it cannot. Without this, all files are copied. */
  readonly linkFile?: (from: string, to: string) => Promise<boolean>
  /** Syncs a file or a directory. */
  sync(path: string): Promise<void>
  /** Removes a file or a tree, if it exists. */
  remove(path: string): Promise<void>
}

interface CopyOptions {
  readonly source: string
  readonly target: string
  readonly signal?: AbortSignal | undefined
}

const attemptsMax = 20
/** Files without data: LevelDB's lock and diagnostic logs, and deleted files that NFS retains. */
const skipped = /^(LOCK|LOG|LOG\.old|\.nfs.*)$/

/** Replaces `target` with a synced copy. A missing source yields an empty directory. */
export async function copyDatabase(ports: CopyPorts, options: CopyOptions): Promise<void> {
  const doing = `copying the database ${options.source} to ${options.target}`
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    try {
      if (await copyOnce(ports, options)) return
    } catch (error) {
      options.signal?.throwIfAborted()
      if (codeOf(error) !== 'ENOENT') throw storeError(error, doing)
    }
  }
  throw new StoreError(
    'STORE_FAILED',
    `${doing}: it changed during each of ${attemptsMax} attempts; stop the process that writes it`,
  )
}

async function copyOnce(
  ports: CopyPorts,
  { source, target, signal }: CopyOptions,
): Promise<boolean> {
  await ports.remove(target)
  await ports.makeDirectory(target)
  const manifest = await ports.readManifest(source)
  const names = (await ports.list(source)).filter((name) => !skipped.test(name))
  const shared = sharedTables(names)
  const copied: string[] = []
  for (const name of names) {
    signal?.throwIfAborted()
    const [from, to] = [`${source}/${name}`, `${target}/${name}`]
    if (shared.has(name) && (await ports.linkFile?.(from, to))) continue
    await ports.copyFile(from, to)
    copied.push(name)
  }
  if ((await ports.readManifest(source)) !== manifest) return false
  for (const name of copied) await ports.sync(`${target}/${name}`)
  await ports.sync(target)
  return true
}

/**
 * Returns the tables that are older than every write-ahead log. A newer one may be incomplete, with
 * a number that the manifest has not reserved: both databases would then write to the same file.
 */
export function sharedTables(names: readonly string[]): Set<string> {
  const logs = names.filter((name) => /^\d+\.log$/.test(name)).map((name) => parseInt(name, 10))
  const oldestLog = logs.length > 0 ? Math.min(...logs) : 0
  return new Set(names.filter((name) => /^\d+\.ldb$/.test(name) && parseInt(name, 10) < oldestLog))
}
