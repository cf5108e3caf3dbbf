// Recognizes the standard output and error of jobs, which keep appearing in the directory of a sweep.

import { resolve } from 'node:path'
import { resolveLinks } from '../../../submit/local-paths.ts'
import type { SentJob } from './task-view.ts'

export const defaultOutputs = /\/(slurm-[\d_]+\.out|[^/]+\.p?[oe]\d+([.-]\d+)?)$/

const numbers = /%\d*[jJAaI]|\$(JOB_ID|TASK_ID|GN_ID)|\^array_index\^/g

/** Removes the numbers from a file's name. */
export function forAnyJob(path: string): string {
  return path.replaceAll(/\d+(?=[^/]*$)/g, '0')
}

function outputsOf(record: SentJob['record']) {
  const { streams, root, directory = root, name = '' } = record
  return [streams?.out, streams?.error].flatMap((pattern) => {
    if (!pattern) return []
    const { real } = resolveLinks(
      resolve(
        directory,
        pattern.replaceAll(/%x|\$JOB_NAME/g, () => name),
      ),
    )
    return { real, numbered: real.replaceAll(numbers, '0') }
  })
}

/** Output files have a default name, or that of this job's with any job ID. */
export function outputTest(record: SentJob['record']): (path: string) => boolean {
  const [isOwn, named] = [ownOutputTest(record), outputsOf(record)]
  const ofAnyJob = named.flatMap(({ real, numbered }) =>
    real === numbered ? [] : forAnyJob(numbered),
  )
  return (path) => defaultOutputs.test(path) || isOwn(path) || ofAnyJob.includes(forAnyJob(path))
}

/** Tests for the files that may exist before a job starts: one with a fixed name, and those of a forwarded array. */
export function ownOutputTest(record: SentJob['record']): (path: string) => boolean {
  const [own, forwarded] = [outputsOf(record), record.snapshot?.outputs?.map(forAnyJob) ?? []]
  return (path) => own.some(({ real }) => real === path) || forwarded.includes(forAnyJob(path))
}
