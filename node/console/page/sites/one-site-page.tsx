// One site of the federation: what it has and says of itself, its price list, and how it was in the
// last days.

import { guestsText, timesText, whoseText } from '../../../../protocol/accounting/price-list.ts'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { PromisesRow } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import type { PriceRowResponse, PricesResponse } from '../../../http/api/prices.ts'
import { Command, Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { credits, grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { useAnswer } from '../shared/live.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { commandWord } from '../shared/shell-quote.ts'
import { promisesText, stateWord } from './site-text.ts'

const LastDays = later('LastDays', () => import('./history-page.tsx'))
const lookEachMs = 10_000
/** A price list changes with the config, and what is asked with the load. */
const pricesEachMs = 60_000

export function OneSite({ name }: { name: string }): Shown {
  const { value: offers, error } = useAnswer<readonly OfferRow[]>('v1/offers', lookEachMs)
  const { value: prices } = useAnswer<PricesResponse>(
    withQuery('v1/prices', { site: name }),
    pricesEachMs,
  )
  const { value: promises } = useAnswer<readonly PromisesRow[]>('v1/view/promises', pricesEachMs)
  const kept = promises?.find(({ site }) => site === name)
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
        <p class="empty">No offer of a site with this name is known.</p>
        <div class="foot">
          <a href={linkTo('sites')}>all sites</a>
        </div>
      </>
    )
  }
  const asked = `${credits(offer.askedCoreHour)} cr a core-hour`
  return (
    <>
      {title}
      <p class="answer">
        {stateOf(offer)}. {offer.own ? 'Other sites pay' : 'You pay'} {asked} now.
      </p>
      {kept && <p>{promisesText(kept)}</p>}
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
      <h2>What it says of itself</h2>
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
        <Command words={`gridnode prices ${commandWord(name)}`} />
        {!offer.own && <Command words={`gridnode reputation ${commandWord(name)}`} />}
      </div>
    </>
  )
}

function stateOf(offer: OfferRow): string {
  const word = stateWord(offer)
  const isReachable = !offer.frozen && (offer.own || offer.up)
  if (isReachable && offer.guestsFromEpochMs !== undefined) return `It takes tasks ${word}`
  if (word !== undefined) return `It is ${word}`
  return offer.coresFree === 0
    ? 'No core is free now'
    : `${plural(offer.coresFree, 'core')} free now`
}

function factsOf(offer: OfferRow): readonly (readonly [string, string])[] {
  return [
    ['cores', `${grouped(offer.coresTotal)}, ${grouped(offer.coresPerTaskMax)} for one task`],
    ['memory', formatBytes(offer.memoryMibTotal * 2 ** 20)],
    ['tasks', `${grouped(offer.tasksRunning)} running, ${grouped(offer.tasksQueued)} waiting`],
    ['speed', `${formatPermille(offer.speedPermille)}x`],
    ['longest task', formatDuration(offer.walltimeSecondsMax)],
    ['scheduler', plain(offer.scheduler)],
    ...Object.entries(offer.attributes).map(([name, value]) =>
      attributeText(name, plain(String(value))),
    ),
  ]
}

const attributeNames: Readonly<Record<string, string>> = {
  memory_kept_by: 'memory limited by',
  processes_per_task_max: 'processes of a task, at most',
  open_files_max: 'open files, at most',
  file_mib_max: 'largest file',
  connectivity_out: 'tasks reach the network',
  os: 'system',
  cpu_model: 'processor',
}

/** Some have names that only expressions need. */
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

/** As `gridnode prices` says it below its table. */
function notesOf(prices: PricesResponse): string {
  const first = prices.rows.length > 1 ? 'the first row that matches counts' : ''
  return [first, guestsText(prices)].filter((note) => note !== '').join('; ')
}

const columns: readonly Column<PriceRowResponse>[] = [
  { title: 'row', cell: ({ name }) => <b>{plain(name)}</b> },
  { title: 'when', cell: ({ hours }) => plain(hours.join(', ')) || 'always' },
  { title: 'for', cell: (row) => plain(whoseText(row)) },
  { title: 'task', number: true, cell: ({ task }) => <Money amount={task} /> },
  {
    title: 'core-hour',
    number: true,
    cell: ({ coreHour }) => <Money amount={coreHour} />,
  },
  { title: 'GiB-hour', number: true, cell: ({ gibHour }) => <Money amount={gibHour} /> },
  { title: 'GPU-hour', number: true, cell: ({ gpuHour }) => <Money amount={gpuHour} /> },
  {
    title: 'up to',
    wide: true,
    cell: ({ factorPermilleMax }) => timesText(factorPermilleMax),
  },
]
