// The Profile page: the browsers and other keys that act for a user, with buttons to revoke them,
// and the user's mail and display preferences.

import { useState } from 'preact/hooks'
import type { AccountResponse, KeyRow } from '../../../../protocol/api/users.ts'
import { useActions, type Action } from '../admin/actions.tsx'
import { signedRequest } from '../jobs/job-requests.ts'
import { CommandFooter, Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { applyTheme, preferenceOf, setPreference } from '../shared/preferences.ts'
import { call, currentSigner } from '../shared/session.ts'
import { hasShortcuts, setShortcuts } from '../shared/shortcuts.tsx'
import { Pending } from '../shared/status.tsx'
import { keyColumns } from './key-columns.tsx'
import { MailDefaults } from './mail-defaults.tsx'

export function Me(): Rendered {
  const { value, error } = useResponse('GET /v1/view/account')
  const [ask, outcome] = useActions()
  if (!value) return <Pending title="Profile" error={error} />
  const own = currentSigner().key.publicKey
  const columns: readonly Column<KeyRow>[] = [
    ...keyColumns(),
    {
      title: 'Actions',
      plain: true,
      cell: (row) =>
        row.key !== own && (
          <Button
            small
            kind="danger"
            aria-label={`${verbOf(row)} ${nameOf(row)}`}
            onClick={() => ask(revoke(row))}
          >
            {verbOf(row)}
          </Button>
        ),
    },
  ]
  const rows = value.keys.toSorted(
    (a, b) => Number(b.key === own) - Number(a.key === own) || b.sinceEpochMs - a.sinceEpochMs,
  )
  const others = rows.filter(({ key, how }) => how === 'browser' && key !== own)
  return (
    <>
      <PageHeader title="Profile" subtitle={`${plain(value.user)} at ${value.site}`} />
      {outcome}
      <Card
        title="Browsers and keys"
        subtitle="Each of these has access to your jobs."
        actions={
          others.length > 1 && (
            <Button small onClick={() => ask(logOutAll(others))}>
              Log out {others.length} other browsers
            </Button>
          )
        }
        flush
      >
        <Table label="your keys" columns={columns} rows={rows} keyOf={({ key }) => key} />
      </Card>
      <div class="grid">
        <Card title="Mail">
          <MailDefaults user={value.user} />
        </Card>
        <Card title="Display">
          <Colors />
          <SingleKeys />
        </Card>
      </div>
      <CommandFooter line="gridnode account keys" />
    </>
  )
}

const verbOf = ({ how }: KeyRow): string => (how === 'browser' ? 'Log out' : 'Revoke')
const nameOf = ({ key, about }: KeyRow): string => plain(about) || key.slice(0, 8)

function revoke(row: KeyRow): Action {
  const isBrowser = row.how === 'browser'
  return {
    title: `${verbOf(row)} ${nameOf(row)}?`,
    label: isBrowser ? 'Log out browser' : 'Revoke key',
    isDanger: true,
    content: (
      <p>
        {isBrowser ? 'It will have to log in again.' : 'The site will never accept this key again.'}{' '}
        Jobs keep running.
      </p>
    ),
    async run() {
      await removeKey(row.key)
      return `${isBrowser ? 'Logged out' : 'Revoked'} ${nameOf(row)}.`
    },
  }
}

function logOutAll(browsers: readonly KeyRow[]): Action {
  return {
    title: `Log out ${browsers.length} other browsers?`,
    label: 'Log out browsers',
    isDanger: true,
    content: <p>They will have to log in again. Jobs keep running.</p>,
    async run() {
      for (const { key } of browsers) await removeKey(key)
      return `Logged out ${browsers.length} browsers.`
    },
  }
}

function Colors(): Rendered {
  const [now, setNow] = useState(preferenceOf('colours'))
  return (
    <fieldset class="preference">
      <legend>Theme</legend>
      {(
        [
          ['', 'System default'],
          ['light', 'Light'],
          ['dark', 'Dark'],
        ] as const
      ).map(([name, label]) => (
        <label key={name}>
          <input
            type="radio"
            name="colours"
            checked={now === name}
            onChange={() => {
              setPreference('colours', name)
              applyTheme()
              setNow(name)
            }}
          />{' '}
          {label}
        </label>
      ))}
    </fieldset>
  )
}

function SingleKeys(): Rendered {
  return (
    <label>
      <input
        type="checkbox"
        defaultChecked={hasShortcuts()}
        onChange={(event) => setShortcuts(event.currentTarget.checked)}
      />{' '}
      Enable single-key shortcuts, such as / to search
    </label>
  )
}

async function removeKey(key: string): Promise<AccountResponse> {
  const note = await signedRequest({ verb: 'account', job: '', keys: { remove: key } })
  return call('POST /v1/view/account', { body: note })
}
