// Tests the administrator's view of projects: each user's spending in the current period.

import { allowanceRow, withNearlySpent } from '../../../node/users/allowance-row.ts'
import { projectRows } from '../../../node/users/project-rows.ts'
import { listJobs } from '../../../node/views/jobs/job-list.ts'
import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { countSpending } from '../../../protocol/machine/ledger/spending.ts'
import type { UsageMonth } from '../../../protocol/machine/model/log-records.ts'
import type { Allowance, Project } from '../../../protocol/rules/jobs/users/allowance.ts'
import type { GrantRecord } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import {
  federation,
  dispatch,
  startMs,
  submitJob,
  view,
  within,
} from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite("administrator's list of projects")

t('projects are listed with their users, highest spending first', async () => {
  const allowance: Allowance = {
    gets: microcredits(100n),
    period: 'quarter',
    beyond: 'stop',
    over: microcredits(0n),
  }
  const physics = { people: ['ada'], allowance, each: microcredits(6n) }
  const projects = new Map<string, Project>([
    ['physics', physics],
    ['free', { people: [] }],
    ['Physics', { people: [] }],
  ])
  const [world, home] = federation(1, [{ people: { people: new Map(), projects } }])
  const { name: site } = home!
  const used = (user: string, month: string, amount: bigint): [string, UsageMonth] => [
    `${month}/${user}`,
    {
      month,
      home: site,
      site,
      user,
      project: 'physics',
      queue: '',
      tasks: 1,
      core_s: 1,
      gib_s: 0,
      failed: 0,
      amount: microcredits(amount),
    },
  ]
  home!.tables.set(
    'usageMonths',
    new Map([used('ada', '2025-06', 5n), used('bob', '2025-04', 7n), used('eve', '2025-03', 9n)]),
  )
  within(world, home!, countSpending)
  const rows = projectRows(
    { self: home!.self, view: view(home!), now: startMs },
    { projects: [...home!.self.people!.projects.keys()].toSorted() },
  )
  assert.equal(
    rows.map(({ project, allowance: of }) => [project, of?.spent, of?.left]),
    [
      ['Physics', undefined, undefined],
      ['free', undefined, undefined],
      ['physics', '12', '88'],
    ],
  )
  assert.equal(rows[0]!.people, [], 'a section that differs only in case is another project')
  assert.equal(rows[2]!.people, [
    { user: 'bob', spent: '7' },
    { user: 'ada', spent: '5' },
  ])
  assert.equal(
    projectRows({ self: home!.self, view: view(home!), now: startMs }, { projects: ['chess'] }),
    [],
  )

  // [ALLOW-7]
  const nearly = () =>
    allowanceRow(
      { self: home!.self, view: view(home!), now: startMs },
      {
        user: 'ada',
        project: 'physics',
      },
    )?.nearlySpent
  assert.equal(nearly(), undefined)
  home!.tables.set('usageMonths', new Map([used('ada', '2025-06', 90n)]))
  within(world, home!, countSpending)
  assert.equal(nearly(), { spent: '90', gets: '100' })
  submitJob(world, home!, jobWith({ user: 'ada', project: 'physics' }))
  submitJob(world, home!, jobWith({ user: 'bob' }))
  const listed = await listJobs(home!.tables, { state: 'open', limit: 9 })
  const told = withNearlySpent({ self: home!.self, view: view(home!), now: startMs }, listed)
  const spentBy = new Map(told.map((job) => [job.user, job.allowance?.nearlySpent?.spent]))
  assert.equal([spentBy.size, spentBy.get('ada'), spentBy.get('bob')], [2, '90', undefined])
})

t(
  'a project funded by another site shows what remains of its grants, not the per-user limit',
  () => {
    const of = 'site-b.example' as SiteName
    const projects = new Map([['climate', { people: [], of }]])
    const [world, home] = federation(1, [{ people: { people: new Map(), projects } }])
    const slice: GrantRecord = {
      sid: '00'.repeat(32) as Sid,
      authority: of,
      grantee: home!.name,
      name: 'climate',
      amount: microcredits(100n),
      startsEpochMs: startMs,
      untilEpochMs: startMs + 1_000,
      held: microcredits(10n),
      spent: microcredits(20n),
    }
    home!.tables.set('ledgerGrants', new Map([[slice.sid, slice]]))
    const each = { amount: microcredits(6n), period: 'month' } as const
    dispatch(world, home!, {
      kind: 'projectReceived',
      project: 'climate',
      heard: { people: [], each },
    })
    const [row] = projectRows(
      { self: home!.self, view: view(home!), now: startMs },
      { projects: ['climate'] },
    )
    assert.equal(row!.allowance?.left, '70')
  },
)

t(
  "a project funded by another site shows this month's cost, even after its grant has ended",
  () => {
    const of = 'site-b.example' as SiteName
    const projects = new Map([['climate', { people: [], of }]])
    const [, home] = federation(1, [{ people: { people: new Map(), projects } }])
    const used = (month: string, amount: bigint): [string, UsageMonth] => [
      month,
      {
        month,
        home: home!.name,
        site: of,
        user: 'ada',
        project: 'climate',
        queue: '',
        tasks: 1,
        core_s: 1,
        gib_s: 0,
        failed: 0,
        amount: microcredits(amount),
        granted: 1,
        slice: 1,
      },
    ]
    home!.tables.set('usageMonths', new Map([used('2025-05', 5n), used('2025-06', 7n)]))
    const [row] = projectRows(
      { self: home!.self, view: view(home!), now: startMs },
      { projects: ['climate'] },
    )
    assert.equal([row!.allowance?.spent, row!.allowance?.untilEpochMs], ['7', Date.UTC(2025, 6)])
  },
)
