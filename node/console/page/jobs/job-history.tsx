// The history tab of a job: the requests made after submission, who made them, and each site's
// response.

import type { AskedRow, JobDetail } from '../../../http/api/jobs.ts'
import { Ago, Table, type Column } from '../shared/components.tsx'
import { plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

const columnsOf = (user: string): readonly Column<AskedRow>[] => [
  { title: 'age', number: true, cell: ({ epochMs }) => <Ago at={epochMs} /> },
  {
    title: 'action',
    cell: ({ verb, tasks }) => (
      <>
        <b>{verb}</b> {tasks}
      </>
    ),
  },
  { title: 'user', cell: ({ operator }) => plain(operator ?? user) },
  {
    title: 'result',
    wide: true,
    cell: ({ detail, sites }) => (
      <div>
        {sentence(detail)}
        {sites
          .filter(({ state }) => state !== 'done')
          .map(({ site, tasks, state, words }) => (
            <div class="note" key={`${site} ${tasks}`}>
              {site}, tasks {tasks}: {state === 'sent' ? 'no response yet' : sentence(words)}
            </div>
          ))}
      </div>
    ),
  },
]

export function JobHistory({ job: { user, asked = [] } }: { job: JobDetail }): Shown {
  return (
    <Table
      label="job history"
      columns={columnsOf(user)}
      rows={asked.toReversed()}
      keyOf={({ nonce }: AskedRow) => nonce}
    />
  )
}
