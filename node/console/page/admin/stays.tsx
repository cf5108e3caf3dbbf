// Lists what keeps waiting jobs at this site, as `gridnode admin stays` does.

import type { StayRow } from '../../../../protocol/api/stays.ts'
import { stayLabel, stayUsers } from '../../../../protocol/api/text/stay-text.ts'
import { Table, type Column } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { Pending } from '../shared/status.tsx'

const title = 'Why jobs stay at this site'

export function Stays(): Rendered {
  const { value, error } = useResponse('GET /v1/stays', { query: {}, everyMs: 60_000 })
  if (!value)
    return (
      <Card title={title}>
        <Pending error={error} />
      </Card>
    )
  const { days, rows, omittedRows } = value
  const more = omittedRows > 0 ? ` Not shown: ${plural(omittedRows, 'smaller reason')}.` : ''
  return (
    <Card
      title={title}
      subtitle={`By cores times waiting time in the last ${days} days, including the jobs in the cluster’s own queue.${more}`}
      flush={rows.length > 0}
    >
      {rows.length === 0 ? (
        <p class="note">No waiting job had to stay.</p>
      ) : (
        <Table label="reasons for staying" columns={columns} rows={rows} keyOf={stayLabel} />
      )}
    </Card>
  )
}

const columns: readonly Column<StayRow>[] = [
  {
    title: 'Reason and fix',
    wide: true,
    cell: (row) => (
      <>
        <b>{plain(stayLabel(row))}</b>
        <div>{plain(row.fix)}</div>
      </>
    ),
  },
  {
    title: 'Core-hours',
    number: true,
    cell: ({ coreSeconds }) =>
      coreSeconds < 3_600 ? '< 1' : grouped(Math.round(coreSeconds / 3_600)),
  },
  { title: 'Waiting now', number: true, cell: ({ tasks }) => grouped(tasks) },
  { title: 'Users', cell: (row) => plain(stayUsers(row)) },
]
