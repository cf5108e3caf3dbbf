// What was asked of a job after it was handed in, by whom, and what its sites answered.

import type { AskedRow, JobDetail } from '../../../http/api/jobs.ts'
import { Ago, Table, type Column } from '../shared/components.tsx'
import { plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

const columnsOf = (user: string): readonly Column<AskedRow>[] => [
  { title: 'ago', number: true, cell: ({ epochMs }) => <Ago at={epochMs} /> },
  {
    title: 'what',
    cell: ({ verb, tasks }) => (
      <>
        <b>{verb}</b> {tasks}
      </>
    ),
  },
  { title: 'by', cell: ({ operator }) => plain(operator ?? user) },
  {
    title: 'answer',
    wide: true,
    cell: ({ detail, sites }) => (
      <div>
        {sentence(detail)}
        {sites
          .filter(({ state }) => state !== 'done')
          .map(({ site, tasks, state, words }) => (
            <div class="note" key={`${site} ${tasks}`}>
              {site}, tasks {tasks}: {state === 'sent' ? 'has not answered yet' : sentence(words)}
            </div>
          ))}
      </div>
    ),
  },
]

export function JobActs({ job: { user, asked = [] } }: { job: JobDetail }): Shown {
  return (
    <Table
      label="orders for this job"
      columns={columnsOf(user)}
      rows={asked.toReversed()}
      keyOf={({ nonce }: AskedRow) => nonce}
    />
  )
}
