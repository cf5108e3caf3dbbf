// `gridnode status`: lists jobs, or shows one in full.

import type { JobSummary, NodeInfo } from '../../node/http/api/jobs.ts'
import { isPattern, likeName } from '../../protocol/base/name-pattern.ts'
import { numberOption } from '../base/arguments.ts'
import type { Query } from '../base/client.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { isSharedSite } from '../base/identify.ts'
import { age, credits, jsonText, printable, table } from '../base/output.ts'
import { warnOfQuarantine } from '../base/quarantine.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { passes, stateAsked } from '../jobs/job-filter.ts'
import { paintState } from '../jobs/job-text.ts'

export const status: Command = {
  usage: ['[options]', 'JOB...'],
  about:
    'Without JOB: the jobs that have not ended and those that ended lately, newest first. With ' +
    'JOB (an id, its first 4 or more digits, or a job name): everything about it; with tasks ' +
    'as in 3f2a[3-5] those alone; with a site as in 3f2a@b.example the job of that home. A ' +
    'name selects your newest job of that name; --name lists all of them. Processor ' +
    'time and memory are shown as far as the sites have measured them; brief tasks end before ' +
    'anybody has looked at their memory. Failed tasks are grouped by the last line of their ' +
    'standard error, and the end of that log is shown. At a shared site the list has only ' +
    "your own jobs, and the script and logs of other users' jobs are private.",
  options: {
    all: { kind: 'flag', short: 'a', help: 'all jobs the node remembers: 30 days after their end' },
    open: { kind: 'flag', shownAs: 'unfinished', help: 'only pending and running jobs' },
    ended: { kind: 'flag', shownAs: 'finished', help: 'only finished jobs' },
    user: { kind: 'value', short: 'u', value: 'NAME', help: 'only jobs of this user' },
    'all-users': { kind: 'flag', short: 'A', help: 'jobs of all users, with a column USER' },
    name: { kind: 'value', value: 'NAME', help: 'only jobs of this name, or like it with * and ?' },
    state: { kind: 'value', value: 'STATE', help: 'only jobs in this state: held, active, ...' },
    site: { kind: 'value', value: 'SITE', help: 'only jobs with tasks at this site' },
    queue: { kind: 'value', short: 'q', value: 'NAME', help: 'only jobs of this queue' },
    project: { kind: 'value', value: 'NAME', help: 'only jobs of this project' },
    home: { kind: 'value', value: 'SITE', help: 'your jobs whose home is another site' },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'at most N jobs (default 20)' },
  },
  examples: [
    ['gridnode status', 'what is going on'],
    ['gridnode status 3f2a', 'one job: its tasks, contracts and money'],
    ["gridnode status --json | jq -r '.[] | .job'", 'ids for a script'],
  ],
  run: runStatus,
}

/** The most jobs in one answer of this node, and of another site. */
const jobsHereMax = 1_000
const jobsThereMax = 200

async function runStatus(context: Context): Promise<number> {
  const { args, terminal, json } = context
  // Loaded only here: the list needs neither its packages for signatures nor its texts.
  if (args.words.length > 0) {
    const { showJobs } = await import('../jobs/show-jobs.ts')
    return showJobs(context, async () => args.value('user') ?? (await defaultUser(context)))
  }
  const chosen = (['all', 'open', 'ended'] as const).filter((name) => args.flag(name))
  if (chosen.length > 1) throw usageFailure(`choose one of --${chosen.join(' and --')}`)
  const limit =
    numberOption(args, 'limit', { max: jobsHereMax }) ?? (chosen[0] === 'all' ? jobsHereMax : 20)
  const filter = {
    name: args.value('name'),
    state: stateAsked(args),
    site: args.value('site'),
    queue: args.value('queue'),
    project: args.value('project'),
  }
  const { name } = filter
  const named = name !== undefined && isPattern(name) ? { name: undefined, like: name } : {}
  const isFiltered = Object.values(filter).some((value) => value !== undefined)
  const isPart =
    isFiltered ||
    args.flag('open') ||
    args.flag('ended') ||
    args.value('user') !== undefined ||
    args.value('home') !== undefined
  const state = chosen[0] ?? 'all'
  const { state: is, ...facts } = filter
  const home = args.value('home')
  if (args.flag('all-users') && (home ?? args.value('user')) !== undefined) {
    throw usageFailure('--all-users cannot be combined with --user or --home')
  }
  const own = home === undefined ? await defaultUser(context) : undefined
  const here = { state, is, ...facts, ...named, user: args.value('user') ?? own }
  const looked = isFiltered ? jobsThereMax : Math.min(jobsThereMax, limit)
  const there =
    home === undefined
      ? undefined
      : await (
          await import('../jobs/job-home.ts')
        ).jobsAt<readonly JobSummary[]>(context, home, {
          state,
          limit: looked,
        })
  const jobs = there
    ? there
        .filter(
          (job) =>
            passes(job, { ...filter, name: undefined }) &&
            (name === undefined || likeName(name, job.name)),
        )
        .slice(0, limit)
    : await context.client().get<readonly JobSummary[]>('/v1/jobs', { ...here, limit })
  const isCut = there
    ? there.length === looked
    : !json && jobs.length === limit && (await hasOlder(context, { ...here, skip: limit }))
  const older = !isCut
    ? ''
    : there
      ? `only the newest ${looked} jobs there were looked at\n`
      : `only the newest ${limit} are shown${limit < jobsHereMax ? '; --limit N shows more' : ''}\n`
  await warnOfQuarantine(context)
  if (json) await terminal.out.write(jsonText(jobs))
  else if (jobs.length > 0) {
    await terminal.out.write(listText(context, jobs) + older + (await nearlyText(context, jobs)))
  } else {
    await terminal.out.write(
      older +
        (isPart
          ? "no job is like that; 'gridnode status' lists all\n"
          : own !== undefined
            ? `${own} has no jobs; 'gridnode status --all-users' lists all users'\n`
            : "no jobs. Hand one in with 'gridnode submit SCRIPT'.\n"),
    )
  }
  return exitCodes.done
}

/** The user whose jobs are listed unless an option selects others; undefined: all users. */
async function defaultUser(context: Context): Promise<string | undefined> {
  const { args, directory, terminal } = context
  const isChosen = args.flag('all-users') || args.value('user') !== undefined
  if (isChosen || !isSharedSite(directory)) return undefined
  if ((await context.client().get<NodeInfo>('/v1/info')).showsAllJobs) return undefined
  return (await import('../base/user-key.ts')).userName(terminal)
}

/** Whether there are jobs behind those that were skipped. A node of version 1 cannot skip any. */
async function hasOlder(context: Context, query: Query): Promise<boolean> {
  const [next] = await context
    .client()
    .get<readonly JobSummary[]>('/v1/jobs', { ...query, limit: 1 })
    .catch(() => [])
  return next !== undefined
}

/** What pays for the user's own jobs in the list, where it is nearly spent: a line for each. */
async function nearlyText({ terminal }: Context, jobs: readonly JobSummary[]): Promise<string> {
  if (!jobs.some(({ allowance }) => allowance)) return ''
  const { userName } = await import('../base/user-key.ts')
  const own = userName(terminal)
  const lines = jobs.flatMap(({ allowance, user }) =>
    allowance && user === own
      ? [`nearly spent: ${printable(allowanceText(allowance, user))}\n`]
      : [],
  )
  return [...new Set(lines)].join('')
}

function listText(context: Context, jobs: readonly JobSummary[]): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  const hasUser = context.args.flag('all-users')
  return table(
    [
      { title: 'JOB' },
      ...(hasUser ? [{ title: 'USER', shrinkTo: 8 }] : []),
      { title: 'NAME', shrinkTo: 8 },
      { title: 'STATE', paint: (text) => paintState(text, style) },
      { title: 'DONE', align: 'right' },
      { title: 'RUN', align: 'right' },
      { title: 'COST', align: 'right' },
      { title: 'TIME', align: 'right' },
      { title: 'SITES', shrinkTo: 6 },
    ],
    jobs.map((job) => [
      job.job,
      ...(hasUser ? [job.user] : []),
      job.name,
      job.state,
      `${job.tasks.done}/${job.tasks.total}`,
      String(job.tasks.running),
      credits(job.spent),
      age(job.submittedEpochMs, job.endedEpochMs ?? now),
      job.sites.join(','),
    ]),
    { width: terminal.out.columns(), style },
  )
}
