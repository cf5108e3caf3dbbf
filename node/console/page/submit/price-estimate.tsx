// Estimates the cost of the job being edited at each eligible site, from the known offers.

import type { DraftPrice, DraftPrices } from '../../../../protocol/api/drafts.ts'
import { Table, type Column } from '../shared/components.tsx'
import { credits, hundredths, plain, plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { otherCostText, startText } from './submit-text.ts'

const rowsMax = 6

export function PriceEstimate({
  prices,
  isInterruptible,
}: {
  prices: DraftPrices
  isInterruptible: boolean
}): Rendered {
  const { tasks, sites, more, highest, budget, unfit, moreUnfit } = prices
  const shown = sites.slice(0, rowsMax)
  const others = sites.length - shown.length + more
  // Sites that the user excluded by placement options need no explanation.
  const ineligible = unfit.filter(({ reason }) => reason !== 'placement')
  const columns: readonly Column<DraftPrice>[] = [
    { title: 'Site', cell: ({ site }) => <b>{site}</b> },
    { title: 'Max cost', number: true, cell: ({ cost }) => `${hundredths(cost)}\u00a0cr` },
    ...(shown.some(({ otherCost }) => otherCost !== undefined)
      ? [
          {
            title: isInterruptible ? 'If not interruptible' : 'If interruptible',
            number: true,
            cell: ({ cost, otherCost }: DraftPrice) => otherCostText(cost, otherCost),
          },
        ]
      : []),
    { title: 'Starts', wide: true, cell: (site) => startText(site, tasks) },
  ]
  return (
    <section class="likely">
      {!prices.obstacle && <h3>Estimated cost</h3>}
      {shown.length === 0 ? (
        !prices.obstacle && (
          <p class="note">No site can take this job right now. It will wait until one can.</p>
        )
      ) : (
        <>
          <Table label="estimated cost" columns={columns} rows={shown} keyOf={({ site }) => site} />
          <p class="note">
            {others > 0 &&
              `${plural(others, 'other site')} can also run it, for at most ` +
                `${hundredths(highest)} cr. `}
            Bids determine the price, which never exceeds the job’s budget of {credits(budget)} cr.
          </p>
        </>
      )}
      {ineligible.length > 0 && (
        <details open={shown.length === 0 && !prices.obstacle}>
          <summary>{plural(ineligible.length + moreUnfit, 'site')} cannot run it</summary>
          <ul class="items">
            {ineligible.map(({ site, detail }) => (
              <li key={site}>
                <b>{site}</b> <span class="note">{sentence(plain(detail))}</span>
              </li>
            ))}
          </ul>
        </details>
      )}
    </section>
  )
}
