// The Sites page: the resources and prices of the federation's sites.

import { useEffect, useRef, useState } from 'preact/hooks'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { PromisesRow } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import { Command, Money } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, withQuery, type PageRoute } from '../shared/route.ts'
import {
  labeled,
  numberColumn,
  SortedTable,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { offersCommand, unavailableReason } from './site-text.ts'

const pollIntervalMs = 10_000
const reliabilityPollIntervalMs = 60_000
const typingMs = 400

/** Example filters for users who are new to the expression syntax. */
const examples: readonly (readonly [words: string, where: string])[] = [
  ['with free cores', 'cores_free > 0'],
  ['with GPUs', 'gpus_total > 0'],
  ['faster than 1x', 'speed_permille > 1000'],
  ['at most 1 cr per core-hour', 'price_core_hour <= 1000000'],
]

export function Sites({ query }: Pick<PageRoute, 'query'>): Shown {
  const where = query.get('where') ?? ''
  const { value, error } = useResponse<readonly OfferRow[]>(
    withQuery('v1/offers', { where }),
    pollIntervalMs,
  )
  const { value: promises } = useResponse<readonly PromisesRow[]>(
    'v1/view/promises',
    reliabilityPollIntervalMs,
  )
  // Keeps the previous rows visible while the user types.
  const last = useRef<readonly OfferRow[] | undefined>(undefined)
  if (value) last.current = value
  const rows = last.current?.toSorted(
    (a, b) => Number(b.own) - Number(a.own) || (a.site < b.site ? -1 : 1),
  )
  const free = (rows ?? []).reduce(
    (sum, row) => sum + (unavailableReason(row) ? 0 : row.coresFree),
    0,
  )
  const withFree = (rows ?? []).filter((row) => !unavailableReason(row) && row.coresFree > 0).length
  // The offers include the local site's, but the reliability rows do not.
  const all = promises && promises.length + 1
  const sites =
    rows &&
    (where === '' || all === undefined
      ? plural(rows.length, 'site')
      : `${grouped(rows.length)} of ${plural(Math.max(all, rows.length), 'site')}`)
  return (
    <>
      <h1>Sites</h1>
      <p class="answer" role="status">
        {error
          ? filterErrorText(error.message)
          : !rows
            ? ''
            : rows.length === 0 && where !== ''
              ? 'No matching sites.'
              : free === 0
                ? `No cores are free at ${sites}.`
                : `${plural(free, 'core')} free at ${
                    withFree === rows.length
                      ? sites
                      : `${grouped(withFree)} of ${plural(rows.length, 'site')}`
                  }.`}
      </p>
      <div class="bar where">
        <Filter where={where} />
        <Command line={offersCommand(where)} />
        <p class="examples">
          <span class="note">show only sites</span>{' '}
          {examples.map(([label, one]) => (
            <button
              type="button"
              class="link"
              key={one}
              aria-pressed={one === where}
              onClick={() => filterBy(one === where ? '' : one)}
            >
              {label}
            </button>
          ))}
        </p>
      </div>
      {rows && rows.length === 0 && where === '' && <p class="empty">No offers are known yet.</p>}
      {rows && rows.length > 0 && (
        <SortedTable
          label="sites"
          file="sites.csv"
          columns={columnsWith(promises)}
          rows={rows}
          keyOf={(row: OfferRow) => row.site}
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
    </>
  )
}

/** Formats a filter error. Most come from an expression that is still being typed. */
function filterErrorText(message: string): string {
  return /Unexpected token: EOF/.test(message)
    ? 'The filter is incomplete.'
    : `Invalid filter: ${plain(message)}`
}

const filterBy = (where: string): void => replaceRoute(linkTo('sites', { where }))

function Filter({ where }: { where: string }): Shown {
  const [typed, setTyped] = useState(where)
  useEffect(() => setTyped(where), [where])
  useEffect(() => {
    if (typed === where) return
    const timer = setTimeout(() => filterBy(typed), typingMs)
    return () => clearTimeout(timer)
  }, [typed])
  return (
    <label class="search wide">
      <span class="unseen">requirement</span>
      <input
        type="search"
        id="search"
        placeholder="e.g. speed_permille >= 1000"
        value={typed}
        spellcheck={false}
        onInput={(event: Event) => setTyped((event.target as HTMLInputElement).value)}
      />
    </label>
  )
}

function columnsWith(promises: readonly PromisesRow[] = []): readonly SortedColumn<OfferRow>[] {
  const scores = new Map(
    promises
      .filter(({ tasks, standing }) => tasks > 0 || standing === 0)
      .map(({ site, standing }) => [site, standing]),
  )
  return [
    ...columns,
    labeled(
      'reliability',
      numberColumn(
        'kept_its_word',
        ({ site }) => scores.get(site),
        ({ site }) =>
          scores.has(site) ? (
            <>
              {scores.get(site)}
              <span class="note">/1000</span>
            </>
          ) : (
            '–'
          ),
        'permille',
      ),
    ),
    { ...textColumn('scheduler', ({ scheduler }) => plain(scheduler)), wide: true },
  ]
}

const count = (title: string, of: (row: OfferRow) => number): SortedColumn<OfferRow> =>
  numberColumn(title, of, (row) => grouped(of(row)))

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
  numberColumn(
    'free',
    (row) => (unavailableReason(row) ? undefined : row.coresFree),
    (row) => unavailableReason(row) ?? grouped(row.coresFree),
    'cores',
  ),
  count('cores', ({ coresTotal }) => coresTotal),
  numberColumn(
    'memory',
    (row) => row.memoryMibTotal,
    (row) => formatBytes(row.memoryMibTotal * 2 ** 20),
    'mib',
  ),
  labeled(
    'pending',
    count('waiting', ({ tasksQueued }) => tasksQueued),
  ),
  numberColumn(
    'speed',
    (row) => row.speedPermille,
    (row) => `${formatPermille(row.speedPermille)}x`,
    'permille',
  ),
  price('core-hour', ({ rateCoreHour }) => rateCoreHour),
  labeled(
    'current price',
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
