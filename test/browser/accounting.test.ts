// Tests accounting in the web console after a job has run at another site. The administrator and an
// auditor must see the same values that the commands print.

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { hundredths, millionths } from '../../node/console/page/shared/format.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import { gridnode, gridnodeAs } from '../e2e/command.ts'
import { openFederation } from '../e2e/federation.ts'
import { assert, eventually, suite } from '../harness.ts'
import { keepsFocusSeen, openChromium } from './rig/browser.ts'
import { mailsOfAllJobs } from './rig/mail-defaults.ts'
import { showsManyMembers } from './rig/many-members.ts'
import { hasNoFaults, openConsole } from './rig/open-console.ts'
import { opensHashes } from './rig/opened-entries.ts'
import { giveTrouble } from './rig/troubled-site.ts'
import { saysWhatTheCommandSays, verifiesBothLedgers } from './rig/verify-in-browser.ts'

const t = suite('accounting in a browser')

const stat = (label: string, value: string): string =>
  `.stat:has-text("${label}"):has-text("${value}")`
const section = (name: string): string => `nav[aria-label=pages] a:has-text("${name}")`
const tab = (name: string): string => `nav[aria-label=section] a:text-is("${name}")`

t('the administrator and an auditor see the cost of a job at another site', async (ctx) => {
  const browser = await openChromium(ctx)
  const {
    sites: [site, other],
  } = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 1 },
    ],
  })
  const folder = ctx.tmp()
  const as = { user: 'ada', folder }
  const wishes = ['--place', 'remote', '--project', 'physics', '--walltime=5m', '--budget=900']
  const ran = await gridnodeAs(site!, ['submit', '--wait', ...wishes, '--', 'sleep', '1'], as)
  assert.equal(ran.code, 0, ran.err)
  const [{ job }] = await site!.client.get<[JobSummary]>('/v1/jobs', { state: 'all' })
  const balance = async () =>
    (await site!.client.get<LedgerSummary>('/v1/ledger')).pairs[0]!.balance
  await eventually(async () => BigInt(await balance()) < 0n, { what: 'the bill is accepted' })
  const owedNow = async () => `${hundredths((await balance()).slice(1))} cr`
  const spent = await owedNow()
  const { sid } = await giveTrouble(ctx, site!, other!)

  const page = await browser.newPage()
  const wrong: string[] = []
  page.on('pageerror', (error) => wrong.push(error.message))
  const link = await openConsole(ctx, site!, folder, ['--admin', 'accounts'])
  await page.goto(link)
  await page.waitForSelector('text=b.example claims')
  await page.click('role=button[name=/^Accept/]')
  await page.waitForSelector('text=This will be recorded permanently in both ledgers')
  assert.match(
    await page.innerText('.statement'),
    new RegExp(`^Accept\\s+a.example to b.example\\s+Hold\\s+${sid}`),
  )
  await hasNoFaults(page)
  const before = await balance()
  await page.click('dialog >> role=button[name=/^Accept/]')
  await page.waitForSelector('text=Recorded in the ledger: accepted')
  await eventually(async () => BigInt(await balance()) < BigInt(before), { what: 'it is owed' })
  const owed = await owedNow()
  await page.waitForSelector(stat('We owe', owed))
  await hasNoFaults(page)
  const exact = `td >> text="${millionths((await balance()).slice(1))}"`
  await page.keyboard.press('x')
  await page.waitForSelector(exact)
  await page.uncheck('text=exact values')
  await page.waitForSelector(exact, { state: 'detached' })
  await page.click('td a:text-is("b.example")')
  await page.waitForSelector(`text=a.example owes b.example ${owed}`)
  await page.waitForSelector('text=Usage at b.example by a.example')
  await hasNoFaults(page)
  await page.click(section('Usage'))
  await page.waitForSelector(stat('Spent this month', spent))
  await page.getByRole('checkbox', { name: 'Project' }).check()
  const cost = page.locator('tr:has(a:text-is("physics")) [data-title="Cost (cr)"]')
  assert.match(await cost.innerText(), /^[1-9]/)
  await hasNoFaults(page)
  await page.click(section('Sites'))
  await page.click(tab('Federation'))
  await page.waitForSelector(`.federation a:has-text("we owe ${owed.slice(0, -3)}")`)
  await hasNoFaults(page)
  await page.setViewportSize({ width: 360, height: 740 })
  await hasNoFaults(page)
  await keepsFocusSeen(page)
  await page.setViewportSize({ width: 1280, height: 720 })
  await page.click(tab('Members and invitations'))
  await page.click('button:has-text("Invite a site")')
  await page.click('dialog button:has-text("Create invitation")')
  assert.match(await page.inputValue('dialog textarea'), /^gridnode join gridnode-join-v1\./)
  await hasNoFaults(page)
  await page.click('dialog button:has-text("Close")')
  await page.click(tab('This site'))
  await page.click('text=Drain\u2026')
  await page.waitForSelector('text=No tasks are running here')
  await hasNoFaults(page)
  await page.fill('[name=reason]', 'new disks')
  await page.click('button:text-is("Drain a.example")')
  await page.waitForSelector('text=accepts no new work: new disks')
  await page.click('text="Resume"')
  await page.waitForSelector('text=Drain\u2026')
  await page.click(section('Jobs'))
  await page.click(tab('Queue'))
  await page.waitForSelector('text=No jobs are pending')
  await page.click(section('Sites'))
  await page.click(tab('History'))
  await page.waitForSelector('text=90 days')
  await hasNoFaults(page)
  await page.click(section('Audit'))
  await page.click(tab('Audit log'))
  await page.waitForSelector("text=gridnode admin drain --reason 'new disks'")
  await page.waitForSelector(`text=gridnode billing ledger accept ${sid.slice(0, 12)}`)
  await page.waitForSelector('text=ada, Chrome on Linux')
  await page.waitForSelector('td a[href^="#/ledger/"]')
  await page.waitForSelector('text=gridnode open --admin')
  await hasNoFaults(page)
  await page.click('th >> text=command')
  await page.waitForSelector('tbody tr:first-child :text("gridnode admin drain")')
  await mailsOfAllJobs(ctx, page, site!, as)

  // On another port, the browser has a separate identity.
  await page.goto(await openConsole(ctx, site!, folder, ['--as', 'auditor', '--for', '30d']))
  await page.waitForSelector('text=Not verified yet')
  await page.click(section('Billing'))
  await page.waitForSelector(stat('We owe', owed))
  assert.match(
    await page.innerText('.top'),
    /^gridnode\s+a\.example\s+testers\s+Sites\s+Billing\s+Audit\s+Search\s+Help\s+auditor\s+Log out$/,
  )
  await page.click(section('Audit'))
  await page.click(tab('Ledger'))
  const saving = page.waitForEvent('download')
  await page.click('text=Download ledger')
  const saved = join(folder, 'saved')
  mkdirSync(saved)
  assert.equal(spawnSync('tar', ['-xf', await (await saving).path(), '-C', saved]).status, 0)
  const checked = await gridnode('verify', join(saved, 'a.example'))
  assert.match(checked.out, /^Verified: /m)
  assert.equal(checked.code, 0, checked.err)
  await page.selectOption('select', 'accept')
  await page.waitForSelector('td >> text="usage"', { state: 'detached' })
  await page.click('tbody tr:last-child >> text="accept"')
  await page.waitForSelector('text=Exact signed text')
  await page.waitForSelector('text=The signature of a.example/gridnode/s1 is valid')
  await page.waitForSelector('text=The entry is included in the signed checkpoint')
  assert.match(
    await page.innerText('.walk'),
    /contract \d+[^]*agreed \d+[^]*held \d+[^]*usage \d+[^]*accept \d+/,
  )
  await hasNoFaults(page)
  await opensHashes(page, { job, sites: [site!, other!], folder })
  await page.click('text=all entries')
  await page.click(tab('Evidence'))
  await page.waitForSelector('text=no evidence against any site')
  await page.click(tab('Verify'))
  await page.waitForSelector('text=18 of 18 signature self-tests')
  const ledgers = '**/v1/sites/**'
  await page.route(ledgers, () => {})
  await page.click('text=Verify the federation')
  await page.click('text="Stop"')
  await page.waitForSelector('text=Every signature')
  await page.unroute(ledgers)
  await page.click('text=Verify the federation')
  await verifiesBothLedgers(page)
  await page.waitForSelector('text="Balances"')
  await hasNoFaults(page)

  // This page is not served by a daemon.
  await page.goto(await openConsole(ctx, site!, folder, ['--offline']))
  await page.waitForSelector('text=your own copy of the program')
  await hasNoFaults(page)
  await saysWhatTheCommandSays(page, folder)

  await page.goto(link.replace(/#.*/, ''))
  await showsManyMembers(page, site!, other!)
  assert.equal(wrong, [], 'no error')
})
