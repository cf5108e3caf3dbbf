// Shows what a job would cost, as a table to choose from. Text only.

import type { PlanRow, QuotedSite, QuoteResponse } from '../../node/http/api/quotes.ts'
import { formatBytes, formatCredits, formatDuration } from '../../protocol/base/units.ts'
import type { Constraints } from '../../protocol/rules/jobs/constraints.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { siteCountsText } from '../../protocol/rules/market/site-counts.ts'
import { wrap, type Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { clockText, credits, inLocalTime, plural, printable, table } from '../base/output.ts'
import { reasonText, verdictText } from '../jobs/why-text.ts'

const sitesNamed = 2
const together: Readonly<Record<number, string>> = { 1: 'no site alone', 2: 'no two sites' }

export interface QuotedJob {
  readonly document: JobDocument
  readonly wishes: Constraints
  /** Of the wishes, as they were typed. */
  readonly times: string
}

/** `8 tasks, each 4 cores, 1 GPU, at most 2h` */
export function sizeText(document: JobDocument, tasks: number): string {
  const { cores, memory_mib: memory, gpus = 0, walltime_seconds: walltime } = document
  const each = [
    plural(cores, 'core'),
    formatBytes(memory * 1_048_576),
    ...(gpus > 0 ? [plural(gpus, 'GPU')] : []),
    `at most ${formatDuration(walltime)}`,
  ]
  return tasks === 1 ? `a task of ${each.join(', ')}` : `${tasks} tasks, each ${each.join(', ')}`
}

/** The table and what is to be known beside it; with `all` every plan and every site. */
export function plansText(context: Context, answer: QuoteResponse, all: boolean): string {
  const {
    terminal: { out },
    style,
  } = context
  const rows = all ? answer.plans : answer.plans.slice(0, answer.shown)
  const now = answer.madeEpochMs
  const text = table(
    [
      { title: '#', align: 'right' },
      { title: 'WHERE', shrinkTo: 20 },
      { title: 'STARTS' },
      { title: 'DONE BY', align: 'right' },
      { title: 'AT MOST', align: 'right' },
      { title: 'USUALLY', align: 'right' },
    ],
    rows.map((row) => [
      `${row.best ? '* ' : ''}${row.number}`,
      row.sites.map(({ site }) => site).join(' + '),
      startText(row, now),
      clockText(row.doneEpochMs, now),
      inCents(row.atMost),
      row.usually === undefined ? '-' : inCents(row.usually),
    ]),
    { width: out.columns(), style },
  )
  return `${text}${notesText(answer, { all, width: Math.min(out.columns(), 100) })}`
}

/** Rounded up, so that nothing costs more than it says. */
function inCents(amount: string): string {
  const cent = 10_000n
  return credits(String(((BigInt(amount) + cent - 1n) / cent) * cent))
}

function startText({ startsEpochMs }: PlanRow, now: number): string {
  return startsEpochMs <= now ? 'now' : `by ${clockText(startsEpochMs, now)}`
}

function notesText(
  answer: QuoteResponse,
  { all, width }: { readonly all: boolean; readonly width: number },
): string {
  const lines: string[] = []
  const more = answer.all - answer.shown
  if (more > 0 && !all) {
    lines.push(
      `${plural(more, 'other')} ${more === 1 ? 'is' : 'are'} dearer, later or at more ` +
        'sites than one of these (--all)',
    )
  }
  if (all && answer.all > answer.plans.length) {
    lines.push(`${answer.all - answer.plans.length} more are not kept`)
  }
  const { queue, beginsEpochMs } = answer
  if (beginsEpochMs !== undefined) {
    lines.push(
      `prices are those listed for ${clockText(beginsEpochMs, answer.madeEpochMs)}, at ` +
        'full load; the times assume that the sites are no busier then than now',
    )
  }
  if (queue) {
    const opens = clockText(queue.opensEpochMs, answer.madeEpochMs)
    lines.push(
      `queue ${queue.name} opens at ${opens}; prices are those of ` +
        (beginsEpochMs === undefined ? 'now' : 'the begin'),
    )
  }
  lines.push(...leftOutLines(answer, all))
  return lines.map((line) => `${wrap(printable(line), width).join('\n  ')}\n`).join('')
}

/** Whether the owner's wishes leave a bid standing. */
function isBidder({ verdict, reason }: QuotedSite): boolean {
  return verdict === 'bid' && reason === undefined
}

/** The sites that cannot take the job, each with its reason; of many sites only the reasons. */
export function leftOutLines(
  { sites, unnamed = [], madeEpochMs }: QuoteResponse,
  all: boolean,
): string[] {
  // Sites that the user's own options exclude are no news.
  const others = sites.filter((row) => !isBidder(row) && (all || row.reason !== 'placement'))
  if (all || (others.length <= sitesNamed && unnamed.length === 0)) {
    return [
      ...others.map((row) => inLocalTime(siteText(row), madeEpochMs)),
      ...unnamed.map(({ reason, sites: count }) => `${count} more: ${reason}`),
    ]
  }
  if (others.length + unnamed.length === 0) return []
  return [
    `${plural(others.length + unnamed.reduce((sum, one) => sum + one.sites, 0), 'site')} ` +
      `cannot take it: ${reasonsText({ sites, unnamed })} (--all)`,
  ]
}

function siteText(row: QuotedSite): string {
  const { site, verdict, reason = '', detail = '' } = row
  return verdict === 'bid'
    ? `${site}, ${reason.replaceAll('_', ' ')}: ${detail}`
    : `${site} ${verdictText(row)}${reasonText(row)}`
}

/** `2 sites have too few GPUs, 1 site gives too little credit` */
export function reasonsText({
  sites,
  unnamed = [],
}: Pick<QuoteResponse, 'sites' | 'unnamed'>): string {
  const counts = new Map(unnamed.map(({ reason, sites: count }) => [reason, count]))
  const word = ({ reason, verdict }: QuotedSite): string => reason ?? verdict
  for (const row of sites) {
    if (!isBidder(row)) counts.set(word(row), (counts.get(word(row)) ?? 0) + 1)
  }
  return siteCountsText(counts)
}

/** What to do when there is nothing to choose from. */
export function noPlan({ document, wishes }: QuotedJob, answer: QuoteResponse): Error {
  const { sites, tasks, madeEpochMs } = answer
  const bids = sites.filter(isBidder)
  if (bids.length === 0) {
    const lines = leftOutLines(answer, true).map((line) => `  ${line}`)
    const none =
      answer.beginsEpochMs === undefined
        ? 'no site can run it now'
        : `no plan from ${clockText(answer.beginsEpochMs, madeEpochMs)} on, by the present bids`
    return failure('no_bids', `${none}: ${reasonsText(answer)}\n${lines.join('\n')}`)
  }
  const cheapest = bids.reduce(
    (least, { taskPrice = '0' }) => (BigInt(taskPrice) < least ? BigInt(taskPrice) : least),
    BigInt(bids[0]!.taskPrice ?? '0'),
  )
  const cost = cheapest * BigInt(tasks)
  const budget = BigInt(answer.budget)
  if (cost > budget) {
    const least = `all of it costs at least ${formatCredits(cost)}`
    return failure(
      'no_plan',
      budget < document.budget
        ? `${least}, and ${formatCredits(budget)} is left of the money that pays for it`
        : `${least}, the budget is ${formatCredits(budget)}: give more with --budget`,
    )
  }
  const { deadline_ms: deadline = 0, sites_max: most = 0 } = wishes
  if (deadline > 0 && wishes.late !== 'finish') {
    const lines = leftOutLines(answer, false).map((line) => `\n  ${line}`)
    return failure(
      'no_plan',
      `no plan ends all ${tasks} tasks by ` +
        `${clockText(deadline, madeEpochMs)}: give a later --deadline, or --late finish` +
        lines.join(''),
    )
  }
  const each = bids.map(({ site, tasksMax = 0 }) => `${site} ${tasksMax}`).join(', ')
  return failure(
    'no_plan',
    `${together[most] ?? 'no three sites'} can take all ${tasks} ` +
      `tasks: ${each}. Submit it without a choice: tasks go where slots open`,
  )
}
