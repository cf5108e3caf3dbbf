// Fills a new or empty directory with the files of a site, for `init` and `backup`. The files are
// built in a subdirectory, because the directory may be a mount point or have a read-only parent.
//
// Invariants: the configuration file is moved into place last, or the keys if it was deployed first,
// so a directory that has both is complete. A failure leaves nothing behind. After a kill, the next
// attempt removes the leftovers.

import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { configFileName } from '../config/config.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { replaceFile, syncDirectory } from '../system/files.ts'
import { acquireLock, type Lock } from './lock.ts'

const workName = '.unfinished'
/** Lists the entries that are being moved into place. */
const movingName = 'moving'

/** Entries that file systems create in their root directory. */
export const fileSystemEntries: readonly string[] = [
  'lost+found',
  '.snapshot',
  '.snapshots',
  '.zfs',
]

/**
 * Fills `directory` and sets its mode to 0700.
 * @param occupied creates the error for a directory that contains these entries
 * @param build creates the files, including the configuration, in the directory passed to it
 * @param deployed the entries of a configuration that is already in the directory
 */
export async function fillDirectory<T>(
  directory: string,
  occupied: (names: readonly string[]) => Problem,
  build: (building: string) => Promise<T>,
  deployed: readonly string[] = [],
): Promise<T> {
  const requireEmpty = (): void => {
    const names = foreignEntries(directory).filter((name) => !deployed.includes(name))
    if (names.length > 0) throw occupied(names)
  }
  const isNew = createDirectory(directory)
  requireEmpty()
  takeOwnership(directory)
  const work = join(directory, workName)
  const lock = lockWork(work)
  const last = deployed.length > 0 ? 'keys' : configFileName
  let moved: readonly string[] = []
  try {
    requireEmpty()
    const building = join(work, 'site')
    for (const name of unfinishedEntries(directory)) remove(join(directory, name))
    remove(join(work, movingName))
    remove(building)
    mkdirSync(building, { mode: 0o700 })
    const result = await build(building)
    const names = readdirSync(building).filter((name) => name !== last)
    replaceFile(join(work, movingName), names.join('\n'), 0o600)
    moved = names
    for (const name of names) renameSync(join(building, name), join(directory, name))
    syncDirectory(directory)
    renameSync(join(building, last), join(directory, last))
    moved = []
    syncDirectory(directory)
    syncDirectory(dirname(directory))
    return result
  } catch (error) {
    for (const name of moved) remove(join(directory, name))
    throw error
  } finally {
    lock.release()
    remove(work)
    if (isNew && readdirSync(directory).length === 0) rmdirSync(directory)
  }
}

/** Creates the directory; returns false if it exists. @throws Problem with the fix for root */
export function createDirectory(directory: string): boolean {
  try {
    const stats = statSync(directory, { throwIfNoEntry: false })
    if (stats?.isDirectory()) return false
    if (stats) throw new Problem('exists', `expected a new directory, but ${directory} is a file`)
    mkdirSync(dirname(directory), { recursive: true })
    mkdirSync(directory, { mode: 0o700 })
    return true
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    const fix =
      codeOf(cause) === 'EACCES'
        ? `. Create it as root: install -d -o ${process.getuid?.()} -m 700 ${directory}`
        : ''
    throw new Problem('system', `cannot create ${directory}: ${messageOf(cause)}${fix}`, cause)
  }
}

function lockWork(work: string): Lock {
  try {
    return acquireLock(work)
  } catch (cause) {
    if (codeOf(cause) !== 'locked') throw cause
    throw new Problem('locked', `another process is writing to ${dirname(work)}`, cause)
  }
}

/** Ensures that the current user owns the directory, because its owner could replace the keys. */
function takeOwnership(directory: string): void {
  requireOwnerOrRoot(directory)
  if (process.getuid?.() === 0 && statSync(directory).uid !== 0) chownSync(directory, 0, -1)
  chmodSync(directory, 0o700)
}

/** Accepts a directory that does not exist. @throws Problem `system` */
export function requireOwnerOrRoot(directory: string): void {
  const uid = process.getuid?.() ?? 0
  const owner = existsSync(directory) ? statSync(directory).uid : uid
  if (uid === 0 || owner === uid) return
  throw new Problem(
    'system',
    `${directory} belongs to user ${owner}. Run this command as ` +
      `that user, or as root: chown ${uid} ${directory}`,
  )
}

function foreignEntries(directory: string): string[] {
  const ignored = new Set([...fileSystemEntries, workName, ...unfinishedEntries(directory)])
  return readdirSync(directory).filter((name) => !ignored.has(name))
}

/** Returns the entries that an attempt moved into place before it was interrupted. */
export function unfinishedEntries(directory: string): string[] {
  const list = join(directory, workName, movingName)
  const building = join(directory, workName, 'site')
  // An attempt that has moved everything is complete, even if its list remains.
  if (!existsSync(list) || !existsSync(building) || readdirSync(building).length === 0) return []
  return readFileSync(list, 'utf8')
    .split('\n')
    .filter((name) => /^[\w][\w.-]*$/.test(name))
}

function remove(path: string): void {
  rmSync(path, { recursive: true, force: true })
}
