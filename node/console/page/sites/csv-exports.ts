// Exports the administrator's tables as CSV. Times are in UTC, as in the ledger.

import { csvText, type Cell } from '../../../../protocol/accounting/csv.ts'
import type { ActRow, QueueRow } from '../../../../protocol/api/console.ts'

const nothing: Cell = { decimal: '' }
const time = (epochMs: number): string => new Date(epochMs).toISOString()

export function adminLogCsv(rows: readonly ActRow[]): string {
  return csvText(
    ['time', 'who', 'what', 'ledger_entry'],
    rows.map((row) => [time(row.epochMs), row.who, `gridnode ${row.what}`, row.entry ?? nothing]),
  )
}

/** Exports the queue. `place` is the position; 1 is scheduled next. */
export function queueCsv(rows: readonly (QueueRow & { readonly place: number })[]): string {
  return csvText(
    [
      'next',
      'job',
      'name',
      'user',
      'tasks',
      'queue',
      'points',
      'points_queue',
      'points_user',
      'points_waited',
      'points_wish',
      'points_used',
      'opens',
      'waits_for',
    ],
    rows.map((row): readonly Cell[] => {
      const { job, name, user, tasks, queue = '', points, parts, opensEpochMs, note } = row
      return [
        row.place,
        job,
        name,
        user,
        tasks,
        queue,
        points ?? nothing,
        ...(parts
          ? [parts.queue, parts.owner, parts.waited, parts.priority, -parts.used]
          : Array.from({ length: 5 }, () => nothing)),
        opensEpochMs === undefined ? '' : time(opensEpochMs),
        note,
      ]
    }),
  )
}
