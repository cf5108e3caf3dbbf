// The page of one site: its advertised resources and attributes, its price list, and its recent
// history.

import {
  describePriceTerms,
  formatMultiplier,
  guestsText,
} from '../../../../protocol/accounting/price-list.ts'
import type { PromisesRow } from '../../../../protocol/api/console.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import type { PriceRowResponse, PricesResponse } from '../../../../protocol/api/prices.ts'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import { Command, Money, MoneyStat, Table, type Column } from '../shared/components.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { commandWord } from '../shared/shell-quote.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { AvailabilityBadge } from './availability-badge.tsx'
import { reliabilityText, unavailableReason } from './site-text.ts'

const SiteHistory = later('SiteHistory', () => import('./history-page.tsx'))
const pollIntervalMs = 10_000
/** The price list changes only with the configuration; the current price changes with the load. */
const pricesPollIntervalMs = 60_000

export function OneSite({ name }: { name: string }): Rendered {
  const { value: offers, error } = useResponse('GET /v1/offers', { everyMs: pollIntervalMs })
  const { value: prices } = useResponse('GET /v1/prices', {
    query: { site: name },
    everyMs: pricesPollIntervalMs,
  })
  const { value: promises } = useResponse('GET /v1/view/promises', {
    everyMs: pricesPollIntervalMs,
  })
  const reliability = promises?.find(({ site }) => site === name)
  if (!offers) return <Pending title={plain(name)} error={error} />
  const offer = offers.find(({ site }) => site === name)
  const back = { href: linkTo('sites'), label: 'All sites' }
  if (!offer) {
    return (
      <>
        <PageHeader title={plain(name)} back={back} />
        <Empty title="No offer is known from this site" icon="server">
          It may be down, have no scheduler, or not be a member of the federation.
        </Empty>
      </>
    )
  }
  return (
    <>
      <PageHeader
        title={plain(name)}
        badge={<AvailabilityBadge offer={offer} />}
        subtitle={offer.own && 'This site'}
        back={back}
      />
      <Figures offer={offer} reliability={reliability} />
      {prices && (
        <Card title="Price list" subtitle={capitalized(notesOf(prices))} flush>
          <Table label="prices" columns={columns} rows={prices.rows} keyOf={(row) => row.name} />
        </Card>
      )}
      <SiteHistory offer={offer} />
      <div class="grid">
        <Card title="Advertised resources">
          <Details rows={factsOf(offer)} />
        </Card>
        {reliability && (
          <Card title="Reliability">
            <p>{reliabilityText(reliability)}</p>
            <p class="note">
              A task is lost if the site stops responding while it has the task. Lost tasks are
              placed again. Tasks are counted until their job is purged.
            </p>
          </Card>
        )}
      </div>
      <div class="foot">
        <Command line={`gridnode sites prices ${commandWord(name)}`} />
        {!offer.own && <Command line={`gridnode sites reputation ${commandWord(name)}`} />}
      </div>
    </>
  )
}

/** The last offer of a site that is down says nothing about its current load. */
function Figures({
  offer,
  reliability,
}: {
  offer: OfferRow
  reliability: PromisesRow | undefined
}): Rendered {
  const isCurrent = offer.own || offer.up
  const unknown = 'Unknown while the site is down'
  return (
    <Stats>
      <Stat
        label="Free cores"
        value={unavailableReason(offer) ? '–' : grouped(offer.coresFree)}
        unit={`of ${grouped(offer.coresTotal)}`}
        note={!isCurrent ? unknown : unavailableReason(offer) && 'The site accepts no tasks now'}
      />
      <Stat
        label="Running tasks"
        value={isCurrent ? grouped(offer.tasksRunning) : '–'}
        note={isCurrent ? `${grouped(offer.tasksQueued)} pending` : unknown}
      />
      <MoneyStat
        label={isCurrent ? 'Current price' : 'Last known price'}
        amount={offer.askedCoreHour}
        note={`Per core-hour, for ${offer.own ? 'other sites' : 'your jobs'}`}
      />
      {reliability && (
        <Stat
          label="Our recent tasks there"
          value={grouped(reliability.finished + reliability.lost)}
          note={reliability.lost === 0 ? 'None lost' : `${grouped(reliability.lost)} lost`}
        />
      )}
    </Stats>
  )
}

function factsOf(offer: OfferRow): readonly (readonly [string, string])[] {
  return [
    ['Cores', `${grouped(offer.coresTotal)}, at most ${grouped(offer.coresPerTaskMax)} per task`],
    ['Memory', formatBytes(offer.memoryMibTotal * 2 ** 20)],
    ['GPUs', offer.gpusTotal === undefined ? '' : grouped(offer.gpusTotal)],
    ['Speed', `${formatPermille(offer.speedPermille)}x`],
    ['Max walltime', formatDuration(offer.walltimeSecondsMax)],
    ['Scheduler', plain(offer.scheduler)],
    ...Object.entries(offer.attributes).map(([name, value]) =>
      attributeText(name, plain(String(value))),
    ),
  ]
}

const attributeNames: Readonly<Record<string, string>> = {
  guest_network: 'network of guests',
  memory_kept_by: 'memory limited by',
  processes_per_task_max: 'max processes per task',
  open_files_max: 'max open files',
  file_mib_max: 'max file size',
  connectivity_out: 'outbound network access',
  os: 'operating system',
  arch: 'architecture',
  gridnode_version: 'version',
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
  return [capitalized(attributeNames[name] ?? plain(name.replaceAll('_', ' '))), text]
}

/** Returns the notes that `gridnode sites prices` prints below its table. */
function notesOf(prices: PricesResponse): string {
  const first = prices.rows.length > 1 ? 'the first matching row applies' : ''
  return [first, guestsText(prices)].filter((note) => note !== '').join('; ')
}

const columns: readonly Column<PriceRowResponse>[] = [
  { title: 'Name', cell: ({ name }) => <b>{plain(name)}</b> },
  { title: 'Hours', cell: ({ hours }) => plain(hours.join(', ')) || 'Always' },
  { title: 'Applies to', cell: (row) => plain(describePriceTerms(row)) },
  { title: 'Task (cr)', number: true, cell: ({ task }) => <Money amount={task} /> },
  {
    title: 'Core-hour (cr)',
    number: true,
    cell: ({ coreHour }) => <Money amount={coreHour} />,
  },
  { title: 'GiB-hour (cr)', number: true, cell: ({ gibHour }) => <Money amount={gibHour} /> },
  { title: 'GPU-hour (cr)', number: true, cell: ({ gpuHour }) => <Money amount={gpuHour} /> },
  {
    title: 'Price at full load',
    cell: ({ factorPermilleMax }) => formatMultiplier(factorPermilleMax),
  },
]
