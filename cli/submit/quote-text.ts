// Formats a quote as a table of plans.

import type { PlanRow, QuotedSite, QuoteResponse } from '../../protocol/api/quotes.ts'
import { soonerText } from '../../protocol/api/text/start-text.ts'
import { reasonName, reasonPhrase } from '../../protocol/base/standard-names.ts'
import { formatBytes, formatCredits, formatDuration, plural } from '../../protocol/base/units.ts'
import type { Constraints } from '../../protocol/rules/jobs/constraints.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { JobPieces } from '../../protocol/rules/market/locality/pieces.ts'
import { toMoveText } from '../../protocol/rules/market/locality/transfer-text.ts'
import { siteCountsText } from '../../protocol/rules/market/site-counts.ts'
import { wrap, type Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { clockText, credits, inLocalTime, printable, table } from '../base/output.ts'
import { bidTermsText, isStartUnknown, reasonText, verdictText } from '../jobs/why-text.ts'

const sitesNamed = 2
const together: Readonly<Record<number, string>> = { 1: 'no single site', 2: 'no two sites' }

export interface QuotedJob {
  readonly document: JobDocument
  readonly constraints: Constraints
  /** The time constraints as the user specified them. */
  readonly times: string
  /** Identifies large inputs, so that the quote reflects which sites have them. */
  readonly pieces?: JobPieces | undefined
}

/** Formats the job size, such as `8 tasks, each 4 cores, 1 GiB, 1 GPU, at most 2h`. */
export function sizeText(document: JobDocument, tasks: number): string {
  const { cores, memory_mib: memory, gpus = 0, walltime_seconds: walltime } = document
  const nodes = document.chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1
  const each = [
    plural(cores, 'core') + (nodes > 1 ? ` on ${nodes} nodes` : ''),
    formatBytes(memory * 1_048_576),
    ...(gpus > 0 ? [plural(gpus, 'GPU')] : []),
    `at most ${formatDuration(walltime)}`,
  ]
  return tasks === 1 ? `1 task with ${each.join(', ')}` : `${tasks} tasks, each ${each.join(', ')}`
}

/** Formats the table and its notes. With `all`, it includes every plan and every site. */
export function plansText(context: Context, response: QuoteResponse, all: boolean): string {
  const {
    terminal: { out },
    style,
  } = context
  const rows = all ? response.plans : response.plans.slice(0, response.shown)
  const now = response.madeEpochMs
  const hasTransfer = rows.some((row) => row.transferBytes !== undefined)
  const hasTypical = rows.some((row) => row.usually !== undefined)
  const text = table(
    [
      { title: '#', align: 'right' },
      { title: 'SITES', shrinkTo: 20 },
      ...(hasTransfer ? [{ title: 'TO MOVE', align: 'right' } as const] : []),
      { title: 'STARTS' },
      { title: 'DONE BY', align: 'right' },
      { title: 'AT MOST', align: 'right' },
      ...(hasTypical ? [{ title: 'TYPICAL', align: 'right' } as const] : []),
    ],
    rows.map((row) => [
      `${row.best ? '* ' : ''}${row.number}`,
      row.sites.map(({ site }) => site).join(' + '),
      ...(hasTransfer ? [toMoveText(row)] : []),
      startText(row, now),
      row.isDoneUnknown ? 'unknown' : clockText(row.doneEpochMs, now),
      inCents(row.atMost),
      ...(hasTypical ? [row.usually === undefined ? '-' : inCents(row.usually)] : []),
    ]),
    { width: out.columns(), style },
  )
  return `${text}${notesText(response, { all, width: Math.min(out.columns(), 100) })}`
}

/** Rounds up to cents, so that the cost never exceeds the displayed amount. */
export function inCents(amount: string): string {
  const cent = 10_000n
  return credits(String(((BigInt(amount) + cent - 1n) / cent) * cent))
}

function startText({ startsEpochMs, isStartUnknown }: PlanRow, now: number): string {
  if (isStartUnknown) return 'unknown'
  return startsEpochMs <= now ? 'now' : `by ${clockText(startsEpochMs, now)}`
}

function notesText(
  response: QuoteResponse,
  { all, width }: { readonly all: boolean; readonly width: number },
): string {
  const lines: string[] = []
  const more = response.all - response.shown
  if (more > 0 && !all) {
    lines.push(
      `${plural(more, 'other plan')} ${more === 1 ? 'is' : 'are'} more expensive, slower or ` +
        'spread over more sites (--all)',
    )
  }
  if (all && response.all > response.plans.length) {
    lines.push(`${response.all - response.plans.length} more are not shown`)
  }
  const { queue, beginsEpochMs } = response
  if (beginsEpochMs !== undefined) {
    lines.push(
      `prices are the list prices for ${clockText(beginsEpochMs, response.madeEpochMs)} at full ` +
        'load; times assume that the sites are no busier than now',
    )
  }
  if (queue) {
    const opens = clockText(queue.opensEpochMs, response.madeEpochMs)
    lines.push(
      `queue ${queue.name} opens at ${opens}; prices are as of ` +
        (beginsEpochMs === undefined ? 'now' : 'the begin time'),
    )
  }
  const best = response.plans.find((plan) => plan.best)
  const mayMove =
    best !== undefined &&
    best.startsEpochMs >
      (beginsEpochMs ?? response.madeEpochMs) + (best.transferSeconds ?? 0) * 1_000 &&
    response.sites.filter(isBidder).length > best.sites.length
  if (mayMove) {
    lines.push(`without --take, the job may start sooner at another site, at that site's price`)
  }
  const planned = new Set(response.plans.flatMap((plan) => plan.sites.map(({ site }) => site)))
  const queues = response.sites.some(
    (row) => planned.has(row.site) && row.slots === 0 && !isStartUnknown(row),
  )
  if (queues) lines.push(`if the job has to queue, ${soonerText}`)
  for (const row of response.sites) {
    const terms = planned.has(row.site) ? bidTermsText(row) : undefined
    if (terms !== undefined) lines.push(terms)
    if (all && isBidder(row) && !planned.has(row.site) && response.all === response.plans.length)
      lines.push(`${row.site} bids, but is in no plan within the job's budget, credit and limits`)
  }
  lines.push(...excludedLines(response, all))
  return lines.map((line) => `${wrap(printable(line), width).join('\n  ')}\n`).join('')
}

/** Checks whether a site made a bid that the job's constraints do not exclude. */
function isBidder({ verdict, reason }: QuotedSite): boolean {
  return verdict === 'bid' && reason === undefined
}

/**
 * Lists the sites that cannot run the job, with their reasons. Many sites are summarized by reason.
 */
function excludedLines(
  { sites, unnamed = [], madeEpochMs }: QuoteResponse,
  all: boolean,
): string[] {
  // Sites excluded by the user's own options need no explanation.
  const others = sites.filter((row) => !isBidder(row) && (all || row.reason !== 'placement'))
  if (all || (others.length <= sitesNamed && unnamed.length === 0)) {
    return [
      ...others.map((row) => inLocalTime(siteText(row), madeEpochMs)),
      ...unnamed.map(({ reason, sites: count }) => `${count} more: ${reasonName(reason)}`),
    ]
  }
  if (others.length + unnamed.length === 0) return []
  return [
    `${plural(others.length + unnamed.reduce((sum, one) => sum + one.sites, 0), 'site')} ` +
      `cannot run the job: ${reasonsText({ sites, unnamed })} (--all)`,
  ]
}

function siteText(row: QuotedSite): string {
  const { site, verdict, reason = '', detail = '' } = row
  return verdict === 'bid'
    ? `${site}, ${reasonPhrase(reason)}: ${detail}`
    : `${site} ${verdictText(row)}${reasonText(row)}`
}

/** Counts the sites by reason, such as `2 sites have too few GPUs`. */
function reasonsText({ sites, unnamed = [] }: Pick<QuoteResponse, 'sites' | 'unnamed'>): string {
  const counts = new Map(unnamed.map(({ reason, sites: count }) => [reason, count]))
  const reasonOf = ({ reason, verdict }: QuotedSite): string => reason ?? verdict
  for (const row of sites) {
    if (!isBidder(row)) counts.set(reasonOf(row), (counts.get(reasonOf(row)) ?? 0) + 1)
  }
  return siteCountsText(counts)
}

/** Creates the error for a quote without plans, with a suggested fix. */
export function noPlan({ document, constraints }: QuotedJob, response: QuoteResponse): Error {
  const { sites, tasks, madeEpochMs } = response
  const bids = sites.filter(isBidder)
  if (bids.length === 0) {
    const lines = excludedLines(response, true).map((line) => `  ${line}`)
    const none =
      response.beginsEpochMs === undefined
        ? 'no site can currently run the job'
        : 'the current bids allow no plan starting at ' +
          `${clockText(response.beginsEpochMs, madeEpochMs)}`
    return failure('no_bids', `${none}: ${reasonsText(response)}\n${lines.join('\n')}`)
  }
  const cheapest = bids.reduce(
    (least, { taskPrice = '0' }) => (BigInt(taskPrice) < least ? BigInt(taskPrice) : least),
    BigInt(bids[0]!.taskPrice ?? '0'),
  )
  const cost = cheapest * BigInt(tasks)
  const budget = BigInt(response.budget)
  if (cost > budget) {
    const least = `the job costs at least ${formatCredits(cost)}`
    return failure(
      'no_plan',
      budget < document.budget
        ? `${least}, but only ${formatCredits(budget)} of the allocation is left`
        : `${least}, but the budget is ${formatCredits(budget)}; increase it with --budget`,
    )
  }
  const { deadline_ms: deadline = 0, sites_max: sitesMax = 0 } = constraints
  if (deadline > 0 && constraints.late !== 'finish') {
    const unknown = bids
      .filter(isStartUnknown)
      .map(({ site }) => `${site}: the wait is unknown; without a plan, the job can queue there`)
    const lines = [...unknown, ...excludedLines(response, false)].map((line) => `\n  ${line}`)
    return failure(
      'no_plan',
      `no plan finishes all ${tasks} tasks by ${clockText(deadline, madeEpochMs)}; specify a ` +
        'later --deadline, or --late finish' +
        lines.join(''),
    )
  }
  const each = bids.map(({ site, tasksMax = 0 }) => `${site} ${tasksMax}`).join(', ')
  return failure(
    'no_plan',
    `${together[sitesMax] ?? 'no three sites'} can ` +
      `run all ${tasks} tasks: ${each}. Submit the job ` +
      'without a plan to place tasks as slots become free',
  )
}
