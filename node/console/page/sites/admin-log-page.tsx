// The audit log page: site-wide administrative actions, with their time and user.

import { useState } from 'preact/hooks'
import { adminCommand } from '../../../../protocol/api/admin-command.ts'
import type { ActRow } from '../../../../protocol/api/console.ts'
import { CommandFooter, Table, type Column } from '../shared/components.tsx'
import { CsvButton, LinkButton } from '../shared/controls.tsx'
import { fullDate, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { call } from '../shared/session.ts'
import { Empty, ErrorState, Pending } from '../shared/status.tsx'
import { adminLogCsv } from './csv-exports.ts'

const limit = 100
const pollIntervalMs = 10_000

export function Acts({ place: { query } }: PageProps): Rendered {
  const skip = Number(query.get('skip') ?? 0)
  const sort = query.get('sort') ?? ''
  const { value, error } = useResponse('GET /v1/acts', {
    query: { sort, skip: skip || undefined, limit },
    everyMs: pollIntervalMs,
  })
  const from = (at: number): string => linkTo('acts', { sort, skip: Math.max(0, at) || '' })
  const [before, after] = sort === '' || sort === 'when' ? ['Newer', 'Older'] : ['Previous', 'Next']
  const [downloadError, setDownloadError] = useState<Error>()
  const save = (): void => {
    setDownloadError(undefined)
    downloadAll(sort).catch(setDownloadError)
  }
  if (!value) return <Pending title="Audit log" error={error} />
  return (
    <>
      <PageHeader
        title="Audit log"
        subtitle="Site-wide administrative actions, retained for 400 days."
      >
        {value.rows.length > 0 && <CsvButton onClick={save} />}
      </PageHeader>
      {downloadError && (
        <ErrorState title="Could not download the audit log" error={downloadError} retry={save} />
      )}
      {value.rows.length === 0 ? (
        <Empty title="No actions yet">
          Configuration changes, ledger statements and actions on other users’ jobs by an
          administrator are listed here.
        </Empty>
      ) : (
        <Table
          label="audit log"
          columns={columns}
          rows={value.rows}
          order={{ by: sort || 'when', linkTo: (by: string) => linkTo('acts', { sort: by }) }}
          keyOf={({ epochMs, what }) => `${epochMs} ${what}`}
        />
      )}
      <div class="row more">
        {skip > 0 && <LinkButton href={from(skip - limit)}>{before}</LinkButton>}
        {value.more && <LinkButton href={from(skip + limit)}>{after}</LinkButton>}
      </div>
      <CommandFooter line="gridnode audit admin-log" />
    </>
  )
}

const columns: readonly Column<ActRow>[] = [
  {
    title: 'Local time',
    sort: 'when',
    isDescending: true,
    cell: ({ epochMs }) => fullDate(epochMs),
  },
  {
    title: 'User',
    sort: 'who',
    cell: ({ who }) => (who === 'somebody' ? 'name not given (admin socket)' : plain(who)),
  },
  {
    title: 'Command',
    sort: 'what',
    wide: true,
    cell: ({ what }) => <code>{plain(adminCommand(what))}</code>,
  },
  {
    title: 'Ledger',
    cell: ({ entry }) =>
      entry === undefined ? '' : <a href={linkTo(`ledger/${entry}`)}>Entry {entry}</a>,
  },
]

const exportPageSize = 1_000

/** Downloads all retained entries, not only the current page. */
async function downloadAll(sort: string): Promise<void> {
  const rows: ActRow[] = []
  for (let more = true; more;) {
    const page = await call('GET /v1/acts', {
      query: { sort, skip: rows.length || undefined, limit: exportPageSize },
    })
    rows.push(...page.rows)
    more = page.more
  }
  saveCsv(adminLogCsv(rows), 'audit-log.csv')
}
