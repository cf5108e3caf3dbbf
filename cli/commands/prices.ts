// `gridnode prices`: the price list of this site, or of another one.

import type { PricesResponse } from '../../node/http/api/prices.ts'
import { guestsText, timesText, timeText, whoseText } from '../../protocol/accounting/price-list.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { credits, jsonText, printable, table } from '../base/output.ts'

export const prices: Command = {
  usage: ['[SITE]'],
  about:
    'The price list of SITE, or of this site: what its jobs, or those of others, pay there and ' +
    'when. The first row that matches a task counts, and UP TO says how much more it is when ' +
    'the site is full. The hours are those of the site itself. A site with an older version ' +
    'has one row, and - for what it does not say.',
  options: {},
  examples: [
    ['gridnode prices', 'what others pay here'],
    ['gridnode prices b.example', 'what a job of this site pays there'],
  ],
  run: runPrices,
}

async function runPrices(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [site, ...more] = args.words
  if (more.length > 0) throw usageFailure('expected: gridnode prices, or gridnode prices SITE')
  const answer = await context.client().get<PricesResponse>('/v1/prices', { site })
  await terminal.out.write(json ? jsonText(answer) : pricesText(context, answer))
  return exitCodes.done
}

function pricesText({ terminal, style }: Context, answer: PricesResponse): string {
  const { rows, offsetMinutes } = answer
  const isOlder = offsetMinutes === undefined
  const list = table(
    [
      { title: 'ROW' },
      { title: 'WHEN', shrinkTo: 12 },
      { title: 'FOR', shrinkTo: 10 },
      { title: 'TASK', align: 'right' },
      { title: 'CORE-HOUR', align: 'right' },
      { title: 'GIB-HOUR', align: 'right' },
      { title: 'GPU-HOUR', align: 'right' },
      { title: 'UP TO', align: 'right' },
    ],
    rows.map((row) => [
      row.name,
      row.hours.join(', ') || 'always',
      whoseText(row),
      credits(row.task),
      credits(row.coreHour),
      credits(row.gibHour),
      isOlder ? '-' : credits(row.gpuHour),
      isOlder ? '-' : timesText(row.factorPermilleMax),
    ]),
    { width: terminal.out.columns(), style },
  )
  const last = [rows.length > 1 ? 'the first row that matches counts' : '', guestsText(answer)]
    .filter((part) => part !== '')
    .join('; ')
  const lines = [...(last === '' ? [] : [last]), ...(answer.reasons ?? []).map(printable)]
  return `${headText(answer)}\n${list}${lines.map((line) => `${line}\n`).join('')}`
}

/** `b.example, sat 14:05 there (+01:00): 6.00 cr a core-hour for this site now (…)` */
function headText({ site, own, epochMs, offsetMinutes, timeZone, now }: PricesResponse): string {
  const there = own ? '' : ' there'
  const zone = timeZone === undefined ? '' : `${printable(timeZone)}, `
  const when =
    offsetMinutes === undefined
      ? ''
      : `, ${timeText(epochMs, { offsetMinutes })}${there} (${zone}${offsetText(offsetMinutes)})`
  const cause = now.factorByProgram ? 'set by its bidding program' : 'for its load'
  const load =
    now.factorPermille === 1_000
      ? ''
      : ` ${credits(now.coreHour)}, ${timesText(now.factorPermille)} ${cause}`
  const price = `${credits(now.askedCoreHour)} cr a core-hour`
  const whose = own ? 'other sites' : 'this site'
  return `${printable(site)}${when}: ${price} for ${whose} now (${printable(now.row)}${load})`
}

/** `+01:00` */
export function offsetText(offsetMinutes: number): string {
  const size = Math.abs(offsetMinutes)
  const two = (count: number): string => String(count).padStart(2, '0')
  return `${offsetMinutes < 0 ? '-' : '+'}${two(Math.floor(size / 60))}:${two(size % 60)}`
}
