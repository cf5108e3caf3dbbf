// [EARLY-2] Locates and removes the provisional files of running tasks. They are in the user's state
// directory, where no job and no result can meet them.

import { rmdirSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { provisionalDirectory } from '../../base/state-directory.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../../submit/local-paths.ts'
import { removeEarlyState, type EarlyState } from '../../submit/share/early-copies.ts'
import type { JobRecord } from '../records.ts'

/** Returns the directory that stands for a task's tree. Only the task of an array has a number. */
export function taskDirectory(terminal: Terminal, job: string, task: number | undefined): string {
  return join(provisionalDirectory(terminal, job), String(task ?? ''))
}

/** Returns the directory that stands for the one in which the task has started. */
export function watchedDirectory(
  terminal: Terminal,
  { job, root, directory }: JobRecord,
  task: number | undefined,
): string {
  return join(taskDirectory(terminal, job, task), relative(root, directory))
}

export function removeProvisional(terminal: Terminal, state: EarlyState): void {
  for (const { location } of state.directories) rmSync(location, { recursive: true, force: true })
  // Other tasks of an array may still have files.
  attempt(() => rmdirSync(provisionalDirectory(terminal, state.job)))
  removeEarlyState(terminal, state)
}
