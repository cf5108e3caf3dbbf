// `gridnode sites prices`: shows the price list of the local site or another site.

import {
  describePriceTerms,
  formatMultiplier,
  guestsText,
  rentalsText,
  timeText,
} from '../../protocol/accounting/price-list.ts'
import type { PricesResponse } from '../../protocol/api/prices.ts'
import { printResult, wrap, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { credits, itemTable, printable, two } from '../base/output.ts'

export const prices: Command = {
  usage: ['[SITE]'],
  about:
    'Shows the prices that SITE charges this site or, without SITE, the prices that this site ' +
    'charges others. The first row that matches a task applies. IF FULL is the price factor when ' +
    'the site is full. Hours are in the local time of the site that charges.',
  options: {},
  examples: [
    ['gridnode sites prices', 'show the prices that other sites pay here'],
    ['gridnode sites prices b.example', 'show the prices that this site pays at b.example'],
  ],
  run: runPrices,
}

async function runPrices(context: Context): Promise<number> {
  const { args } = context
  const [site, ...more] = args.words
  if (more.length > 0)
    throw usageFailure('expected: gridnode sites prices, or gridnode sites prices SITE')
  const response = await context.client().call('GET /v1/prices', { query: { site } })
  return printResult(context, response, () => pricesText(context, response))
}

function pricesText(context: Context, response: PricesResponse): string {
  const { rows, offsetMinutes } = response
  const isOlder = offsetMinutes === undefined
  const list = itemTable(context, rows, [
    { title: 'NAME', cell: (row) => row.name },
    { title: 'WHEN', shrinkTo: 12, cell: (row) => row.hours.join(', ') || 'always' },
    { title: 'FOR', shrinkTo: 10, cell: describePriceTerms },
    { title: 'TASK', align: 'right', cell: (row) => credits(row.task) },
    { title: 'CORE-HOUR', align: 'right', cell: (row) => credits(row.coreHour) },
    { title: 'GIB-HOUR', align: 'right', cell: (row) => credits(row.gibHour) },
    { title: 'GPU-HOUR', align: 'right', cell: (row) => (isOlder ? '-' : credits(row.gpuHour)) },
    // The load does not affect the price of a rental.
    {
      title: 'IF FULL',
      align: 'right',
      cell: (row) =>
        isOlder || row.for === 'rentals' ? '-' : formatMultiplier(row.factorPermilleMax),
    },
  ])
  const last = [rows.length > 1 ? 'the first matching row applies' : '', guestsText(response)]
    .filter((part) => part !== '')
    .join('; ')
  const lines = [
    'prices are in cr; they rise with the load, up to the factor under IF FULL',
    ...(last === '' ? [] : [last]),
    ...(response.rentals ? [rentalsText(response.rentals)] : []),
    ...(response.reasons ?? []).map(printable),
  ]
  const wrapped = (line: string): string =>
    `${wrap(line, context.terminal.out.columns()).join('\n')}\n`
  return wrapped(headText(response)) + list + lines.map(wrapped).join('')
}

/**
 * Formats a heading such as `b.example, sat 14:05 local time (+01:00): 6.00 cr per core-hour …`.
 */
function headText({ site, own, epochMs, offsetMinutes, timeZone, now }: PricesResponse): string {
  const there = own ? '' : ' local time'
  const zone = timeZone === undefined ? '' : `${printable(timeZone)}, `
  const when =
    offsetMinutes === undefined
      ? ''
      : `, ${timeText(epochMs, { offsetMinutes })}${there} (${zone}${offsetText(offsetMinutes)})`
  const cause = now.factorByProgram ? 'set by its pricing program' : 'due to load'
  const load =
    now.factorPermille === 1_000
      ? ''
      : ` ${credits(now.coreHour)}, ${formatMultiplier(now.factorPermille)} ${cause}`
  const price = `${credits(now.askedCoreHour)} cr per core-hour`
  const payer = own ? 'other sites' : 'this site'
  return `${printable(site)}${when}: ${price} for ${payer} now (${printable(now.row)}${load})`
}

/** Formats a UTC offset, such as `+01:00`. */
function offsetText(offsetMinutes: number): string {
  const size = Math.abs(offsetMinutes)
  return `${offsetMinutes < 0 ? '-' : '+'}${two(Math.floor(size / 60))}:${two(size % 60)}`
}
