// Shows a ledger item that awaits this site's response: the request, the time left and the
// available actions.

import type { OpenRow } from '../../../../protocol/api/ledger.ts'
import { Command } from '../shared/components.tsx'
import { age, capitalized, hundredths, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Badge } from '../shared/status.tsx'
import { pendingItemText } from './account-text.ts'
import { exceedsReported, ledgerActionFor } from './ledger-actions.ts'
import { StatementButton } from './statement-button.tsx'

export function PendingItem({
  row,
  isAdmin,
  isFirst,
  onRecorded,
}: {
  row: OpenRow
  isAdmin: boolean
  /** Only the first item may have the page's primary button. */
  isFirst: boolean
  onRecorded: (detail: string) => void
}): Rendered {
  const { kind, sid, reported, asks, dueEpochMs, pastDue, detail, todo } = row
  const left =
    dueEpochMs === undefined
      ? ''
      : pastDue
        ? `past due for ${age(dueEpochMs)}`
        : `${age(Date.now(), dueEpochMs)} left to respond`
  return (
    <li>
      <Badge tone={pastDue ? 'bad' : 'warn'}>{pastDue ? 'Past due' : capitalized(kind)}</Badge>
      <div>
        <p>
          <b>{sentence(pendingItemText(row))}</b>
          {reported !== undefined &&
            reported !== asks &&
            ', ' +
              `${exceedsReported(row) ? 'but has reported usage of only' : 'and has reported usage of'} ` +
              `${hundredths(reported)} cr`}
          . <span class="note">{left}</span>
        </p>
        {kind === 'refund' && <p class="note">{sentence(detail)}</p>}
        {kind !== 'payment' && kind !== 'refund' && (
          <p class="note">
            Credit hold <span class="id">{sid.slice(0, 8)}</span>: {sentence(detail)}
          </p>
        )}
        {kind === 'payment' && (
          <p class="note">
            If this is incorrect, do not agree: the balance changes only with your confirmation.
            Contact {row.site} about it.
          </p>
        )}
        {isAdmin && (
          <div class="row" role="group" aria-label="responses">
            {todo.map((command, at) => {
              const action = ledgerActionFor(row, command)
              return action ? (
                <StatementButton
                  key={command}
                  order={action}
                  onRecorded={onRecorded}
                  isLikely={isFirst && at === 0 && !exceedsReported(row)}
                />
              ) : (
                <Command key={command} line={`gridnode billing ledger ${command}`} />
              )
            })}
          </div>
        )}
      </div>
    </li>
  )
}
