// `gridnode alter`: changes the options of a submitted job.

import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { parseCredits, parseDurationSeconds } from '../../protocol/base/units.ts'
import type { JobChange } from '../../protocol/rules/jobs/request.ts'
import { readSlurmBegin } from '../../protocol/scripts/options/begin-time.ts'
import { readSlurmDependency } from '../../protocol/scripts/options/dependency-syntax.ts'
import { readJobOption, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { slurmAliases } from '../../protocol/scripts/options/native-options.ts'
import type { Command, Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { controlOptions, filterOptions, runControl } from '../jobs/control-command.ts'
import { homeOf } from '../jobs/job-home.ts'
import { futureTime } from '../submit/constraints.ts'
import { mailNotes, printNotes } from '../submit/preflight.ts'

export const alter: Command = {
  usage: ['[options] JOB...'],
  about:
    'Changes the options of a submitted job. Changes to the walltime, requirements, sites, ' +
    'dependencies and begin time apply only to tasks that have not been awarded to a site; use ' +
    "'gridnode requeue' to apply them to other tasks. If any change is rejected, the job is " +
    'left unchanged.',
  options: {
    rename: { kind: 'value', value: 'NAME', help: 'new job name' },
    priority: {
      kind: 'value',
      short: 'p',
      value: 'N',
      help: 'priority among your jobs: 0 to 2047',
    },
    walltime: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      aliases: [slurmAliases.time],
      help: 'time limit per task, such as 2h30m',
    },
    budget: {
      kind: 'value',
      short: 'b',
      value: 'CREDITS',
      help: 'total budget; at least the amount spent or reserved',
    },
    'may-submit': {
      kind: 'value',
      value: 'CREDITS',
      help: 'total budget of the children of a job submitted with --may-submit',
    },
    'at-once': {
      kind: 'value',
      value: 'N',
      shownAs: 'max-running',
      help: 'maximum number of concurrent tasks across all sites; 0: no limit',
    },
    begin: { kind: 'value', value: 'WHEN', help: 'earliest start: now+2h or 2030-01-20T12:00:00' },
    deadline: {
      kind: 'value',
      value: 'WHEN',
      help: "every task must end by then; 'none': no limit",
    },
    'start-by': {
      kind: 'value',
      value: 'WHEN',
      help: "every task must start by then; 'none': no limit",
    },
    'at-most': {
      kind: 'value',
      value: 'LIST',
      shownAs: 'max-price',
      help: "highest acceptable price: core-hour=2; 'none': no limit",
    },
    'sites-max': {
      kind: 'value',
      value: 'N',
      shownAs: 'max-sites',
      help: "maximum number of sites used concurrently: 1 to 3; 'none': no limit",
    },
    late: { kind: 'value', value: 'HOW', help: 'action for late tasks: end or finish' },
    notify: {
      kind: 'value',
      value: 'LIST',
      help: 'notify on: start, end, fail, stuck, budget, all, none',
    },
    'notify-to': { kind: 'value', value: 'ADDRESS', help: 'comma-separated email addresses' },
    after: {
      kind: 'value',
      value: 'LIST',
      help: "dependencies, such as afterok:3f2a91c0b7d4; 'none' removes them",
    },
    require: {
      kind: 'value',
      short: 'r',
      value: 'EXPR',
      help: 'site requirements; empty: any site',
    },
    sites: { kind: 'value', value: 'SITE,...', help: 'allowed sites; empty: any site' },
    'to-queue': { kind: 'value', value: 'NAME', help: 'move to another queue at the home site' },
    ...filterOptions,
    ...controlOptions,
  },
  rejectedOptions: Object.fromEntries(
    ['cores', 'cpus', 'memory', 'mem', 'gpus'].map((name) => [
      name,
      `the resources of a job cannot be changed; cancel it and submit it again with --${name}`,
    ]),
  ),
  examples: [
    ['gridnode alter 3f2a --walltime 4h --budget 20', 'change the walltime and the budget'],
    ['gridnode alter 3f2a --after none', 'remove all dependencies'],
  ],
  async run(context) {
    const { words } = context.args
    const change = await changeOf(context)
    // A job with a remote home is subject to that site's mail rules.
    if (change.notify_to !== undefined && !words.some((word) => word.includes('@'))) {
      await printNotes(context, await mailNotes(context, change.notify_to))
    }
    return runControl(context, 'alter', words, { change })
  },
}

async function changeOf(context: Context): Promise<JobChange> {
  const { args, terminal } = context
  const one = <T>(
    option: string,
    read: (text: string) => T | undefined,
    form: string,
  ): T | undefined => {
    const text = args.value(option)
    if (text === undefined) return undefined
    const value = read(text)
    if (value !== undefined) return value
    throw usageFailure(`--${option}: expected ${form}, got '${text}'`)
  }
  const count =
    (max: number) =>
    (text: string): number | undefined =>
      /^[0-9]{1,6}$/.test(text) && Number(text) <= max ? Number(text) : undefined
  const after = await afterOf(context, args.value('after'))
  const change: { -readonly [K in keyof JobChange]: JobChange[K] | undefined } = {
    name: args.value('rename'),
    priority: one('priority', count(2_047), 'a number from 0 to 2047'),
    walltime_seconds: one('walltime', walltimeSeconds, 'a time such as 90m or 1:30:00'),
    budget: one('budget', parseCredits, 'credits such as 12.50'),
    may_submit: one('may-submit', parseCredits, 'credits such as 50'),
    tasks_at_once: one('at-once', count(limits.tasksPerJob), 'a number, or 0 for no limit'),
    begin_ms: one(
      'begin',
      (text) => beginMs(text, terminal.nowEpochMs()),
      'a time such as now+2h or 2030-01-20T12:00:00',
    ),
    ...constraintsIn(context),
    ...after,
    requirements: args.value('require'),
    sites: one('sites', sitesIn, 'comma-separated site names'),
    queue: args.value('to-queue'),
  }
  const given = Object.entries(change).filter(([, value]) => value !== undefined)
  if (given.length === 0) throw usageFailure("no changes specified; see 'gridnode help alter'")
  return Object.fromEntries(given) as JobChange
}

function walltimeSeconds(text: string): number | undefined {
  const read = readJobOption('walltime', text)
  return read.ok ? read.value.walltimeSeconds : parseDurationSeconds(text)
}

/** Parses the options that `alter` shares with `submit`. The value `none` removes a limit. */
function constraintsIn({ args, terminal }: Context): JobChange {
  const timed = (option: 'deadline' | 'start-by'): number | undefined => {
    const text = args.value(option)
    if (text === undefined || text === 'none') return text === undefined ? undefined : 0
    const read = readSlurmBegin(text)
    if (!read.ok) throw usageFailure(`--${option}: ${read.refusal.detail}`)
    return futureTime(option, read.value.begin!, terminal.nowEpochMs())
  }
  const [deadline, startBy] = [timed('deadline'), timed('start-by')]
  const read = (name: 'late' | 'at-most' | 'sites-max' | 'notify' | 'notify-to'): JobOptions => {
    const text = args.value(name)
    const found = text === undefined ? undefined : readJobOption(name, text)
    if (found && !found.ok) throw usageFailure(`--${name}: ${found.refusal.detail}`)
    return found?.value ?? {}
  }
  const { late } = read('late')
  const [{ notify }, { notifyTo }] = [read('notify'), read('notify-to')]
  const sitesMax = args.value('sites-max') === 'none' ? 0 : read('sites-max').sitesMax
  const atMost = args.value('at-most') === 'none' ? {} : read('at-most').atMost
  return {
    ...(deadline !== undefined && { deadline_ms: deadline }),
    ...(startBy !== undefined && { start_by_ms: startBy }),
    ...(late && { late }),
    ...(atMost && { at_most: atMost }),
    ...(sitesMax !== undefined && { sites_max: sitesMax }),
    ...(notify && { notify }),
    ...(notifyTo !== undefined && { notify_to: notifyTo }),
  }
}

function sitesIn(text: string): SiteName[] | undefined {
  if (text === '') return []
  const sites = text.split(',').map(parseSiteName)
  return sites.every((site) => site !== undefined) ? sites : undefined
}

function beginMs(text: string, nowMs: number): number | undefined {
  const relative = /^now(?:\+(.+))?$/.exec(text)
  if (relative) {
    const seconds = relative[1] === undefined ? 0 : parseDurationSeconds(relative[1])
    return seconds === undefined ? undefined : nowMs + seconds * 1_000
  }
  const at = /^\d{4}-\d{2}-\d{2}(T\d{2}:\d{2}(:\d{2})?Z?)?$/.test(text) ? Date.parse(text) : NaN
  return Number.isSafeInteger(at) ? at : undefined
}

/** Parses --after. As elsewhere, a job is specified by its id or a prefix of it. */
async function afterOf(
  context: Context,
  text: string | undefined,
): Promise<Pick<JobChange, 'after' | 'after_any'>> {
  if (text === undefined) return {}
  if (text === 'none' || text === '') return { after: [], after_any: 0 }
  const read = readSlurmDependency(text)
  if (!read.ok || !read.value.dependencies) {
    throw usageFailure(`--after: expected a list such as afterok:3f2a,afterany:41bb, got '${text}'`)
  }
  const { any, list } = read.value.dependencies
  const after: NonNullable<JobChange['after']>[number][] = []
  for (const { kind, job, delaySeconds } of list) {
    const jobId = kind === 'singleton' ? '' : (await homeOf(context, job)).job
    after.push({ kind, job: jobId, delay_seconds: delaySeconds })
  }
  return { after, after_any: any ? 1 : 0 }
}
