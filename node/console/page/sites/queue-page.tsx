// The Queue page: this site's pending jobs in scheduling order, with their priority points and
// expected start.

import type { QueueRow } from '../../../../protocol/api/console.ts'
import { pointsText } from '../../../../protocol/api/text/scheduling-text.ts'
import { Stays } from '../admin/stays.tsx'
import { CommandFooter, JobLink } from '../shared/components.tsx'
import { grouped, message, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { useNarrow } from '../shared/narrow-screen.ts'
import {
  countColumn,
  labeled,
  numberColumn,
  SortedTable,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { Empty, Pending } from '../shared/status.tsx'
import { queueCsv } from './csv-exports.ts'
import { describeQueue, describeStart } from './site-text.ts'

const pollIntervalMs = 10_000

export function Queue(): Rendered {
  const { value, error } = useResponse('GET /v1/view/queue', { everyMs: pollIntervalMs })
  const isNarrow = useNarrow()
  if (!value) return <Pending title="Queue" error={error} />
  const rows = value.rows.map((row, at): Placed => ({ ...row, place: at + 1 }))
  const hasPoints = rows.some(({ parts }) => parts !== undefined)
  const hasQueues = rows.some(({ queue }) => queue !== undefined)
  return (
    <>
      <PageHeader title="Queue" subtitle={rows.length > 0 && describeQueue(value)} />
      {rows.length === 0 ? (
        <Empty title="No jobs are pending" icon="clock">
          Jobs of this site’s users are listed here, in scheduling order, until all their tasks are
          placed.
        </Empty>
      ) : (
        <SortedTable
          label="pending jobs"
          columns={
            isNarrow
              ? [...short, ...(hasPoints ? [sumOfPoints] : []), startColumn]
              : hasPoints
                ? [...before, ...pointColumns(hasQueues), startColumn]
                : [...before, startColumn]
          }
          rows={rows}
          keyOf={({ job }) => job}
          file="queue.csv"
          csv={queueCsv}
        />
      )}
      {rows.length > 0 && (
        <p class="note more">
          {hasPoints
            ? `Points are the sum of ${hasQueues ? "the queue's and " : ''}the user's points, a ` +
              "bonus for each hour of waiting and the job's priority, minus a fair-share penalty " +
              'for recent and current usage. A job may take a slot that the jobs before it cannot use.'
            : 'This site has neither queues nor fair share: jobs are scheduled oldest first.'}
        </p>
      )}
      <Stays />
      <CommandFooter line="gridnode status --all-users" />
    </>
  )
}

/** Explains a position that does not follow from the points. */
function tierText({ isUrgent, isOverAllowance }: QueueRow): string {
  return isUrgent ? ', urgent' : isOverAllowance ? ', allocation exhausted' : ''
}

type Placed = QueueRow & { readonly place: number }
type Part = keyof NonNullable<QueueRow['parts']>
type Column = SortedColumn<Placed>

const user = textColumn<Placed>('user', (row) => plain(row.user))
const tasks = countColumn<Placed>('tasks', (row) => row.tasks)
const total = numberColumn<Placed>(
  'points',
  (row) => row.points,
  (row) => <b>{grouped(row.points ?? 0) + tierText(row)}</b>,
)

const before: readonly Column[] = [
  {
    ...numberColumn<Placed>(
      'next',
      (row) => row.place,
      (row) => row.place,
    ),
    title: 'Position',
    isDescending: false,
  },
  textColumn(
    'job',
    ({ name }) => name,
    (row) => <JobLink job={row.job} name={row.name} />,
  ),
  user,
  tasks,
]

const part = (title: string, name: Part): Column =>
  numberColumn(
    title,
    ({ parts }) => parts?.[name],
    ({ parts }) => (parts?.[name] ? grouped(parts[name]) : ''),
    'points',
  )

/** The first argument of `part` names the column in the URL, so it stays when the label changes. */
const pointColumns = (hasQueues: boolean): readonly Column[] => [
  ...(hasQueues
    ? [
        textColumn<Placed>('queue', ({ queue }) => queue),
        total,
        labeled('= Queue', part('= queue', 'queue')),
      ]
    : [total]),
  labeled(hasQueues ? '+ User' : '= User', part('+ user', 'owner')),
  labeled('+ Age', part('waited', 'waited')),
  labeled('+ Priority', part('wish', 'priority')),
  labeled('− Fair share', part('used', 'used')),
]

/** Fewer columns for a phone, where each column takes a line. */
const short: readonly Column[] = [
  textColumn(
    'job',
    ({ name }) => name,
    (row) => (
      <>
        {row.place}. <JobLink job={row.job} name={row.name} />
      </>
    ),
  ),
  user,
  {
    ...tasks,
    cell: (row) =>
      `${grouped(row.tasks)}${row.queue === undefined ? '' : `, queue ${plain(row.queue)}`}`,
  },
]

const sumOfPoints: Column = { ...total, cell: (row) => pointsText(row) + tierText(row) }

const startColumn: Column = {
  ...textColumn('goes when', describeStart),
  title: 'Reason',
  cell: (row) =>
    row.opensEpochMs === undefined ? message(row.note) : `Waits until ${describeStart(row)}`,
  wide: true,
}
