// `gridnode bids`: what other sites asked for lately, at which price, and what came of it.

import type { BidsResponse, CallRow } from '../../node/http/api/bids.ts'
import { formatDuration, formatPermille } from '../../protocol/base/units.ts'
import { numberOption } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { credits, jsonText, plural, table } from '../base/output.ts'

export const bids: Command = {
  usage: ['[options]'],
  about:
    'Lists the last calls of other sites, so that you can tune your prices: what was asked for, ' +
    'the row of your price list and the factor on it, the most that a task would have cost, ' +
    "and what came of it. BY says who decided: the site's rules, its load, its own program for " +
    'prices, or the config because there was no answer. The node remembers 1,000 calls until it ' +
    'stops.',
  options: {
    home: { kind: 'value', value: 'SITE', help: 'only calls of this site' },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'at most so many (default: 20)' },
  },
  examples: [
    ['gridnode bids', 'the last 20 calls'],
    ['gridnode bids --home b.example --limit 1000', 'all that is remembered of one site'],
  ],
  run: runBids,
}

async function runBids(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure('expected options only; a site is --home SITE')
  const limit = numberOption(args, 'limit', { max: 1_000 }) ?? 20
  const asked = { limit, home: args.value('home') }
  const answer = await context.client().get<BidsResponse>('/v1/bids', asked)
  await terminal.out.write(json ? jsonText(answer) : listText(context, answer))
  return exitCodes.done
}

function listText({ terminal, style }: Context, answer: BidsResponse): string {
  const { calls, total, won, lost, refused, sinceEpochMs = 0 } = answer
  if (total === 0) return 'no other site has called for bids since the node was started\n'
  const now = terminal.nowEpochMs()
  const text = table(
    [
      { title: 'WHEN' },
      { title: 'HOME', shrinkTo: 8 },
      { title: 'ASKED FOR' },
      { title: 'ROW', shrinkTo: 7 },
      { title: 'FACTOR', align: 'right' },
      { title: 'BY' },
      { title: 'A TASK', align: 'right' },
      { title: 'CAME OF IT' },
    ],
    calls.map((call) => [
      when(call.epochMs, now),
      call.home,
      askedText(call),
      call.row ?? '-',
      call.factorPermille === undefined ? '-' : formatPermille(call.factorPermille),
      call.by === 'nobody' ? 'no answer' : call.by,
      call.taskPrice === undefined ? '-' : credits(call.taskPrice),
      outcomeText(call),
    ]),
    { width: terminal.out.columns(), style },
  )
  return (
    `${text}${plural(total, 'call')} since ${when(sinceEpochMs, now)}: ` +
    `${won} won, ${lost} lost, ${refused} refused\n`
  )
}

/** By the clock on the wall here; with the day if it is not today's. */
function when(epochMs: number, nowEpochMs: number): string {
  const [at, now] = [new Date(epochMs), new Date(nowEpochMs)]
  const time = `${two(at.getHours())}:${two(at.getMinutes())}`
  return at.toDateString() === now.toDateString()
    ? time
    : `${two(at.getMonth() + 1)}-${two(at.getDate())} ${time}`
}

function two(value: number): string {
  return String(value).padStart(2, '0')
}

function askedText({ tasks, cores, gpus, walltimeSeconds }: CallRow): string {
  const ofGpus = gpus === 0 ? '' : `, ${plural(gpus, 'GPU')}`
  return `${tasks} × ${plural(cores, 'core')}${ofGpus}, ${formatDuration(walltimeSeconds)}`
}

function outcomeText({ outcome, times, wonTasks = 0, refusal, trouble }: CallRow): string {
  const because = trouble === undefined ? '' : ` (the program: ${trouble})`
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
      return `lost: no word from its home${because}`
    default:
      return outcome
  }
}
