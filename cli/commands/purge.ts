// `gridnode job purge`: deletes the stored results of finished jobs.

import { existsSync } from 'node:fs'
import { plural } from '../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { stateDirectory } from '../base/state-directory.ts'
import { userName } from '../base/user-key.ts'
import { controlOptions, sendControl } from '../jobs/control-command.ts'
import { allJobs } from '../jobs/job-filter.ts'
import type { JobHome } from '../jobs/job-home.ts'
import { openRecords } from '../results/records.ts'
import { finishCopyBack } from '../results/root-results.ts'

export const purge: Command = {
  usage: ['[options] JOB...', '[options] --name NAME', '[options] --all'],
  about:
    'Deletes the results and output of finished jobs at their home, which frees your share of ' +
    "its spool. 'gridnode account' shows that share. The jobs remain in lists and reports, and " +
    'files that you have fetched are not affected. Results that have not been fetched are lost. ' +
    'A pending copy-back is completed first. If that is not possible, the job requires --force.',
  options: {
    name: { kind: 'value', value: 'NAME', help: 'select finished jobs with this name' },
    all: { kind: 'flag', help: 'select all your finished jobs' },
    user: { kind: 'value', short: 'u', value: 'NAME', help: 'select finished jobs of this user' },
    force: { kind: 'flag', help: 'delete the results without completing their copy-back' },
    operator: controlOptions['operator']!,
  },
  examples: [
    ['gridnode job purge 3f2a', 'delete the results of a job'],
    ['gridnode job purge --name test', 'delete the results of your finished jobs with this name'],
  ],
  run: runPurge,
}

async function runPurge(context: Context): Promise<number> {
  const { args, terminal } = context
  const [name, user] = [args.value('name'), args.value('user')]
  const isFiltered = args.flag('all') || name !== undefined || user !== undefined
  if (isFiltered === args.words.length > 0) {
    throw usageFailure('expected either job ids, or --name, --user or --all')
  }
  const check = args.flag('force') ? undefined : (home: JobHome) => requireCopied(context, home)
  if (!isFiltered) return sendControl(context, 'purge', args.words, { check })
  const jobs = await allJobs(context, { state: 'ended', name, user: user ?? userName(terminal) })
  const selected = jobs.flatMap(({ job, isPurged }) => (isPurged ? [] : job))
  if (selected.length > 0) return sendControl(context, 'purge', selected, { isList: true, check })
  return printResult(context, [], () => 'no matching jobs have results\n')
}

/** Completes the job's copy-back if it is the caller's. @throws CommandFailure if tasks remain */
async function requireCopied(context: Context, home: JobHome): Promise<void> {
  const { terminal } = context
  const { job, label } = home
  let { detail } = home
  // The home rejects an active job.
  if (detail.isPurged || detail.endedEpochMs === undefined) return
  const recordOf = () =>
    existsSync(stateDirectory(terminal)) ? openRecords(terminal).get(job) : undefined
  if (recordOf()?.whole === false) {
    await finishCopyBack(context, job)
    detail = await home.status()
  }
  // The daemon has no state before the first report.
  const { copyBack } = detail
  if (copyBack ? copyBack.tasksPending > 0 : recordOf()?.whole === false) {
    throw failure(
      'not_copied_back',
      `job ${label} has results that were not copied back; run '${context.suggest('wait', label)}' ` +
        'where it was submitted, or add --force to delete them',
    )
  }
  // Copy-back has reported these files, and the owner may have fetched or ignored them.
  const unapplied = (copyBack ?? recordOf()?.totals)?.unapplied
  if (!unapplied) return
  const files = plural(unapplied, 'file')
  await terminal.err.write(`warning: job ${label}: deleting ${files} that copy-back has skipped\n`)
}
