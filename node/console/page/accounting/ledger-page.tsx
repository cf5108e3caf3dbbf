// The Ledger page: the site's entries, filtered by kind, site and credit hold.

import type { StatementKind } from '../../../../protocol/rules/ledger/statement.ts'
import type { FederationResponse } from '../../../http/api/jobs.ts'
import type { EntriesPage, LedgerEntryRow, LedgerSummary } from '../../../http/api/ledger.ts'
import { Command, Refusal, Table, Typed } from '../shared/components.tsx'
import { clockText, grouped, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import { download } from '../shared/session.ts'
import { Entry } from './entry-page.tsx'
import { entryColumns } from './entry-text.tsx'
import { EvidenceWarning } from './evidence-warning.tsx'

const pollIntervalMs = 10_000
const Evidence = later('Evidence', () => import('./evidence-page.tsx'))

const kinds: readonly StatementKind[] = [
  'accept',
  'contract',
  'credit',
  'declined',
  'digest',
  'dispute',
  'evidence',
  'genesis',
  'grant',
  'heads',
  'held',
  'hold',
  'key',
  'policy',
  'reconcile',
  'resolve',
  'settle',
  'snapshot',
  'tariff',
  'usage',
  'void',
]

export function Ledger({ place }: PageProps): Shown {
  const [, segment = '', id] = place.words
  if (segment === 'evidence') return <Evidence id={id} />
  return /^\d{1,15}$/.test(segment) ? (
    <Entry key={segment} index={Number(segment)} />
  ) : (
    <Entries query={place.query} />
  )
}

function Entries({ query }: Pick<PageProps['place'], 'query'>): Shown {
  const [kind, site, until] = ['kind', 'site', 'until'].map((name) => query.get(name) ?? '')
  const hold = query.get('hold') ?? ''
  const which = { kind, site, hold }
  const { value: summary, error } = useResponse<LedgerSummary>('v1/ledger', pollIntervalMs)
  const { value: federation } = useResponse<FederationResponse>('v1/federation', pollIntervalMs)
  const { value: page, error: unread } = useResponse<EntriesPage>(
    withQuery('v1/view/ledger', { ...which, until }),
    pollIntervalMs,
  )
  if (error)
    return (
      <>
        <h1>Ledger</h1>
        <Refusal error={error} />
      </>
    )
  if (!summary) return <h1>Ledger</h1>
  const cosigned = federation?.cosigned ?? []
  const witnesses = cosigned.map(
    ({ site: witness, size, seconds }) =>
      `${witness} cosigned ${grouped(size)} of them at ${clockText(seconds * 1_000)}`,
  )
  const choose =
    (name: keyof typeof which) =>
    (event: Event): void => {
      location.hash = linkTo('ledger', {
        ...which,
        [name]: (event.target as HTMLSelectElement).value.trim().toLowerCase(),
      })
    }
  const option = (value: string, chosen: string | undefined): Shown => (
    <option value={value} selected={value === chosen}>
      {value || 'all'}
    </option>
  )
  return (
    <>
      <h1>Ledger</h1>
      <p class="answer">
        {plural(summary.entries, 'entry', 'entries')} of {summary.site}.{' '}
        {witnesses.length === 0 ? 'No witness has cosigned it yet.' : `${witnesses.join('; ')}.`}{' '}
        <a href={linkTo('verify')}>Verify</a>
      </p>
      <EvidenceWarning />
      <div class="bar">
        <label>
          kind{' '}
          <select onChange={choose('kind')}>
            {['', ...kinds].map((value) => option(value, kind))}
          </select>
        </label>
        <label>
          site{' '}
          <select onChange={choose('site')}>
            {['', ...summary.pairs.map((pair) => pair.site).toSorted()].map((value) =>
              option(value, site),
            )}
          </select>
        </label>
        <label>
          credit hold{' '}
          <Typed
            id="search"
            value={hold}
            size={18}
            placeholder="ID prefix"
            autocapitalize="off"
            autocomplete="off"
            spellcheck={false}
            onChange={choose('hold')}
          />
        </label>
      </div>
      {unread && <Refusal error={unread} />}
      {page &&
        (page.rows.length > 0 ? (
          <Table
            label="entries"
            columns={entryColumns}
            rows={page.rows}
            keyOf={(row: LedgerEntryRow) => row.index}
          />
        ) : (
          <p class="empty">
            {page.next === undefined
              ? 'No matching entries.'
              : `No matching entries since entry ${grouped(page.next)}.`}
          </p>
        ))}
      <div class="foot">
        {until !== '' && <a href={linkTo('ledger', which)}>newest</a>}
        {page?.next !== undefined && (
          <a href={linkTo('ledger', { ...which, until: page.next })}>older</a>
        )}
        <button
          type="button"
          class="plain"
          onClick={() =>
            void download('/v1/view/ledger/export', `${summary.site}.tar`).catch(() => {})
          }
        >
          Download ledger
        </button>
        <a href={linkTo('ledger/evidence')}>evidence</a>
        <Command line="gridnode ledger entries" />
      </div>
    </>
  )
}
