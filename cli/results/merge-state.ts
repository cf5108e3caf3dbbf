// Holds what the steps of one task's merge share, and words the reports of what was not applied.

import type { BatchRow, ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import type { FileUses } from '../../protocol/rules/jobs/data/file-uses.ts'
import type { Checked } from '../../protocol/rules/jobs/data/lookups.ts'
import { isRootPath } from '../../protocol/rules/jobs/roots.ts'
import { confirmLocks } from '../base/lock-file.ts'
import { isHarmless } from '../submit/share/harmless-paths.ts'
import { protectionOf } from '../submit/share/share.ts'
import type { ResultFile, TaskSource } from './download-results.ts'
import type { JobRecord, Records } from './records.ts'
import { localPath } from './result-paths.ts'
import { versionOf, type Entries, type LocalTree } from './tree-entries.ts'
import type { UndoLog } from './undo-log.ts'

export interface MergeTask extends TaskSource {
  readonly record: JobRecord
  readonly number?: number | undefined
  /** The real paths of the files that have received the task's standard output and error. */
  readonly outputFiles: readonly string[]
  /** See output-names.ts. */
  readonly receivesOutput: (location: string) => boolean
  /** Paths that have reached this job's limit on conflict copies, and were reported. */
  readonly crowded: Set<string>
  /** The task's record, if it is complete. */
  readonly uses?: FileUses | undefined
  /** [VALID-3] Whether the task's file takes the place of a local change. */
  readonly supersedes?: ((location: string) => boolean) | undefined
}

export interface Task extends Pick<MergeTask, 'receivesOutput' | 'rules' | 'record' | 'crowded'> {
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  readonly row: BatchRow
  readonly task: number
  /** Its script has exited with 0. */
  readonly hasSucceeded: boolean
  /** [COMMIT-1] The home has not decided its outcome yet, so it can run again. */
  readonly isUncommitted: boolean
  /** Returns undefined if the task never ran, or the home has no results of it. */
  tree(): Promise<ResultTree | undefined>
}

export interface Merge extends MergeTask {
  /** The task's results, without the standard streams. */
  readonly tree: ResultTree
  readonly sent: Entries
  readonly returned: Entries<ResultFile>
  readonly records: Records
  readonly local: LocalTree
  readonly undo: UndoLog
  /** For the directories that new links lead to: whether all of their files were sent. */
  readonly wholeDirectories: Map<string, boolean>
  /** Messages about differences from the files that the task has left. */
  readonly notes: string[]
  /** Messages that do not fail the task. */
  readonly remarks: string[]
  /** The paths that keep a local version instead of the task's. */
  readonly refused: Set<string>
  /** Messages about results that are stored under another name. */
  readonly conflicts: string[]
  /** The results that are stored nowhere on this machine, with the reason; '' if it is in `notes`. */
  readonly unapplied: Map<string, string>
}

export interface MergeOutcome {
  readonly notes: readonly string[]
  readonly conflicts: readonly string[]
  /** The numbers of local files and links that `gridnode job restore` can restore. */
  readonly deleted: number
  readonly replaced: number
  /** The number of results that exist only at the home site. */
  readonly unapplied: number
  /** The first message about a result that is not in place. */
  readonly shortfall?: string
}

export interface TaskOutcome extends MergeOutcome {
  /** [COMMIT-3] Set if the task must not count as a success. */
  readonly fails?: NonNullable<Checked['fails']>
  /** It would otherwise have been one. */
  readonly isFailed?: boolean
}

const pathsNamedMax = 5

/** Errors that concern one path. After any other, such as a full disk, the merge is retried. */
const pathErrors: Readonly<Record<string, string>> = {
  EACCES: 'permission is denied',
  EPERM: 'the operation is not permitted',
  EROFS: 'the file system is read-only',
  ENAMETOOLONG: 'the name is too long',
  EINVAL: 'the file system rejects the name',
  EILSEQ: 'the file system rejects the name',
  ENOTSUP: 'the file system does not support the operation',
  EFBIG: 'the file is too large',
  ELOOP: 'the path has a loop of symbolic links',
  EBUSY: 'the path is in use',
  EXDEV: 'the path is a mount point',
}

/** Runs `work` for one path. If that path cannot be accessed, records why and returns undefined. */
export async function tryPath<T>(
  failed: Map<string, string>,
  path: string,
  work: () => Promise<T> | T,
): Promise<T | undefined> {
  confirmLocks()
  try {
    return await work()
  } catch (error) {
    const why = pathErrors[(error as NodeJS.ErrnoException).code ?? '']
    if (why === undefined) throw error
    failed.set(path, `because ${why}`)
    return undefined
  }
}

export function protectionAt({ share, rules }: TaskSource, path: string) {
  return protectionOf(share, rules, localPath(share, path))
}

export function isHarmlessAt({ share, rules }: TaskSource, path: string): boolean {
  const location = localPath(share, path)
  // At the home, such a file would have stayed on the compute node.
  return (
    (isRootPath(path) && /^\/(var\/)?run\/(?!media\/)/.test(location)) ||
    isHarmless(location, rules.home)
  )
}

export function changedPaths({ sent, returned, tree }: Merge): string[] {
  const changed = [...returned.keys()].filter(
    (path) => versionOf(sent.get(path)) !== versionOf(returned.get(path)),
  )
  return [...changed, ...(tree.changes?.deleted.filter((path) => sent.has(path)) ?? [])]
}

/** Returns `REASON: PATH, PATH and N more` for each reason. */
export function reasonLines({ share }: TaskSource, reasons: ReadonlyMap<string, string>): string[] {
  const groups = Map.groupBy(reasons.keys(), (path) => reasons.get(path)!)
  groups.delete('')
  return Array.from(groups, ([reason, paths]) => {
    const named = paths
      .slice(0, pathsNamedMax)
      .map((path) => (isRootPath(path) ? localPath(share, path) : path))
    const more = paths.length - named.length
    return `${reason}: ${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
  })
}
