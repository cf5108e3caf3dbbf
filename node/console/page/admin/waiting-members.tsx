// Lists the members that this site has not approved, and lets an administrator approve them.

import type { GovernanceView } from '../../../../protocol/api/relations.ts'
import { Table, type Column } from '../shared/components.tsx'
import { clockText, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { actionColumn } from './action-column.tsx'
import { post, type Action, type Ask } from './actions.tsx'

type Member = GovernanceView['newMembers'][number]

const pollIntervalMs = 30_000

/** @param ask undefined unless the viewer is an administrator */
export function WaitingMembers({ ask }: { ask: Ask | undefined }): Rendered {
  const { value } = useResponse('GET /v1/federation', { everyMs: pollIntervalMs })
  const rows = value?.governance.newMembers.filter(({ state }) => state === 'unapproved') ?? []
  if (rows.length === 0) return <></>
  const columns: Column<Member>[] = [
    { title: 'Site', cell: ({ site }) => <b>{plain(site)}</b> },
    { title: 'Admitted by', wide: true, cell: ({ sponsor }) => plain(sponsor) },
    { title: 'Since', cell: ({ sinceEpochMs }) => clockText(sinceEpochMs) },
  ]
  if (ask) {
    columns.push(
      actionColumn(
        'Approve',
        ({ site }) => site,
        (row) => ask(approve(row)),
        'secondary',
      ),
    )
  }
  return (
    <Card
      title="Waiting for approval"
      subtitle="This site exchanges no jobs or credit with these members."
      flush
    >
      <Table label="unapproved members" columns={columns} rows={rows} keyOf={({ site }) => site} />
    </Card>
  )
}

function approve({ site, sponsor }: Member): Action {
  return {
    title: `Approve ${site}?`,
    label: 'Approve site',
    content: (
      <p>
        {plain(sponsor)} admitted it. Your users’ jobs and their files may then go to {plain(site)},
        and it may run jobs here up to its credit limit.
      </p>
    ),
    run: () => post('POST /v1/federation/approve', { body: { site } }),
  }
}
