// Converts the records of a database to those of 0.5.0. It changes no ledger entry.
//
// Invariant: every step can be repeated after a crash. New fields stay, unless 0.5.0 would misuse
// them or leave them outdated.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Write } from '../../protocol/base/tables.ts'
import { commitReasons, uncommittedExitCode } from '../../protocol/rules/jobs/task-reason.ts'
import type { Store } from '../store/level.ts'
import { archived, commitAll, put, resident } from './records.ts'

type Groups = AsyncIterable<readonly Write[]>

export async function convertRecords(store: Store): Promise<void> {
  await commitAll(store, keepNativeJobs(store))
  await commitAll(store, storeExitCodes(store))
}

/**
 * An agent of 0.5.0 would ignore parts of a job's plan and snapshot, and let a task leave again that
 * has failed elsewhere. The daemon of 0.5.0 cancels the siblings of a job that stays.
 */
async function* keepNativeJobs(store: Store): Groups {
  for await (const [id, job] of resident(store, 'jobs')) {
    if (!job.native || job.native.staysBecause !== undefined || job.state.kind === 'ended') continue
    const native = { ...job.native, staysBecause: 'the site was downgraded after its submission' }
    yield [put('jobs', id, { ...job, native })]
  }
}

/** [COMMIT-3] 0.5.0 shows the exit code of the report, which is the script's 0. */
async function* storeExitCodes(store: Store): Groups {
  for (const read of [resident, archived]) {
    for await (const [key, task] of read(store, 'homeTasks')) {
      if (task.report?.exit_code !== 0 || !commitReasons.some((one) => one === task.reason))
        continue
      const value = { ...task, report: { ...task.report, exit_code: uncommittedExitCode } }
      yield [
        read === resident
          ? put('homeTasks', key, value)
          : put('archive', archiveKey('homeTasks', key), value),
      ]
    }
  }
}
