// [MISS-7] Reports what several tasks of a job have changed in a way that depends on the others. On a
// shared file system, each would have seen the changes of those before it.

import type { ResultTree, TreeListing } from '../../../protocol/api/batch.ts'
import { treePathOf } from '../../../protocol/rules/jobs/roots.ts'
import { layoutOf } from '../../submit/share/share.ts'
import { lockedReceipt, writeReceipt } from '../append-output.ts'
import type { JobRecord, Records } from '../records.ts'
import { entriesOf } from '../tree-entries.ts'

interface Task {
  readonly record: JobRecord
  readonly task: number
  readonly sent: TreeListing
  readonly tree: ResultTree
}

const changesMax = 4_096
/** No task has this number, so the receipt lasts as long as the job's record. */
const wholeJob = -1

/** The caller must hold the lock on the user's files. */
export function sharedChangeNotes(records: Records, { record, task, sent, tree }: Task): string[] {
  const used = tree.lookups?.entries.filter(({ kind }) => kind === 'updated' || kind === 'claimed')
  if (!used?.length) return []
  const receipt = { record, task: wholeJob, key: 'shared changes' }
  const firstTasks = new Map(
    JSON.parse(lockedReceipt(records, receipt) ?? '[]') as [string, number][],
  )
  const known = firstTasks.size
  const digests = new Map(sent.files.map(([path, digest]) => [path, digest]))
  const returned = entriesOf(tree)
  const notes = used.flatMap(({ kind, path }) => {
    const name = treePathOf(layoutOf(record), path) ?? ''
    const [before, after] = [digests.get(name), returned.get(name)]
    const isChanged =
      kind === 'claimed'
        ? after?.kind === 'directory'
        : after?.kind === 'file' && before !== undefined && before !== after.file.digest
    // A task that has inherited the change of another starts from a different version.
    const key = `${kind} ${before} ${name}`
    if (isChanged && !firstTasks.has(key) && firstTasks.size < changesMax) firstTasks.set(key, task)
    const first = firstTasks.get(key) ?? task
    if (!isChanged || first === task) return []
    const what = kind === 'claimed' ? 'created the directory' : 'read and rewrote'
    return `its results may be wrong: it ${what} ${path}, as did task ${first}, each in its own copy`
  })
  if (firstTasks.size > known) writeReceipt(records, receipt, JSON.stringify([...firstTasks]))
  return notes
}
