// Tests who is reported as a voter, on real daemons of which one runs 0.5.0, with a vote in Chromium.

import type { HealthResponse } from '../../protocol/api/health.ts'
import { openChromium } from '../browser/rig/browser.ts'
import { hasNoFaults, openConsole } from '../browser/rig/open-console.ts'
import { run } from '../e2e/command.ts'
import { waitForLinks } from '../e2e/federation.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { addSite, bothVerify } from './pair.ts'
import { named, programOf } from './versions.ts'

const t = suite('votes with a site of 0.5.0')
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
  '[GOVERN-10] both versions accept a vote from the console, and an expelled site does not count',
  async (ctx) => {
    const browser = await openChromium(ctx)
    const folder = ctx.tmp()
    const old = await addSite(ctx, folder, {
      name: 'old',
      program: programOf(ctx, named('5')),
      options,
    })
    const c = await addSite(ctx, folder, { name: 'c', program, options, sponsor: old })
    await waitForLinks({ sites: [old, c] })
    await at(old, 'sites federation policy --governor c --governor old')
    await at(old, 'sites federation policy --governor c')
    await shows(c, '* removes governor old.example')

    const page = await browser.newPage()
    await page.goto(await openConsole(ctx, c, folder, ['--admin']))
    await page.getByRole('link', { name: 'View motions' }).click()
    await page.getByText('Removes governor old.example').waitFor()
    await page.setViewportSize({ width: 360, height: 800 })
    await hasNoFaults(page)
    await page.getByRole('button', { name: 'Vote…' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Vote' }).click()
    try {
      await page.getByText('has enough votes').waitFor()
      await page.getByText('No open motions').waitFor()
    } catch (cause) {
      const details = [await page.innerText('body'), c.log(), old.log()].join('\n')
      throw Object.assign(new Error(String(cause), { cause }), { details })
    }

    await shows(old, 'policy 2')
    const report = await at(c, 'audit old.example')
    assert.match(report, /votes were not recorded.* by c.example \(1 more vote not recorded\)/)
    assert.match(report, 'decisions may be missing for old.example:')
    await bothVerify({ folder, earlier: old, today: c })

    assert.match(
      await at(c, 'sites federation expel old'),
      /\* expels old.example.* votes c.example/,
    )
    const health = await run(program, ['health', '--json', '--dir', c.directory])
    assert.equal((JSON.parse(health.out) as HealthResponse).peersKnown, 0)
  },
)
