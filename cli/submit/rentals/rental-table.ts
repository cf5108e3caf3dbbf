// Formats the result of a search for a rental: the table of plans, or why there is none.

import { localZoneText } from '../../../node/system/local-zone.ts'
import type { QuotedSite, RentalPlan, RentalQuoteResponse } from '../../../protocol/api/quotes.ts'
import { reasonPhrase } from '../../../protocol/base/standard-names.ts'
import { formatDuration, plural } from '../../../protocol/base/units.ts'
import type { Rental } from '../../../protocol/rules/jobs/constraints.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Context } from '../../base/command.ts'
import { failure, type CommandFailure } from '../../base/failure.ts'
import { inLocalTime, printable, styleFor, table } from '../../base/output.ts'
import type { Sink } from '../../base/terminal.ts'
import { exactClockText } from '../../jobs/rental-text.ts'
import { verdictText } from '../../jobs/why-text.ts'
import { inCents } from '../quote-text.ts'
import type { StartRange } from './rental-request.ts'

export interface Search extends StartRange {
  readonly document: JobDocument
  readonly at: Rental['machines']
  readonly quote: RentalQuoteResponse
}

const sitesListedMax = 20

export function tableText({ terminal }: Context, { document, quote }: Search, sink: Sink): string {
  const now = terminal.nowEpochMs()
  const { machines, plans, lastStartEpochMs, resumeEpochMs } = quote
  const size = `${sizeText(document)}, for ${formatDuration(document.walltime_seconds)}`
  const zone = localZoneText(plans[0]?.startEpochMs ?? now)
  const rows = table(
    [
      { title: '#', align: 'right' },
      { title: 'WHERE', shrinkTo: 20 },
      { title: 'FROM' },
      { title: 'UNTIL' },
      { title: 'AT MOST', align: 'right' },
    ],
    plans.map((plan) => [
      String(plan.number),
      plan.sites.map(({ site, machines: count }) => `${site} ${count}`).join(' + '),
      clockIn(zone, plan.startEpochMs, now),
      clockIn(zone, plan.endEpochMs, now),
      inCents(plan.atMost),
    ]),
    { width: sink.columns(), style: styleFor(sink.colors), indent: 2 },
  )
  const notes = [
    ...quote.sites
      .filter(({ verdict }) => verdict === 'silent')
      .map(({ site }) => `${printable(site)} did not respond\n`),
    resumeEpochMs === undefined
      ? ''
      : `starts after ${exactClockText(lastStartEpochMs, now)} were not searched; ` +
        'use a later --begin\n',
  ]
  const title = machines === 1 ? `1 machine with ${size}` : `${machines} machines, each ${size}`
  return `${title}; times in ${zone}\n${rows}${notes.join('')}`
}

/** Names the time's own zone if it differs, after a change to or from daylight saving time. */
function clockIn(zone: string, epochMs: number, nowEpochMs: number): string {
  const own = localZoneText(epochMs)
  return exactClockText(epochMs, nowEpochMs) + (own === zone ? '' : ` ${own}`)
}

/** Formats the sites and times of a plan, such as `b.example, fri 20:00 to sat 04:00 UTC`. */
export function planText(plan: RentalPlan, nowEpochMs: number): string {
  const zone = localZoneText(plan.endEpochMs)
  const [from, until] = [plan.startEpochMs, plan.endEpochMs].map((time) =>
    clockIn(zone, time, nowEpochMs),
  )
  return `${plan.sites.map(({ site }) => site).join(' + ')}, ${from} to ${until} ${zone}`
}

/** Creates the error for a search without plans, with each site's reason and a suggested fix. */
export function noRental(search: Search): CommandFailure {
  const { document, at, earliestEpochMs, latestEpochMs, quote } = search
  const clock = (epochMs: number): string => exactClockText(epochMs, quote.madeEpochMs)
  const { unaffordable, queue } = quote
  if (unaffordable) {
    const advice = unaffordable.limit === 'budget' ? '; increase it with --budget' : ''
    return failure(unaffordable.limit, `${unaffordable.detail}${advice}`)
  }
  if (queue) {
    const opens = `queue ${queue.name} opens at ${clock(queue.opensEpochMs)}`
    return failure('queue', `${opens}. Try a later --start-by`)
  }
  // Sites excluded by the user's own options need no explanation.
  const sites = quote.sites.filter(
    ({ site, reason }) => reason !== 'placement' || at.some((one) => one.site === site),
  )
  const lacking = sites.filter((row) => usable(row) < wanted(search, row))
  const later = lacking.filter(({ nextEpochMs }) => nextEpochMs !== undefined)
  const isComplete = quote.resumeEpochMs === undefined
  const advice = isComplete ? 'Try a later --start-by' : 'Try a later --begin'
  const last = isComplete ? latestEpochMs : quote.lastStartEpochMs
  const when = `${last === earliestEpochMs ? 'at' : 'by'} ${clock(last)}`
  if (at.length > 1 && later.length > 0 && later.length === lacking.length) {
    const free = later.map(({ site, nextEpochMs }) => `${site} is free from ${clock(nextEpochMs!)}`)
    return failure('no_common_start', `no common start ${when}: ${free.join(', ')}. ${advice}`)
  }
  const unlisted = (quote.unnamed ?? []).reduce(
    (sum, one) => sum + one.sites,
    Math.max(0, sites.length - sitesListedMax),
  )
  const lines = [
    `no site rents out ${plural(quote.machines, 'machine')} of ${sizeText(document)} for ` +
      `${formatDuration(document.walltime_seconds)}, starting ${when}`,
    ...sites
      .toSorted((a, b) => Number(a.verdict === 'unfit') - Number(b.verdict === 'unfit'))
      .slice(0, sitesListedMax)
      .map((row) => `  ${row.site}: ${inLocalTime(reasonOf(search, row), quote.madeEpochMs)}`),
    ...(unlisted > 0 ? [`  and ${plural(unlisted, 'more site')}`] : []),
    ...(later.length > 0 ? [advice] : []),
  ]
  return failure('no_rental', lines.join('\n'))
}

function sizeText({ cores, gpus = 0 }: JobDocument): string {
  return plural(cores, 'core') + (gpus > 0 ? ` and ${plural(gpus, 'GPU')}` : '')
}

function reasonOf(search: Search, row: QuotedSite): string {
  const { verdict, reason, detail = '', slots = 0, limit, nextEpochMs } = row
  const next = nextEpochMs && exactClockText(nextEpochMs, search.quote.madeEpochMs)
  const more = next ? `; ${verdict === 'bid' ? 'more' : 'try'} from ${next}` : ''
  if (reason !== undefined) return `${reasonPhrase(reason)}: ${detail}${more}`
  if (verdict !== 'bid') return verdictText(row)
  const count = wanted(search, row)
  if (slots < count) return `busy: ${limit ?? `${slots} of ${count} machines are free`}${more}`
  if (usable(row) >= count) return `${plural(count, 'machine is', 'machines are')} free`
  return `credit: covers ${usable(row)} of ${count} machines; contact your administrator`
}

function wanted({ at, quote }: Search, { site }: QuotedSite): number {
  return at.find((one) => one.site === site)?.count ?? quote.machines
}

/** Returns the number of machines that a site has free and that the credit there covers. */
function usable({ verdict, reason, slots = 0, tasksMax = slots }: QuotedSite): number {
  return verdict === 'bid' && reason === undefined ? Math.min(slots, tasksMax) : 0
}
