// Tests the list of received files on the page of a job.

import { offeredNames, runOfferingJob } from '../e2e/offering-job.ts'
import { assert, suite } from '../harness.ts'
import { openChromium } from './rig/browser.ts'
import { hasNoFaults, openConsole } from './rig/open-console.ts'

const t = suite('received files in the console')

t('[SUPPLY-7] the page of a job names them as text, and all of them on request', async (ctx) => {
  const browser = await openChromium(ctx)
  const { home, job } = await runOfferingJob(ctx)
  const page = await browser.newPage()
  await page.goto(await openConsole(ctx, home, ctx.tmp(), ['--admin']))
  await page.getByRole('navigation').first().waitFor()
  await page.evaluate(`location.hash = '#/jobs/${job}'`)
  const list = page.getByRole('list', { name: 'Files that other sites have received' })
  await list.getByText('b.example: 1 named file (6 B) and 12 files on use').waitFor()
  const names = async () => (await list.locator('code').innerText()).split('\n')
  assert.equal(await names(), offeredNames.slice(0, 10))
  await hasNoFaults(page)
  await list.getByRole('button', { name: 'Show all 13' }).click()
  await list.getByText('part-20').waitFor()
  assert.equal(await names(), ['table (named)', ...offeredNames])
})
