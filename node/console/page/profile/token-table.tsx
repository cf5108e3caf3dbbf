// Lists API tokens with buttons that revoke them, and sends the signed requests about tokens.

import type { Value } from '../../../../protocol/api/drafts.ts'
import type { KeyResponses, TokenRow } from '../../../../protocol/api/tokens.ts'
import { maySubmit, type TokenScope } from '../../../../protocol/rules/jobs/users/token.ts'
import { actionColumn } from '../admin/action-column.tsx'
import type { Action, Ask } from '../admin/actions.tsx'
import { Table, type Column } from '../shared/components.tsx'
import { clockText, grouped, hundredths, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { call, currentSigner, signedKeyRequest } from '../shared/session.ts'
import { Progress } from '../shared/status.tsx'

export const scopeLabels: Readonly<Record<Exclude<TokenScope, 'allocations'>, string>> = {
  read: 'Read my jobs',
  submit: 'Submit and control its own jobs',
  all: 'Submit and control all my jobs',
}

const scopeNames: Readonly<Record<TokenScope, string>> = {
  read: 'Read',
  submit: 'Submit',
  all: 'All',
  allocations: 'Allocations',
}

/** @param ownActions returns the buttons that only a token's own user has */
export function TokenTable({
  tokens,
  ask,
  ownActions,
}: {
  tokens: readonly TokenRow[]
  ask: Ask
  ownActions?: (row: TokenRow) => Rendered
}): Rendered {
  const actions = actionColumn<TokenRow>(
    'Revoke',
    ({ name }) => name,
    (row) => ask(revoke(row)),
  )
  const columns: readonly Column<TokenRow>[] = [
    { title: 'Name', cell: ({ name }) => <b>{name}</b> },
    { title: 'Scope', cell: ({ scope }) => scopeNames[scope] },
    { title: 'Budget used', wide: true, cell: budgetOf },
    {
      title: 'Active jobs',
      number: true,
      cell: ({ scope, openJobs }) => maySubmit(scope) && grouped(openJobs),
    },
    { title: 'Created', cell: ({ sinceEpochMs }) => clockText(sinceEpochMs) },
    { title: 'Expires', cell: ({ untilEpochMs }) => clockText(untilEpochMs) },
    {
      ...actions,
      cell: (row) => (
        <div class="row">
          {ownActions?.(row)}
          {actions.cell(row)}
        </div>
      ),
    },
  ]
  return <Table label="API tokens" columns={columns} rows={tokens} keyOf={({ key }) => key} />
}

function budgetOf({ name, scope, budget, spent, held, left }: TokenRow): Rendered {
  if (!maySubmit(scope)) return <span class="note">Cannot submit jobs</span>
  const used = BigInt(spent) + BigInt(held)
  return (
    <div class="allowance">
      <Progress
        label={`Budget of ${name}`}
        value={Number(used)}
        max={Number(budget)}
        tone={left === '0' ? 'bad' : 'busy'}
      >
        {hundredths(used)} of {hundredths(budget)} cr
      </Progress>
    </div>
  )
}

function revoke({ name, user }: TokenRow): Action {
  return {
    title: `Revoke ${name}?`,
    label: 'Revoke token',
    isDanger: true,
    content: <p>Programs that use this token lose access immediately. Its jobs keep running.</p>,
    async run() {
      const owner = user === currentSigner().user ? {} : { owner: user }
      const { detail, openJobs } = await requestToken('remove_token', { name, ...owner })
      return openJobs === 0 ? detail : `${detail}; ${plural(openJobs, 'active job')} will continue`
    },
  }
}

export async function requestToken<Kind extends keyof KeyResponses & `${string}_token`>(
  kind: Kind,
  fields: { readonly [key: string]: Value },
): Promise<KeyResponses[Kind]> {
  const note = await signedKeyRequest({ kind, ...fields })
  // The action is inside the signed note, where the type of the route cannot see it.
  return (await call('POST /v1/view/tokens', { body: note })) as KeyResponses[Kind]
}
