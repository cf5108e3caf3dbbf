// What a job may cost while somebody still writes it: each site that could run it, by the offers
// that this site knows.

import type { DraftPrice, DraftPrices } from '../../../http/api/drafts.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { credits, hundredths, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { startText } from './submit-text.ts'

const rowsMax = 6

export function LikelyPrices({ prices }: { prices: DraftPrices }): Shown {
  const { tasks, sites, more, highest, budget, unfit, moreUnfit } = prices
  const shown = sites.slice(0, rowsMax)
  const others = sites.length - shown.length + more
  // Whoever names sites knows that the others are left out.
  const told = unfit.filter(({ reason }) => reason !== 'placement')
  const columns: readonly Column<DraftPrice>[] = [
    { title: 'site', cell: ({ site }) => <b>{site}</b> },
    { title: 'at most', number: true, cell: ({ cost }) => <Money amount={cost} /> },
    { title: 'starts', wide: true, cell: (site) => startText(site, tasks) },
  ]
  return (
    <section class="likely">
      <h2>What it may cost</h2>
      {shown.length === 0 ? (
        <p class="refusal">No site that is known can run it as it is.</p>
      ) : (
        <>
          <Table
            label="what it may cost"
            columns={columns}
            rows={shown}
            keyOf={({ site }: DraftPrice) => site}
          />
          <p class="note">
            {others > 0 &&
              `${plural(others, 'other site')} could run it, too, for ${hundredths(
                highest,
              )} at most. `}
            Bids decide. Whatever they ask, it costs no more than its budget of {credits(budget)}{' '}
            cr.
          </p>
        </>
      )}
      {told.length > 0 && (
        <details open={shown.length === 0}>
          <summary>{plural(told.length + moreUnfit, 'site')} cannot run it</summary>
          <ul class="items">
            {told.map(({ site, detail }) => (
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
