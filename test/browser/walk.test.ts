// Uses the web console with only the keyboard, in a real browser and with three real sites. The
// user logs in with a link, follows a job at the second site from its first line to its results,
// and cancels a job at the third. No page that is visited may have an axe violation or violate the
// content security policy.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packSnapshot } from '../../cli/submit/inputs.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { gridnodeAs } from '../e2e/command.ts'
import {
  verifyLedgers,
  ended as endOf,
  ledgerOf,
  openFederation,
  untilJob,
} from '../e2e/federation.ts'
import { newUser, takeSnapshot } from '../e2e/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { isForEverybody } from './rig/accessibility.ts'
import { chooseAction, drop, openChromium, tabTo } from './rig/browser.ts'
import { fillSite } from './rig/filled-site.ts'
import { measureFirstPage, weigh } from './rig/first-page.ts'
import { findsPlantedFaults, hasNoFaults, openConsole } from './rig/open-console.ts'
import { isClosedToOthers, staysEnded } from './rig/other-browsers.ts'

const t = suite('the console in a browser')

/** A job name. If it were parsed as markup, the page would request an image. */
const name = 'K\u00fcrbis <img src=x onerror=boom()>&'

/** How the log displays a character that would reverse the direction of a line. */
const first = 'first \u2039202E\u203aline\n'

t('a user submits a job, watches it and saves its results with only the keyboard', async (ctx) => {
  const browser = await openChromium(ctx)
  const federation = await openFederation(ctx, {
    sites: ['a', 'b', 'c'].map((name) => ({ name: `${name}.example`, cores: 2 })),
    set: { 'tariff.core_hour': '"36 cr"' },
  })
  const [site] = federation.sites
  const large = await fillSite(site!, { jobs: 60, tasks: 5_000, user: newUser('bob') })
  const folder = ctx.tmp()
  const go = join(folder, 'go')
  const data = join(folder, 'Gr\u00f6\u00dfe & Ma\u00df')
  const bytes = randomBytes(70_000)
  mkdirSync(join(data, 'ganz leer'), { recursive: true })
  writeFileSync(join(data, '\u00e4 \u00f6.bin'), bytes)
  writeFileSync(join(data, 'lauf.sh'), '#!/bin/sh\ntest -d ganz*leer\n', { mode: 0o755 })
  writeFileSync(join(folder, 'more.txt'), 'more')
  const script = [
    '#!/bin/sh',
    `#GRID --name '${name}' --out 'gr*.txt' --sites b.example --budget 100`,
    // Prints red text with a right-to-left override.
    "printf '\\033[31mfirst \\342\\200\\256line\\033[0m\\n'",
    `while [ ! -e '${go}' ]; do sleep 0.2; done`,
    'echo second line',
    "cat Gr*/*.bin more.txt > 'gr\u00f6\u00dfe & co.txt'",
    // A task that runs for less than a second is free.
    'sleep 1',
    'cd Gr* && ./lauf.sh',
    '',
  ].join('\n')
  const as = { user: 'ada', folder }
  const other = await gridnodeAs(site!, ['submit', '--quiet', '--hold', '--', 'cat'], as)
  const nap = (
    await gridnodeAs(
      site!,
      [
        'submit',
        '--quiet',
        '--sites',
        'c.example',
        '--budget',
        '100',
        '--name',
        'nap',
        '--',
        'sleep',
        '3000',
      ],
      as,
    )
  ).out.trim()

  await browser.grantPermissions(['clipboard-read', 'clipboard-write', 'notifications'])
  const page = await browser.newPage()
  const wrong: string[] = []
  page.on('pageerror', (error) => wrong.push(error.message))
  await page.addInitScript(`addEventListener('securitypolicyviolation', (event) =>
    console.log('policy: ' + event.violatedDirective))`)
  await page.addInitScript(`told = []
    Notification = class extends Notification {
      constructor(title, about) {
        super(title, about)
        told.push(title)
      }
    }`)
  page.on('console', (message) => wrong.push(message.text()))
  const late = await (await openChromium(ctx)).newPage()
  const link = await openConsole(ctx, site!, folder, ['jobs'])
  await page.goto(link)
  await page.waitForSelector('table')
  assert.ok(!page.url().includes('in='), 'the code is removed from the address bar')
  // Opens the same link in a browser without a key, while the site still has a record of the link.
  await late.goto(link)
  await late.waitForSelector('text=this link was already used')
  assert.match(await late.innerText('main'), 'gridnode open')
  await measureFirstPage(page)
  await findsPlantedFaults(page)
  await hasNoFaults(page)
  await isForEverybody(page)

  await tabTo(page, 'Submit job')
  await page.keyboard.press('Enter')
  await tabTo(page, 'Script')
  await page.keyboard.insertText(script)
  // Modification times are part of a tree, and a browser has them only in milliseconds.
  const dropped = readdirSync(data).map((one) => join(data, one))
  for (const path of [...dropped, join(folder, 'more.txt')]) utimesSync(path, 1e9, 1e9)
  await drop(page, data)
  const asked = page.waitForEvent('filechooser')
  await tabTo(page, 'files')
  await page.keyboard.press('Enter')
  await (await asked).setFiles(join(folder, 'more.txt'))
  await page.waitForSelector('text=2 files, 68.')
  await hasNoFaults(page)
  await tabTo(page, 'Exact prices')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=let the bids decide')
  await hasNoFaults(page)
  await tabTo(page, 'Exact prices')
  await page.keyboard.press('Shift+Tab')
  await page.keyboard.press('Enter')
  const walked = await page.innerText('h1 .id')
  await chooseAction(page, 'Notify me when it ends')
  await page.waitForSelector('text=This browser will notify you')
  await tabTo(page, 'Log')
  await page.keyboard.press('Enter')
  const log = page.locator('pre.log')
  await eventually(async () => (await log.textContent()) === first, { what: 'it shows' })
  await hasNoFaults(page)
  await isForEverybody(page)
  // [LOGIN-4] The browser has vouched for the command's key.
  const entered = await gridnodeAs(site!, ['exec', walked, '--', 'cat', 'more.txt'], as)
  assert.equal(entered.out, 'more', entered.err)
  writeFileSync(go, '')
  await eventually(async () => (await log.textContent()) === `${first}second line\n`, {
    what: 'the log updates automatically',
  })
  await eventually(async () => (await page.evaluate('told[1]')) === `${name}: done`, {
    what: 'the browser tells that the job has ended',
  })
  await tabTo(page, 'Find')
  await page.keyboard.type('LINE')
  await page.waitForSelector('.find :text-is("2")')
  await page.keyboard.press('Shift+Enter')
  await page.waitForSelector('.find :text-is("2 of 2")')
  assert.equal(await page.innerText('mark'), 'line')

  await page.setViewportSize({ width: 360, height: 740 })
  await tabTo(page, 'Results')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=3 files')
  await hasNoFaults(page)
  await tabTo(page, 'stdout')
  await page.keyboard.press('Enter')
  await page.waitForSelector('pre:text("second line")')
  await hasNoFaults(page)
  const whole = page.waitForEvent('download')
  await tabTo(page, 'Download all')
  await page.keyboard.press('Enter')
  const zip = spawnSync('unzip', ['-p', await (await whole).path(), '*co.txt'])
  await tabTo(page, 'download gr\u00f6\u00dfe & co.txt')
  const saving = page.waitForEvent('download')
  await page.keyboard.press('Enter')
  const result = Buffer.concat([bytes, Buffer.from('more')])
  assert.ok(readFileSync(await (await saving).path()).equals(result) && zip.stdout.equals(result))
  const inputs = [data, 'more.txt'].map((path) => ({ from: folder, path }))
  const { manifest } = await takeSnapshot(inputs)
  // A browser cannot read file modes.
  const files = manifest.files.map(({ mode: _mode, ...file }) => file)
  const tree = packSnapshot({ files, directories: manifest.directories }, new Map()).treeHash
  assert.equal(
    await site!.client.post('/v1/chunks/missing', { hashes: [tree] }),
    { missing: [] },
    'the command line builds the same tree from the same files',
  )

  // The two reports below are equal only if the job is not charged between them.
  await untilJob(site!, walked, ({ held, spent }) => held === '0' && spent !== '0')
  await tabTo(page, 'Usage')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=You have no spending limit')
  await hasNoFaults(page)
  await page.getByRole('checkbox', { name: 'Project' }).press('Space')
  await page.waitForSelector('th:text-is("Project")')
  await tabTo(page, 'Download CSV')
  const report = page.waitForEvent('download')
  await page.keyboard.press('Enter')
  await hasNoFaults(page)
  const csv = await gridnodeAs(site!, ['report', '--by', 'month,project', '--format', 'csv'], as)
  assert.match(csv.out, /^month,project,tasks/)
  const saved = readFileSync(await (await report).path(), 'utf8')
  assert.equal(saved, `\ufeff${csv.out}`, 'the file has the BOM that spreadsheets expect')

  await tabTo(page, 'ada')
  await page.keyboard.press('Enter')
  await page.waitForSelector('td:has-text("this browser")')
  await hasNoFaults(page)
  await tabTo(page, 'Jobs')
  await page.keyboard.press('Enter')
  await page.waitForSelector('tbody :text("cat")')
  for (const name of ['Job', 'Job \u2193']) {
    await tabTo(page, name)
    await page.keyboard.press('Enter')
  }
  await page.waitForSelector('th[aria-sort=descending]')
  await eventually(async () => (await page.innerText('tbody .name')) === 'nap', {
    what: 'the last name stands first',
  })
  const listing = page.waitForEvent('download')
  await tabTo(page, 'Download CSV')
  await page.keyboard.press('Enter')
  const list = readFileSync(await (await listing).path(), 'utf8').split('\r\n')
  const names = list.map((line) => line.split(',')[1])
  assert.equal(names, ['name', '"nap"', '"cat"', `"${name}"`, undefined])
  await tabTo(page, 'search by name or filter')
  await page.keyboard.type('state:held -name:x* site:?*')
  await page.waitForSelector('text=No matching jobs')
  await tabTo(page, 'Filter')
  await page.keyboard.press('Enter')
  await hasNoFaults(page)
  await tabTo(page, 'site')
  await page.keyboard.press('Home')
  const state = page.locator('#search')
  await eventually(async () => (await state.inputValue()) === 'state:held -name:x*', {
    what: 'the menu takes its word out',
  })
  await page.waitForSelector('tbody :text("cat")')
  await tabTo(page, 'search by name or filter')
  await page.keyboard.press('Control+A')
  await page.keyboard.press('Delete')
  await page.waitForSelector('tbody :text("img src")')
  await page.keyboard.press('Enter')
  const beside = await browser.newPage()
  const questions: string[] = []
  beside.on('request', (asked) => questions.push(asked.url().replace(/^.*\/v1\//, '')))
  await beside.goto(page.url())
  await beside.waitForSelector('table')
  await untilJob(site!, nap, ({ tasks }) => tasks.running === 1)
  for (const one of ['nap', 'cat']) {
    await tabTo(page, `select ${one}`)
    await page.keyboard.press('Space')
  }
  await page.waitForSelector('button:has-text("Cancel")')
  await tabTo(page, 'Cancel\u2026')
  await hasNoFaults(page)
  await page.keyboard.press('Enter')
  await tabTo(page, 'Cancel 2 jobs')
  await page.keyboard.press('Enter')
  await eventually(
    async () => {
      const { state } = await site!.client.get<JobDetail>(`/v1/jobs/${other.out.trim()}`)
      return state === 'cancelled'
    },
    { what: 'the browser has cancelled a job of the command line' },
  )
  await beside.waitForSelector('tr:has-text("cat") .badge:text-is("Cancelled")')
  assert.equal(
    questions.filter((one) => one.startsWith('view/changes')),
    [],
    'only one tab of a browser polls for changes, and it notifies the others',
  )
  await weigh(beside, 'jobs?whose=all', 20_000)
  await weigh(beside, `jobs/${large}`, 60_000)
  await beside.close()

  rmSync(go)
  await tabTo(page, name)
  await page.keyboard.press('Enter')
  await page.waitForSelector('h1 .id')
  await chooseAction(page, 'Resubmit job')
  await page.waitForSelector('text=3 files, 68.')
  await page.waitForSelector('text=Submit 1 job, at most')
  await tabTo(page, 'Save as a template')
  await page.keyboard.press('Enter')
  await page.keyboard.type(' <b>')
  await page.evaluate(`dispatchEvent(new HashChangeEvent('hashchange'))`)
  await page.evaluate('new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))')
  await page.keyboard.press('Enter')
  await page.waitForSelector('.templates :text("<b>")')
  await hasNoFaults(page)
  await tabTo(page, 'Copy as command')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=copied, without the inputs of')
  const copied = await page.evaluate<string>('navigator.clipboard.readText()')
  const pasted = spawnSync(
    'sh',
    [
      '-c',
      `gridnode() { '${site!.program}' "$@"; }\n` + copied.replace('submit', 'submit --dry-run'),
    ],
    { encoding: 'utf8', cwd: folder, env: { ...process.env, GRIDNODE_DIR: site!.directory } },
  )
  assert.match(pasted.stdout, JSON.stringify(name), pasted.stderr)
  await tabTo(page, 'Exact prices')
  await page.keyboard.press('Shift+Tab')
  await page.keyboard.press('Enter')
  await page.waitForSelector('h1 .id')
  const id = await page.innerText('h1 .id')
  const ended = await gridnodeAs(site!, ['cancel', id], as)
  assert.equal(
    [ended.code, ended.err],
    [0, ''],
    'the command line cancels a job submitted in the browser',
  )
  assert.equal(wrong, [], 'no errors or content security policy violations')
  await endOf(site!, id)
  await verifyLedgers(federation)
  const jobs = await Promise.all([walked, nap, id].map((job) => endOf(site!, job)))
  assert.equal(
    jobs.map(({ state }) => state),
    ['done', 'cancelled', 'cancelled'],
  )
  assert.equal(
    jobs.slice(0, 2).map(({ sites }) => sites),
    [['b.example'], ['c.example']],
  )
  const [atB, atC, last] = jobs.map(({ spent }) => BigInt(spent)) as [bigint, bigint, bigint]
  const owed = (await ledgerOf(site!)).pairs.map(({ site, balance }) => [site, -BigInt(balance)])
  assert.ok(atB > 0n, 'the job was charged')
  assert.equal(
    Object.fromEntries(owed),
    { 'b.example': atB + last, 'c.example': atC },
    'the ledger balances equal the cost of the jobs',
  )

  // [TOKEN-6]
  await gridnodeAs(site!, ['token', 'add', 'portal', '--may', 'submit'], as)
  await page.evaluate(`location.hash = '#/me/tokens'`)
  const press = (name: string) => page.getByRole('button', { name, exact: true }).press('Enter')
  await press('Change budget of portal')
  await page.getByLabel('Budget (cr)').fill('250')
  await press('Change budget')
  await page.waitForSelector('text=Token portal has 250.00 cr left')
  await hasNoFaults(page)
  await press('Renew portal')
  await press('Renew token')
  await page.waitForSelector('text=Token portal renewed')
  await page.keyboard.press('Escape')

  await isClosedToOthers(ctx, late, link)
  await late.goto(await openConsole(ctx, site!, folder, []))
  await late.waitForSelector('main:has(h1:text-is("Overview")) table')
  await measureFirstPage(late)
  await staysEnded({ ended: late, other: page, site: site!, as })
})
