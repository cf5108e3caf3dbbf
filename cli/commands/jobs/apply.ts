// `gridnode job apply`: applies the results of a run that was discarded, or that failed at copy-back.

import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { commonRanges, rangesValues } from '../../../protocol/base/ranges.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { exitCodes, failure, hasCode, messageOf, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { homeByUniqueName } from '../../jobs/job-lookup.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { applyRun, saveRun, type Applied } from '../../results/kept-runs.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { finishCopyBack } from '../../results/root-results.ts'

export const apply: Command = {
  usage: ['[options] JOB'],
  about:
    'Copies back the results of a run that was discarded, or that failed with exit code 79, without ' +
    "validating them. 'gridnode status JOB' shows whether there is such a run, and why it did not " +
    'count. JOB[3-5] selects tasks of an array. If the job is running again, cancel it first. A ' +
    "file that has changed since the run got its inputs remains, and the run's version is stored " +
    "as NAME.gridnode-NUMBER. The job's state and output files do not change. 'gridnode job " +
    "restore' returns the files that were deleted or replaced.",
  options: {
    to: {
      kind: 'value',
      value: 'DIR',
      help: "only write the run's new and changed files and its output to this empty directory",
    },
  },
  examples: [
    ['gridnode job apply 3f2a --to look', 'inspect the results first'],
    ["gridnode job apply '3f2a[3-5]'", 'apply the results of three tasks'],
  ],
  notes:
    'The last such run of each task is available until the job is purged or expires. The exit ' +
    'code is 1 if a change was not applied. The command can be repeated.',
  run: runApply,
}

async function runApply(context: Context): Promise<number> {
  const { args, terminal } = context
  const [word, ...more] = args.words
  if (word === undefined || more.length > 0) throw usageFailure('expected one job id or name')
  const home = await homeByUniqueName(context, word, { state: 'ended' })
  const { job, label, name } = home
  if (home.site !== '') throw usageFailure(`run this command at the job's home, ${home.site}`)
  if (home.detail.isPurged) throw failure('not_found', `job ${label} was purged, with its results`)
  const to = args.value('to')
  const into = to === undefined ? undefined : resolve(terminal.cwd, to)
  if (into === undefined) await finishCopyBack(context, job)
  else if (existsSync(into) && readdirSync(into).length > 0)
    throw failure('exists', `--to: ${to} is not empty`)
  const kept = taskRanges((await home.status()).keptRuns?.tasks ?? '')
  const tasks = name.tasks === undefined ? kept : commonRanges(kept, taskRanges(name.tasks))
  const [row] = await rowsOf(context, [job])
  if (!row || tasks.length === 0) {
    const what = name.tasks === undefined ? label : `${label}[${name.tasks}]`
    throw failure('not_found', `job ${what} has no run that was discarded or failed at copy-back`)
  }
  const results: (Applied & { readonly task: number })[] = []
  for (const task of rangesValues(tasks)) {
    const work =
      into === undefined
        ? applyRun(context, row, task)
        : saveRun(context, { job, task }, row.array ? join(into, String(task)) : into)
    const result = await work.catch((error: unknown): Applied => {
      if (!row.array || hasCode(error, 'unreachable')) throw error
      return { outcome: 'failed', notes: [messageOf(error)] }
    })
    results.push({ task, ...result })
  }
  const texts = {
    applied: 'applied',
    saved: `saved in ${to}`,
    partial: 'partly applied',
    failed: 'failed',
  }
  await printResult(context, results, () =>
    results
      .flatMap(({ task, outcome, notes }) => [
        `job ${label}${row.array ? `, task ${task}` : ''}: ${texts[outcome]}`,
        ...notes.map((note) => `  ${note}`),
      ])
      .map((line) => `${printable(line)}\n`)
      .join(''),
  )
  const isComplete = results.every(({ outcome }) => outcome === 'applied' || outcome === 'saved')
  return isComplete ? exitCodes.done : exitCodes.failed
}
