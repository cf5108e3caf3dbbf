// The history tab of a job: what happened to it, when, and who caused it.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { Table, type Column } from '../shared/components.tsx'
import { fullDate } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { historyOf, type HistoryEvent } from './history-events.ts'

const columns: readonly Column<HistoryEvent>[] = [
  { title: 'Event', cell: ({ event }) => <b>{event}</b> },
  { title: 'Time', cell: ({ epochMs }) => fullDate(epochMs) },
  { title: 'By', cell: ({ by }) => by || undefined },
  {
    title: 'Details',
    wide: true,
    cell: ({ lines }) => <span class="lines">{lines.join('\n')}</span>,
  },
]

export function JobHistory({ job }: { job: JobDetail }): Rendered {
  return (
    <Table label="job history" columns={columns} rows={historyOf(job)} keyOf={({ key }) => key} />
  )
}
