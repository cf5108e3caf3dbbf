// `gridnode status`: lists jobs, or shows the details of a job.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { QueryOf } from '../../protocol/api/route-request.ts'
import { jobLabel, shownStates } from '../../protocol/api/shown-state.ts'
import { numberOption } from '../base/arguments.ts'
import { wrap, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, printable } from '../base/output.ts'
import { warnOfQuarantine } from '../base/quarantine.ts'
import { hasOpenJobs } from '../base/state-directory.ts'
import type { AgentStatus, WithAgent } from '../jobs/agent-text.ts'
import { defaultUser } from '../jobs/default-user.ts'
import { detailsHint, listText } from '../jobs/list-text.ts'

export const status: Command = {
  usage: ['[options]', 'JOB...'],
  about:
    'Without JOB, lists unfinished and recently finished jobs, newest first. With JOB, shows ' +
    'the details of that job. JOB is a job number or id, a prefix of at least 4 digits, or a job name. ' +
    'Append task indices as in 3f2a[3-5], and a remote home site as in 3f2a@b.example. A name ' +
    'selects your newest job with that name; --name lists all of them.',
  options: {
    all: { kind: 'flag', short: 'a', help: 'all retained jobs (up to 30 days after they finish)' },
    open: { kind: 'flag', shownAs: 'unfinished', help: 'only pending and running jobs' },
    ended: { kind: 'flag', shownAs: 'finished', help: 'only finished jobs' },
    user: { kind: 'value', short: 'u', value: 'NAME', help: 'only jobs of this user' },
    'all-users': { kind: 'flag', short: 'A', help: 'jobs of all users, with a USER column' },
    name: { kind: 'value', value: 'NAME', help: 'only jobs with this name; * and ? are wildcards' },
    state: {
      kind: 'value',
      value: 'STATE',
      help: 'only jobs in this state: pending, running, ...',
    },
    site: { kind: 'value', value: 'SITE', help: 'only jobs with tasks at this site' },
    queue: { kind: 'value', short: 'q', value: 'NAME', help: 'only jobs in this queue' },
    project: { kind: 'value', value: 'NAME', help: 'only jobs of this project' },
    home: { kind: 'value', value: 'SITE', help: 'your jobs at another home site' },
    received: { kind: 'flag', help: 'with JOB: name all files that other sites have received' },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'maximum number of jobs (default: 20)' },
  },
  examples: [
    ['gridnode status', 'list current and recent jobs'],
    ['gridnode status 3f2a', 'show the start, usage, cost and failures of a job'],
    ["gridnode status --json | jq -r '.[] | .job'", 'print the job ids for a script'],
  ],
  notes:
    `The states are ${shownStates.join(', ')}. --state pending selects every job that has not ` +
    'started. The details of such a job include its expected start, which assumes that the jobs ' +
    'before it keep their order and run as long as their finished tasks, or else for their ' +
    'walltime. Failed tasks are grouped by exit code and error message, ignoring numbers and ' +
    'paths. At a shared site, the list contains only your own jobs, and the scripts and logs of ' +
    "other users' jobs are private.",
  advanced: {
    notes:
      '--state also accepts the states of the JSON output: waiting, auctioning and active. A job ' +
      'is active from its first award to its end. A job may start before its turn in a slot that ' +
      'the jobs before it cannot use. Short tasks may finish before their memory is sampled.',
  },
  run: runStatus,
}

/** Maximum number of jobs per response from the local daemon and from a remote site. */
const localJobsMax = 1_000
const remoteJobsMax = 200

async function runStatus(context: Context): Promise<number> {
  const { args, terminal, json } = context
  // Loaded lazily, because the list needs neither the signature packages nor the detail formatting.
  if (args.words.length > 0 || args.flag('received')) {
    const { showJobs } = await import('./jobs/show-jobs.ts')
    return showJobs(context, async (jobs) => (await withAgent(context, jobs)).jobs)
  }
  const chosen = (['all', 'open', 'ended'] as const).filter((name) => args.flag(name))
  if (chosen.length > 1) throw usageFailure(`--${chosen.join(' and --')} are mutually exclusive`)
  const limit =
    numberOption(args, 'limit', { max: localJobsMax }) ?? (chosen[0] === 'all' ? localJobsMax : 20)
  const filters = ['state', 'home'].some((option) => args.value(option) !== undefined)
    ? await import('../jobs/job-filter.ts')
    : undefined
  const filter = {
    name: args.value('name'),
    state: filters?.stateOption(args),
    site: args.value('site'),
    queue: args.value('queue'),
    project: args.value('project'),
  }
  const { name } = filter
  const patterns =
    name === undefined ? undefined : await import('../../protocol/base/name-pattern.ts')
  const named =
    name !== undefined && patterns?.isPattern(name) ? { name: undefined, like: name } : {}
  const isFiltered = Object.values(filter).some((value) => value !== undefined)
  const isPart =
    isFiltered ||
    args.flag('open') ||
    args.flag('ended') ||
    args.value('user') !== undefined ||
    args.value('home') !== undefined
  const state = chosen[0] ?? 'all'
  const { state: wanted, ...facts } = filter
  // The list also shows a job as held if its tasks were placed first.
  const byState = wanted === 'held' ? { shown: wanted } : filters?.stateQuery(wanted)
  const home = args.value('home')
  if (args.flag('all-users') && (home ?? args.value('user')) !== undefined) {
    throw usageFailure('--all-users cannot be combined with --user or --home')
  }
  const own = home === undefined ? await defaultUser(context) : undefined
  const query = { state, ...byState, ...facts, ...named, user: args.value('user') ?? own } as const
  const remoteLimit = isFiltered ? remoteJobsMax : Math.min(remoteJobsMax, limit)
  const remoteJobs =
    home === undefined
      ? undefined
      : await (
          await import('../jobs/job-home.ts')
        ).remoteJobs(context, home, {
          state,
          limit: remoteLimit,
        })
  const listed = remoteJobs
    ? remoteJobs
        .filter(
          (job) =>
            filters!.passes(job, { ...filter, name: undefined }) &&
            (name === undefined || patterns?.matchesNamePattern(name, job.name)),
        )
        .slice(0, limit)
    : await (filters?.selectedJobs(context, { ...query, limit }) ??
        context.client().call('GET /v1/jobs', { query: { ...query, limit } }))
  const isTruncated = remoteJobs
    ? remoteJobs.length === remoteLimit
    : !json && listed.length === limit && (await hasOlder(context, { ...query, skip: limit }))
  const older = !isTruncated
    ? ''
    : remoteJobs
      ? `only the newest ${remoteLimit} jobs at that site were searched\n`
      : `only the newest ${limit} are ` +
        `shown${limit < localJobsMax ? '; --limit N shows more' : ''}\n`
  const assigned = own === undefined || isPart ? [] : await assignedRentals(context, own)
  const { jobs, agent } = await withAgent(context, [
    ...assigned.filter(({ user }) => user !== own),
    ...listed,
  ])
  await warnOfQuarantine(context)
  if (json) await terminal.out.write(jsonText(jobs))
  else if (jobs.length > 0) {
    await terminal.out.write(
      listText(context, jobs) +
        detailsHint(context, jobs) +
        older +
        (await assignmentsText(context, jobs)) +
        (await allowanceWarnings(context, jobs)) +
        (await agentText(agent)),
    )
  } else {
    await terminal.out.write(
      older +
        (isPart
          ? "no matching jobs; run 'gridnode status' to list all jobs\n"
          : own !== undefined
            ? `${own} has no jobs; run 'gridnode status --all-users' to list all jobs\n`
            : "no jobs. Submit one with 'gridnode submit SCRIPT'.\n"),
    )
  }
  return exitCodes.done
}

async function withAgent<Job extends { readonly job: string }>(
  context: Context,
  jobs: readonly Job[],
): Promise<{ readonly jobs: readonly WithAgent<Job>[]; readonly agent?: AgentStatus }> {
  if (!hasOpenJobs(context.terminal)) return { jobs }
  const { agentProblem } = await import('../results/start-agent.ts')
  const problem = await agentProblem(
    context,
    jobs.map(({ job }) => job),
  )
  if (!problem) return { jobs }
  const { agent, affected } = problem
  return { agent, jobs: jobs.map((one) => (affected.has(one.job) ? { ...one, agent } : one)) }
}

async function agentText(agent: AgentStatus | undefined): Promise<string> {
  if (!agent) return ''
  const { agentLines } = await import('../jobs/agent-text.ts')
  return `${agentLines(agent).join('\n')}\n`
}

function assignedRentals({ client }: Context, user: string): Promise<readonly JobSummary[]> {
  return client().call('GET /v1/assignments', { query: { user } })
}

async function assignmentsText(context: Context, jobs: readonly JobSummary[]): Promise<string> {
  if (!jobs.some(({ rental }) => rental?.assignments)) return ''
  const { assignedMachines } = await import('../jobs/select-task.ts')
  const { withTimeLeft } = await import('../jobs/rental-text.ts')
  const lines = jobs.flatMap((job) =>
    assignedMachines(context.terminal, job).map((task) => {
      const note = `${printable(job.user)} has assigned you a machine`
      const command = context.suggest('shell', jobLabel(job), '--task', `${task}`)
      const text = withTimeLeft(note, job.rental, context.terminal.nowEpochMs())
      const fits = text.length + command.length + 2 <= context.terminal.out.columns()
      return `${text}:${fits ? ' ' : '\n  '}${command}\n`
    }),
  )
  return lines.join('')
}

/** Checks whether more jobs follow the skipped ones. */
async function hasOlder(context: Context, query: QueryOf<'GET /v1/jobs'>): Promise<boolean> {
  const [next] = await context.client().call('GET /v1/jobs', { query: { ...query, limit: 1 } })
  return next !== undefined
}

/**
 * Returns one warning line for each nearly exhausted allowance that pays for the user's listed
 * jobs.
 */
async function allowanceWarnings(
  { terminal }: Context,
  jobs: readonly JobSummary[],
): Promise<string> {
  if (!jobs.some(({ allowance }) => allowance)) return ''
  const { userName } = await import('../base/user-key.ts')
  const { allowanceWarning } = await import('../jobs/allowance-text.ts')
  const own = userName(terminal)
  const lines = jobs.flatMap(({ allowance, user }) =>
    allowance && user === own ? [printable(allowanceWarning(allowance, user))] : [],
  )
  return [...new Set(lines)]
    .map((line) => `${wrap(line, terminal.out.columns()).join('\n')}\n`)
    .join('')
}
