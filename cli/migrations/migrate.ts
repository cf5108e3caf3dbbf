// Runs the steps that the user's state lacks (README.md).
//
// Invariant: the format is recorded only after all of its changes have been made.

import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { codeOf } from '../../node/system/failure.ts'
import { minuteMs } from '../../protocol/base/units.ts'
import { failure, messageWithRemedy } from '../base/failure.ts'
import { confirmLocks, lock, type Release } from '../base/lock-file.ts'
import { loginsDirectory } from '../base/site-selection.ts'
import { formatFile, stateFormat, stateRoot } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import { openRecords } from '../results/records.ts'
import { earlyCopies } from './early-copies.ts'
import { handlings } from './handlings.ts'
import { jobPlans } from './job-plans.ts'
import { lockFiles } from './lock-files.ts'
import { schedulerLocations } from './scheduler-locations.ts'
import { siteFiles } from './site-files.ts'
import { replace, unlessMissing, type Step } from './step.ts'

/** The locks come first, because later steps take them. */
export const steps: readonly Step[] = [
  lockFiles,
  siteFiles,
  earlyCopies,
  handlings,
  schedulerLocations,
  jobPlans,
]

const lockWaitMs = 5 * minuteMs
const unwritableCodes = ['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT']

/** @throws CommandFailure `migration` if the state needs a change that cannot be made */
export async function migrateUserState(terminal: Terminal): Promise<void> {
  if (isForeign(terminal)) return
  try {
    const due = steps.filter(({ format }) => !existsSync(formatFile(terminal, format)))
    if (due.some((step) => step.changes(terminal).length > 0)) await runSteps(terminal, due)
    recordFormat(terminal)
  } catch (error) {
    throw failure(
      'migration',
      `cannot convert ${stateRoot(terminal)} for this version: ${messageWithRemedy(error)}`,
    )
  }
}

/** Under sudo, the directories may be those of the invoking user, who must own their files. */
function isForeign(terminal: Terminal): boolean {
  return [stateRoot(terminal), loginsDirectory(terminal)].some(
    (path) => process.getuid?.() === 0 && (unlessMissing(() => statSync(path).uid) ?? 0) !== 0,
  )
}

async function runSteps(terminal: Terminal, due: readonly Step[]): Promise<void> {
  mkdirSync(stateRoot(terminal), { recursive: true, mode: 0o700 })
  using _ = held(await lock(join(stateRoot(terminal), 'migration'), terminal, lockWaitMs))
  for (const step of due) {
    const needsLock = step.locksFiles && step.changes(terminal).length > 0
    using _files = needsLock ? held(await openRecords(terminal).lockFiles()) : undefined
    for (const change of step.changes(terminal)) {
      confirmLocks()
      for (const path of change.paths) backUp(terminal, path)
      change.apply()
    }
  }
}

function held(release: Release | undefined): Disposable {
  if (!release) throw new Error('another of your processes is using it; try again later')
  return { [Symbol.dispose]: release }
}

/** [STATE-3] After an interruption, the first copy is the original. */
function backUp(terminal: Terminal, path: string): void {
  const copy = join(stateRoot(terminal), 'backups', `format-${stateFormat}`, path)
  const content = unlessMissing(() => readFileSync(path))
  if (!content || existsSync(copy)) return
  mkdirSync(dirname(copy), { recursive: true, mode: 0o700 })
  replace(terminal, copy, content)
}

function recordFormat(terminal: Terminal): void {
  try {
    mkdirSync(stateRoot(terminal), { recursive: true, mode: 0o700 })
    for (const format of new Set(steps.map((step) => step.format)))
      writeFileSync(formatFile(terminal, format), '', { mode: 0o600 })
  } catch (error) {
    // Commands that only read must work in a full or read-only home. The next one checks again.
    if (!unwritableCodes.includes(codeOf(error))) throw error
  }
}
