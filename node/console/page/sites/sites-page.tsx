// The Sites page: the resources and prices of the federation's sites.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { PromisesRow } from '../../../../protocol/api/console.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import { CommandFooter, Money, MoneyStat } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, type PageRoute } from '../shared/route.ts'
import { rowsCsv } from '../shared/sorted-rows.ts'
import {
  countColumn,
  labeled,
  numberColumn,
  SortedTable,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { Empty, ErrorState, Pending } from '../shared/status.tsx'
import { AvailabilityBadge } from './availability-badge.tsx'
import { offersCommand, recordText, unavailableReason } from './site-text.ts'

const pollIntervalMs = 10_000
const reliabilityPollIntervalMs = 60_000
const typingMs = 400

/** Example filters for users who are new to the expression syntax. */
const examples: readonly (readonly [words: string, where: string])[] = [
  ['Free cores', 'cores_free > 0'],
  ['GPUs', 'gpus_total > 0'],
  ['Faster than 1x', 'speed_permille > 1000'],
  ['At most 1 cr per core-hour', 'price_core_hour <= 1000000'],
]

export function Sites({ query }: Pick<PageRoute, 'query'>): Rendered {
  const where = query.get('where') ?? ''
  const { value, error } = useResponse('GET /v1/offers', {
    query: { where },
    everyMs: pollIntervalMs,
  })
  const { value: promises } = useResponse('GET /v1/view/promises', {
    everyMs: reliabilityPollIntervalMs,
  })
  // Keeps the previous rows visible while the user types.
  const last = useRef<readonly OfferRow[] | undefined>(undefined)
  if (value) last.current = value
  const rows = last.current?.toSorted(
    (a, b) => Number(b.own) - Number(a.own) || (a.site < b.site ? -1 : 1),
  )
  if (!rows && (!error || where === '')) return <Pending title="Sites" error={error} />
  // The offers include the local site's, but the reliability rows do not.
  const all = where === '' || !promises ? undefined : promises.length + 1
  return (
    <>
      <PageHeader
        title="Sites"
        subtitle="Where jobs can run, and at what price. Prices are per core-hour, in credits (cr), the unit of account between sites."
      />
      {rows && <Totals rows={rows} all={all} />}
      <div class="bar where">
        <Filter where={where} />
        <div class="row" role="group" aria-label="example filters">
          {examples.map(([label, one]) => (
            <Button
              small
              key={one}
              aria-pressed={one === where}
              onClick={() => filterBy(one === where ? '' : one)}
            >
              {label}
            </Button>
          ))}
        </div>
      </div>
      <div role="status">
        {error &&
          (where === '' ? (
            <ErrorState error={error} />
          ) : (
            <p class="refusal">{filterErrorText(error.message)}</p>
          ))}
        {rows?.length === 0 &&
          (where === '' ? (
            <Empty title="No site has a current offer" icon="server">
              Sites appear here as soon as they publish their resources.
            </Empty>
          ) : (
            <Empty title="No matching sites" icon="search">
              Change or clear the filter.
            </Empty>
          ))}
      </div>
      {rows && rows.length > 0 && (
        <SortedTable
          label="sites"
          file="sites.csv"
          columns={columnsWith(promises).filter((column) => column !== basePrice)}
          csv={(sorted: readonly OfferRow[]) => rowsCsv(sorted, columnsWith(promises))}
          rows={rows}
          keyOf={(row) => row.site}
        />
      )}
      {(rows ?? [])
        .filter(({ frozen }) => frozen)
        .map(({ site }) => (
          <p class="note">{site} is frozen: there is evidence of misbehavior.</p>
        ))}
      {(rows ?? [])
        .flatMap(({ reasons = [] }) => reasons)
        .map((reason) => (
          <p class="note">{plain(reason)}</p>
        ))}
      <CommandFooter line={offersCommand(where)} />
    </>
  )
}

/** Counts only the sites that accept work. `all` is the number of sites without the filter. */
function Totals({ rows, all }: { rows: readonly OfferRow[]; all: number | undefined }): Rendered {
  const open = rows.filter((row) => !unavailableReason(row))
  const sum = (of: (row: OfferRow) => number): string =>
    grouped(open.reduce((total, row) => total + of(row), 0))
  const [cheapest] = open
    .filter(({ own }) => !own)
    .toSorted((a, b) => Number(a.askedCoreHour) - Number(b.askedCoreHour))
  return (
    <Stats>
      <Stat
        label="Available sites"
        value={grouped(open.length)}
        unit={`of ${grouped(rows.length)}`}
        note={all !== undefined && `Filtered from ${plural(Math.max(all, rows.length), 'site')}`}
      />
      <Stat
        label="Free cores"
        value={sum((row) => row.coresFree)}
        unit={`of ${sum((row) => row.coresTotal)}`}
        note="At available sites"
      />
      {open.some(({ gpusTotal }) => gpusTotal) && (
        <Stat
          label="Free GPUs"
          value={sum((row) => row.gpusFree ?? 0)}
          unit={`of ${sum((row) => row.gpusTotal ?? 0)}`}
          note="At available sites"
        />
      )}
      {cheapest && (
        <MoneyStat
          label="Lowest price at another site"
          amount={cheapest.askedCoreHour}
          note={`Per core-hour, at ${cheapest.site}`}
        />
      )}
    </Stats>
  )
}

/** Formats a filter error. Most come from an expression that is still being typed. */
function filterErrorText(message: string): string {
  return /Unexpected token: EOF/.test(message)
    ? 'The filter is incomplete.'
    : `Invalid filter: ${plain(message)}`
}

const filterBy = (where: string): void => replaceRoute(linkTo('sites', { where }))

function Filter({ where }: { where: string }): Rendered {
  const [typed, setTyped] = useState(where)
  useEffect(() => setTyped(where), [where])
  useEffect(() => {
    if (typed === where) return
    const timer = setTimeout(() => filterBy(typed), typingMs)
    return () => clearTimeout(timer)
  }, [typed])
  return (
    <label class="search wide">
      <span class="unseen">Filter expression</span>
      <input
        type="search"
        id="search"
        placeholder="Filter, such as cores_free >= 8"
        value={typed}
        spellcheck={false}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
    </label>
  )
}

function columnsWith(promises: readonly PromisesRow[] = []): readonly SortedColumn<OfferRow>[] {
  const records = new Map(promises.map((row) => [row.site, row]))
  const scoreOf = ({ site }: OfferRow): number | undefined => {
    const record = records.get(site)
    return record && (record.tasks > 0 || record.standing === 0) ? record.standing : undefined
  }
  const record = numberColumn<OfferRow>(
    'kept_its_word',
    scoreOf,
    ({ site }) => records.has(site) && recordText(records.get(site)!),
    'permille',
  )
  return [
    ...columns,
    { ...labeled('Reliability', record), number: false, wide: true },
    textColumn('scheduler', ({ scheduler }) => plain(scheduler)),
  ]
}

/** Creates a price column, sorted cheapest first. */
const price = (title: string, of: (row: OfferRow) => string): SortedColumn<OfferRow> => ({
  ...numberColumn(
    title,
    (row) => BigInt(of(row)),
    (row) => <Money amount={of(row)} />,
    'credits',
  ),
  isDescending: false,
})

/** Only the CSV file has this column; the page of a site shows its whole price list. */
const basePrice = price('core-hour', ({ rateCoreHour }) => rateCoreHour)

const isCurrent = ({ own, up }: OfferRow): boolean => own || up

const columns: readonly SortedColumn<OfferRow>[] = [
  textColumn(
    'site',
    ({ site }) => site,
    ({ site, own }) => (
      <>
        <a href={linkTo(`sites/${site}`)}>
          <b>{site}</b>
        </a>
        {own && (
          <>
            {' '}
            <span class="note">this site</span>
          </>
        )}
      </>
    ),
  ),
  labeled(
    'Free cores',
    numberColumn(
      'free',
      (row) => (unavailableReason(row) ? undefined : row.coresFree),
      (row) =>
        unavailableReason(row) ? <AvailabilityBadge offer={row} /> : grouped(row.coresFree),
      'cores',
    ),
  ),
  countColumn('cores', ({ coresTotal }) => coresTotal),
  numberColumn(
    'memory',
    (row) => row.memoryMibTotal,
    (row) => formatBytes(row.memoryMibTotal * 2 ** 20),
    'mib',
  ),
  labeled(
    'pending',
    numberColumn(
      'waiting',
      (row) => (isCurrent(row) ? row.tasksQueued : undefined),
      (row) => (isCurrent(row) ? grouped(row.tasksQueued) : '–'),
    ),
  ),
  numberColumn(
    'speed',
    (row) => row.speedPermille,
    (row) => `${formatPermille(row.speedPermille)}x`,
    'permille',
  ),
  basePrice,
  labeled(
    'Current price (cr)',
    price('asks_now', ({ askedCoreHour }) => askedCoreHour),
  ),
  labeled(
    'max walltime',
    numberColumn(
      'longest',
      (row) => row.walltimeSecondsMax,
      (row) => formatDuration(row.walltimeSecondsMax),
      'seconds',
    ),
  ),
]
