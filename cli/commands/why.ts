// `gridnode why`: shows the auctions of a job, with each site's bid or its reason for not bidding.

import { nativeLines } from '../../protocol/api/copy-back/copy-back-text.ts'
import {
  totalClaimed,
  type JobDetail,
  type WhyResponse,
  type WhyRow,
} from '../../protocol/api/jobs.ts'
import { jobLabel, returnText } from '../../protocol/api/shown-state.ts'
import {
  noRoundYetText,
  revisionText,
  schedulingFacts,
} from '../../protocol/api/text/scheduling-text.ts'
import { copiesText, queuedSiteTexts, startText } from '../../protocol/api/text/start-text.ts'
import { unusableSiteTexts } from '../../protocol/api/text/unusable-sites.ts'
import { amountText, roundedCredits } from '../../protocol/base/amount-text.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { reasonName, reasonPhrase } from '../../protocol/base/standard-names.ts'
import { formatDuration, plural } from '../../protocol/base/units.ts'
import { toMoveText } from '../../protocol/rules/market/locality/transfer-text.ts'
import { numberOption } from '../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import {
  age,
  clockText,
  inLocalTime,
  itemTable,
  paintState,
  printable,
  table,
} from '../base/output.ts'
import { homeByIdOrName } from '../jobs/job-lookup.ts'
import { adviceLines, returnedTasksText, shortageLines } from '../jobs/job-text.ts'
import { withTimeLeft } from '../jobs/rental-text.ts'
import { bidTermsText, isStartUnknown, reasonText, verdictText } from '../jobs/why-text.ts'

export const why: Command = {
  usage: ['[options] JOB'],
  about:
    'Explains the placement of a job. For a pending job, it shows what the job waits for, its ' +
    'expected start, its position and its priority. For each auction, it shows the bids ranked ' +
    "by the job's policy, the awards, and the reason of each site that did not bid. The job's " +
    'contracts follow, with their charges.',
  options: {
    round: {
      kind: 'value',
      short: 'r',
      value: 'N',
      help: 'show only this round (default: the last 3)',
    },
  },
  examples: [
    ['gridnode why 3f2a', 'show the bids, refusals and awards of a job'],
    ["gridnode why 3f2a --json | jq '.rounds[-1].rows'", 'print the last round as JSON'],
  ],
  notes:
    'SLOTS is the number of tasks that a site could start at once, or queue if it was full. ' +
    'WAIT and DONE IN are its estimates at the time of the bid. BILLED is what the site has ' +
    'claimed, and PAID is what the home has accepted. ' +
    'For a job with 16 MiB of inputs or more, TO MOVE shows what a site must fetch first and ' +
    'the estimated time, which WAIT and DONE IN include. ' +
    "See 'gridnode help reasons' for the meaning of each reason.",
  run: runWhy,
}

const roundsShown = 3

async function runWhy(context: Context): Promise<number> {
  const { args } = context
  const [jobArg, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected one job, got ${args.words.length}`)
  const chosen = numberOption(args, 'round', {})
  const home = await homeByIdOrName(context, jobArg)
  const response = await home.why()
  const rounds =
    chosen === undefined ? response.rounds : response.rounds.filter(({ round }) => round === chosen)
  if (chosen !== undefined && rounds.length === 0 && response.rounds.length > 0) {
    const retained = response.rounds.map(({ round }) => round).join(', ')
    throw failure(
      'not_found',
      `round ${chosen} of job ${home.label} not found; available rounds: ${retained}`,
    )
  }
  const shown = { ...response, rounds }
  return printResult(
    context,
    shown,
    () => whyText(context, shown, home.detail) + contractsText(context, home.detail),
  )
}

function whyText(context: Context, response: WhyResponse, detail: JobDetail): string {
  const { style } = context
  const width = Math.min(context.terminal.out.columns(), 100)
  const now = context.terminal.nowEpochMs()
  const reason = returnText(detail) ?? response.note
  const note = withTimeLeft(printable(inLocalTime(reason, now)), response.rental, now)
  const clock = (at: number): string => clockText(at, now)
  const start = response.start ? [['start', startText(response.start, now, clock)]] : []
  const queued = queuedSiteTexts(detail, now, clock).map((text) => ['queued at', text])
  const unusable = unusableSiteTexts(detail).map((text) => ['excluded', text])
  const head = [
    ...wrap(`job ${jobLabel(detail)}: ${note}`, width),
    ...nativeLines(detail)
      .flatMap((text) => wrap(printable(text), width - 2))
      .map((line) => `  ${line}`),
    ...adviceLines(context, { ...response, number: detail.number, home: detail.home }, width),
    ...shortageLines(context, detail, width),
    ...[...start, ...queued, ...unusable, ...schedulingFacts(response.scheduling, clock)].flatMap(
      ([label, text]) => wrap(printable(`${label}: ${text}`), width - 2).map((line) => `  ${line}`),
    ),
  ]
  const parts = [`${head.join('\n')}\n${returnedTasksText(context, response.givenBack)}`]
  const hidden = Math.max(0, response.rounds.length - roundsShown)
  if (hidden > 0) parts.push(`${plural(hidden, 'earlier round')} not shown (--round N)\n`)
  if (response.rounds.length === 0) {
    const text = `no auction was held${response.scheduling ? ` yet: ${noRoundYetText}` : ''}`
    parts.push(`${wrap(text, width).join('\n')}\n`)
  }
  for (const round of response.rounds.slice(-roundsShown)) {
    const when =
      round.closedEpochMs === undefined
        ? 'still open'
        : `bids as of ${age(round.closedEpochMs, now)} ago`
    const title = style.bold(`auction round ${round.round}`)
    const purpose = round.isRevision ? listed(`this round ${revisionText}`, width) : ''
    parts.push(
      `${title}: ${when}, ranked by the policy '${round.policy}'\n${purpose}${rowsText(context, round.rows)}` +
        unnamedText(context, round),
    )
  }
  if (detail.start && detail.tasks.queued > 0) {
    parts.push('WAIT and DONE IN were estimates when the site bid; the start above is current.\n')
  }
  return parts.join('\n')
}

function contractsText(context: Context, { contracts }: JobDetail): string {
  const { style } = context
  if (contracts.length === 0) return ''
  const text = itemTable(context, contracts, [
    { title: 'CONTRACT', cell: (row) => row.contract },
    { title: 'SITE', shrinkTo: 8, cell: (row) => row.site },
    {
      title: 'STATE',
      paint: (text) => paintState(text, style),
      shrinkTo: 6,
      // A contract is 'working' even while all its tasks are queued.
      cell: (row) => (row.state === 'working' ? 'awarded' : row.state),
    },
    { title: 'SLOTS', align: 'right', cell: (row) => String(row.slots) },
    { title: 'TASKS', align: 'right', cell: (row) => countText(row.tasks, row.copies) },
    { title: 'RESERVED', align: 'right', cell: (row) => roundedCredits(row.held) },
    { title: 'BILLED', align: 'right', cell: (row) => roundedCredits(totalClaimed(row)) },
    { title: 'PAID', align: 'right', cell: (row) => roundedCredits(row.accepted) },
  ])
  return `\n${style.bold('contracts')}, with amounts in cr\n${text}`
}

function rowsText(context: Context, rows: readonly WhyRow[]): string {
  const { style, terminal } = context
  const bids = rows
    .filter((row) => row.verdict === 'bid')
    .toSorted((a, b) => (a.rank ?? rows.length) - (b.rank ?? rows.length))
  const others = rows
    .filter((row) => row.verdict !== 'bid')
    .toSorted((a, b) => compareBytes(a.site, b.site))
  const layout = { width: terminal.out.columns(), style, indent: 2 }
  const hasTransfer = bids.some((row) => row.transferBytes !== undefined)
  let text = ''
  if (bids.length > 0) {
    text += table(
      [
        { title: '#', align: 'right' },
        { title: 'BIDDER', shrinkTo: 10 },
        { title: 'SLOTS', align: 'right' },
        { title: 'TASK PRICE', align: 'right' },
        ...(hasTransfer ? [{ title: 'TO MOVE', align: 'right' } as const] : []),
        { title: 'WAIT', align: 'right' },
        { title: 'DONE IN', align: 'right' },
        { title: 'AWARDED', align: 'right' },
      ],
      bids.map((row) => [
        row.rank === undefined ? '' : String(row.rank),
        row.site,
        row.slots === undefined ? '' : String(row.slots || 'queue'),
        row.taskPrice === undefined ? '' : amountText(row.taskPrice),
        ...(hasTransfer ? [toMoveText(row)] : []),
        isStartUnknown(row) ? 'unknown' : delayText(row.startInSeconds),
        row.completionInSeconds === undefined ? '' : formatDuration(row.completionInSeconds),
        countText(row.awardedTasks, row.copies),
      ]),
      layout,
    )
  }
  const copies = copiesText(bids)
  if (copies !== undefined) text += listed(copies, layout.width)
  for (const row of bids) {
    const terms = bidTermsText(row)
    if (terms !== undefined) text += listed(terms, layout.width)
    text += excludedText(context, row)
  }
  for (const row of others) text += otherText(row, Math.min(layout.width, 100))
  if (rows.length === 0) text += '  no offers were available\n'
  return text
}

/** Summarizes by reason the sites that are not listed individually [ANNOUNCE-15]. */
function unnamedText(context: Context, { unnamed = [] }: WhyResponse['rounds'][number]): string {
  if (unnamed.length === 0) return ''
  const sites = unnamed.reduce((sum, row) => sum + row.sites, 0)
  const reasons = unnamed
    .map((row) => `${printable(reasonName(row.reason))} (${row.sites})`)
    .join(', ')
  return listed(`${plural(sites, 'more site')}: ${reasons}`, context.terminal.out.columns())
}

function countText(tasks: number | undefined, copies: number | undefined): string {
  if (!copies) return String(tasks ?? '')
  return `${tasks ? `${tasks} + ` : ''}${copies} ${copies === 1 ? 'sibling' : 'siblings'}`
}

function delayText(seconds: number | undefined): string {
  if (seconds === undefined) return ''
  return seconds <= 0 ? 'none' : formatDuration(seconds)
}

/** Describes a bid that the job's constraints exclude. */
function excludedText({ terminal }: Context, { site, reason, detail }: WhyRow): string {
  if (reason === undefined || detail === undefined) return ''
  const message = inLocalTime(detail, terminal.nowEpochMs())
  return listed(`${site}, ${reasonPhrase(reason)}: ${message}`, terminal.out.columns())
}

function otherText(row: WhyRow, width: number): string {
  return listed(`${row.site} ${verdictText(row)}${reasonText(row)}`, width)
}

function listed(message: string, columns: number): string {
  const [first = '', ...more] = wrap(printable(message), Math.min(columns, 100) - 6)
  return `${[`  - ${first}`, ...more.map((line) => `      ${line}`)].join('\n')}\n`
}
