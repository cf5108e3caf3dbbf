// Tests the report on the gain on the console's first page.

import { join } from 'node:path'
import { dayOf, writeStored } from '../../node/home/gain/daily-totals.ts'
import { dayMs } from '../../protocol/base/units.ts'
import { openFederation } from '../e2e/federation.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openChromium } from './rig/browser.ts'
import { hasNoFaults, openConsole } from './rig/open-console.ts'

const t = suite('the console: the gain')

/** Whether the canvas fills the chart, and has a pixel of the first line's color in this theme. */
const isChartCurrent = `(() => {
  const [chart, canvas, sample] = ['', 'canvas', '.c0'].map((one) => document.querySelector('.chart ' + one))
  const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
  const color = getComputedStyle(sample).color.match(/\\d+/g).map(Number)
  return canvas.clientWidth === chart.clientWidth &&
    data.some((_, at) => at % 4 === 0 && color.every((level, part) => data[at + part] === level))
})()`

t(
  'the Overview page plots the site for an administrator, and only their jobs for a user',
  async (ctx) => {
    const site = (await openFederation(ctx, { sites: [{ name: 'a.example', cores: 1 }] })).site(
      'a.example',
    )
    const today = dayOf(Date.now())
    const days = Array.from({ length: 20 }, (_, age) => {
      const size = 1 + ((age * 7) % 5)
      const saved = {
        savedSeconds: size * 90_000,
        savedSecondsLow: size * 30_000 - 70_000,
        savedSecondsHigh: size * 200_000,
      }
      const sent = { sentCoreSeconds: size * 720_000, discardedCoreSeconds: 36_000 }
      const users = [
        {
          user: 'ada',
          sums: {
            leftJobs: 10,
            estimatedJobs: 10,
            returnedJobs: 1,
            stayedJobs: 9,
            ...sent,
            ...saved,
          },
        },
        { user: 'bob', sums: { stayedJobs: 80 } },
        { user: '', sums: { hostedJobs: 5 * size, hostedCoreSeconds: (20 - age) * 90_000 } },
      ]
      return { day: today - age, users }
    })
    const runs = {
      departures: [],
      homeRuns: [],
      returned: [],
      observedEpochMs: 0,
      reportedEpochMs: 0,
      forgottenEpochMs: 0,
    }
    await site.stop()
    const stored = { sinceEpochMs: (today - 19) * dayMs, total: {}, days, runs }
    writeStored(join(site.directory, 'gain/recent.json'), stored)
    await site.start()
    const browser = await openChromium(ctx)
    for (const [words, expected] of [
      [
        ['--admin'],
        /All jobs[^]*Sent\s+220 jobs[^]*Hosted\s+300 jobs[^]*Left\s+10%[^]*about 1,500 hours/,
      ],
      [[], /Your jobs[^]*Sent\s+220 jobs\s+12,000 core-hours\s+Left\s+50%[^]*about 1,500 hours/],
    ] as const) {
      const page = await browser.newPage()
      await page.goto(await openConsole(ctx, site, ctx.tmp(), words))
      const card = page.locator('.gain')
      await card.getByRole('img', { name: /Core-hours per day/ }).waitFor()
      assert.match(await card.innerText(), expected)
      await card.getByRole('button', { name: 'Wait saved' }).click()
      await card.getByRole('img', { name: /waiting saved/ }).waitFor()
      await card.getByRole('button', { name: '7 days' }).click()
      await card
        .getByText(/^77 jobs$/)
        .first()
        .waitFor()
      await card.getByText('Show as table').click()
      for (const [width, colorScheme] of [
        [1_280, 'light'],
        [360, 'dark'],
      ] as const) {
        await page.emulateMedia({ colorScheme })
        await page.setViewportSize({ width, height: 800 })
        await eventually(() => page.evaluate<boolean>(isChartCurrent))
        await hasNoFaults(page)
      }
      await page.emulateMedia({ media: 'print' })
      await eventually(() => page.evaluate<boolean>(isChartCurrent))
      await page.emulateMedia({ media: 'screen' })
      await page.evaluate(`document.documentElement.dataset.colours = 'light'`)
      await eventually(() => page.evaluate<boolean>(isChartCurrent))
    }
  },
)
