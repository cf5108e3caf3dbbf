// Estimates the cost of the job being edited at each eligible site, from the known offers.

import type { DraftPrice, DraftPrices } from '../../../http/api/drafts.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { credits, hundredths, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { startText } from './submit-text.ts'

const rowsMax = 6

export function PriceEstimate({ prices }: { prices: DraftPrices }): Shown {
  const { tasks, sites, more, highest, budget, unfit, moreUnfit } = prices
  const shown = sites.slice(0, rowsMax)
  const others = sites.length - shown.length + more
  // Sites that the user excluded by placement options need no explanation.
  const ineligible = unfit.filter(({ reason }) => reason !== 'placement')
  const columns: readonly Column<DraftPrice>[] = [
    { title: 'site', cell: ({ site }) => <b>{site}</b> },
    { title: 'max cost', number: true, cell: ({ cost }) => <Money amount={cost} /> },
    { title: 'starts', wide: true, cell: (site) => startText(site, tasks) },
  ]
  return (
    <section class="likely">
      <h2>Estimated cost</h2>
      {shown.length === 0 ? (
        <p class="refusal">No known site can run this job.</p>
      ) : (
        <>
          <Table
            label="estimated cost"
            columns={columns}
            rows={shown}
            keyOf={({ site }: DraftPrice) => site}
          />
          <p class="note">
            {others > 0 &&
              `${plural(others, 'other site')} can also run it, for at most ` +
                `${hundredths(highest)} cr. `}
            Bids determine the price, which never exceeds the job’s budget of {credits(budget)} cr.
          </p>
        </>
      )}
      {ineligible.length > 0 && (
        <details open={shown.length === 0}>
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
