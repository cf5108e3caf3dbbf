// `gridnode job hold`, `release`, `suspend`, `resume`, `requeue`, `signal` and `move`: control a job
// with requests signed by its owner. They work at any site of the federation.

import { parseSiteName } from '../../protocol/base/ids.ts'
import { nearest } from '../../protocol/base/nearest.ts'
import { signalNames, type JobAction, type JobRequest } from '../../protocol/rules/jobs/request.ts'
import type { Command } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { controlOptions, filterOptions, runControl } from '../jobs/control-command.ts'
import { rescanHeld } from '../results/rescan.ts'

const jobsUsage = ['[options] JOB...', '[options] --name NAME']
const jobNotes =
  'JOB is a job number or id, a prefix of at least 4 digits, or a name that only one of your unfinished ' +
  'jobs has. Append task indices as in 3f2a[3-5], and a remote home site as in 3f2a@b.example. ' +
  'Filter options select multiple jobs instead; they match only your jobs unless you specify a ' +
  'user. The exit code is 1 if any request was rejected.'

function controlCommand(verb: JobAction, about: string, examples: Command['examples']): Command {
  return {
    usage: jobsUsage,
    about,
    options: { ...filterOptions, ...controlOptions },
    examples,
    notes: jobNotes,
    run: (context) => runControl(context, verb, context.args.words),
  }
}

export const hold = controlCommand(
  'hold',
  'Prevents pending tasks from starting. Tasks that have not been placed stay at the home, and ' +
    'tasks queued at a site are held there. Running tasks are not affected.',
  [
    ['gridnode job hold 3f2a', 'hold an entire job'],
    ['gridnode job hold 3f2a[10-19]', 'hold some tasks of an array'],
  ],
)

export const release: Command = {
  ...controlCommand(
    'release',
    "Releases a job hold set by 'gridnode job hold' or 'gridnode submit --hold'.",
    [['gridnode job release 3f2a', 'release all held tasks of a job']],
  ),
  run: (context) =>
    runControl(context, 'release', context.args.words, {}, async ({ site, job, detail }) => {
      // Only a scheduler script can come from the batch commands, which send a directory.
      if (site === '' && detail.streams) await rescanHeld(context, job)
    }),
}

export const suspend = controlCommand(
  'suspend',
  'Suspends running tasks until they are resumed. Suspended tasks keep their slots and are ' +
    'still charged. Depending on the scheduler, their walltime may continue to elapse. They are ' +
    'placed again after the sum of --start-within, the walltime and one hour.',
  [['gridnode job suspend 3f2a[7]', 'suspend one task']],
)

export const resume = controlCommand('resume', 'Resumes suspended tasks.', [
  ['gridnode job resume 3f2a[7]', 'resume one task'],
])

export const requeue = controlCommand(
  'requeue',
  'Terminates tasks and places them again. The time already used is charged. A task of a ' +
    'scheduler script keeps its directory; for other jobs, name the files to keep with ' +
    "'submit --checkpoint'. This does not count as a failed attempt. The tasks may be placed at " +
    "the same sites; to avoid that, use 'gridnode job move'.",
  [['gridnode job requeue 3f2a[7]', 'restart one task']],
)

export const signal: Command = {
  usage: ['[options] NAME JOB...'],
  about:
    'Sends a signal to every process of the running tasks, at most once per process. The SIG ' +
    'prefix is optional. If a site fails during delivery, the outcome is reported as unknown.',
  options: { ...filterOptions, ...controlOptions },
  examples: [
    ['gridnode job signal USR1 3f2a', 'signal all running tasks'],
    ['gridnode job signal TERM 3f2a[7]', 'signal one task'],
  ],
  notes: jobNotes,
  run(context) {
    const [name = '', ...jobs] = context.args.words
    return runControl(context, 'signal', jobs, { signal: signalNamed(name) })
  },
}

function signalNamed(name: string): NonNullable<JobRequest['signal']> {
  const requested = name.toUpperCase().replace(/^SIG/, '')
  const found = signalNames.find((one) => one === requested)
  if (found !== undefined) return found
  const near = nearest(requested, signalNames)
  const hint = near === undefined ? signalNames.join(', ') : `did you mean ${near}?`
  throw usageFailure(`expected a signal name before the jobs, got '${name}'; ${hint}`)
}

export const move: Command = {
  usage: ['[options] JOB...'],
  about:
    'Removes tasks from their current sites and places them at the sites given by --to, or at ' +
    'any other site. The time already used is charged. The new site selection also applies to ' +
    'the rest of the job.',
  options: {
    to: { kind: 'list', value: 'SITE', help: 'restrict the job to this site (repeatable)' },
    ...filterOptions,
    ...controlOptions,
  },
  examples: [
    ['gridnode job move 3f2a', 'move a job to any other site'],
    ['gridnode job move 3f2a[7] --to b.example', 'move one task to a specific site'],
  ],
  notes: jobNotes,
  run(context) {
    const sites = context.args
      .list('to')
      .flatMap((word) => word.split(','))
      .map((word) => {
        const site = parseSiteName(word)
        if (site) return site
        throw usageFailure(`--to: expected a site name, got '${word}'`)
      })
    return runControl(context, 'move', context.args.words, { sites })
  },
}
