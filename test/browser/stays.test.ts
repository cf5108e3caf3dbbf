// Tests the console's table of the reasons for which jobs stay.

import { openFederation } from '../e2e/federation.ts'
import { assert, suite } from '../harness.ts'
import { openChromium } from './rig/browser.ts'
import { hasNoFaults, openConsole } from './rig/open-console.ts'

const t = suite('the console: why jobs stay')

t('the Queue page lists each reason with its setting, the largest first', async (ctx) => {
  const site = (await openFederation(ctx, { sites: [{ name: 'a.example', cores: 1 }] })).site(
    'a.example',
  )
  const cause = { code: 'software_not_exported', subject: 'GROMACS/2024.4' } as const
  const jobs = [
    { id: 1, user: 'ada', tasks: 1, cores: 4, cause: { code: 'missed_file' } },
    { id: 2, user: 'ada', tasks: 900, cores: 64, cause },
    { id: 3, user: 'bob', tasks: 100, cores: 64, cause },
    {
      id: 4,
      user: 'bob',
      tasks: 100,
      cores: 64,
      cause: { code: 'software_licensed', subject: 'VASP' },
    },
  ] as const
  const send = () => site.client.call('PUT /v1/native-jobs/stays', { body: { jobs } })
  assert.equal([(await send()).isFirst, (await send()).isFirst], [true, false])
  const page = await (await openChromium(ctx)).newPage()
  await page.goto(await openConsole(ctx, site, ctx.tmp(), ['--admin', 'site/queue']))
  await page.getByText('GROMACS').waitFor()
  const [first, , last] = await page.locator('tbody tr').allInnerTexts()
  assert.match(first!, /GROMACS[^]*data\.export_software[^]*1,000\s+ada/)
  assert.match(last!, /only the job's owner/)
  for (const width of [1_280, 360]) {
    await page.setViewportSize({ width, height: 800 })
    await hasNoFaults(page)
  }
})
