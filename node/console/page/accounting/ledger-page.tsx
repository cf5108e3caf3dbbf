// The Ledger page: the site's entries, filtered by kind, site and credit hold.

import { useState } from 'preact/hooks'
import type { FederationResponse } from '../../../../protocol/api/jobs.ts'
import type { StatementKind } from '../../../../protocol/rules/ledger/statement.ts'
import { CommandFooter, Refusal, Table, Typed } from '../shared/components.tsx'
import { Button, LinkButton } from '../shared/controls.tsx'
import { clockText, grouped, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { download, downloadOf } from '../shared/session.ts'
import { Badge, Banner, Empty, ErrorState, Loading, Pending } from '../shared/status.tsx'
import { Entry } from './entry-page.tsx'
import { entryColumns } from './entry-text.tsx'
import { EvidenceWarning } from './evidence-warning.tsx'

const pollIntervalMs = 10_000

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

export function Ledger({ place }: PageProps): Rendered {
  const [, segment = ''] = place.words
  return /^\d{1,15}$/.test(segment) ? (
    <Entry key={segment} index={Number(segment)} />
  ) : (
    <Entries query={place.query} />
  )
}

function Entries({ query }: Pick<PageProps['place'], 'query'>): Rendered {
  const [kind, site, until] = ['kind', 'site', 'until'].map((name) => query.get(name) ?? '')
  const hold = query.get('hold') ?? ''
  const which = { kind, site, hold }
  const { value: summary, error } = useResponse('GET /v1/ledger', { everyMs: pollIntervalMs })
  const { value: federation } = useResponse('GET /v1/federation', { everyMs: pollIntervalMs })
  const { value: page, error: unread } = useResponse('GET /v1/view/ledger', {
    query: { ...which, until },
    everyMs: pollIntervalMs,
  })
  const [downloadError, setDownloadError] = useState<Error>()
  if (!summary) return <Pending title="Ledger" error={error} />
  const save = (): void => {
    setDownloadError(undefined)
    download(downloadOf('GET /v1/view/ledger/export'), `${summary.site}.tar`).catch(
      setDownloadError,
    )
  }
  const choose =
    (name: keyof typeof which) =>
    (event: Event): void => {
      location.hash = linkTo('ledger', {
        ...which,
        [name]: (event.target as HTMLSelectElement).value.trim().toLowerCase(),
      })
    }
  const option = (value: string, chosen: string | undefined): Rendered => (
    <option value={value} selected={value === chosen}>
      {value || 'All'}
    </option>
  )
  return (
    <>
      <PageHeader
        title="Ledger"
        subtitle={`${plural(summary.entries, 'signed entry', 'signed entries')} of ${summary.site}`}
      >
        <Button icon="download" onClick={save}>
          Download ledger
        </Button>
      </PageHeader>
      {downloadError && (
        <ErrorState title="Could not download the ledger" error={downloadError} retry={save} />
      )}
      <EvidenceWarning />
      {federation && <Witnesses federation={federation} />}
      <Card title="Entries" flush>
        <div class="bar">
          <label>
            Kind{' '}
            <select onChange={choose('kind')}>
              {['', ...kinds].map((value) => option(value, kind))}
            </select>
          </label>
          <label>
            Site{' '}
            <select onChange={choose('site')}>
              {['', ...summary.pairs.map((pair) => pair.site).toSorted()].map((value) =>
                option(value, site),
              )}
            </select>
          </label>
          <label>
            Credit hold{' '}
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
        {unread ? (
          <Refusal error={unread} />
        ) : !page ? (
          <Loading />
        ) : page.rows.length > 0 ? (
          <Table
            label="entries"
            columns={entryColumns}
            rows={page.rows}
            keyOf={(row) => row.index}
          />
        ) : (
          <Empty title="No matching entries" icon="search">
            {page.next === undefined
              ? 'Change or clear the filters.'
              : `The search stopped at entry ${grouped(page.next)}. Continue with older entries.`}
          </Empty>
        )}
      </Card>
      <div class="row">
        {until !== '' && <LinkButton href={linkTo('ledger', which)}>Newest</LinkButton>}
        {page?.next !== undefined && (
          <LinkButton href={linkTo('ledger', { ...which, until: page.next })}>Older</LinkButton>
        )}
      </div>
      <CommandFooter line="gridnode billing ledger entries" />
    </>
  )
}

const witnessesShown = 12

/** Shows how much of the ledger each witness has cosigned, and when. */
function Witnesses({
  federation: { cosigned, entries },
}: {
  federation: FederationResponse
}): Rendered {
  if (cosigned.length === 0) return <Banner>No witness has cosigned this ledger yet.</Banner>
  const shown = cosigned
    .toSorted((a, b) => b.size - a.size || (a.site < b.site ? -1 : 1))
    .slice(0, witnessesShown)
  const more = cosigned.length - shown.length
  return (
    <Card
      title="Witnesses"
      subtitle="A cosignature covers only the entries that existed at its time"
      flush
    >
      <Table
        label="witnesses"
        columns={[
          { title: 'Witness', cell: ({ site }) => <b>{site}</b> },
          {
            title: 'Cosigned entries',
            number: true,
            cell: ({ size }) => `${grouped(size)} of ${grouped(entries)}`,
          },
          { title: 'Time', cell: ({ seconds }) => clockText(seconds * 1_000) },
          {
            title: 'Coverage',
            cell: ({ size }) =>
              size >= entries ? (
                <Badge tone="good">Complete</Badge>
              ) : (
                <Badge icon="clock">{plural(entries - size, 'entry', 'entries')} behind</Badge>
              ),
          },
        ]}
        rows={shown}
        keyOf={({ site }) => site}
      />
      {more > 0 && <p class="note">{plural(more, 'more witness', 'more witnesses')}</p>}
    </Card>
  )
}
