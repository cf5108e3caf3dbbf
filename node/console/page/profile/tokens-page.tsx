// The API tokens page: lists, creates, renews and revokes the tokens with which programs act for a user.

import { useState } from 'preact/hooks'
import type { TokenRow, TokensResponse } from '../../../../protocol/api/tokens.ts'
import { decimalCredits } from '../../../../protocol/base/units.ts'
import { maySubmit } from '../../../../protocol/rules/jobs/users/token.ts'
import { amountOf, PeriodSelect, Secret, useActions, type Action } from '../admin/actions.tsx'
import { Command, CommandFooter } from '../shared/components.tsx'
import { Button, Field } from '../shared/controls.tsx'
import { fullDate, hundredths } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import type { PageProps } from '../shared/route.ts'
import { Refused } from '../shared/session.ts'
import { Banner, Empty, Pending } from '../shared/status.tsx'
import { curlExample, newToken } from './new-token.ts'
import { requestToken, scopeLabels, TokenTable } from './token-table.tsx'

export function Tokens({ who }: PageProps): Rendered {
  const { value, error } = useResponse('GET /v1/view/tokens')
  const [ask, outcome] = useActions()
  if (!value) return <Pending title="API tokens" error={error} />
  const ownActions = (row: TokenRow): Rendered => (
    <>
      {maySubmit(row.scope) && (
        <Button
          small
          aria-label={`Change budget of ${row.name}`}
          onClick={() => ask(changeBudget(row))}
        >
          Change budget
        </Button>
      )}
      {row.scope !== 'allocations' && (
        <Button small aria-label={`Renew ${row.name}`} onClick={() => ask(renew(value, row))}>
          Renew
        </Button>
      )}
    </>
  )
  return (
    <>
      <PageHeader
        title="API tokens"
        subtitle="A token lets a program, such as a portal or a notebook, use this site on your behalf."
      >
        <Button kind="primary" icon="plus" onClick={() => ask(create(value, who.user))}>
          Create token
        </Button>
      </PageHeader>
      {outcome}
      <RemoteWarning site={value} />
      {value.tokens.length === 0 ? (
        <Empty title="No API tokens" icon="shield">
          Create one for each program, so that you can revoke it separately.
        </Empty>
      ) : (
        <TokenTable tokens={value.tokens} ask={ask} ownActions={ownActions} />
      )}
      <CommandFooter line="gridnode account token" />
    </>
  )
}

function RemoteWarning({
  site: { acceptsRemote, address },
}: {
  site: TokensResponse
}): Rendered | null {
  if (acceptsRemote && address.addresses.length > 0) return null
  return (
    <Banner tone="warn" title="This site has no remote API">
      Programs on other machines cannot use a token until the administrator sets{' '}
      <code>{acceptsRemote ? 'console.url' : 'api.remote'}</code>.
    </Banner>
  )
}

function TokenFields(): Rendered {
  const [scope, setScope] = useState('read')
  return (
    <>
      <Field label="Name" hint="Letters, digits, dots, hyphens and underscores.">
        <input name="name" required maxlength={64} autocomplete="off" autocapitalize="none" />
      </Field>
      <Field label="Scope">
        <select
          name="scope"
          value={scope}
          onChange={({ currentTarget }) => setScope(currentTarget.value)}
        >
          {Object.entries(scopeLabels).map(([name, label]) => (
            <option value={name}>{label}</option>
          ))}
        </select>
      </Field>
      {scope !== 'read' && <BudgetField initial="100" />}
      <LifetimeField />
    </>
  )
}

function BudgetField({ initial }: { initial: string }): Rendered {
  return (
    <Field label="Budget (cr)" hint="The total, in credits, that its jobs may cost.">
      <input name="budget" required defaultValue={initial} inputmode="decimal" />
    </Field>
  )
}

function LifetimeField(): Rendered {
  return (
    <Field label="Expires after" hint="Logging out does not revoke the token.">
      <PeriodSelect initial="30 days" />
    </Field>
  )
}

function create(site: TokensResponse, user: string): Action {
  return {
    title: 'Create an API token',
    label: 'Create',
    content: <TokenFields />,
    async run(field) {
      if (!/^[A-Za-z0-9][\w.-]*$/.test(field('name'))) {
        throw new Refused('malformed', 'Enter a name such as portal or notebook-2, without spaces.')
      }
      const budget = amountOf(field('budget') || '0')
      return createSecret(site, user, 'created', (login_key) =>
        requestToken('add_token', {
          login_key,
          name: field('name'),
          scope: field('scope'),
          budget,
          seconds: Number(field('seconds')),
          notes: [],
        }),
      )
    },
  }
}

function renew(site: TokensResponse, { name, user }: TokenRow): Action {
  return {
    title: `Renew ${name}?`,
    label: 'Renew token',
    content: (
      <>
        <p>
          The token gets a new secret, and keeps its jobs and its budget. The old secret stops
          working immediately.
        </p>
        <LifetimeField />
      </>
    ),
    run: (field) =>
      createSecret(site, user, 'renewed', (login_key) =>
        requestToken('renew_token', {
          login_key,
          name,
          seconds: Number(field('seconds')),
          notes: [],
        }),
      ),
  }
}

function changeBudget({ name, budget }: TokenRow): Action {
  return {
    title: `Change the budget of ${name}`,
    label: 'Change budget',
    content: <BudgetField initial={decimalCredits(BigInt(budget)).replace(/\.?0+$/, '')} />,
    async run(field) {
      const row = await requestToken('alter_token', { name, budget: amountOf(field('budget')) })
      return `Token ${name} has ${hundredths(row.left)} cr left.`
    },
  }
}

/** Generates a key, has `register` send it to the site, and shows the token. */
async function createSecret(
  site: TokensResponse,
  user: string,
  verb: 'created' | 'renewed',
  register: (loginKey: string) => Promise<TokenRow>,
): ReturnType<Action['run']> {
  const { token, loginKey } = await newToken(site.address, user)
  const curl = site.acceptsRemote && (await curlExample(site.address))
  const { name, untilEpochMs } = await register(loginKey)
  return {
    title: `Token ${name} ${verb}`,
    content: (
      <>
        <p>
          Copy it now: it is shown only once, and the site does not store it. Treat it like a
          password. It expires on {fullDate(untilEpochMs).slice(0, 16)}.
        </p>
        <Secret label="token" text={token} />
        <RemoteWarning site={site} />
        {curl && (
          <>
            <p class="note">
              To test it, put it in the variable <code>TOKEN</code> and run:
            </p>
            <Command line={curl} />
          </>
        )}
      </>
    ),
  }
}
