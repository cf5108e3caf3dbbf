// Tests who is reported as a voter, on real daemons, with a vote in Chromium.

import type { HealthResponse } from '../../protocol/api/health.ts'
import { openChromium } from '../browser/rig/browser.ts'
import { hasNoFaults, openConsole } from '../browser/rig/open-console.ts'
import { assert, eventually, suite } from '../harness.ts'
import { run } from './command.ts'
import { waitForLinks } from './federation.ts'
import { addSite, allVerify } from './pair.ts'
import { program, type Site } from './site.ts'

const t = suite('votes')
const options = ['--scheduler', 'embedded', '--cores', '1', '--set', 'scheduler.sandbox="none"']

async function at(site: Site, command: string): Promise<string> {
  const env = { GRIDNODE_DIR: site.directory }
  const { code, out, err } = await run(site.program, command.split(' '), { env })
  assert.equal(code, 0, err + out)
  return out.replaceAll(/\s+/g, ' ')
}

const shows = (site: Site, text: string) =>
  eventually(async () => (await at(site, 'sites federation')).includes(text))

t(
  '[GOVERN-10] a vote from the console is accepted, and an expelled site does not count',
  async (ctx) => {
    const browser = await openChromium(ctx)
    const folder = ctx.tmp()
    const other = await addSite(ctx, folder, {
      name: 'other',
      options,
    })
    const c = await addSite(ctx, folder, { name: 'c', options, sponsor: other })
    await waitForLinks({ sites: [other, c] })
    await at(other, 'sites federation policy --governor c --governor other')
    await at(other, 'sites federation policy --governor c')
    await shows(c, '* removes governor other.example')

    const page = await browser.newPage()
    await page.goto(await openConsole(ctx, c, folder, ['--admin']))
    await page.getByRole('link', { name: 'View motions' }).click()
    await page.getByText('Removes governor other.example').waitFor()
    await page.setViewportSize({ width: 360, height: 800 })
    await hasNoFaults(page)
    await page.getByRole('button', { name: 'Vote…' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Vote' }).click()
    try {
      await page.getByText('has enough votes').waitFor()
      await page.getByText('No open motions').waitFor()
    } catch (cause) {
      const details = [await page.innerText('body'), c.log(), other.log()].join('\n')
      throw Object.assign(new Error(String(cause), { cause }), { details })
    }

    await shows(other, 'policy 2')
    const report = await at(c, 'audit other.example')
    assert.match(report, /voted for by (c|other).example, (c|other).example/)
    await allVerify(folder, [other, c])

    assert.match(
      await at(c, 'sites federation expel other'),
      /\* expels other.example.* votes c.example/,
    )
    const health = await run(program, ['health', '--json', '--dir', c.directory])
    assert.equal((JSON.parse(health.out) as HealthResponse).peersKnown, 0)
  },
)
