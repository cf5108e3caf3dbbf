// Follows a guest's job on Slurm from its scheduler account to its invoice, usage record and
// refund. It checks the sites' totals, so it must be the first file of its group.
// group: campus-services

import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { ReportResponse } from '../../protocol/api/report.ts'
import { assert, eventually, suite } from '../harness.ts'
import { servicesCampus } from './groups.ts'
import { setTemporarily } from './shared.ts'

const t = suite('campus: billing')

t(
  'a guest job runs under the Slurm account for its home site, and is invoiced and refunded',
  async (ctx) => {
    const campus = await servicesCampus()
    const [home, host] = [campus.site('embedded'), campus.site('slurm')]
    await setTemporarily(ctx, host, {
      'ledger.usage_records': 'true',
      'billing.usage_format': '"apel"',
      'billing.credit_value': '"0.25 EUR"',
      'billing.scheduler_accounts': '["* * * = grid_{home}"]',
      'billing.addresses."embedded.example"': '["Institute of Embedding"]',
    })
    await setTemporarily(ctx, home, { 'users.allocation': '"1 cr a month"' })
    const [user, admin, hostAdmin] = [
      home.user(campus.newUser(ctx)),
      home.user('gridnode'),
      host.user('gridnode'),
    ]
    const submit = 'gridnode submit -w --place remote -t 1m -- true'
    const refused = await user.attempt(submit)
    assert.match(
      refused.err,
      `needs up to 2.00 cr for one task; ${user.name} is allowed 1.00 cr per month`,
    )
    await admin.run(`gridnode billing topup 4 --user ${user.name} --reason thesis`)
    await user.run(submit)
    assert.match(await host.user('root').run('squeue -h -t all -o %a'), 'grid_embedded.example')

    const report = async () =>
      JSON.parse(await admin.run('gridnode billing report --by month --json')) as ReportResponse
    await eventually(async () => (await report()).total.amount === '2000000')
    const month = (await report()).rows.find(({ amount }) => amount !== '0')!.of[0]!
    const invoice = () => hostAdmin.run(`gridnode billing invoice ${home.name} -p ${month}`)
    await eventually(async () => (await invoice()).includes('0.50 EUR (2.000000 cr at 0.25 EUR)'))
    assert.match(await invoice(), /To +embedded\.example\n +Institute of Embedding\n/)
    const [{ job }] = JSON.parse(await user.run('gridnode status --all --json')) as [JobSummary]
    await eventually(async () =>
      (await hostAdmin.attempt('cat /srv/gridnode/usage/*.apel')).out.includes(
        `LocalJobId>${job}.`,
      ),
    )

    assert.ok((await user.attempt(`gridnode billing refund ${job} --reason mine`)).code !== 0)
    await admin.run(`gridnode billing refund ${job} 0.5 --reason slow`)
    assert.match(
      await admin.run(`gridnode billing refund ${job} --reason broken`),
      'refunded 1.50 cr',
    )
    assert.match(await user.run(`gridnode status ${job}`), /refund +2\.00 cr/)
    const { allowances } = JSON.parse(await user.run('gridnode account --json')) as {
      allowances: { left: string }[]
    }
    assert.equal(
      allowances.map(({ left }) => left),
      ['5000000'],
    )
    const { total } = await report()
    assert.equal([total.amount, total.refunded], ['2000000', '2000000'])
    const acts = await admin.run('gridnode acts')
    assert.match(acts, `refund ${job} 1.50 --reason broken`)
    assert.match(acts, `topup 4.00 --user ${user.name} --reason thesis`)
  },
)
