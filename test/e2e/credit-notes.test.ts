// Credit notes on real daemons of three sites.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../harness.ts'
import { run } from './command.ts'
import { ended, settled, waitForLinks } from './federation.ts'
import { addSite, allVerify, openPair } from './pair.ts'
import { type Site } from './site.ts'

const t = suite('credit notes')
const options = [
  '--scheduler=embedded',
  '--cores=1',
  ...[
    'scheduler.sandbox="none"',
    'tariff.task=96 cr',
    'tariff.core_hour=0 cr',
    'tariff.gib_hour=0 cr',
    'tariff.load_factor_max=1',
    'billing.credit_value=0.5 EUR',
  ].flatMap((one) => ['--set', one]),
]
const period = '--period 2020-01-01..2999-12-31'

t('credit notes reduce the invoice and return to the user once', async (ctx) => {
  const pair = await openPair(ctx, { peer: options, main: options })
  const { folder, peer, main: home } = pair
  const host = await addSite(ctx, folder, { name: 'host', options, sponsor: peer })
  const sites = [peer, home, host]
  await waitForLinks({ sites })
  const cwd = ctx.tmp()
  const attempt = (site: Site, command: string, ...more: string[]) => {
    const env = {
      GRIDNODE_DIR: site.directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'key'),
    }
    return run(site.program, [...command.split(' '), ...more], { env, cwd })
  }
  const at: (...args: Parameters<typeof attempt>) => Promise<string> = async (...args) => {
    const { code, out, err } = await attempt(...args)
    assert.equal(code, 0, `${args[1]}: ${err}`)
    return out.trim()
  }
  const shows = (site: Site, command: string, pattern: RegExp | string) =>
    eventually(async () => {
      const { out, err } = await attempt(site, command)
      assert.match(`${out} ${err}`.replaceAll(/\s+/g, ' '), pattern)
      return true
    })
  const buy = async (from: Site, to: Site, more = '') => {
    const job = await at(from, `submit -q -t 1m --budget 500 --sites ${to.name}${more} -- true`)
    assert.equal((await ended(from, job)).state, 'done')
    await settled({ sites })
    const { lines } = JSON.parse(await at(from, `billing invoice ${to.name} --json`)) as {
      lines: { hold: string }[]
    }
    return { job, hold: lines.at(-1)!.hold.slice(0, 12) }
  }
  const hasSpent = (credits: number) =>
    shows(home, 'billing allocation show --user ada', `spent ${credits}.00 cr`)
  await at(
    home,
    'billing allocation set --user ada --amount 5000 --start 2020-01-01 --end 2999-12-31',
  )
  const second =
    'billing allocation set --user ada --amount 100 --start 2998-01-01 --end 2998-12-31'
  await shows(home, second, /100.00 cr replaces .* 5,?000.00 cr is left/)
  await shows(home, `${second} --add`, '100.00 cr from 2998-01-01 to 2998-12-31 (pending)')

  // The home is restored from a copy that precedes the second of two credit notes.
  const { hold } = await buy(home, host)
  await at(home, `billing ledger dispute ${hold} --contest 96 --reason slow`)
  await shows(host, 'health', `requests a credit note of 96.00 cr for hold ${hold}`)
  await at(host, `billing ledger decline ${hold} --reason excessive`)
  await shows(home, 'health', /declined a credit note .*excessive/)
  await at(host, `billing ledger forgive ${hold} 2 --reference =<b>`)
  await hasSpent(94)
  const [database, copy] = [join(home.directory, 'db'), join(ctx.tmp(), 'db')]
  await home.stop()
  cpSync(database, copy, { recursive: true })
  await home.start()
  await eventually(() => at(home, `billing ledger dispute ${hold} --contest 50 --reason slow`))
  await shows(host, 'billing ledger open', /forgive \w+ 50/)
  await at(host, `billing ledger forgive ${hold} 50`)
  await hasSpent(44)
  await home.stop()
  rmSync(database, { recursive: true })
  cpSync(copy, database, { recursive: true })
  await at(home, 'billing ledger recover')
  await home.start()
  await shows(home, `billing invoice ${host.name} ${period}`, 'Total 22.00 EUR')
  await shows(host, `billing invoice ${home.name} ${period} -f html`, /22.00 EUR.*: =&lt;b&gt;/)
  await hasSpent(44)

  const bought = await buy(home, peer)
  await at(peer, `billing ledger forgive ${bought.hold} 40`)
  await hasSpent(100)
  await shows(home, `billing invoice ${peer.name} ${period}`, 'Total 28.00 EUR')
  const sold = await buy(peer, host)
  await at(host, `billing ledger forgive ${sold.hold} 90`)
  await shows(peer, `billing invoice ${host.name}`, 'closing balance -6.00 cr')

  // Work on a site allocation is credited to its authority.
  await eventually(() =>
    at(peer, `federation policy --witness ${peer.name} --authority ${peer.name}`),
  )
  await at(peer, `federation grant ${home.name} physics 1000 --for 9d`)
  await shows(home, 'sites federation', 'physics')
  const granted = await buy(home, host, ' --allocation physics')
  await at(host, `billing ledger forgive ${granted.hold} 16`)
  await shows(host, `billing invoice ${peer.name} --allocations ${period}`, 'Total 40.00 EUR')
  await shows(
    host,
    `billing ledger settle ${peer.name} 81 --allocations --reference R`,
    'owes 80.00 cr',
  )
  await shows(home, `status ${granted.job}`, '16.00 cr')
  await hasSpent(100)

  await buy(host, home)
  await shows(
    home,
    'billing balance --netting',
    `at ${peer.name}: gridnode billing ledger settle ${host.name} 6`,
  )
  await at(host, `users erase ada@${home.name}`)
  await shows(host, `users erase ada@${home.name}`, 'has no records')
  await allVerify(folder, sites)
  await at(home, `audit ${peer.name}`)
  await at(home, `audit ${home.name}`)
})
