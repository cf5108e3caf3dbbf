// What the sites of the federation have, and what it costs.

import { useEffect, useRef, useState } from 'preact/hooks'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { PromisesRow } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import { Command, Money } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { linkTo, replacePlace, withQuery, type Place } from '../shared/route.ts'
import {
  numberColumn,
  SortedTable,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { offersCommand, stateWord } from './site-text.ts'

const lookEachMs = 10_000
const seldomMs = 60_000
const typingMs = 400

/** For those who have not written an expression yet. */
const examples: readonly (readonly [words: string, where: string])[] = [
  ['with free cores', 'cores_free > 0'],
  ['with GPUs', 'gpus_total > 0'],
  ['faster than usual', 'speed_permille > 1000'],
  ['at most 1 cr a core-hour', 'price_core_hour <= 1000000'],
]

export function Sites({ query }: Pick<Place, 'query'>): Shown {
  const where = query.get('where') ?? ''
  const { value, error } = useAnswer<readonly OfferRow[]>(
    withQuery('v1/offers', { where }),
    lookEachMs,
  )
  const { value: promises } = useAnswer<readonly PromisesRow[]>('v1/view/promises', seldomMs)
  // What was there stays while one types.
  const last = useRef<readonly OfferRow[] | undefined>(undefined)
  if (value) last.current = value
  const rows = last.current?.toSorted(
    (a, b) => Number(b.own) - Number(a.own) || (a.site < b.site ? -1 : 1),
  )
  const free = (rows ?? []).reduce((sum, row) => sum + (stateWord(row) ? 0 : row.coresFree), 0)
  const withFree = (rows ?? []).filter((row) => !stateWord(row) && row.coresFree > 0).length
  // An offer of this site itself is among the others.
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
          ? unreadText(error.message)
          : !rows
            ? ''
            : rows.length === 0 && where !== ''
              ? 'No site is like that.'
              : free === 0
                ? `No core is free now at ${sites}.`
                : `${plural(free, 'core')} free at ${
                    withFree === rows.length
                      ? sites
                      : `${grouped(withFree)} of ${plural(rows.length, 'site')}`
                  }.`}
      </p>
      <div class="bar where">
        <Filter where={where} />
        <Command words={offersCommand(where)} />
        <p class="examples">
          <span class="note">only those</span>{' '}
          {examples.map(([words, one]) => (
            <button
              type="button"
              class="link"
              key={one}
              aria-pressed={one === where}
              onClick={() => filterBy(one === where ? '' : one)}
            >
              {words}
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
          <p class="note">{site} is frozen: there is proof that it lied.</p>
        ))}
      {(rows ?? [])
        .flatMap(({ reasons = [] }) => reasons)
        .map((reason) => (
          <p class="note">{plain(reason)}</p>
        ))}
    </>
  )
}

/** Most are of an expression that somebody still types. */
function unreadText(message: string): string {
  return /Unexpected token: EOF/.test(message)
    ? 'The filter is not complete yet.'
    : `The filter cannot be read: ${plain(message)}`
}

const filterBy = (where: string): void => replacePlace(linkTo('sites', { where }))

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
        placeholder="such as speed_permille >= 1000"
        value={typed}
        spellcheck={false}
        onInput={(event: Event) => setTyped((event.target as HTMLInputElement).value)}
      />
    </label>
  )
}

function columnsWith(promises: readonly PromisesRow[] = []): readonly SortedColumn<OfferRow>[] {
  const standings = new Map(
    promises
      .filter(({ tasks, standing }) => tasks > 0 || standing === 0)
      .map(({ site, standing }) => [site, standing]),
  )
  return [
    ...columns,
    numberColumn(
      'kept its word',
      ({ site }) => standings.get(site),
      ({ site }) =>
        standings.has(site) ? (
          <>
            {standings.get(site)}
            <span class="note">/1000</span>
          </>
        ) : (
          '–'
        ),
      'permille',
    ),
    { ...textColumn('scheduler', ({ scheduler }) => plain(scheduler)), wide: true },
  ]
}

const count = (title: string, of: (row: OfferRow) => number): SortedColumn<OfferRow> =>
  numberColumn(title, of, (row) => grouped(of(row)))

/** The cheapest first. */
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
    (row) => (stateWord(row) ? undefined : row.coresFree),
    (row) => stateWord(row) ?? grouped(row.coresFree),
    'cores',
  ),
  count('cores', ({ coresTotal }) => coresTotal),
  numberColumn(
    'memory',
    (row) => row.memoryMibTotal,
    (row) => formatBytes(row.memoryMibTotal * 2 ** 20),
    'mib',
  ),
  count('waiting', ({ tasksQueued }) => tasksQueued),
  numberColumn(
    'speed',
    (row) => row.speedPermille,
    (row) => `${formatPermille(row.speedPermille)}x`,
    'permille',
  ),
  price('core-hour', ({ rateCoreHour }) => rateCoreHour),
  price('asks now', ({ askedCoreHour }) => askedCoreHour),
  numberColumn(
    'longest',
    (row) => row.walltimeSecondsMax,
    (row) => formatDuration(row.walltimeSecondsMax),
    'seconds',
  ),
]
