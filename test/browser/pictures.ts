// Renders every page of the console with content. No page may have an axe violation, scroll
// horizontally or clip text. To save screenshots in both color schemes and both widths:
//
//     GRIDNODE_PICTURES=DIR node_modules/.bin/node test/outside/console-pictures.ts
//
// GRIDNODE_PICTURES_OF=jobs,queue selects only those pages.

import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { fullDate } from '../../node/console/page/shared/format.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { EntriesPage } from '../../protocol/api/ledger.ts'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, openFederation, untilJob } from '../e2e/federation.ts'
import { rentsOut } from '../e2e/rentals/renter.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { drop, openChromium } from './rig/browser.ts'
import { fillDays, fillQueue } from './rig/filled-days.ts'
import { sendMail } from './rig/mail-defaults.ts'
import { faultsOf, openConsole } from './rig/open-console.ts'
import { giveTrouble } from './rig/troubled-site.ts'
import { writeAnalysis } from './tasks/analysis.ts'

const folder = process.env['GRIDNODE_PICTURES']
const wanted = process.env['GRIDNODE_PICTURES_OF']?.split(',')

export const allLooks = [
  { name: 'light', colorScheme: 'light', width: 1_280, height: 900 },
  { name: 'dark-phone', colorScheme: 'dark', width: 360, height: 740 },
  { name: 'dark', colorScheme: 'dark', width: 1_280, height: 900 },
  { name: 'light-phone', colorScheme: 'light', width: 360, height: 740 },
] as const

type Looks = readonly (typeof allLooks)[number][]

const template = `#!/bin/sh
# Searches a sequence database with BLAST.
#GRID-ASK DB "Which database?" nr nr,pdb
blastp -db "$DB"
`
const project = '\n[project.physics]\nmembers = ["ada"]\nallocation = "500 cr a month"\n'

/** The control to press on a page before its screenshot, and what then appears. */
const presses: Readonly<Record<string, { readonly press: string; readonly comes: string }>> = {
  'accept-claim': { press: 'role=button[name=/^Accept/]', comes: 'text=You will accept' },
  'dispute-claim': { press: 'text=Dispute\u2026', comes: 'text=reason, recorded in both ledgers' },
  'end-guest': { press: '[aria-label="End survey"]', comes: 'dialog [name=reason]' },
  invite: { press: 'button:has-text("Invite a site")', comes: 'dialog[open]' },
  'new-token': { press: 'button:has-text("Create token")', comes: 'dialog [name=name]' },
  template: { press: '.templates button:text("blast")', comes: 'text=Which database?' },
  offers: { press: 'button:has-text("Find offers")', comes: '.rental-timeline' },
  book: { press: '.rental-timeline button', comes: 'dialog[open]' },
  proof: { press: 'tr:has-text("two different statements") a', comes: 'h2:text-is("Differences")' },
  verified: { press: 'text=Verify the federation', comes: '.verdict' },
  exact: { press: 'text=exact values', comes: 'text=0.000000' },
}

/** In local time. An offer that starts this late remains valid during its screenshots. */
const inThreeHours = (): string =>
  fullDate(Date.now() + 3 * 3_600_000)
    .slice(0, 16)
    .replace(' ', 'T')

/** Finds text that overflows its box and cannot be scrolled. */
const cutTexts = `[...document.querySelectorAll('body *')].filter((one) => {
  const { overflowX, clipPath } = getComputedStyle(one)
  // Words for screen readers alone have a box of a pixel, of which nothing is seen.
  return clipPath === 'none' && (overflowX === 'hidden' || overflowX === 'clip')
    && one.clientWidth > 0 && one.scrollWidth > one.clientWidth + 1
}).map((one) => one.outerHTML.slice(0, 120))`

/** The parts of a page load in sequence, and a long poll for changes is always pending. */
const atRest = `new Promise((resolve) => {
  let last = setTimeout(resolve, 400)
  new MutationObserver(() => {
    clearTimeout(last)
    last = setTimeout(resolve, 400)
  }).observe(document.body, { subtree: true, childList: true, characterData: true })
  setTimeout(resolve, 5_000)
})`

async function takePictures(page: Page, name: string, looks: Looks): Promise<readonly string[]> {
  const faults: string[] = []
  for (const { name: look, colorScheme, width, height } of looks) {
    await page.setViewportSize({ width, height })
    await page.emulateMedia({ colorScheme })
    // A menu is positioned when it opens.
    if (name === 'menu') {
      await page.keyboard.press('Escape')
      await page.click('button:text-is("Actions")')
      await page.waitForSelector('role=menuitem[name="Alter\u2026"]')
    }
    await page.waitForSelector('.loading', { state: 'detached' })
    await page.evaluate(atRest)
    const cut = await page.evaluate<readonly string[]>(cutTexts)
    const found = [...(await faultsOf(page)), ...cut.map((text) => `cut: ${text}`)]
    faults.push(...found.map((fault) => `${name}, ${look}: ${fault}`))
    if (folder === undefined) continue
    // An element that is fixed to the bottom of the window would hide part of the page.
    const whole = await page.evaluate<number>('document.documentElement.scrollHeight')
    await page.setViewportSize({ width, height: whole })
    await page.screenshot({ path: join(folder, `${name}.${look}.png`) })
  }
  return faults
}

export async function checkPages(ctx: Context, looks: Looks): Promise<void> {
  const browser = await openChromium(ctx)
  if (folder !== undefined) mkdirSync(folder, { recursive: true })
  const { sites } = await openFederation(ctx, {
    sites: [
      { name: 'alder.example', cores: 4 },
      { name: 'birch.example', cores: 4, set: rentsOut(2) },
      { name: 'cedar.example', cores: 4 },
    ],
    set: {
      'tariff.core_hour': '"36 cr"',
      'tariff.load_factor_max': '1.5',
      'users.allocation': '"1000 cr a month"',
    },
  })
  const site = sites[0]!
  const at = { user: 'ada', folder: ctx.tmp() }
  const script = join(at.folder, 'sweep.sh')
  writeFileSync(
    script,
    `#!/bin/sh
sleep 1
echo "epoch $GRIDNODE_TASK_ID loss 0.218"
echo "$GRIDNODE_TASK_ID" >part.txt
test "$GRIDNODE_TASK_ID" != 7 || { echo 'no such file: data/7.csv' >&2; exit 3; }
`,
  )
  const submit = async (...words: readonly string[]): Promise<string> => {
    const ran = await gridnodeAs(site, ['submit', '--quiet', '--walltime', '5m', ...words], at)
    assert.equal(ran.code, 0, ran.err)
    return ran.out.trim()
  }
  const sweep = await submit(
    '--array',
    '1-12',
    '--out',
    '*.txt',
    '--sites',
    'birch.example,cedar.example',
    script,
  )
  const collect = await submit('--hold', '--name', 'collect', '--array', '0-63', '--', 'true')
  const altered = await gridnodeAs(site, ['alter', '--priority', '5', collect], at)
  assert.equal(altered.code, 0, altered.err)
  await submit('--name', 'train', '--', 'sleep', '600')
  const wide = await submit('--name', 'assemble', '--cores', '64', '--', 'true')
  const study = writeAnalysis(at.folder)
  const analysis = await submit(
    '--name',
    'means',
    '--place',
    'home',
    '--in',
    'study=.',
    '--out',
    '*.csv',
    '--out',
    '*.svg',
    '--',
    'python3',
    'means.py',
  )
  const partial = await submit('--place', 'home', '--out', 'gc.txt', '--', 'touch', 'gc.csv')
  const guest = await gridnodeAs(
    sites[1]!,
    [
      'submit',
      '--quiet',
      '--name',
      'survey',
      '--sites',
      site.name,
      '--walltime',
      '30m',
      '--',
      'sleep',
      '1800',
    ],
    { user: 'bob', folder: at.folder },
  )
  assert.equal(guest.code, 0, guest.err)
  await untilJob(sites[1]!, guest.out.trim(), ({ tasks }) => tasks.running === 1)
  mkdirSync(join(site.directory, 'templates'))
  writeFileSync(join(site.directory, 'templates', 'blast.sh'), template)
  appendFileSync(join(site.directory, 'gridnode.toml'), project)
  await Promise.all([analysis, partial].map((job) => ended(site, job)))
  await eventually(
    async () => {
      const { state, spent } = await site.client.get<JobDetail>(`/v1/jobs/${sweep}`)
      return state === 'failed' && spent !== '0'
    },
    { what: 'the sweep has ended and is paid' },
  )

  await fillDays(
    site,
    sites.map(({ name }) => name),
  )
  await giveTrouble(ctx, site, sites[1]!, sites[2]!)
  await fillQueue(site)
  await sendMail(ctx, site)
  const documents = join(at.folder, 'documents')
  await gridnodeAs(site, ['ledger', 'documents', '--out', documents, sweep], at)
  const { rows: contracts } = await site.client.get<EntriesPage>('/v1/view/ledger', {
    kind: 'contract',
  })
  const offer = contracts.findLast(({ body }) => body['side'] === 'offer')!
  const paid = await gridnodeAs(
    sites[1]!,
    ['ledger', 'settle', site.name, '0.5', '--paid-by', 'them', '--reference', 'bank 2026-17'],
    at,
  )
  assert.equal(paid.code, 0, paid.err)

  const link = await openConsole(ctx, site, at.folder, ['--admin'])
  const page = await browser.newPage()
  const base = link.replace(/#.*$/, '')
  await page.goto(`${base}#/jobs`)
  await page.waitForSelector('text=To sign in')
  const faults = [...(await takePictures(page, 'logged-out', looks))]
  await page.goto(link)
  await page.waitForSelector('nav')
  await page.reload()
  const places: Readonly<Record<string, string>> = {
    overview: 'overview',
    help: 'help',
    site: 'site',
    history: 'site/history',
    queue: 'site/queue',
    jobs: 'jobs',
    job: `jobs/${sweep}`,
    why: `jobs/${sweep}/why`,
    log: `jobs/${sweep}/log?task=7&stream=both`,
    results: `jobs/${sweep}/results`,
    'job-money': `jobs/${sweep}/money`,
    script: `jobs/${sweep}/script`,
    'job-acts': `jobs/${collect}/acts`,
    menu: `jobs/${collect}`,
    'cannot-run': `jobs/${wide}`,
    'files-left': `jobs/${partial}`,
    table: `jobs/${analysis}/results?file=means.csv`,
    image: `jobs/${analysis}/results?file=plot.svg`,
    offers: 'rentals/new',
    book: 'rentals/new',
    rentals: 'rentals',
    guests: 'guests',
    'end-guest': 'guests',
    users: 'users',
    user: 'users?name=ada',
    projects: 'projects?name=physics',
    'new-token': 'me/tokens',
    'not-found': 'jobs/ffff',
    submit: 'submit',
    dropped: 'submit',
    'submit-again': `submit?again=${sweep}`,
    template: 'submit',
    sites: 'sites',
    'one-site': 'sites/birch.example',
    money: 'money',
    reports: 'reports?by=user,job',
    me: 'me',
    federation: 'federation',
    governance: 'federation/governance',
    members: 'federation/members',
    invite: 'federation/members',
    accounts: 'accounts',
    invoice: 'accounts/birch.example',
    ledger: 'ledger',
    entry: 'ledger/6',
    evidence: 'ledger/evidence',
    verify: 'verify',
    acts: 'acts',
    'accept-claim': 'accounts',
    'dispute-claim': 'accounts',
    proof: 'ledger/evidence',
    verified: 'verify',
    documents: `ledger/${offer.index}`,
    exact: 'jobs?sort=cost',
  }
  for (const [name, place] of Object.entries(places)) {
    if (wanted !== undefined && !wanted.includes(name)) continue
    await page.evaluate(`location.hash = ${JSON.stringify(`#/${place}`)}`)
    await page.waitForSelector('h1')
    if (name === 'documents') {
      await page.setInputFiles('.drop input', documents)
      await page.waitForSelector('text=This job document')
    }
    if (name === 'dropped') {
      await page.waitForSelector('.drop')
      await drop(page, study)
      await page.waitForSelector('text=The job starts in study/')
    }
    if (name === 'menu') await page.waitForSelector('button:text-is("Release")')
    if (name === 'offers') await page.getByLabel('Earliest start').fill(inThreeHours())
    if (presses[name]) {
      await page.click(presses[name].press)
      await page.waitForSelector(presses[name].comes)
    }
    faults.push(...(await takePictures(page, name, looks)))
    if (name === 'book') {
      await page.click('dialog button:has-text("Book rental")')
      await page.waitForSelector('text=The rental is confirmed')
    }
    await page.keyboard.press('Escape')
  }
  assert.equal(faults, [])
}
