// Lists the plans for a job with their cost and completion time, as `gridnode quote` does, and lets
// the user select one.

import type { PlanRow, QuoteResponse } from '../../../http/api/quotes.ts'
import { Table, type Column } from '../shared/components.tsx'
import { clockText, credits, hundredths, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

export function Plans({
  response,
  taken,
  take,
}: {
  response: QuoteResponse
  taken: number | undefined
  take: (plan: PlanRow | undefined) => void
}): Shown {
  const { plans, shown, madeEpochMs, sites, later, queue } = response
  const excluded = sites.filter(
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
      title: 'select',
      plain: true,
      cell: (plan) =>
        choice(
          plan,
          `select plan ${plan.number}: ${plan.sites.map(({ site }) => site).join(' and ')}`,
        ),
    },
    {
      title: 'sites',
      wide: true,
      cell: (plan) => plan.sites.map(({ site }) => site).join(' + '),
    },
    {
      title: 'starts',
      cell: ({ startsEpochMs }) =>
        startsEpochMs <= madeEpochMs ? 'now' : `by ${clockText(startsEpochMs)}`,
    },
    { title: 'done by', number: true, cell: ({ doneEpochMs }) => clockText(doneEpochMs) },
    { title: 'max cost', number: true, cell: ({ atMost }) => hundredths(atMost) },
    ...(plans.some(({ usually }) => usually)
      ? [
          {
            title: 'typical cost',
            number: true,
            cell: ({ usually }: PlanRow) => (usually ? hundredths(usually) : '–'),
          },
        ]
      : []),
  ]
  return (
    <>
      <h2>Quotes</h2>
      {plans.length > 0 ? (
        <>
          <Table
            label="quotes"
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
          No site can currently run this job.
        </p>
      )}
      {queue && (
        <p class="note">
          queue {queue.name} opens at {clockText(queue.opensEpochMs)}; current prices are shown
        </p>
      )}
      {later && (
        <p class="note">
          from {clockText(later.epochMs)} the price is about {credits(later.about)} at {later.site},
          according to its price list
        </p>
      )}
      {excluded.slice(0, 5).map(({ site, detail = '', reason = '' }) => (
        <p class="note" key={site}>
          {site}: {sentence(detail || reason.replaceAll('_', ' '))}
        </p>
      ))}
    </>
  )
}
