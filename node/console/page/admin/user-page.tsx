// Shows one user to an administrator: allowance, projects, keys and API tokens.

import { keyColumns } from '../profile/key-columns.tsx'
import { TokenTable } from '../profile/token-table.tsx'
import { CommandFooter, Table } from '../shared/components.tsx'
import { ActionMenu, Button } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { useActions } from './actions.tsx'
import { AllowanceStats, topUp } from './allowance.tsx'
import { createLink } from './login-links.tsx'
import { eraseUser, removeUser } from './user-actions.tsx'

export function User({ name }: { name: string }): Rendered {
  const { value, error } = useResponse('GET /v1/view/user', { query: { name } })
  const [ask, outcome] = useActions()
  if (!value) return <Pending title={plain(name)} error={error} />
  const { user, projects = [], tokens } = value
  const allowance = value.allowances.find(({ project }) => project === undefined)
  const keys = value.keys.filter(({ how }) => how !== 'token')
  const projectLinks = projects.map((project, at) => [
    at === 0 ? 'Member of ' : ', ',
    <a href={linkTo('projects', { name: project })}>{project}</a>,
  ])
  return (
    <>
      <PageHeader
        title={user}
        back={{ href: linkTo('users'), label: 'Users' }}
        subtitle={projects.length > 0 ? projectLinks : 'Not a member of any project'}
      >
        <ActionMenu
          items={[
            { label: 'Remove…', isDanger: true, onSelect: () => ask(removeUser(user)) },
            { label: 'Erase data…', isDanger: true, onSelect: () => ask(eraseUser(user)) },
          ]}
        />
        {allowance && <Button onClick={() => ask(topUp('user', user, allowance))}>Top up…</Button>}
        <Button kind="primary" onClick={() => ask(createLink(user))}>
          Create login link
        </Button>
      </PageHeader>
      {outcome}
      {allowance && <AllowanceStats row={allowance} />}
      <Card title="Browsers and keys" flush>
        {keys.length === 0 ? (
          <Empty title="No valid keys" icon="user">
            A login link lets this user register a browser.
          </Empty>
        ) : (
          <Table label="keys" columns={keyColumns()} rows={keys} keyOf={({ key }) => key} />
        )}
      </Card>
      <Card title="API tokens" flush>
        {tokens.length === 0 ? (
          <Empty title="No API tokens" icon="shield">
            Users create tokens on their profile page.
          </Empty>
        ) : (
          <TokenTable tokens={tokens} ask={ask} />
        )}
      </Card>
      <CommandFooter line={`gridnode users ${user}`} />
    </>
  )
}
