// Something in the ledger that waits for a word of this site: who asks for what, how long there is
// to answer, and the answers as buttons.

import type { OpenRow } from '../../../http/api/ledger.ts'
import { Command } from '../shared/components.tsx'
import { age, hundredths, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { questionText } from './account-text.ts'
import { isBeyondReports, orderFor } from './ledger-actions.ts'
import { SayButton } from './statement-button.tsx'

export function Question({
  row,
  isAdmin,
  told,
}: {
  row: OpenRow
  isAdmin: boolean
  told: (detail: string) => void
}): Shown {
  const { kind, sid, reported, asks, dueEpochMs, pastDue, detail, todo } = row
  const left =
    dueEpochMs === undefined
      ? ''
      : pastDue
        ? `past due for ${age(dueEpochMs)}`
        : `${age(Date.now(), dueEpochMs)} left to answer`
  return (
    <li class={pastDue ? 'critical' : 'warning'}>
      <p>
        <b>{sentence(questionText(row))}</b>
        {reported !== undefined &&
          reported !== asks &&
          `, ${
            isBeyondReports(row) ? 'but has reported work for only' : 'and has reported work for'
          } ${hundredths(reported)} cr`}
        . <span class="note">{left}</span>
      </p>
      {kind !== 'payment' && (
        <p class="note">
          Hold <span class="id">{sid.slice(0, 8)}</span>: {sentence(detail)}
        </p>
      )}
      {kind === 'payment' && (
        <p class="note">
          If that is not true, do not agree: without your word the balance stays as it is. Ask{' '}
          {row.site} about it.
        </p>
      )}
      {isAdmin && (
        <div class="orders" role="group" aria-label="answers">
          {todo.map((words, at) => {
            const order = orderFor(row, words)
            return order ? (
              <SayButton
                key={words}
                order={order}
                told={told}
                isLikely={at === 0 && !isBeyondReports(row)}
              />
            ) : (
              <Command key={words} words={`gridnode ledger ${words}`} />
            )
          })}
        </div>
      )}
    </li>
  )
}
