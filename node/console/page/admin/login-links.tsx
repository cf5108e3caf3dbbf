// Creates, lists and revokes the links with which a named user or an auditor logs in.

import type { LinkRow } from '../../../../protocol/api/sign-on.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { Table, type Column } from '../shared/components.tsx'
import { Field } from '../shared/controls.tsx'
import { clockText, fullDate, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { call } from '../shared/session.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { actionColumn } from './action-column.tsx'
import { PeriodSelect, post, Secret, type Action, type Ask } from './actions.tsx'

const pollIntervalMs = 30_000

export function LoginLinks({ ask }: { ask: Ask }): Rendered {
  const { value: rows, error } = useResponse('GET /v1/links', { everyMs: pollIntervalMs })
  const columns: readonly Column<LinkRow>[] = [
    { title: 'For', cell: ({ user }) => <b>{plain(user)}</b> },
    {
      title: 'Role',
      cell: ({ role, accessSeconds }) =>
        (role === 'auditor' ? 'Auditor' : 'User') +
        (accessSeconds === undefined ? '' : ` for ${formatDuration(accessSeconds)}`),
    },
    { title: 'Created by', wide: true, cell: ({ issuedBy }) => plain(issuedBy) },
    { title: 'Expires', cell: ({ untilEpochMs }) => clockText(untilEpochMs) },
    actionColumn(
      'Revoke',
      ({ user }) => `the link for ${plain(user)}`,
      (row) => ask(revoke(row)),
    ),
  ]
  return (
    <Card title="Open login links" flush>
      {!rows ? (
        <Pending error={error} />
      ) : rows.length === 0 ? (
        <Empty title="No open login links" icon="user">
          A link lets a user or an auditor into this console without a shell.
        </Empty>
      ) : (
        <Table label="open login links" columns={columns} rows={rows} keyOf={({ id }) => id} />
      )}
    </Card>
  )
}

/** `user` is the initial value of the name. */
export function createLink(user: string): Action {
  return {
    title: 'Create a login link',
    label: 'Create link',
    content: (
      <>
        <Field label="User name" hint="The link logs in one browser under this name.">
          <input name="user" required defaultValue={user} autocapitalize="none" />
        </Field>
        <Field label="Role" hint="An auditor sees the accounting for 30 days, and no jobs.">
          <select name="role">
            <option value="user">User</option>
            <option value="auditor">Auditor</option>
          </select>
        </Field>
        <Field label="Link valid for">
          <PeriodSelect initial="7 days" />
        </Field>
      </>
    ),
    async run(field) {
      const role = field('role') === 'auditor' ? 'auditor' : 'user'
      const body = { user: field('user'), role, valid_s: Number(field('seconds')) } as const
      const { link, untilEpochMs } = await call('POST /v1/links', { body })
      return {
        title: `Login link for ${plain(body.user)}`,
        content: (
          <>
            <p>
              The link works once, until {fullDate(untilEpochMs).slice(0, 16)}, and is shown only
              now. Send it over a secure channel.
            </p>
            <Secret label="link" text={new URL(link, location.href).href} />
            {link.startsWith('#') && (
              <p class="note">
                This site has no <code>console.url</code>, so the link uses the address in your
                browser, which others may not be able to open.
              </p>
            )}
          </>
        ),
      }
    },
  }
}

function revoke({ id, user }: LinkRow): Action {
  return {
    title: `Revoke the link for ${plain(user)}?`,
    label: 'Revoke link',
    isDanger: true,
    content: <p>The link will no longer work.</p>,
    run: () => post('POST /v1/links/revoke', { body: { id } }),
  }
}
