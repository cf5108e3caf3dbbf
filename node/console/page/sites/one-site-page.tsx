// The page of one site: its advertised resources and attributes, its price list, and its recent
// history.

import {
  describePriceTerms,
  formatMultiplier,
  guestsText,
} from '../../../../protocol/accounting/price-list.ts'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { PromisesRow } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import type { PriceRowResponse, PricesResponse } from '../../../http/api/prices.ts'
import { Command, Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { credits, grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { commandWord } from '../shared/shell-quote.ts'
import { reliabilityText, unavailableReason } from './site-text.ts'

const LastDays = later('LastDays', () => import('./history-page.tsx'))
const pollIntervalMs = 10_000
/** The price list changes only with the configuration; the current price changes with the load. */
const pricesPollIntervalMs = 60_000

export function OneSite({ name }: { name: string }): Shown {
  const { value: offers, error } = useResponse<readonly OfferRow[]>('v1/offers', pollIntervalMs)
  const { value: prices } = useResponse<PricesResponse>(
    withQuery('v1/prices', { site: name }),
    pricesPollIntervalMs,
  )
  const { value: promises } = useResponse<readonly PromisesRow[]>(
    'v1/view/promises',
    pricesPollIntervalMs,
  )
  const reliability = promises?.find(({ site }) => site === name)
  const title = <h1>{plain(name)}</h1>
  if (error)
    return (
      <>
        {title}
        <Refusal error={error} />
      </>
    )
  if (!offers) return title
  const offer = offers.find(({ site }) => site === name)
  if (!offer) {
    return (
      <>
        {title}
        <p class="empty">No offer is known from a site with this name.</p>
        <div class="foot">
          <a href={linkTo('sites')}>all sites</a>
        </div>
      </>
    )
  }
  const price = `${credits(offer.askedCoreHour)} cr per core-hour`
  return (
    <>
      {title}
      <p class="answer">
        {stateOf(offer)}. {offer.own ? 'Other sites pay' : 'You pay'} {price} now.
      </p>
      {reliability && <p>{reliabilityText(reliability)}</p>}
      {prices && (
        <>
          <h2>Price list</h2>
          <Table
            label="prices"
            columns={columns}
            rows={prices.rows}
            keyOf={(row: PriceRowResponse) => row.name}
          />
          <p class="note">{notesOf(prices)}</p>
        </>
      )}
      <LastDays site={offer.own ? '' : name} />
      <h2>Advertised resources</h2>
      <dl class="figures">
        {factsOf(offer).map(([what, text]) => (
          <div>
            <dt>{what}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      <div class="foot">
        <a href={linkTo('sites')}>all sites</a>
        <Command line={`gridnode prices ${commandWord(name)}`} />
        {!offer.own && <Command line={`gridnode reputation ${commandWord(name)}`} />}
      </div>
    </>
  )
}

function stateOf(offer: OfferRow): string {
  const status = unavailableReason(offer)
  const isReachable = !offer.frozen && (offer.own || offer.up)
  if (isReachable && offer.guestsFromEpochMs !== undefined) return `Accepts tasks ${status}`
  if (status !== undefined) return `The site is ${status}`
  return offer.coresFree === 0 ? 'No cores are free' : `${plural(offer.coresFree, 'core')} free now`
}

function factsOf(offer: OfferRow): readonly (readonly [string, string])[] {
  return [
    ['cores', `${grouped(offer.coresTotal)}, at most ${grouped(offer.coresPerTaskMax)} per task`],
    ['memory', formatBytes(offer.memoryMibTotal * 2 ** 20)],
    ['tasks', `${grouped(offer.tasksRunning)} running, ${grouped(offer.tasksQueued)} pending`],
    ['speed', `${formatPermille(offer.speedPermille)}x`],
    ['max walltime', formatDuration(offer.walltimeSecondsMax)],
    ['scheduler', plain(offer.scheduler)],
    ...Object.entries(offer.attributes).map(([name, value]) =>
      attributeText(name, plain(String(value))),
    ),
  ]
}

const attributeNames: Readonly<Record<string, string>> = {
  memory_kept_by: 'memory limited by',
  processes_per_task_max: 'max processes per task',
  open_files_max: 'max open files',
  file_mib_max: 'max file size',
  connectivity_out: 'outbound network access',
  os: 'operating system',
  cpu_model: 'CPU model',
}

/** Returns a readable label and value for an attribute, whose name is designed for expressions. */
function attributeText(name: string, value: string): readonly [string, string] {
  const number = /^\d{1,12}$/.test(value) ? Number(value) : undefined
  const text =
    name === 'connectivity_out'
      ? ({ true: 'yes', false: 'no' }[value] ?? value)
      : number === undefined
        ? value
        : name === 'file_mib_max'
          ? formatBytes(number * 2 ** 20)
          : name.endsWith('_max')
            ? grouped(number)
            : value
  return [attributeNames[name] ?? plain(name.replaceAll('_', ' ')), text]
}

/** Returns the notes that `gridnode prices` prints below its table. */
function notesOf(prices: PricesResponse): string {
  const first = prices.rows.length > 1 ? 'the first matching row applies' : ''
  return [first, guestsText(prices)].filter((note) => note !== '').join('; ')
}

const columns: readonly Column<PriceRowResponse>[] = [
  { title: 'row', cell: ({ name }) => <b>{plain(name)}</b> },
  { title: 'hours', cell: ({ hours }) => plain(hours.join(', ')) || 'always' },
  { title: 'applies to', cell: (row) => plain(describePriceTerms(row)) },
  { title: 'task', number: true, cell: ({ task }) => <Money amount={task} /> },
  {
    title: 'core-hour',
    number: true,
    cell: ({ coreHour }) => <Money amount={coreHour} />,
  },
  { title: 'GiB-hour', number: true, cell: ({ gibHour }) => <Money amount={gibHour} /> },
  { title: 'GPU-hour', number: true, cell: ({ gpuHour }) => <Money amount={gpuHour} /> },
  {
    title: 'max factor',
    wide: true,
    cell: ({ factorPermilleMax }) => formatMultiplier(factorPermilleMax),
  },
]
