// The cost tab of a job: credits spent and reserved, in total and by site.

import type { ContractRow, JobDetail } from '../../../http/api/jobs.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { grouped, plain, roughly } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

const columns: readonly Column<ContractRow>[] = [
  { title: 'site', cell: ({ site }) => <b>{site}</b> },
  { title: 'slots', number: true, cell: ({ slots }) => grouped(slots) },
  { title: 'tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
  { title: 'reserved', number: true, cell: ({ held }) => <Money amount={held} /> },
  {
    // The ledger drops settled claims, but any amount that was paid had been claimed.
    title: 'claimed',
    number: true,
    cell: ({ claimed, accepted }) => (
      <Money amount={BigInt(claimed) < BigInt(accepted) ? accepted : claimed} />
    ),
  },
  { title: 'paid', number: true, cell: ({ accepted }) => <Money amount={accepted} /> },
  { title: 'state', wide: true, cell: ({ state }) => plain(state) },
]

/** Shows a line such as `0.83 of at most 100.00 cr spent, 7.76 reserved, estimated total 3.4`. */
export function CostLine({
  job: { spent, held, budget, costsAbout, refunded },
}: {
  job: JobDetail
}): Shown {
  return (
    <span>
      <Money amount={spent} /> of at most <Money amount={budget} /> cr spent
      {held !== '0' && (
        <>
          , <Money amount={held} /> reserved
        </>
      )}
      {refunded && (
        <>
          , <Money amount={refunded} /> refunded
        </>
      )}
      {costsAbout !== undefined && `, estimated total ${roughly(costsAbout)}`}
    </span>
  )
}

export function JobCost({ job }: { job: JobDetail }): Shown {
  return (
    <>
      <p class="answer">
        <CostLine job={job} />
      </p>
      {job.contracts.length > 0 ? (
        <Table
          label="sites"
          columns={columns}
          rows={job.contracts}
          keyOf={({ contract }: ContractRow) => contract}
        />
      ) : (
        <p class="empty">No task has been awarded to a site yet.</p>
      )}
    </>
  )
}
