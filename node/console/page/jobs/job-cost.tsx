// The cost tab of a job: credits spent and reserved, their calculation, and the totals by site.

import { totalClaimed, type ContractRow, type JobDetail } from '../../../../protocol/api/jobs.ts'
import { chargingRule } from '../../../../protocol/api/text/usage-text.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { preemptionText } from '../../../../protocol/rules/jobs/preemption-text.ts'
import { Money, MoneyStat, Table, type Column } from '../shared/components.tsx'
import { capitalized, grouped, plain, roughly } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Stat, Stats } from '../shared/layout.tsx'
import { Banner, Empty, Progress } from '../shared/status.tsx'
import { costTerms, type CostTerm } from './cost-terms.ts'

const columns: readonly Column<ContractRow>[] = [
  { title: 'Site', cell: ({ site }) => <b>{site}</b> },
  { title: 'Tasks sent', number: true, cell: ({ tasks }) => grouped(tasks) },
  { title: 'Reserved (cr)', number: true, cell: ({ held }) => <Money amount={held} /> },
  { title: 'Billed (cr)', number: true, cell: (row) => <Money amount={totalClaimed(row)} /> },
  { title: 'Paid (cr)', number: true, cell: ({ accepted }) => <Money amount={accepted} /> },
  {
    title: 'Contract',
    wide: true,
    cell: ({ state, copies, noticeSeconds: notice }) =>
      capitalized(plain(state)) +
      (copies ? `; ${copies === 1 ? '1 sibling' : `${copies} siblings`} without charge` : '') +
      (notice === undefined ? '' : `; interruptible with ${formatDuration(notice)} notice`),
  },
]

const termColumns: readonly Column<CostTerm>[] = [
  { title: 'Item', cell: ({ item }) => <b>{item}</b> },
  { title: 'Site', cell: ({ site }) => site },
  { title: 'Calculation', wide: true, cell: ({ calculation }) => calculation },
  { title: 'Amount (cr)', number: true, cell: ({ amount }) => <Money amount={amount} /> },
]

function Calculation({ job }: { job: JobDetail }): Rendered {
  const terms = costTerms(job)
  return (
    <Card
      title="Calculation"
      subtitle={`${chargingRule} A task is added when it ends, rounded down to whole core-seconds and GiB-seconds.`}
      flush
    >
      {terms.length > 0 ? (
        <Table label="calculation" columns={termColumns} rows={terms} keyOf={({ key }) => key} />
      ) : (
        <Empty
          title={job.endedEpochMs === undefined ? 'Nothing charged yet' : 'Nothing was charged'}
          icon="card"
        />
      )}
    </Card>
  )
}

export function JobCost({ job }: { job: JobDetail }): Rendered {
  const { spent, held, budget, costsAbout, refunded, preempted, contracts } = job
  return (
    <>
      <Stats>
        <MoneyStat label="Spent" amount={spent} note="Accepted charges" />
        <MoneyStat label="Reserved" amount={held} note="For tasks that are not yet charged" />
        {refunded && <MoneyStat label="Refunded" amount={refunded} />}
        {costsAbout && <Stat label="Estimated total" value={roughly(costsAbout)} unit="cr" />}
        <MoneyStat label="Budget" amount={budget}>
          <Progress label="Budget spent" value={Number(spent)} max={Number(budget)} />
        </MoneyStat>
      </Stats>
      {preempted && (
        <Banner title={capitalized(preemptionText(preempted))}>
          A preempted run is charged at the interruptible price for the time that it ran. The
          amounts include these runs.
        </Banner>
      )}
      <Calculation job={job} />
      <Card title="Cost by site" subtitle="Amounts are in credits (cr)." flush>
        {contracts.length > 0 ? (
          <Table
            label="sites"
            columns={columns}
            rows={contracts}
            keyOf={({ contract }) => contract}
          />
        ) : (
          <Empty title={job.native ? 'No charges by other sites' : 'No charges'} icon="card">
            {job.native
              ? "No task has left the home's scheduler."
              : 'No task has been awarded to a site.'}
          </Empty>
        )}
      </Card>
    </>
  )
}
