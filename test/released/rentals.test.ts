// A site of a version without rentals and interruptible capacity keeps trading, as home and as
// host, with a site that offers them. Later releases buy and sell both.
// group: all-releases

import { gridnodeAs } from '../e2e/command.ts'
import { rent, startingIn } from '../e2e/rentals/renter.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { allReleases } from './all-releases.ts'
import { bothWays, costOf } from './pair.ts'
import { olderThan, since } from './versions.ts'

const t = suite('rentals with released gridnode versions')

t('[RENT-4] [SPARE-1] versions without rentals pay and charge the ordinary price', async () => {
  const { withEach } = await allReleases()
  await withEach(olderThan('3'), async (one) => {
    const { version, earlier, today } = one
    const as = (site: Site, ...words: string[]) => gridnodeAs(site, words, one)
    // A home that applied either price row would find its budget too small, or pay a fraction.
    const limits = ['--walltime', '2m', '--budget', '200']
    const pays = async (home: Site, host: Site, ...options: string[]): Promise<void> => {
      const words = ['--json', ...limits, '--sites', host.name, ...options, '--', 'sleep', '1']
      const { job } = JSON.parse((await as(home, 'submit', ...words)).out) as { job: string }
      const spent = await costOf(home, host, job)
      assert.ok(spent >= 1_000_000n && spent % 1_000_000n === 0n, `${home.name} paid ${spent}`)
    }
    await pays(earlier, today)
    await pays(today, earlier, '--interruptible')

    assert.match((await as(today, 'prices', today.name)).out, /spare/)
    // Version 1 has no price lists.
    const command = version.name === '1' ? ['offers'] : ['prices', today.name]
    const listed = await as(earlier, ...command, '--json')
    assert.match(listed.out, /today\.example/)
    assert.ok(!/"(spare|rent)"|7200003600/.test(listed.out), listed.out)

    const rented = await as(today, 'rent', ...limits, '--at', `${earlier.name}=1`, '--take', '1')
    assert.equal(rented.code, 1)
    assert.match(rented.err, new RegExp(`${earlier.name}.*rent`))
  })
})

t(
  '[RENT-4] [SPARE-1] later versions trade rentals and interruptible jobs at the listed prices',
  async () => {
    const { withEach } = await allReleases()
    await withEach(since('3'), async (one) => {
      for (const [home, host] of bothWays(one)) {
        const options = ['-q', '-t', '2m', '--interruptible', '--sites', host.name]
        const { out } = await gridnodeAs(home, ['submit', ...options, '--', 'sleep', '1'], one)
        const cost = await costOf(home, host, out.trim())
        assert.ok(cost > 0n && cost < 1_000n, `${home.name} paid ${cost}`)
      }
      await Promise.all(
        bothWays(one).map(async ([home, host]) => {
          const options = ['--at', `${host.name}=1`, ...startingIn(20), '-t', '10s']
          const { job } = await rent(home, options, one)
          if (home === one.today && one.version.name === '3') {
            const { err } = await gridnodeAs(home, ['alter', job, '--assign', 'bob'], one)
            assert.match(err, /admits only the owner|has already ended/)
          }
          const cost = await costOf(home, host, job)
          assert.ok(cost > 0n && cost % 2_000_001n === 0n, `${home.name} paid ${cost}`)
        }),
      )
    })
  },
)

t('every version verifies the ledgers', async () => (await allReleases()).verify())
