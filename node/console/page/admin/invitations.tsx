// Creates, lists and revokes the invitations with which other sites join the federation.

import type { InviteRow } from '../../../../protocol/api/site.ts'
import { Table, type Column } from '../shared/components.tsx'
import { Field } from '../shared/controls.tsx'
import { clockText, fullDate, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { call } from '../shared/session.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { actionColumn } from './action-column.tsx'
import { PeriodSelect, post, Secret, type Action, type Ask } from './actions.tsx'

const pollIntervalMs = 30_000

export function Invitations({ ask }: { ask: Ask }): Rendered {
  const { value, error } = useResponse('GET /v1/invites', { everyMs: pollIntervalMs })
  const columns: readonly Column<InviteRow>[] = [
    { title: 'ID', cell: ({ id }) => <code>{id}</code> },
    { title: 'Note', wide: true, cell: ({ note = '' }) => plain(note) },
    { title: 'Expires', cell: ({ expiresEpochMs }) => clockText(expiresEpochMs) },
    actionColumn(
      'Revoke',
      ({ id }) => id,
      (row) => ask(revoke(row)),
    ),
  ]
  const unlisted = value ? value.total - value.invites.length : 0
  return (
    <Card title="Open invitations" subtitle="Created at this site, and not yet used." flush>
      {!value ? (
        <Pending error={error} />
      ) : value.total === 0 ? (
        <Empty title="No open invitations" icon="plus">
          An invitation admits one new site to the federation.
        </Empty>
      ) : (
        <Table
          label="open invitations"
          columns={columns}
          rows={value.invites}
          keyOf={({ id }) => id}
        />
      )}
      {unlisted > 0 && <p class="note">{plural(unlisted, 'more invitation')} not listed.</p>}
    </Card>
  )
}

export const invite: Action = {
  title: 'Invite a site',
  label: 'Create invitation',
  content: (
    <>
      <Field
        label="Note"
        hint="Optional. Identifies the invitation in the list, such as its recipient."
      >
        <input name="note" maxlength={100} />
      </Field>
      <Field label="Valid for">
        <PeriodSelect initial="1 day" />
      </Field>
    </>
  ),
  async run(field) {
    const body = { valid_seconds: Number(field('seconds')), note: field('note') || undefined }
    const { token, expiresEpochMs, url } = await call('POST /v1/invites', { body })
    return {
      title: 'Invitation created',
      content: (
        <>
          <p>
            It admits one site until {fullDate(expiresEpochMs).slice(0, 16)}, and is shown only
            once. Send it over a secure channel. The new site runs this command after{' '}
            <code>gridnode init</code>:
          </p>
          <Secret label="command" text={`gridnode join ${token}`} />
          {url !== undefined && (
            <p class="note">
              If it cannot connect to this site’s port, it adds <code>--via {plain(url)}</code>.
            </p>
          )}
        </>
      ),
    }
  },
}

function revoke({ id, note }: InviteRow): Action {
  return {
    title: `Revoke invitation ${id}?`,
    label: 'Revoke invitation',
    isDanger: true,
    content: <p>No site will be able to join with it.{note && ` Its note is “${plain(note)}”.`}</p>,
    run: () => post('POST /v1/invites/revoke', { body: { id } }),
  }
}
