// What a job would cost and when it would be done, to choose from, as `gridnode quote` tells.

import type { PlanRow, QuoteResponse } from '../../../http/api/quotes.ts'
import { Table, type Column } from '../shared/components.tsx'
import { clockText, credits, hundredths, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

export function Plans({
  answer,
  taken,
  take,
}: {
  answer: QuoteResponse
  taken: number | undefined
  take: (plan: PlanRow | undefined) => void
}): Shown {
  const { plans, shown, madeEpochMs, sites, later, queue } = answer
  const leftOut = sites.filter(
    ({ verdict, reason }) => (verdict !== 'bid' || reason !== undefined) && reason !== 'placement',
  )
  const choice = (plan: PlanRow | undefined, label: string): Shown => (
    <input
      type="radio"
      name="plan"
      checked={taken === plan?.number}
      aria-label={label}
      onChange={() => take(plan)}
    />
  )
  const columns: readonly Column<PlanRow>[] = [
    {
      title: 'take',
      plain: true,
      cell: (plan) =>
        choice(
          plan,
          `take plan ${plan.number}: ${plan.sites.map(({ site }) => site).join(' and ')}`,
        ),
    },
    {
      title: 'where',
      wide: true,
      cell: (plan) => plan.sites.map(({ site }) => site).join(' + '),
    },
    {
      title: 'starts',
      cell: ({ startsEpochMs }) =>
        startsEpochMs <= madeEpochMs ? 'now' : `by ${clockText(startsEpochMs)}`,
    },
    { title: 'done by', number: true, cell: ({ doneEpochMs }) => clockText(doneEpochMs) },
    { title: 'at most', number: true, cell: ({ atMost }) => hundredths(atMost) },
    ...(plans.some(({ usually }) => usually)
      ? [
          {
            title: 'usually',
            number: true,
            cell: ({ usually }: PlanRow) => (usually ? hundredths(usually) : '–'),
          },
        ]
      : []),
  ]
  return (
    <>
      <h2>What it would cost</h2>
      {plans.length > 0 ? (
        <>
          <Table
            label="what it would cost"
            columns={columns}
            rows={plans.slice(0, shown)}
            keyOf={(plan: PlanRow) => plan.number}
          />
          <p>
            <label>{choice(undefined, 'no plan')} let the bids decide, within the budget</label>
          </p>
        </>
      ) : (
        <p class="refusal" role="alert">
          No site can run it now as it is.
        </p>
      )}
      {queue && (
        <p class="note">
          queue {queue.name} opens at {clockText(queue.opensEpochMs)}; prices are those of now
        </p>
      )}
      {later && (
        <p class="note">
          from {clockText(later.epochMs)} on about {credits(later.about)} at {later.site}, by its
          price list
        </p>
      )}
      {leftOut.slice(0, 5).map(({ site, detail = '', reason = '' }) => (
        <p class="note" key={site}>
          {site}: {sentence(detail || reason.replaceAll('_', ' '))}
        </p>
      ))}
    </>
  )
}
