// [HOST-6] Runs a task again whose run its host has spoiled. This needs no agent of the owner.

import { limits } from '../../../base/limits.ts'
import { checkOf } from '../../../rules/jobs/data/lookups.ts'
import { blockedText, spoiledTexts } from '../../../rules/jobs/data/spoiled-runs.ts'
import type { HomeTask } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { mayRunAgain } from '../native/native-tasks.ts'
import { changeJob, documentOf, placeAgain } from '../records.ts'
import { updateWaiting } from '../waiting.ts'
import { mayRunInPlace, missText, repeatsForMiss } from './file-check.ts'
import { discardRun } from './kept-runs.ts'

/** Returns why a task was stopped before a connection [OUTSIDE-1] or a file [SUPPLY-3], as a clause. */
export function blockedBy({ report }: HomeTask): string | undefined {
  if (report?.spoiled === 'file') return spoiledTexts.file
  return report?.spoiled === 'network' ? blockedText(report.peer ?? 'its peer') : undefined
}

/** Returns a clause if the recorder has obstructed a checked task, which must not run without it. */
export function obstructedBy(turn: Turn, { job, report }: HomeTask): string | undefined {
  return report?.spoiled === 'recorder' && checkOf(documentOf(turn, job))?.required
    ? `${spoiledTexts.recorder}; to run it unchecked, set GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off`
    : undefined
}

/** Returns false if the task's outcome stands. */
export function repeatsSpoiled(turn: Turn, task: HomeTask): boolean {
  const { job, host, attempts, report } = task
  const by = report?.spoiled
  const blocked = blockedBy(task)
  if (blocked) return mayRunInPlace(turn, job) && repeatsForMiss(turn, { ...task, miss: blocked })
  if ((by !== 'recorder' && by !== 'space') || !mayRunAgain(turn, task)) return false
  if (mayRunInPlace(turn, job)) return repeatsForMiss(turn, { ...task, miss: spoiledTexts[by] })
  // The limit on attempts bounds a host that spoils every run.
  if (attempts >= limits.taskAttempts || obstructedBy(turn, task)) return false
  if (by === 'recorder') changeJob(turn, job, { isUnrecorded: true })
  const why = missText(host, spoiledTexts[by])
  turn.view.put('homeTasks', taskKey(job, task.task), task)
  discardRun(turn, task, why)
  placeAgain(turn, job, [[task.task, task.task]], why)
  updateWaiting(turn, job)
  return true
}
