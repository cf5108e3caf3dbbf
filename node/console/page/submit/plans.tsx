// Lists the plans for a job with their cost and completion time, as `gridnode quote` does, and lets
// the user select one.

import type { PlanRow, QuoteResponse } from '../../../../protocol/api/quotes.ts'
import { reasonPhrase } from '../../../../protocol/base/standard-names.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { Table, type Column } from '../shared/components.tsx'
import { clockText, credits, hundredths, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Badge } from '../shared/status.tsx'
import { otherCostText, planMarks, timeAndDistance } from './submit-text.ts'

export function Plans({
  response,
  other,
  isInterruptible,
  taken,
  take,
}: {
  response: QuoteResponse
  /** The quote with the opposite setting of `interruptible`, if a site has two prices. */
  other: QuoteResponse | undefined
  isInterruptible: boolean
  taken: number | undefined
  take: (plan: PlanRow | undefined) => void
}): Rendered {
  const { plans, shown, madeEpochMs, sites, later, queue } = response
  const listed = plans.slice(0, shown)
  const sitesOf = (plan: PlanRow): string => plan.sites.map(({ site }) => site).join(' + ')
  const excluded = sites.filter(
    ({ verdict, reason }) => (verdict !== 'bid' || reason !== undefined) && reason !== 'placement',
  )
  const choice = (plan: PlanRow | undefined, label: string): Rendered => (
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
      title: 'Select',
      plain: true,
      cell: (plan) =>
        choice(
          plan,
          `select plan ${plan.number}: ${plan.sites.map(({ site }) => site).join(' and ')}`,
        ),
    },
    {
      title: 'Sites',
      wide: true,
      cell: (plan) => (
        <>
          {sitesOf(plan)}
          {planMarks(plan, listed).map((mark) => (
            <span key={mark}>
              {' '}
              <Badge tone={mark === 'Cheapest' ? 'good' : 'busy'}>{mark}</Badge>
            </span>
          ))}
        </>
      ),
    },
    {
      title: 'Starts',
      cell: ({ startsEpochMs, isStartUnknown }) =>
        isStartUnknown
          ? 'unknown'
          : startsEpochMs <= madeEpochMs
            ? 'now'
            : `by ${timeAndDistance(startsEpochMs, madeEpochMs)}`,
    },
    {
      title: 'Done by',
      cell: ({ doneEpochMs, isDoneUnknown }) =>
        isDoneUnknown ? 'unknown' : timeAndDistance(doneEpochMs, madeEpochMs),
    },
    { title: 'Max cost', number: true, cell: ({ atMost }) => `${hundredths(atMost)}\u00a0cr` },
    ...(other
      ? [
          {
            title: isInterruptible ? 'If not interruptible' : 'If interruptible',
            number: true,
            cell: (plan: PlanRow) =>
              otherCostText(
                plan.atMost,
                other.plans.find((one) => sitesOf(one) === sitesOf(plan))?.atMost,
              ),
          },
        ]
      : []),
    ...(plans.some(({ usually }) => usually)
      ? [
          {
            title: 'Typical cost',
            number: true,
            cell: ({ usually }: PlanRow) => (usually ? `${hundredths(usually)}\u00a0cr` : '–'),
          },
        ]
      : []),
  ]
  return (
    <>
      <h3>Plans</h3>
      {plans.length > 0 ? (
        <>
          <Table label="Plans" columns={columns} rows={listed} keyOf={(plan) => plan.number} />
          <p class="no-plan">
            <label>{choice(undefined, 'no plan')} Let the bids decide, within the budget</label>
          </p>
          {taken === undefined && (
            <p class="note">
              Without a plan, any suitable site may get the job, so the Submit button shows the cost
              at the most expensive one.
            </p>
          )}
        </>
      ) : (
        <p class="refusal" role="alert">
          No site can currently run this job.
        </p>
      )}
      {queue && (
        <p class="note">
          Queue {queue.name} opens at {clockText(queue.opensEpochMs)}; current prices are shown
        </p>
      )}
      {later && (
        <p class="note">
          From {clockText(later.epochMs)} the price is about {credits(later.about)} cr at{' '}
          {later.site}, according to its price list
        </p>
      )}
      {sites.map(
        ({ site, noticeSeconds }) =>
          noticeSeconds !== undefined && (
            <p class="note" key={`notice ${site}`}>
              {site} may interrupt a task with {formatDuration(noticeSeconds)} of notice.
            </p>
          ),
      )}
      {excluded.slice(0, 5).map(({ site, detail = '', reason = '' }) => (
        <p class="note" key={site}>
          {site}: {sentence(detail || reasonPhrase(reason))}
        </p>
      ))}
    </>
  )
}
