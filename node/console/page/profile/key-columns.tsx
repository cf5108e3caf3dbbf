// The columns that describe a user's browsers and keys.

import type { KeyRow } from '../../../../protocol/api/users.ts'
import type { Column } from '../shared/components.tsx'
import { clockText, plain } from '../shared/format.ts'
import { currentSigner } from '../shared/session.ts'
import { Badge } from '../shared/status.tsx'

const keyTypes: Readonly<Record<KeyRow['how'], string>> = {
  login: 'Local login',
  ssh: 'Via an SSH key',
  bound: 'Bound by the administrator',
  browser: 'Browser',
  remote: 'Remote login',
  token: 'API token',
}

export function keyColumns(): readonly Column<KeyRow>[] {
  const own = currentSigner().key.publicKey
  return [
    { title: 'Type', cell: ({ how, isSsh }) => <b>{isSsh ? 'SSH key' : keyTypes[how]}</b> },
    {
      title: 'Name',
      wide: true,
      cell: ({ key, about }) =>
        key === own ? (
          <>
            {plain(about)} <Badge tone="good">This browser</Badge>
          </>
        ) : (
          plain(about)
        ),
    },
    { title: 'Key', cell: ({ key }) => <code>{key.slice(0, 8)}</code> },
    { title: 'Created', cell: ({ sinceEpochMs }) => clockText(sinceEpochMs) },
    {
      title: 'Expires',
      cell: ({ untilEpochMs: at }) => (at === undefined ? 'Never' : clockText(at)),
    },
  ]
}
