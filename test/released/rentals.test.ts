// A site of a version without rentals and interruptible capacity keeps trading, as home and as
// host, with a site that offers them. Later releases buy and sell both.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, jobOf, settled } from '../e2e/federation.ts'
import { rent, startingIn } from '../e2e/rentals/renter.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { bothVerify, openPair } from './pair.ts'
import { allReleased, predates, since } from './versions.ts'

const t = suite('rentals with released gridnode versions')

const settings = (...more: string[]): string[] => [
  ...'--scheduler embedded --cores 1'.split(' '),
  ...[
    'scheduler.sandbox="none"',
    'credit.default_limit=100000 cr',
    'tariff.core_hour=3600 cr',
    'tariff.load_factor_max=1',
    ...more,
  ].flatMap((one) => ['--set', one]),
]

for (const version of allReleased.filter((one) => predates(one, '3'))) {
  t(
    `[RENT-4] [SPARE-1] version ${version.name}, which has no rentals, pays and charges the ordinary price`,
    async (ctx) => {
      const pair = await openPair(ctx, version, {
        earlier: settings(),
        today: settings(
          'rentals.cores=1',
          'rentals.soonest=1s',
          // A home that applied either row would find its budget too small, or pay a fraction.
          'price.rent.for=rentals',
          'price.rent.core_hour=3600000 cr',
          'price.spare.for=interruptible',
          'price.spare.core_hour=1 cr',
        ),
      })
      const { folder, earlier, today } = pair
      const script = join(folder, 'job.sh')
      writeFileSync(script, '#!/bin/sh\nsleep 1\n')
      const as = (site: Site, ...words: string[]) =>
        gridnodeAs(site, words, { user: 'ada', folder })
      const limits = ['--walltime', '2m', '--budget', '200']
      const pays = async (home: Site, host: Site, ...options: string[]): Promise<void> => {
        const words = ['--json', ...limits, '--sites', host.name, ...options, script]
        const { job } = JSON.parse((await as(home, 'submit', ...words)).out) as { job: string }
        assert.equal((await ended(home, job)).state, 'done')
        await settled({ sites: [earlier, today] })
        const spent = BigInt((await jobOf(home, job)).spent)
        assert.ok(spent >= 1_000_000n && spent % 1_000_000n === 0n, `${home.name} paid ${spent}`)
      }
      await Promise.all([pays(earlier, today), pays(today, earlier, '--interruptible')])

      assert.match((await as(today, 'prices', today.name)).out, /spare/)
      // Version 1 has no price lists.
      const listed = await as(
        earlier,
        ...(version.name === '1' ? ['offers'] : ['prices', today.name]),
        '--json',
      )
      assert.match(listed.out, /today\.example/)
      assert.ok(!/"(spare|rent)"|3600000000000/.test(listed.out), listed.out)

      const rented = await as(today, 'rent', ...limits, '--at', `${earlier.name}=1`, '--take', '1')
      assert.equal(rented.code, 1)
      assert.match(rented.err, /earlier\.example.*rent/)
      await bothVerify(pair)
    },
  )
}

for (const version of since('3')) {
  t(
    `[RENT-4] [SPARE-1] version ${version.name} trades rentals and interruptible jobs at the listed prices`,
    async (ctx) => {
      const offering = settings(
        'rentals.cores=1',
        'rentals.soonest=1s',
        // Microcredits per core-second: 1,000,000 for a job, 2,000,001 rented, and 1 interruptible.
        'price.rent.for=rentals',
        'price.rent.core_hour=7200.0036 cr',
        'price.spare.for=interruptible',
        'price.spare.core_hour=0.0036 cr',
      )
      const pair = await openPair(ctx, version, { earlier: offering, today: offering })
      const { folder, earlier, today } = pair
      const ada = { user: 'ada', folder }
      const costOf = async (home: Site, job: string): Promise<bigint> => {
        const { state, note } = await ended(home, job)
        assert.equal(state, 'done', note)
        await settled({ sites: [earlier, today] })
        return BigInt((await jobOf(home, job)).spent)
      }
      const directions = [
        [earlier, today],
        [today, earlier],
      ] as const
      for (const [home, host] of directions) {
        const options = ['-q', '-t', '2m', '--interruptible', '--sites', host.name]
        const { out } = await gridnodeAs(home, ['submit', ...options, '--', 'sleep', '1'], ada)
        const cost = await costOf(home, out.trim())
        assert.ok(cost > 0n && cost < 1_000n, `${home.name} paid ${cost}`)
      }
      await Promise.all(
        directions.map(async ([home, host]) => {
          const options = ['--at', `${host.name}=1`, ...startingIn(8), '-t', '5s']
          const { job } = await rent(home, options, ada)
          if (home === today && version.name === '3') {
            const { err } = await gridnodeAs(home, ['alter', job, '--assign', 'bob'], ada)
            assert.match(err, /admits only the owner|has already ended/)
          }
          const cost = await costOf(home, job)
          assert.ok(cost > 0n && cost % 2_000_001n === 0n, `${home.name} paid ${cost}`)
        }),
      )
      await bothVerify(pair)
    },
  )
}
