// `gridnode bids`: lists recent calls for bids from other sites, with the price offered and the
// outcome.

import type { BidsResponse, CallRow } from '../../protocol/api/bids.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import { formatDuration, formatPermille, plural } from '../../protocol/base/units.ts'
import { numberOption } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { itemTable, two } from '../base/output.ts'

export const bids: Command = {
  usage: ['[options]'],
  about:
    'Lists recent calls for bids from other sites, to help you tune your prices. Each line ' +
    'shows the requested resources, the price list row and factor applied, the maximum cost ' +
    "per task, and the outcome. BY shows what set the price: the site's rules, its load, its " +
    'pricing program, or the configuration if the program did not respond. The daemon keeps ' +
    'the last 1,000 calls in memory.',
  options: {
    home: { kind: 'value', value: 'SITE', help: 'show only calls from this site' },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'maximum number of calls (default: 20)' },
  },
  examples: [
    ['gridnode bids', 'list the last 20 calls'],
    ['gridnode bids --home b.example --limit 1000', 'list all recorded calls from one site'],
  ],
  run: runBids,
}

async function runBids(context: Context): Promise<number> {
  const { args } = context
  if (args.words.length > 0)
    throw usageFailure('unexpected argument; to select a site, use --home SITE')
  const limit = numberOption(args, 'limit', { max: 1_000 }) ?? 20
  const query = { limit, home: args.value('home') }
  const response = await context.client().call('GET /v1/bids', { query })
  return printResult(context, response, () => listText(context, response))
}

function listText(context: Context, response: BidsResponse): string {
  const { calls, total, won, lost, refused, sinceEpochMs = 0 } = response
  if (total === 0) return 'no calls for bids received since the daemon started\n'
  const now = context.terminal.nowEpochMs()
  const text = itemTable(context, calls, [
    { title: 'WHEN', cell: (call) => when(call.epochMs, now) },
    { title: 'HOME', shrinkTo: 8, cell: (call) => call.home },
    { title: 'REQUESTED', cell: (call) => requestText(call, now) },
    { title: 'ROW', shrinkTo: 7, cell: (call) => call.row ?? '-' },
    {
      title: 'FACTOR',
      align: 'right',
      cell: (call) =>
        call.factorPermille === undefined ? '-' : formatPermille(call.factorPermille),
    },
    { title: 'BY', cell: (call) => (call.by === 'nobody' ? 'no response' : call.by) },
    {
      title: 'PER TASK',
      align: 'right',
      cell: (call) => (call.taskPrice === undefined ? '-' : roundedCredits(call.taskPrice)),
    },
    { title: 'OUTCOME', cell: outcomeText },
  ])
  return (
    `${text}${plural(total, 'call')} since ${when(sinceEpochMs, now)}: ` +
    `${won} won, ${lost} lost, ${refused} refused\n`
  )
}

/** Formats a local time, with the date unless it is today. */
function when(epochMs: number, nowEpochMs: number): string {
  const [at, now] = [new Date(epochMs), new Date(nowEpochMs)]
  const time = `${two(at.getHours())}:${two(at.getMinutes())}`
  return at.toDateString() === now.toDateString()
    ? time
    : `${two(at.getMonth() + 1)}-${two(at.getDate())} ${time}`
}

function requestText(call: CallRow, nowEpochMs: number): string {
  const { tasks, cores, gpus, walltimeSeconds, startEpochMs: start } = call
  const from = start === undefined ? '' : ` from ${when(start, nowEpochMs)}`
  const ofGpus = gpus === 0 ? '' : `, ${plural(gpus, 'GPU')}`
  return `${tasks} × ${plural(cores, 'core')}${ofGpus}, ${formatDuration(walltimeSeconds)}${from}`
}

function outcomeText({ outcome, times, wonTasks = 0, refusal, trouble }: CallRow): string {
  const because = trouble === undefined ? '' : ` (pricing program: ${trouble})`
  const often = times === 1 ? '' : ` ${times} times`
  switch (outcome) {
    case 'refused':
      return `refused${often}: ${trouble ?? refusal?.detail ?? ''}`
    case 'open':
      return `undecided${because}`
    case 'won':
      return `won, ${plural(wonTasks, 'task')}${because}`
    case 'lost':
      return `lost${because}`
    case 'expired':
      return `lost: no response from its home${because}`
    default:
      return outcome
  }
}
