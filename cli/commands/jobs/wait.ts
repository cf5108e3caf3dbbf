// `gridnode wait`: waits until jobs have finished, and exits with their exit code.

import { existsSync } from 'node:fs'
import { parseDurationSeconds } from '../../../protocol/base/units.ts'
import type { Command, Context } from '../../base/command.ts'
import { exitCodes, messageOf, usageFailure } from '../../base/failure.ts'
import { hasOpenJobs, stateDirectory } from '../../base/state-directory.ts'
import type { JobHome } from '../../jobs/job-home.ts'
import { homeByIdOrName } from '../../jobs/job-lookup.ts'
import { expectsCopyBack, requireRecord, warnOfMissingRecords } from '../../results/lost-records.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { openRecords } from '../../results/records.ts'
import { resumeAgent } from '../../results/start-agent.ts'
import { watchJob } from './watch.ts'

export const wait: Command = {
  usage: ['[options] JOB...'],
  about:
    'Waits until the jobs have finished, and shows their progress. JOB is a number, an id, ID@SITE or a name. After ' +
    'Ctrl-C or a timeout, the jobs keep running.',
  options: {
    timeout: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      help: 'stop waiting after this time: 90s, 2h (default: never)',
    },
    fetch: { kind: 'value', value: 'DIR', help: 'then download the results of the job into DIR' },
    quiet: { kind: 'flag', short: 'q', help: 'print only failures' },
  },
  examples: [
    ['gridnode wait 3f2a --fetch results', 'wait for a job, and download its results'],
    ['gridnode wait --timeout 2h align count', 'wait up to two hours for two jobs'],
  ],
  notes:
    'Exit codes: 0 all jobs succeeded; 2 usage error; 3 the daemon is not running; 124 timeout; ' +
    '130 interrupted. Otherwise, the first unsuccessful job in the list returns the exit code of ' +
    'its first failed task, 79 if its results are not in place, or 1.',
  run: runWait,
}

/** Node's timers overflow after 24.8 days. */
const timeoutDaysMax = 24

async function runWait(context: Context): Promise<number> {
  const { args, terminal } = context
  const [fetchInto, quiet] = [args.value('fetch'), args.flag('quiet')]
  if (args.words.length === 0)
    throw usageFailure("expected a job id or name; 'gridnode status' lists the jobs")
  if (fetchInto !== undefined && args.words.length > 1)
    throw usageFailure('--fetch requires a single job')
  const timeout = timeoutOf(args.value('timeout'))
  const homes: JobHome[] = []
  for (const word of args.words) homes.push(await wholeJob(context, word))
  // A task ends only after its copy-back, so an agent that has died would make this wait forever.
  using _ = setInterval(() => void reviveAgent(context), agentCheckMs).unref()
  let result: number = exitCodes.done
  for (const home of homes) {
    const { job, label, site, detail } = home
    await checkRecord(context, home, quiet || fetchInto !== undefined)
    // A job may itself exit with the code of a timeout or an interrupt.
    let isAbandoned = false
    const code = await watchJob(context, {
      job,
      label,
      ...(site !== '' && { remote: home }),
      fetchInto,
      quiet,
      announce: false,
      timeout: detail.endedEpochMs === undefined ? timeout : undefined,
      onAbandoned: () => (isAbandoned = true),
    })
    if (isAbandoned) return code
    // The next command of a script expects the files of a batch job in its directory.
    const isAwaited =
      recordsOf(context)?.get(job) ??
      (fetchInto === undefined && site === '' && expectsCopyBack(context, await home.status()))
    const copyBack = isAwaited ? await import('../../results/root-results.ts') : undefined
    const copyCode = (await copyBack?.finishCopyBack(context, job, timeout)) ?? exitCodes.done
    if (copyCode === exitCodes.timedOut) {
      await terminal.err.write(`timed out: the results of job ${label} are not copied back yet\n`)
      return copyCode
    }
    result ||= code || copyCode
  }
  return result
}

const agentCheckMs = 5_000

async function reviveAgent(context: Context): Promise<void> {
  if (!hasOpenJobs(context.terminal)) return
  await resumeAgent(context, { printsExpired: false }).catch((error: unknown) =>
    context.terminal.err.write(`gridnode: cannot start your agent: ${messageOf(error)}\n`),
  )
}

/** Creates nothing for an account without batch jobs. */
function recordsOf({ terminal }: Context) {
  return existsSync(stateDirectory(terminal)) ? openRecords(terminal) : undefined
}

/** [COMMIT-6] The home waits up to a week for a copy-back, which needs a record. */
async function checkRecord(context: Context, { job, detail }: JobHome, isQuiet: boolean) {
  const records = recordsOf(context)
  if (records?.get(job)) return
  if (records?.isOpen(job)) {
    for (const row of await rowsOf(context, [job])) await requireRecord(context, records, row)
  } else if (!isQuiet && detail.endedEpochMs === undefined && expectsCopyBack(context, detail))
    await warnOfMissingRecords(context, [detail])
}

/** As in timeout(1), a number without a unit means seconds. */
function timeoutOf(text: string | undefined): AbortSignal | undefined {
  if (text === undefined) return undefined
  const seconds = /^[0-9]+$/.test(text) ? Number(text) : parseDurationSeconds(text)
  if (seconds !== undefined && seconds <= timeoutDaysMax * 86_400)
    return AbortSignal.timeout(seconds * 1_000)
  throw usageFailure(
    `--timeout: expected a duration such as 90s or 2h, up to ${timeoutDaysMax}d, got '${text}'`,
  )
}

async function wholeJob(context: Context, word: string): Promise<JobHome> {
  const home = await homeByIdOrName(context, word)
  if (home.name.tasks !== undefined) throw usageFailure(`expected an entire job, got '${word}'`)
  return home
}
