// Builds the status of a task whose command did not start [FAIL-10].

import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { quickMsMax } from '../../../protocol/rules/jobs/failures.ts'
import type { EndedTask } from '../driver.ts'
import { readRecord } from './task-records.ts'

export function setupFailure({ endedEpochMs }: EndedTask, words: string): EndedTask {
  const times = { startedEpochMs: endedEpochMs, endedEpochMs }
  return { kind: 'ended', how: 'lost', exitCode: -1, ...times, words, isSetupFailure: true }
}

/** A task can forge the records of its start, so the free run that it could gain is limited. */
export function failedQuickly({ how, exitCode, startedEpochMs, endedEpochMs }: EndedTask): boolean {
  return how === 'exited' && exitCode !== 0 && endedEpochMs - startedEpochMs <= quickMsMax
}

/** [ISOLATE-3] Returns whether the recorder has refused to start a task that it cannot trace. */
export function wasUntraceable(directory: string, ended: EndedTask): boolean {
  return failedQuickly(ended) && !!readRecord(join(directory, '.gridnode/record-refused'), 1)
}

/** Returns the last error message in the task's directory, which is not collected. */
export function whyNotStarted(directory: string, { exitCode }: EndedTask): string {
  const text = readRecord(join(directory, '.gridnode/stderr'))?.text ?? ''
  // Apptainer resets the color after the end of a line.
  const errors = stripVTControlCharacters(text).trim()
  const last = errors.slice(errors.lastIndexOf('\n') + 1)
  return last.replace('gridnode: the task cannot start: ', '') || `exit code ${exitCode}`
}
