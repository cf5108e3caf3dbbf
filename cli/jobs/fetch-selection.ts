// Selects the results that `gridnode fetch` downloads, by task and by pattern.

import { jobLabel } from '../../protocol/api/shown-state.ts'
import { formatRanges, rangesHave, subtractRanges } from '../../protocol/base/ranges.ts'
import { describeStageRefusal } from '../../protocol/rules/jobs/manifest.ts'
import {
  matchOutputs,
  parseOutputPatterns,
  type OutputPattern,
} from '../../protocol/rules/jobs/output-patterns.ts'
import { failure, usageFailure } from '../base/failure.ts'
import type { Result } from './fetch-links.ts'
import type { JobHome } from './job-home.ts'
import { taskRanges } from './task-rows.ts'

export function onlyPatterns(texts: readonly string[]): readonly OutputPattern[] {
  const patterns = parseOutputPatterns(texts.map((text) => text.replace(/^(\.\/)+(?=.)/, '')))
  if (patterns.ok) return patterns.value
  throw usageFailure(`invalid --only pattern: ${describeStageRefusal(patterns.refusal)}`)
}

/** Patterns apply within each task's directory. Without patterns, all files are selected. */
export function selectResults(
  listed: readonly Result[],
  { name, detail }: Pick<JobHome, 'name' | 'detail'>,
  patterns: readonly OutputPattern[],
): { readonly files: readonly Result[]; readonly unmatched: readonly string[] } {
  const all = taskRanges(detail.taskNumbers)
  const tasks = name.tasks === undefined ? all : taskRanges(name.tasks)
  const unknown = formatRanges(subtractRanges(tasks, all))
  if (unknown !== '') {
    throw failure(
      'not_found',
      `job ${jobLabel(detail)} has no task ${unknown}; its tasks are ${detail.taskNumbers}`,
    )
  }
  // A job that is not an array has its streams at the top level.
  const isArray =
    detail.tasks.total > 1 || listed.every(({ path }) => path.startsWith(`${detail.taskNumbers}/`))
  const ofTasks = listed.filter(
    ({ path }) => !isArray || rangesHave(tasks, Number.parseInt(path, 10)),
  )
  if (patterns.length === 0) return { files: ofTasks, unmatched: [] }
  const inTask = ({ path }: Result): string => (isArray ? path.slice(path.indexOf('/') + 1) : path)
  const matched = matchOutputs(patterns, {
    files: ofTasks.filter((file) => !file.directory).map(inTask),
    directories: ofTasks.filter((file) => file.directory).map(inTask),
  })
  const [files, directories] = [new Set(matched.files), new Set(matched.directories)]
  return {
    files: ofTasks.filter((file) => (file.directory ? directories : files).has(inTask(file))),
    unmatched: matched.missing,
  }
}
