// Credit notes on real daemons: two sites of the current version, and one of 0.4.0.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { ended, settled, waitForLinks } from '../e2e/federation.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { addSite, bothVerify, openPair } from './pair.ts'
import { lastBefore } from './versions.ts'

const t = suite('credit notes with released gridnode versions')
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
  const version = lastBefore('5')
  const pair = await openPair(ctx, version, { earlier: options, today: options })
  const { folder, earlier, today: home } = pair
  const host = await addSite(ctx, folder, { name: 'host', program, options, sponsor: earlier })
  const sites = [earlier, home, host]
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

  // A host of 0.4.0 runs the command that the request prints.
  const old = await buy(home, earlier)
  const requested = await at(home, `billing ledger dispute ${old.hold} --contest 40 --reason slow`)
  const [, command = '', reference = ''] = /with: gridnode (.*) '(.*)'/.exec(requested)!
  await shows(earlier, 'billing ledger open', `credit request, hold ${old.hold}`)
  await at(earlier, command, reference)
  await at(earlier, `billing ledger settle --agree ${requested.slice(-64)}`)
  await hasSpent(100)
  await shows(home, `billing invoice ${earlier.name} ${period}`, 'Total 28.00 EUR')

  // A home of 0.4.0 owes less, and refunds its user manually.
  const sold = await buy(earlier, host)
  await at(host, `billing ledger forgive ${sold.hold} 90`)
  await shows(earlier, `billing invoice ${host.name}`, 'closing balance -6.00 cr')
  await at(earlier, `billing refund ${sold.job} 90 --reason credited`)

  // Work on a site allocation is credited to its authority.
  await eventually(() =>
    at(earlier, `federation policy --witness ${earlier.name} --authority ${earlier.name}`),
  )
  await at(earlier, `federation grant ${home.name} physics 1000 --for 9d`)
  await shows(home, 'sites federation', 'physics')
  const granted = await buy(home, host, ' --allocation physics')
  await at(host, `billing ledger forgive ${granted.hold} 16`)
  await shows(host, `billing invoice ${earlier.name} --allocations ${period}`, 'Total 40.00 EUR')
  await shows(
    host,
    `billing ledger settle ${earlier.name} 81 --allocations --reference R`,
    'owes 80.00 cr',
  )
  await shows(home, `status ${granted.job}`, '16.00 cr')
  await hasSpent(100)

  await buy(host, home)
  await shows(
    home,
    'billing balance --netting',
    `at ${earlier.name}: gridnode billing ledger settle ${host.name} 6`,
  )
  await at(host, `users erase ada@${home.name}`)
  await shows(host, `users erase ada@${home.name}`, 'has no records')
  await bothVerify(pair)
  await bothVerify({ folder: ctx.tmp(), earlier, today: host })

  // Only the audit notices that a host of 0.4.0 credits more than it has charged.
  await buy(home, earlier)
  await at(earlier, `ledger forgive ${home.name} 57 --reference`, `${reference} 2`)
  await shows(home, `audit ${earlier.name}`, 'exceeds the remaining charge of 56.00 cr')
  await at(home, `audit ${home.name}`)
})
