// The cost tab of a job: credits spent and reserved, in total and by site.

import type { ContractRow, JobDetail } from '../../../../protocol/api/jobs.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { preemptionText } from '../../../../protocol/rules/jobs/preemption-text.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { capitalized, grouped, plain, roughly } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Stat, Stats } from '../shared/layout.tsx'
import { Banner, Empty, Progress } from '../shared/status.tsx'

const columns: readonly Column<ContractRow>[] = [
  { title: 'Site', cell: ({ site }) => <b>{site}</b> },
  { title: 'Tasks sent', number: true, cell: ({ tasks }) => grouped(tasks) },
  { title: 'Reserved (cr)', number: true, cell: ({ held }) => <Money amount={held} /> },
  {
    // The ledger drops settled claims, but any amount that was paid had been claimed.
    title: 'Claimed (cr)',
    number: true,
    cell: ({ claimed, accepted }) => (
      <Money amount={BigInt(claimed) < BigInt(accepted) ? accepted : claimed} />
    ),
  },
  { title: 'Paid (cr)', number: true, cell: ({ accepted }) => <Money amount={accepted} /> },
  {
    title: 'Contract',
    wide: true,
    cell: ({ state, noticeSeconds: notice }) =>
      capitalized(plain(state)) +
      (notice === undefined ? '' : `; interruptible with ${formatDuration(notice)} notice`),
  },
]

export function JobCost({ job }: { job: JobDetail }): Rendered {
  const { spent, held, budget, costsAbout, refunded, preempted, contracts } = job
  return (
    <>
      <Stats>
        <Stat label="Spent" value={<Money amount={spent} />} unit="cr" note="Accepted charges" />
        <Stat
          label="Reserved"
          value={<Money amount={held} />}
          unit="cr"
          note="For tasks that are not yet charged"
        />
        {refunded && <Stat label="Refunded" value={<Money amount={refunded} />} unit="cr" />}
        {costsAbout && <Stat label="Estimated total" value={roughly(costsAbout)} unit="cr" />}
        <Stat label="Budget" value={<Money amount={budget} />} unit="cr">
          <Progress label="Budget spent" value={Number(spent)} max={Number(budget)} />
        </Stat>
      </Stats>
      {preempted && (
        <Banner title={capitalized(preemptionText(preempted))}>
          A preempted run is charged at the interruptible price for the time that it ran. The
          amounts include these runs.
        </Banner>
      )}
      <Card title="Cost by site" subtitle="Amounts are in credits (cr)." flush>
        {contracts.length > 0 ? (
          <Table
            label="sites"
            columns={columns}
            rows={contracts}
            keyOf={({ contract }: ContractRow) => contract}
          />
        ) : (
          <Empty title="No charges" icon="card">
            No task has been awarded to a site.
          </Empty>
        )}
      </Card>
    </>
  )
}
