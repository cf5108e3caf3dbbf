// The Users page: each user's usage and allowance, and the open login links.

import type { ReportSumsResponse } from '../../../../protocol/api/report.ts'
import type { UserSummary } from '../../../../protocol/api/users.ts'
import { monthOf } from '../../../../protocol/base/months.ts'
import { CommandFooter, Money, NameLink } from '../shared/components.tsx'
import { ActionMenu, Button } from '../shared/controls.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, type PageProps } from '../shared/route.ts'
import {
  countColumn,
  labeled,
  numberColumn,
  SortedTable,
  textColumn,
} from '../shared/sorted-table.tsx'
import { Empty, ErrorState, Pending } from '../shared/status.tsx'
import { useActions, type Ask } from './actions.tsx'
import { AllowanceBar, topUp } from './allowance.tsx'
import { createLink, LoginLinks } from './login-links.tsx'
import { eraseUser, refund, removeUser } from './user-actions.tsx'
import { User } from './user-page.tsx'

interface Row extends UserSummary {
  readonly usage: ReportSumsResponse | undefined
}

export function Users({ place: { query } }: PageProps): Rendered {
  const name = query.get('name')
  return name ? <User key={name} name={name} /> : <UserList search={query.get('q') ?? ''} />
}

const hoursOf = (usage: ReportSumsResponse | undefined): number => (usage?.coreSeconds ?? 0) / 3_600
const hoursText = (hours: number): string =>
  hours < 100 ? hours.toFixed(1) : grouped(Math.round(hours))

function UserList({ search }: { search: string }): Rendered {
  const month = monthOf(Date.now())
  const { value, error } = useResponse('GET /v1/view/users')
  const report = useResponse('GET /v1/report', { query: { from: month, until: month, by: 'user' } })
  const [ask, outcome] = useActions()
  if (!value) return <Pending title="Users" error={error} />
  const usages = new Map(report.value?.rows.map((row) => [row.of[0], row]))
  const rows = value.users
    .filter(({ user }) => user.toLowerCase().includes(search.toLowerCase()))
    .map((user): Row => ({ ...user, usage: usages.get(user.user) }))
  const total = report.value?.total
  return (
    <>
      <PageHeader
        title="Users"
        subtitle="Usage this month at all sites, including jobs charged to projects."
      >
        <Button onClick={() => ask(refund)}>Refund a job…</Button>
        <Button kind="primary" icon="plus" onClick={() => ask(createLink(''))}>
          Create login link
        </Button>
      </PageHeader>
      {outcome}
      {report.error && <ErrorState title="Could not load the usage" error={report.error} />}
      <Stats>
        <Stat label="Users" value={grouped(value.total)} />
        <Stat
          label="With active jobs"
          value={grouped(value.users.filter(({ openJobs }) => openJobs > 0).length)}
        />
        <Stat
          label="Core-hours"
          value={total ? hoursText(hoursOf(total)) : '–'}
          note="This month"
        />
        <Stat
          label="Cost"
          value={total ? <Money amount={total.amount} /> : '–'}
          unit="cr"
          note="This month"
        />
      </Stats>
      <Card
        title="All users"
        flush
        actions={
          <input
            id="search"
            type="search"
            aria-label="Find a user"
            placeholder="Find a user"
            value={search}
            onInput={({ currentTarget }) =>
              replaceRoute(linkTo('users', { q: currentTarget.value }))
            }
          />
        }
      >
        {rows.length === 0 ? (
          <Empty title="No matching users" icon="user">
            Users appear here after their first login or command.
          </Empty>
        ) : (
          <SortedTable
            label="users"
            columns={columnsOf(ask)}
            rows={rows}
            keyOf={({ user }) => user}
            file="users.csv"
          />
        )}
        {value.total > value.users.length && (
          <p class="note">{plural(value.total - value.users.length, 'more user')} not listed.</p>
        )}
      </Card>
      <LoginLinks ask={ask} />
      <p class="note">
        Allocations are set in <code>gridnode.toml</code>, in <code>[users]</code> and{' '}
        <code>[user.NAME]</code>. Then reload the config on <a href={linkTo('site')}>This site</a>.
      </p>
      <CommandFooter line="gridnode users" />
    </>
  )
}

function columnsOf(ask: Ask) {
  return [
    textColumn<Row>(
      'user',
      ({ user }) => user,
      ({ user }) => <NameLink href={linkTo('users', { name: user })} name={plain(user)} />,
    ),
    countColumn<Row>('Active jobs', ({ openJobs }) => openJobs),
    numberColumn<Row>(
      'Core-hours',
      ({ usage }) => hoursOf(usage),
      ({ usage }) => hoursText(hoursOf(usage)),
    ),
    labeled(
      'Cost (cr)',
      numberColumn<Row>(
        'cost',
        ({ usage }) => BigInt(usage?.amount ?? 0),
        ({ usage }) => <Money amount={usage?.amount ?? '0'} />,
        'credits',
      ),
    ),
    {
      title: 'Personal allocation',
      wide: true,
      cell: ({ user, allowance }: Row) => <AllowanceBar name={user} row={allowance} />,
    },
    countColumn<Row>('Keys', ({ keys }) => keys),
    countColumn<Row>('Tokens', ({ tokens }) => tokens),
    {
      title: 'Actions',
      plain: true,
      cell: ({ user, allowance }: Row) => (
        <ActionMenu
          small
          items={[
            allowance && { label: 'Top up…', onSelect: () => ask(topUp('user', user, allowance)) },
            { label: 'Create login link…', onSelect: () => ask(createLink(user)) },
            { label: 'Remove…', isDanger: true, onSelect: () => ask(removeUser(user)) },
            { label: 'Erase data…', isDanger: true, onSelect: () => ask(eraseUser(user)) },
          ]}
        />
      ),
    },
  ]
}
