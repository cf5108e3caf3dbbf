// The audit log page: site-wide administrative actions, with their time and user.

import { useState } from 'preact/hooks'
import type { ActRow, ActsPage } from '../../../http/api/console.ts'
import { Command, Refusal, Table, type Column } from '../shared/components.tsx'
import { fullDate, plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { adminLogCsv } from './csv-exports.ts'

const limit = 100
const pollIntervalMs = 10_000

export function Acts({ place: { query } }: PageProps): Shown {
  const skip = Number(query.get('skip') ?? 0)
  const sort = query.get('sort') ?? ''
  const { value, error } = useResponse<ActsPage>(
    withQuery('v1/acts', { sort, skip: skip || '', limit }),
    pollIntervalMs,
  )
  const from = (at: number): string => linkTo('acts', { sort, skip: Math.max(0, at) || '' })
  const [before, after] = sort === '' || sort === 'when' ? ['newer', 'older'] : ['previous', 'next']
  return (
    <>
      <h1>Audit log</h1>
      <p class="note">Site-wide administrative actions, retained for 400 days.</p>
      {error && <Refusal error={error} />}
      {value &&
        (value.rows.length === 0 ? (
          <p class="empty">
            No actions yet. Configuration changes, ledger statements and actions on other users’
            jobs by an administrator are listed here.
          </p>
        ) : (
          <Table
            label="audit log"
            columns={columns}
            rows={value.rows}
            order={{ by: sort || 'when', linkTo: (by: string) => linkTo('acts', { sort: by }) }}
            keyOf={({ epochMs, what }: ActRow) => `${epochMs} ${what}`}
          />
        ))}
      {value && (
        <p class="parts">
          {skip > 0 && <a href={from(skip - limit)}>{before}</a>}
          {value.more && <a href={from(skip + limit)}>{after}</a>}
          {value.rows.length > 0 && <DownloadAll sort={sort} />}
        </p>
      )}
      <div class="foot">
        <a href={linkTo('site')}>site</a>
        <Command line="gridnode admin-log" />
      </div>
    </>
  )
}

const columns: readonly Column<ActRow>[] = [
  {
    title: 'local time',
    sort: 'when',
    isDescending: true,
    cell: ({ epochMs }) => fullDate(epochMs),
  },
  {
    title: 'user',
    sort: 'who',
    cell: ({ who }) => (who === 'somebody' ? 'name not given (admin socket)' : plain(who)),
  },
  {
    title: 'command',
    sort: 'what',
    wide: true,
    cell: ({ what }) => <code>gridnode {plain(what)}</code>,
  },
  {
    title: 'ledger',
    cell: ({ entry }) =>
      entry === undefined ? '' : <a href={linkTo(`ledger/${entry}`)}>entry {entry}</a>,
  },
]

const exportPageSize = 1_000

/** Downloads all retained entries, not only the current page. */
function DownloadAll({ sort }: { sort: string }): Shown {
  const [error, setError] = useState<Refused>()
  const save = async (): Promise<void> => {
    const rows: ActRow[] = []
    for (let more = true; more;) {
      const page = await apiRequest<ActsPage>(
        withQuery('v1/acts', { sort, skip: rows.length || '', limit: exportPageSize }),
      )
      rows.push(...page.rows)
      more = page.more
    }
    saveCsv(adminLogCsv(rows), 'audit-log.csv')
  }
  return (
    <>
      <button
        type="button"
        class="link"
        onClick={() =>
          void save().catch((cause: unknown) =>
            setError(
              cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.'),
            ),
          )
        }
      >
        download CSV
      </button>
      {error && (
        <span class="refusal" role="alert">
          {error.message}
        </span>
      )}
    </>
  )
}
