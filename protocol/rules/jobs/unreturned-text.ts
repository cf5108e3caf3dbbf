// Explains to a task's owner which files were not returned, and why. The web console loads this
// file, so it imports no codecs.

import { isoTime } from '../../base/months.ts'
import { formatBytes } from '../../base/units.ts'
import { isRootPath, rootsDirectory } from './roots.ts'
import type { Overflow, Unreturned, UnreturnedReason } from './unreturned.ts'

const reasonTexts: Readonly<Record<UnreturnedReason, string>> = {
  name: 'its name has a backslash or a control character, is too long, or is not UTF-8',
  link: 'it is a symbolic link to something that is not among the results',
  root_link: 'the task removed or changed this link, whose directory was not sent; use --share',
  special: 'it is a pipe, a socket or a device',
  unreadable: 'it could not be read',
  changed: 'it changed while it was read',
  stream_name: 'its name is reserved for the standard output or error of the task',
  unmatched: 'no --out pattern matches it',
  limit: 'it exceeds the limit for results',
  unchanged: 'the task did not create or change it',
}

export function overflowText({ bytes, bytes_max, files, files_max }: Overflow): string {
  if (bytes > bytes_max) {
    return `results of ${formatBytes(bytes)} exceed the host's limit of ${formatBytes(bytes_max)}`
  }
  return files > files_max
    ? `results of at least ${files} files exceed the limit of ${files_max}; archive them in the job`
    : 'the list of result files is too large; archive them in the job'
}

/** Returns one line for each listed file, and one for the rest. */
export function unreturnedLines({ count: all, files }: Unreturned): readonly string[] {
  const lines = files.map(({ path, reason }) => {
    const isKnown = Object.hasOwn(reasonTexts, reason)
    const why = isKnown ? reasonTexts[reason as UnreturnedReason] : reason
    return `${isRootPath(path) ? path.slice(rootsDirectory.length) || path : path} was not returned: ${why}`
  })
  const more = all - files.length
  if (more > 0) lines.push(`${more} more ${more === 1 ? 'file was' : 'files were'} not returned`)
  return lines
}

/** [RUN-18] Returns the line that states how to download results above a limit, if they are kept. */
export function rescueLines(
  { kept_until_ms: untilEpochMs }: Unreturned,
  { job, task }: { readonly job: string; readonly task: number },
): readonly string[] {
  if (untilEpochMs === undefined) return []
  const until = isoTime(untilEpochMs).slice(0, 16).replace('T', ' ')
  const command = `gridnode job rescue ${job} --task ${task}`
  return [
    `the host keeps all files of the task until ${until} UTC; download them with '${command}'`,
  ]
}

const nextAttemptTexts = {
  partial: 'The next attempt gets the other files',
  earlier: 'The next attempt gets the earlier checkpoint',
  none: 'The next attempt starts from the beginning',
}

/** [RUN-15] Returns the warnings for a job: its last lost checkpoint, and a count of the others. */
export function checkpointWarnings({
  lostCheckpoint: lost,
  tasks,
  checkpointsLost = 1,
}: {
  readonly lostCheckpoint?: {
    readonly task: number
    readonly site: string
    readonly detail: string
    readonly next: keyof typeof nextAttemptTexts
  }
  readonly tasks: { readonly total: number }
  readonly checkpointsLost?: number
}): readonly string[] {
  if (!lost) return []
  const prefix = tasks.total > 1 ? `task ${lost.task}: ` : ''
  const what = lost.next === 'partial' ? 'an incomplete checkpoint' : 'no checkpoint'
  const line = `${prefix}${what} arrived from ${lost.site} (${lost.detail}). ${nextAttemptTexts[lost.next]}`
  const more = checkpointsLost - 1
  const others = `${more} earlier ${more === 1 ? 'attempt' : 'attempts'} also left no complete checkpoint`
  return more > 0 ? [line, others] : [line]
}

/**
 * Returns the warnings for a job: the files of its first incomplete task, and a count of others.
 */
export function unreturnedWarnings({
  job,
  unreturned,
  tasks,
  tasksIncomplete = 1,
}: {
  readonly job: string
  readonly unreturned?: Unreturned & { readonly task: number }
  readonly tasks: { readonly total: number; readonly failed?: number }
  readonly tasksIncomplete?: number
}): readonly string[] {
  if (!unreturned) return []
  const prefix = tasks.total > 1 ? `task ${unreturned.task}: ` : ''
  // A failed task has the overflow as its reason.
  const overflow =
    unreturned.overflow && tasks.failed === 0 ? [overflowText(unreturned.overflow)] : []
  const rescue = rescueLines(unreturned, { job, task: unreturned.task })
  const lines = [...overflow, ...unreturnedLines(unreturned), ...rescue].map(
    (line) => prefix + line,
  )
  const more = tasksIncomplete - 1
  return more > 0
    ? [
        ...lines,
        `${more} more ${more === 1 ? 'task' : 'tasks'} also had files that were not returned`,
      ]
    : lines
}
