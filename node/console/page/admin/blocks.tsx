// Lists, adds and removes the blocks of guest users and sites.

import type { BlockRow } from '../../../../protocol/api/relations.ts'
import { Table, type Column } from '../shared/components.tsx'
import { Field } from '../shared/controls.tsx'
import { clockText, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { ErrorState } from '../shared/status.tsx'
import { actionColumn } from './action-column.tsx'
import { post, ReasonInput, type Action, type Ask } from './actions.tsx'

const nameOf = ({ site, user }: BlockRow): string => plain(user ? `${user}@${site}` : site)

/** Renders nothing while there are no blocks. */
export function Blocks({ ask }: { ask: Ask }): Rendered | null {
  const { value: rows = [], error } = useResponse('GET /v1/guests/blocked')
  if (error) return <ErrorState title="Could not load the blocks" error={error} />
  if (rows.length === 0) return null
  const columns: readonly Column<BlockRow>[] = [
    { title: 'User or site', cell: (row) => <b>{nameOf(row)}</b> },
    { title: 'Since', cell: ({ sinceEpochMs }) => clockText(sinceEpochMs) },
    { title: 'Reason', wide: true, cell: ({ reason }) => plain(reason) },
    actionColumn('Unblock', nameOf, (row) => ask(unblock(row)), 'secondary'),
  ]
  return (
    <Card title="Blocked" flush>
      <Table label="blocked users and sites" columns={columns} rows={rows} keyOf={nameOf} />
    </Card>
  )
}

export const block: Action = {
  title: 'Block a user or site',
  label: 'Block',
  isDanger: true,
  content: (
    <>
      <p>This ends their jobs on this cluster, and refuses new ones until you unblock them.</p>
      <Field label="Site">
        <input name="site" required autocapitalize="none" />
      </Field>
      <Field label="User" hint="Leave empty to block the entire site.">
        <input name="user" autocapitalize="none" />
      </Field>
      <Field label="Reason" hint="Shown to the owners of the jobs.">
        <ReasonInput />
      </Field>
    </>
  ),
  run: (field) =>
    post('POST /v1/guests/block', {
      body: {
        site: field('site'),
        reason: field('reason'),
        ...(field('user') && { user: field('user') }),
      },
    }),
}

function unblock(row: BlockRow): Action {
  return {
    title: `Unblock ${nameOf(row)}?`,
    label: 'Unblock',
    content: <p>This site will accept their jobs again.</p>,
    run: () => post('POST /v1/guests/unblock', { body: { site: row.site, user: row.user } }),
  }
}
