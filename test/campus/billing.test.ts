// Follows a guest's job on Slurm from its scheduler account to its invoice, usage record and
// refund.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { ReportResponse } from '../../protocol/api/report.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openCampus } from './campus.ts'

const t = suite('campus: billing')

t(
  'a guest job runs under the Slurm account for its home site, and is invoiced and refunded',
  async (ctx) => {
    const campus = await openCampus(ctx, {
      sites: {
        slurm: {
          set: {
            'tariff.task': '"2 cr"',
            'tariff.core_hour': '"0 cr"',
            'tariff.load_factor_max': '1',
            'ledger.usage_records': 'true',
            'billing.usage_format': '"apel"',
            'billing.credit_value': '"0.25 EUR"',
            'billing.scheduler_accounts': '["* * * = grid_{home}"]',
            'billing.addresses.embedded.example': '["Institute of Embedding"]',
          },
        },
        embedded: { set: { 'people.gets': '"1 cr a month"' } },
      },
    })
    const [home, host] = [campus.site('embedded'), campus.site('slurm')]
    const [ada, admin, hostAdmin] = [home.user('ada'), home.user('gridnode'), host.user('gridnode')]
    const submit = 'gridnode submit -w --place remote -t 1m -- true'
    await eventually(async () => /slurm\.example/.test(await ada.run('gridnode sites')))
    const refused = await ada.attempt(submit)
    assert.match(refused.err, 'needs up to 2.00 cr for one task; ada is allowed 1.00 cr per month')
    await admin.run('gridnode billing topup 4 --user ada --reason thesis')
    await ada.run(submit)
    assert.match(await host.user('root').run('squeue -h -t all -o %a'), 'grid_embedded.example')

    const report = async () =>
      JSON.parse(await admin.run('gridnode billing report --by month --json')) as ReportResponse
    await eventually(async () => (await report()).total.amount === '2000000')
    const month = (await report()).rows.find(({ amount }) => amount !== '0')!.of[0]!
    const invoice = () => hostAdmin.run(`gridnode billing invoice ${home.name} -p ${month}`)
    await eventually(async () => (await invoice()).includes('0.50 EUR (2.000000 cr at 0.25 EUR)'))
    assert.match(await invoice(), /To +embedded\.example\n +Institute of Embedding\n/)
    const [{ job }] = JSON.parse(await ada.run('gridnode status --all --json')) as [JobSummary]
    await eventually(async () =>
      (await hostAdmin.attempt('cat /srv/gridnode/usage/*.apel')).out.includes(
        `LocalJobId>${job}.`,
      ),
    )

    assert.ok((await ada.attempt(`gridnode billing refund ${job} --reason mine`)).code !== 0)
    await admin.run(`gridnode billing refund ${job} 0.5 --reason slow`)
    assert.match(
      await admin.run(`gridnode billing refund ${job} --reason broken`),
      'refunded 1.50 cr',
    )
    assert.match(await ada.run(`gridnode status ${job}`), /refund +2\.00 cr/)
    const { allowances } = JSON.parse(await ada.run('gridnode account --json')) as {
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
    assert.match(acts, 'topup 4.00 --user ada --reason thesis')
  },
)
