// `gridnode job alter`: changes the options of a submitted job.

import { limits } from '../../protocol/base/limits.ts'
import type { JobChange } from '../../protocol/rules/jobs/request.ts'
import { readDistantTime } from '../../protocol/scripts/options/begin-time.ts'
import { readSlurmDependency } from '../../protocol/scripts/options/dependency-syntax.ts'
import {
  entriesOf,
  optionTable,
  readAlteration,
  type AlterableName,
} from '../../protocol/scripts/options/option-table.ts'
import { numberOption } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { runAssign } from '../jobs/assign-machines.ts'
import { controlOptions, filterOptions, runControl } from '../jobs/control-command.ts'
import { homeByUniqueName } from '../jobs/job-lookup.ts'
import { constraintsOf } from '../submit/constraints.ts'
import { showingOnly, specOf, type OptionHelp } from '../submit/option-help.ts'
import { mailNotes, printNotes } from '../submit/preflight.ts'
import { siteNames } from '../submit/site-names.ts'
import { beginEpochMs } from '../submit/start-conditions.ts'

interface AlterHelp extends OptionHelp {
  /** An empty value means `none`. */
  readonly acceptsEmpty?: true
  /** Replaces the parser of `submit`, except for `none`. */
  readonly resolve?: (context: Context, text: string) => JobChange | Promise<JobChange>
}

const alterHelp: Readonly<Record<AlterableName, AlterHelp>> = {
  name: { value: 'NAME', help: 'new job name' },
  priority: { short: 'p', value: 'N', help: 'priority among your jobs: 0 to 2047' },
  walltime: { short: 't', value: 'TIME', help: 'time limit per task, such as 2h30m' },
  budget: {
    short: 'b',
    value: 'CREDITS',
    help: 'total budget; at least the amount spent or reserved',
  },
  'may-submit': {
    value: 'CREDITS',
    help: 'total budget of the children of a job submitted with --may-submit',
  },
  begin: {
    value: 'WHEN',
    help: 'earliest start: now+2h, 16:00, 2030-01-20T12:00; a date alone is 00:00 UTC',
    resolve: beginChange,
  },
  deadline: { value: 'WHEN', help: "every task must end by then; 'none': no limit" },
  'start-by': { value: 'WHEN', help: "every task must start by then; 'none': no limit" },
  'at-most': { value: 'LIST', help: "highest acceptable price: core-hour=2; 'none': no limit" },
  'sites-max': {
    value: 'N',
    help: "maximum number of sites used concurrently: 1 to 3; 'none': no limit",
  },
  late: { value: 'HOW', help: 'action for late tasks: end or finish' },
  notify: { value: 'LIST', help: 'notify on: start, end, fail, stuck, budget, all, none' },
  'notify-to': { value: 'ADDRESS', help: 'comma-separated email addresses' },
  after: {
    value: 'LIST',
    help: "dependencies, such as afterok:3f2a91c0b7d4; 'none' removes them",
    resolve: afterChange,
    acceptsEmpty: true,
  },
  require: {
    short: 'r',
    value: 'EXPR',
    help: 'site requirements; none or empty: any site',
    acceptsEmpty: true,
  },
  sites: {
    value: 'WHERE',
    help: 'anywhere, home, remote, or site names: A,B',
    resolve: sitesChange,
    acceptsEmpty: true,
  },
  queue: { value: 'NAME', help: 'move to another queue at the home site' },
}

const alterable = entriesOf(alterHelp).map(([name, { acceptsEmpty, resolve, ...help }]) => {
  const key = optionTable[name].alter?.name ?? name
  return { name, key, acceptsEmpty, resolve, spec: specOf(name, help) }
})

export const alter: Command = {
  usage: ['[options] JOB...'],
  about:
    'Changes the options of a submitted job. Changes to the walltime, requirements, sites, ' +
    'dependencies and begin time apply only to tasks that have not been awarded to a site; use ' +
    "'gridnode job requeue' to apply them to other tasks. If any change is rejected, the job is " +
    "left unchanged. To change cores, memory, GPUs or nodes, use 'gridnode resubmit'.",
  options: {
    ...showingOnly(
      ['rename', 'priority', 'walltime', 'budget', 'begin', 'deadline', 'after', 'sites'],
      Object.fromEntries(alterable.map(({ key, spec }) => [key, spec])),
    ),
    'at-once': {
      kind: 'value',
      value: 'N',
      shownAs: 'max-running',
      help: 'maximum number of concurrent tasks across all sites; 0: no limit',
    },
    assign: {
      kind: 'list',
      value: 'USER,...',
      help: "let each user enter one machine of a rental, in order; 'none' revokes",
    },
    'shared-account': {
      kind: 'flag',
      isAdvanced: true,
      help: 'with --assign: accept sites at which the users can reach all your tasks and their account',
    },
    ...filterOptions,
    ...controlOptions,
  },
  rejectedOptions: Object.fromEntries(
    ['cores', 'cpus', 'memory', 'mem', 'gpus', 'nodes'].map((name) => [
      name,
      `the resources of a job cannot be changed; use 'gridnode resubmit JOB --${name} VALUE'`,
    ]),
  ),
  examples: [
    ['gridnode job alter 3f2a --walltime 4h --budget 20', 'change the walltime and the budget'],
    ['gridnode job alter 3f2a --after none', 'remove all dependencies'],
    ['gridnode job alter 41cb --assign ada,bob', 'give machine 0 of a rental to ada, and 1 to bob'],
    [
      "gridnode job alter '41cb[1]' --assign none",
      'revoke machine 1, and end the sessions of its user',
    ],
  ],
  async run(context) {
    const { words } = context.args
    if (context.args.list('assign').length > 0) return runAssign(context)
    if (context.args.flag('shared-account'))
      throw usageFailure('--shared-account requires --assign')
    const change = await changeOf(context)
    // A job with a remote home is subject to that site's mail rules.
    if (change.notify_to !== undefined && !words.some((word) => word.includes('@'))) {
      await printNotes(context, await mailNotes(context, change.notify_to))
    }
    return runControl(context, 'alter', words, { change })
  },
}

async function changeOf(context: Context): Promise<JobChange> {
  const { args } = context
  const atOnce = numberOption(args, 'at-once', { min: 0, max: limits.tasksPerJob })
  let change: JobChange = atOnce === undefined ? {} : { tasks_at_once: atOnce }
  for (const { name, key, acceptsEmpty, resolve } of alterable) {
    const typed = args.value(key)
    if (typed === undefined) continue
    const text = typed === '' && acceptsEmpty ? 'none' : typed
    const part =
      resolve && text !== 'none'
        ? await resolve(context, text)
        : parsedChange(context, name, { key, text })
    change = { ...change, ...part }
  }
  if (Object.keys(change).length > 0) return change
  throw usageFailure("no changes specified; see 'gridnode help job alter'")
}

function parsedChange(
  { terminal }: Context,
  name: AlterableName,
  { key, text }: { readonly key: string; readonly text: string },
): JobChange | undefined {
  const read = readAlteration(name, text)
  if (!read.ok) throw usageFailure(`--${key}: ${read.refusal.detail}`)
  return read.value.change ?? constraintsOf(read.value.options, terminal.nowEpochMs())
}

/** Only the list of a job's sites can be changed, so a word is replaced by the current sites. */
async function sitesChange(context: Context, typed: string): Promise<JobChange> {
  const change = (text: string): JobChange =>
    parsedChange(context, 'sites', { key: 'sites', text })!
  const read = optionTable.sites.read(typed)
  if (!read.ok || !read.value.place) return change(typed)
  const names = await siteNames(context)
  if (names.includes(typed)) return change(typed)
  if (typed === 'anywhere') return change('none')
  const { site } = await context.client().call('GET /v1/info')
  const selected = typed === 'home' ? [site] : names.filter((name) => name !== site)
  if (selected.length === 0) throw usageFailure('--sites remote: no other site is known')
  return change(selected.join(','))
}

function beginChange({ terminal }: Context, text: string): JobChange {
  // A date alone is 00:00 UTC here, as docs/reference/jobs/scheduling.md states.
  const read = readDistantTime(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00Z` : text)
  if (!read.ok) throw usageFailure(`--begin: ${read.refusal.detail}`)
  return { begin_ms: beginEpochMs(read.value.begin, terminal.nowEpochMs())! }
}

/** Parses --after. As elsewhere, a job is specified by its id, a prefix of it or its name. */
async function afterChange(context: Context, text: string): Promise<JobChange> {
  const read = readSlurmDependency(text)
  if (!read.ok || !read.value.dependencies) {
    throw usageFailure(`--after: expected a list such as afterok:3f2a,afterany:41bb, got '${text}'`)
  }
  const { any, list } = read.value.dependencies
  const after: NonNullable<JobChange['after']>[number][] = []
  for (const { kind, job, delaySeconds } of list) {
    const jobId = kind === 'singleton' ? '' : (await homeByUniqueName(context, job)).job
    after.push({ kind, job: jobId, delay_seconds: delaySeconds })
  }
  return { after, after_any: any ? 1 : 0 }
}
