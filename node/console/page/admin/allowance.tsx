// Shows the use of an allowance, and tops it up.

import { lastDay, type AllowanceRow } from '../../../../protocol/api/users.ts'
import { isOver, termText } from '../../../../protocol/rules/jobs/users/term.ts'
import { MoneyStat } from '../shared/components.tsx'
import { Field } from '../shared/controls.tsx'
import { hundredths, plain } from '../shared/format.ts'
import type { Rendered, Tone } from '../shared/html.ts'
import { Stats } from '../shared/layout.tsx'
import { Progress } from '../shared/status.tsx'
import { amountOf, post, ReasonInput, type Action } from './actions.tsx'

const usedOf = ({ spent, held, granted = '0' }: AllowanceRow): bigint =>
  BigInt(spent) + BigInt(held) + BigInt(granted)

const toneOf = (row: AllowanceRow): Tone =>
  usedOf(row) >= BigInt(row.gets) || isOver(row.term?.state)
    ? 'bad'
    : row.nearlySpent
      ? 'warn'
      : 'busy'

/** Follows an amount, as in `100 cr this month`. */
function periodText({ period, term }: AllowanceRow): string {
  return (
    (period === 'total' ? 'in total' : `this ${period}`) +
    (term ? `; ${termText(term, term.state)}` : '')
  )
}

export function AllowanceBar({
  name,
  row,
}: {
  name: string
  row: AllowanceRow | undefined
}): Rendered {
  if (!row) return <span class="note">No limit</span>
  const used = usedOf(row)
  return (
    <div class="allowance">
      <Progress
        label={`Allocation of ${plain(name)}`}
        value={Number(used)}
        max={Number(row.gets)}
        tone={toneOf(row)}
      >
        {hundredths(used)} of {hundredths(row.gets)} cr spent or reserved {periodText(row)}
      </Progress>
    </div>
  )
}

const overruns = {
  stop: 'Then jobs wait',
  slow: 'Then jobs get the lowest priority',
  warn: 'Then users are warned',
} as const

export function AllowanceStats({ row }: { row: AllowanceRow }): Rendered {
  const { gets, period, spent, held, granted, left, term, beyond, of } = row
  const tone = toneOf(row)
  return (
    <Stats>
      <MoneyStat
        label="Allocation"
        amount={gets}
        note={
          term && !of ? (
            <>
              {term.start} to <span class="whole">{term.end}</span>
            </>
          ) : (
            `${of ? `From ${of}` : `This ${period}`}, until ${lastDay(row)}`
          )
        }
      />
      <MoneyStat label="Spent" amount={spent} />
      <MoneyStat label="Reserved" amount={held} note="For placed tasks" />
      {granted && <MoneyStat label="Granted" amount={granted} note="To other sites" />}
      {left !== undefined && (
        <MoneyStat
          label="Remaining"
          amount={left}
          note={
            term && term.state !== 'active'
              ? `Allocation ${termText(term, term.state)}`
              : overruns[beyond]
          }
          tone={tone === 'busy' ? undefined : tone}
        />
      )}
    </Stats>
  )
}

export function topUp(
  payer: 'user' | 'project',
  name: string,
  { period, term }: AllowanceRow,
): Action {
  return {
    title: `Top up ${plain(name)}`,
    label: 'Add credits',
    content: (
      <>
        <p>
          Adds credits to the allocation once. They expire at the end of{' '}
          {term?.end ?? `this ${period}`}.
        </p>
        <Field label="Amount (cr)">
          <input name="amount" required inputmode="decimal" />
        </Field>
        <Field label="Reason" hint="Recorded in the audit log.">
          <ReasonInput />
        </Field>
      </>
    ),
    run: (field) =>
      post('POST /v1/topups', {
        body: {
          payer,
          name,
          amount: amountOf(field('amount')),
          reason: field('reason'),
        },
      }),
  }
}
