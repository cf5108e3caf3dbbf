// Restores the files, links and directories that the copy-back of a job has deleted or replaced.
//
// Invariants: nothing is lost. Only an entry that is exactly the job's result is overwritten, and
// `fetch` still has it; anything else in the way is renamed. Nothing is written through a link.

import { createReadStream, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setFileTimeSync, setLinkTime } from '../../node/system/file-times.ts'
import type { NumberedJob } from '../../protocol/base/decimal-id.ts'
import { conflictCopyNames } from '../../protocol/rules/jobs/inherit.ts'
import { ancestorsOf, isInside } from '../../protocol/rules/jobs/roots.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, hasCode, messageOf } from '../base/failure.ts'
import { setGroup, setMode } from '../base/file-modes.ts'
import { confirmLocks } from '../base/lock-file.ts'
import { revalidate } from '../base/shared-files.ts'
import { digestNow } from '../submit/share/file-hashes.ts'
import { partPrefix } from '../submit/share/select-files.ts'
import { writeSparse } from './download-results.ts'
import { openRecords } from './records.ts'
import { statusOf } from './result-paths.ts'
import { isSame, isWithheld, localEntry, requireUnchanged } from './tree-entries.ts'
import { readUndoLog, type Displaced } from './undo-log.ts'

export interface RestoreOptions {
  /** Absolute paths of files or directories. Default: all. */
  readonly paths?: readonly string[]
  /** An absolute path that takes the place of the job's directory. */
  readonly into?: string | undefined
}

export interface Restored {
  readonly path: string
  readonly outcome: 'restored' | 'unchanged' | 'failed'
  /** The new name of the entry that was in the way. */
  readonly renamedTo?: string
  readonly error?: string
}

/** Returns the earliest version of each selected entry, parents first. */
export function restorable(
  { terminal }: Context,
  job: string,
  { paths = [] }: RestoreOptions,
): Displaced[] {
  const log = readUndoLog(terminal, job).toReversed()
  const all = [...new Map(log.map((one) => [one.location, one])).values()]
  const unknown = paths.find((path) => !all.some(({ location }) => isInside(location, path)))
  if (unknown !== undefined) {
    throw failure('not_found', `job ${job} did not delete or replace ${unknown}`)
  }
  const isSelected = ({ location }: Displaced): boolean =>
    paths.length === 0 || paths.some((one) => isInside(location, one) || isInside(one, location))
  return all.filter(isSelected).toSorted((a, b) => (a.location < b.location ? -1 : 1))
}

export async function restoreFiles(
  context: Context,
  job: string,
  options: RestoreOptions,
): Promise<Restored[]> {
  const { into } = options
  const entries = restorable(context, job, options).map((one) =>
    into === undefined
      ? one
      : { ...one, root: into, location: join(into, one.path), after: undefined },
  )
  if (entries.length === 0) return []
  const release = await openRecords(context.terminal).lockFiles()
  if (!release) throw failure('busy', 'another command is copying results back; try again later')
  using held = new DisposableStack()
  held.defer(release)
  revalidate(entries.map(({ location }) => location))
  if (into !== undefined) mkdirSync(into, { recursive: true })
  const results: Restored[] = []
  for (const entry of entries) {
    try {
      results.push(await restoreEntry(context, job, entry))
    } catch (error) {
      if (hasCode(error, 'unreachable')) throw error
      results.push({ path: entry.location, outcome: 'failed', error: messageOf(error) })
    }
  }
  return results
}

async function restoreEntry(context: Context, job: string, entry: Displaced): Promise<Restored> {
  const { location, root, before } = entry
  if (!statusOf(root)) throw failure('not_found', `${root} no longer exists; use --to DIR`)
  const obstacle = ancestorsOf(location).find(
    (one) => one.length > root.length && statusOf(one)?.isDirectory() === false,
  )
  if (obstacle) throw failure('conflict', `${obstacle} is not a directory; use --to DIR`)
  const local = localEntry(location)
  if (await isSame(local, before)) return { path: location, outcome: 'unchanged' }

  mkdirSync(dirname(location), { recursive: true })
  const part = join(dirname(location), `${partPrefix}${job}-restore`)
  const removePart = (): void => rmSync(part, { recursive: true, force: true })
  removePart()
  try {
    await createPart(context, job, { ...entry, location: part })
    const isResult = !local?.status.isDirectory() && (await isSame(local, entry.after))
    confirmLocks()
    const renamedTo =
      local && !isResult
        ? renameAside(location, openRecords(context.terminal).get(job) ?? { job })
        : undefined
    requireUnchanged(location, local)
    if (before.kind === 'directory') rmSync(location, { force: true })
    renameSync(part, location)
    return { path: location, outcome: 'restored', ...(renamedTo && { renamedTo }) }
  } finally {
    removePart()
  }
}

async function createPart(
  context: Context,
  job: string,
  { task, path, location, gid, before }: Displaced,
): Promise<void> {
  if (before.kind === 'link') {
    symlinkSync(before.target, location)
    return setLinkTime(location, before.time ?? {})
  }
  if (before.kind === 'directory') mkdirSync(location, { mode: 0o700 })
  else {
    const { backup, digest } = before.file
    if (isWithheld(before) && !(backup && statusOf(backup)))
      throw failure('not_found', 'the file was not sent with the job, and no copy of it was kept')
    const download = async (run?: 'kept'): Promise<void> => {
      const query = { task, path, version: 'input', ...(run && { run }) } as const
      const bytes = backup
        ? createReadStream(backup)
        : context.client().bytes('GET /v1/jobs/:id/tree/file', { id: job, query })
      await writeSparse(location, bytes, 0o600)
      if (!isWithheld(before) && (await digestNow(location)) !== digest) {
        throw failure('cut_short', 'the home site did not return the earlier version')
      }
    }
    await download().catch((error: unknown) => {
      if (!hasCode(error, 'not_found') && !hasCode(error, 'cut_short')) throw error
      // [MISS-9] The run that has replaced the file may not be the task's last.
      return download('kept').catch((cause: unknown) => {
        throw cause instanceof CommandFailure && cause.code !== 'unreachable' ? error : cause
      })
    })
    setFileTimeSync(location, before.file)
  }
  setGroup(location, gid)
  setMode(location, before.kind === 'file' ? before.file.mode! : before.mode! | 0o700)
}

function renameAside(location: string, job: NumberedJob): string {
  const name = conflictCopyNames(location, job).find((one) => !statusOf(one))
  if (name === undefined) throw failure('conflict', 'the path has changed; use --to DIR')
  renameSync(location, name)
  return name
}
