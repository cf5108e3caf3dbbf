// Tests who sees the spending of a project, and what it costs to compute, on a real daemon.

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { rankedJobsMax } from '../../../node/api/ledger/project-usage.ts'
import type { ProjectHomesResponse } from '../../../protocol/api/relations.ts'
import type { ReportResponse } from '../../../protocol/api/report.ts'
import type { ProjectRow } from '../../../protocol/api/users.ts'
import { monthOf } from '../../../protocol/base/months.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { readsOf } from '../../scale/count-reads.ts'
import { servicesOf } from '../../scale/fill-site.ts'
import { call, newIdentity, openSite, siteName, type Via } from './revoked-callers.ts'

const t = suite('spending of projects')
const month = monthOf(Date.now())

const spending = (via: Via) =>
  call<ProjectHomesResponse>(via, `GET /v1/projects/homes?name=Physics&month=${month}`)

async function reportedUsers(via: Via, filter: string): Promise<string[]> {
  const route = `GET /v1/report?from=${month}&until=${month}&by=user&${filter}`
  return (await call<ReportResponse>(via, route)).rows.flatMap(({ of }) => of)
}

async function scene(ctx: Context, others: string) {
  const site = await openSite(ctx, {
    'console.url': '"https://localhost/"',
    'console.job_visibility': `"${others}"`,
  })
  const node = await servicesOf(site.admin)
  appendFileSync(
    join(node.directory, 'gridnode.toml'),
    '\n[project.physics]\nmembers = ["ada", "bob"]\n',
  )
  await site.reload({})
  const [totals, jobs] = [new Map<string, unknown>(), new Map<string, unknown>()]
  node.tables.set('usageMonths', totals).set('jobUsage', jobs)
  const record = (user: string, job: string, amount: bigint, more: object = {}) => ({
    month,
    home: siteName,
    site: siteName,
    project: 'physics',
    queue: '',
    user,
    job,
    name: job,
    amount,
    jobs: 1,
    tasks: 1,
    failed: 0,
    core_s: 100,
    gib_s: 0,
    measured_s: 100,
    cpu_ms: 25_000,
    ...more,
  })
  const records = [
    record('ada', 'fit', 5n),
    record('bob', 'sweep', 4n),
    record('bob', 'sweep', 3n, { site: 'b.example', jobs: 0 }),
    record('bob', 'on-site-allocation', 50n, { granted: 1 }),
    record('bob', 'labeled', 60n, { project: 'label' }),
  ]
  for (const [at, one] of records.entries()) {
    totals.set(`${month}/${at}`, one)
    jobs.set(`${month}/${at}/${one.job}`, one)
  }
  const callersOf = async (user: string) => {
    const local = await site.local(newIdentity(user))
    const browser = await site.openBrowser(newIdentity(user), await site.link(local))
    const remote = site.signing(await site.login(local), 'gateway')
    return { local, browser, remote }
  }
  return {
    site,
    node,
    totals,
    jobs,
    record,
    ada: await callersOf('ada'),
    eve: await callersOf('eve'),
  }
}

for (const others of ['summary', 'all']) {
  t(`with others = "${others}", only members see a project by user and job`, async (ctx) => {
    const { site, ada, eve } = await scene(ctx, others)
    for (const { via } of Object.values(ada)) {
      const { usage, spent } = await spending(via)
      assert.equal(spent, '12')
      assert.equal(
        usage?.users.map((row) => [row.user, row.amount, row.cpuSeconds]),
        [
          ['bob', '7', 50],
          ['ada', '5', 25],
        ],
      )
      assert.equal(
        usage?.jobs?.map(({ name, amount }) => `${name} ${amount}`),
        ['sweep 7', 'fit 5'],
      )
      assert.equal(await reportedUsers(via, 'project=physics'), ['ada', 'bob'])
    }
    for (const { via } of Object.values(eve)) {
      await assert.rejects(spending(via), /eve is not a member of project physics/)
      assert.equal(await call(via, 'GET /v1/projects'), [])
    }
    assert.equal(await reportedUsers(eve.browser.via, 'project=physics'), [])
    assert.equal(await reportedUsers(ada.browser.via, 'project=label'), [])
    assert.equal(await reportedUsers(ada.browser.via, 'scope=own'), ['ada'])
    await assert.rejects(reportedUsers(ada.browser.via, 'project=physics&scope=here'), /not_admin/)
    await assert.rejects(spending(site.signing(newIdentity('ada'), 'socket').via), /unproven/)
    await assert.rejects(spending((await site.token(ada.local, 'gateway')).via), /not_allowed/)
  })
}

t('[NAME-7] with others = "none", a member sees nothing of other members', async (ctx) => {
  const { site, ada } = await scene(ctx, 'none')
  for (const { via } of Object.values(ada)) {
    const [own, rows] = [await spending(via), await call<ProjectRow[]>(via, 'GET /v1/projects')]
    assert.equal([own.onlyUser, own.spent, rows.length], ['ada', '5', 1])
    assert.equal(/bob|sweep/.exec(JSON.stringify([own, rows])), null)
    assert.equal(await reportedUsers(via, 'project=physics'), ['ada'])
  }
  assert.equal((await spending(site.admin)).spent, '12')
})

t('a project with many jobs is summed by user without reading its jobs', async (ctx) => {
  const { node, totals, jobs, record, ada } = await scene(ctx, 'summary')
  totals.set(`${month}/many`, record('ada', '', 0n, { jobs: rankedJobsMax }))
  for (let at = 0; at < rankedJobsMax; at++)
    jobs.set(`${month}/many/${at}`, record('ada', `${at}`, 0n))
  const { usage } = await spending(ada.local.via)
  assert.equal(
    [usage?.users.map((row) => row.jobs), usage?.jobs],
    [[1, rankedJobsMax + 1], undefined],
  )
  assert.ok((await readsOf([node.tables], () => spending(ada.local.via))) < rankedJobsMax / 2)
})
