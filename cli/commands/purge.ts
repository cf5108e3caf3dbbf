// `gridnode job purge`: deletes the stored results of finished jobs.

import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { userName } from '../base/user-key.ts'
import { controlOptions, sendControl } from '../jobs/control-command.ts'
import { allJobs } from '../jobs/job-filter.ts'

export const purge: Command = {
  usage: ['[options] JOB...', '[options] --name NAME', '[options] --all'],
  about:
    'Deletes the results and output of finished jobs at their home, which frees your share of ' +
    "its spool. 'gridnode account' shows that share. The jobs remain in lists and reports, and " +
    'files that you have fetched are not affected. Results that have not been fetched or copied ' +
    'back are lost.',
  options: {
    name: { kind: 'value', value: 'NAME', help: 'select finished jobs with this name' },
    all: { kind: 'flag', help: 'select all your finished jobs' },
    user: { kind: 'value', short: 'u', value: 'NAME', help: 'select finished jobs of this user' },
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
  if (!isFiltered) return sendControl(context, 'purge', args.words)
  const jobs = await allJobs(context, { state: 'ended', name, user: user ?? userName(terminal) })
  const selected = jobs.flatMap(({ job, isPurged }) => (isPurged ? [] : job))
  if (selected.length > 0) return sendControl(context, 'purge', selected, { isList: true })
  return printResult(context, [], () => 'no matching jobs have results\n')
}
