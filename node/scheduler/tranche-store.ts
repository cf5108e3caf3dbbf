// Persists a driver's submissions across restarts, as one JSON file per tranche that is replaced
// atomically and synced before `save` returns. All drivers use it, and each stores its own fields
// in `note`.

import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { checkedJson, parseChecked } from '../system/checked-json.ts'
import { Problem } from '../system/failure.ts'
import { syncDirectory, writeSynced } from '../system/files.ts'
import { temporaryName } from '../system/generation.ts'
import type { EndedTask, Submission } from './driver.ts'
import { withHeldVariables } from './system-entry.ts'

export interface StoredTranche<Note> {
  /** Submission order. */
  readonly sequence: number
  readonly submission: Submission
  readonly note: Note
}

export interface TrancheStore<Note> {
  /** Returns the tranches in submission order. */
  load(): StoredTranche<Note>[]
  save(tranche: StoredTranche<Note>): void
  remove(tag: string): void
}

/** The status of a task whose record is lost. */
export const forgotten: EndedTask = {
  kind: 'ended',
  how: 'lost',
  exitCode: 0,
  words: "the host has lost its scheduler driver's record of the task",
  startedEpochMs: 0,
  endedEpochMs: 0,
}

const tagPattern = /^[0-9a-f]{16}$/

export function trancheStore<Note>(directory: string): TrancheStore<Note> {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const pathOf = (tag: string): string => join(directory, `${tag}.json`)
  return {
    load() {
      const found: StoredTranche<Note>[] = []
      for (const name of readdirSync(directory)) {
        // A file that a crash left incomplete still has its temporary extension. `save` never
        // returned for it.
        if (!name.endsWith('.json')) rmSync(join(directory, name), { force: true })
        else found.push(readTranche<Note>(join(directory, name)))
      }
      return found.toSorted((a, b) => a.sequence - b.sequence)
    },
    save(tranche) {
      const path = pathOf(tranche.submission.tag)
      const text = checkedJson(tranche)
      writeSynced(temporaryName(path), Buffer.from(text), { flag: 'w', mode: 0o600 })
      renameSync(temporaryName(path), path)
      syncDirectory(directory)
    },
    remove(tag) {
      rmSync(pathOf(tag), { force: true })
    },
  }
}

/** @throws Problem */
function readTranche<Note>(path: string): StoredTranche<Note> {
  const tranche = parseChecked<StoredTranche<Note>>(readFileSync(path, 'utf8'))
  if (tranche) return tranche
  throw new Problem(
    'system',
    `${path} is damaged; check the disk, and delete the file: rm ${shellWord(path)}. Its tasks ` +
      'are then reported as lost, once the scheduler no longer lists them',
  )
}

/**
 * Returns an error message for a submission that no scheduler could run, or undefined if it is
 * valid.
 */
export function checkSubmission(submission: Submission): string | undefined {
  const { tag, tasks, command, environment, resources } = submission
  if (!tagPattern.test(tag)) return `invalid tag ${tag}: expected 16 hexadecimal digits`
  if (tasks.length === 0) return 'the submission has no tasks'
  if (submission.gateSeconds !== undefined && tasks.length > 1) return 'a sibling has only one task'
  if (new Set(tasks.map((task) => task.taskIndex)).size !== tasks.length) {
    return 'duplicate task index'
  }
  if (tasks.some((task) => !Number.isSafeInteger(task.taskIndex) || task.taskIndex < 0)) {
    return 'task indexes must be nonnegative integers'
  }
  if (tasks.some((task) => !/^\/[^\0\n]+$/.test(task.directory))) {
    return 'task directories must be absolute paths without line breaks'
  }
  if (!command[0]) return 'the command is empty'
  if (command.some((arg) => arg.includes('\0'))) return 'the command must not contain NUL bytes'
  for (const [name, value] of Object.entries(environment)) {
    if (!/^[A-Za-z_][A-Za-z0-9_]*$/.test(name)) {
      return `invalid environment variable name ${JSON.stringify(name)}: expected letters, digits and _`
    }
    if (value.includes('\0')) return `environment variable ${name} must not contain NUL bytes`
  }
  const isPositiveInteger = (value: number): boolean => Number.isSafeInteger(value) && value > 0
  if (!isPositiveInteger(resources.coresPerTask)) return 'each task requires at least one core'
  if (!isPositiveInteger(resources.walltimeSeconds))
    return 'the walltime must be at least one second'
  if (!(resources.memoryBytesPerTask >= 0)) return 'the memory request must not be negative'
  return undefined
}

/** Returns the environment variables that every task has, regardless of the scheduler. */
export function taskEnvironment(submission: Submission, taskIndex: number): Record<string, string> {
  return {
    ...withHeldVariables(submission.environment, submission.roots),
    GRIDNODE_TRANCHE: submission.tag,
    GRIDNODE_TASK_ID: String(taskIndex),
  }
}
