// Shows a ledger item that awaits this site's response: the request, the time left and the
// available actions.

import type { OpenRow } from '../../../http/api/ledger.ts'
import { Command } from '../shared/components.tsx'
import { age, hundredths, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { pendingItemText } from './account-text.ts'
import { exceedsReported, ledgerActionFor } from './ledger-actions.ts'
import { StatementButton } from './statement-button.tsx'

export function PendingItem({
  row,
  isAdmin,
  onRecorded,
}: {
  row: OpenRow
  isAdmin: boolean
  onRecorded: (detail: string) => void
}): Shown {
  const { kind, sid, reported, asks, dueEpochMs, pastDue, detail, todo } = row
  const left =
    dueEpochMs === undefined
      ? ''
      : pastDue
        ? `past due for ${age(dueEpochMs)}`
        : `${age(Date.now(), dueEpochMs)} left to respond`
  return (
    <li class={pastDue ? 'critical' : 'warning'}>
      <p>
        <b>{sentence(pendingItemText(row))}</b>
        {reported !== undefined &&
          reported !== asks &&
          ', ' +
            `${exceedsReported(row) ? 'but has reported usage of only' : 'and has reported usage of'} ` +
            `${hundredths(reported)} cr`}
        . <span class="note">{left}</span>
      </p>
      {kind !== 'payment' && (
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
        <div class="orders" role="group" aria-label="responses">
          {todo.map((command, at) => {
            const action = ledgerActionFor(row, command)
            return action ? (
              <StatementButton
                key={command}
                order={action}
                onRecorded={onRecorded}
                isLikely={at === 0 && !exceedsReported(row)}
              />
            ) : (
              <Command key={command} line={`gridnode ledger ${command}`} />
            )
          })}
        </div>
      )}
    </li>
  )
}
