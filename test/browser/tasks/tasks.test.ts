// Tests complete user workflows in the web console, from sign-on to the result, with real Chromium,
// nginx, an OpenID Connect provider, and two campus sites, one with Slurm. The four workflows that
// count clicks use only visible labels. The cases run in order, in one browser.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail, JobSummary } from '../../../protocol/api/jobs.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { drop, type Page } from '../rig/browser.ts'
import { hasNoFaults } from '../rig/open-console.ts'
import { verifiesBothLedgers } from '../rig/verify-in-browser.ts'
import { means, writeAnalysis } from './analysis.ts'
import { openPortal, type Portal } from './portal.ts'

const t = suite('user workflows in the console')
let portal: Portal
let page: Page

t.before(async (ctx) => {
  portal = await openPortal(ctx)
  page = portal.page
})

const home = () => portal.campus.site('embedded')
const link = (name: string | RegExp) => page.getByRole('link', { name, exact: true })
const menuLink = (name: string) =>
  page.getByRole('navigation').getByRole('link', { name, exact: true })
const button = (name: string | RegExp) => page.getByRole('button', { name, exact: true })

t('a new user runs an analysis at another site and downloads the results', async (ctx) => {
  await portal.signIn('ada')
  await link('Submit job').first().click()
  await page.getByLabel('Run at').waitFor()
  await drop(page, writeAnalysis(ctx.tmp()))
  await page.getByText('The job starts in study/').waitFor()
  await page.getByLabel('Run at').selectOption({ label: 'Another site' })
  await button(/^Submit 1 job/).click()
  await link('View results').click()
  await link('means.csv').click()
  const table = await page.getByRole('region', { name: 'means.csv' }).getByRole('table').innerText()
  assert.match(table, /dose\s+response[^]*\b3\b[^]*\b10\b/)
  await link('plot.svg').click()
  await page.getByRole('img', { name: 'plot.svg' }).waitFor()
  const download = page.waitForEvent('download')
  await button('Download all').click()
  const zip = await (await download).path()
  const read = (name: string) =>
    execFileSync('unzip', ['-p', zip, `*/${name}`], { encoding: 'utf8' })
  assert.equal(read('means.csv'), means)
  assert.match(read('plot.svg'), /<svg /)
  assert.match(read('stdout'), /^computed on n[12]\n$/)
  await portal.finish('first sign-in to downloaded results', 11)
})

t('a user finds why a task failed, and resubmits it', async (ctx) => {
  const ada = home().user('ada')
  ada.write('align.sh', '#!/bin/sh\nsleep 1\n[ $GRIDNODE_TASK_ID != 2 ] || cat reference.fa\n')
  const ran = await ada.attempt('gridnode submit --wait --place remote --array 1-3 align.sh')
  assert.equal(ran.code, 1, ran.err)
  const reference = join(ctx.tmp(), 'reference.fa')
  writeFileSync(reference, 'GATTACA\n')

  await portal.signIn('ada')
  await link('align.sh').first().click()
  await page.getByText('cat: reference.fa: No such file or directory').first().waitFor()
  await button('Resubmit 1 failed task').click()
  await button(/^Submit 1 /).waitFor()
  await drop(page, reference)
  await page.getByText('1 file, 8 B to upload').waitFor()
  await button(/^Submit 1 /).click()
  await link('View results').waitFor()
  await portal.finish('find why a task failed and resubmit it', 6)
  const [{ number: job }] = await home().client.get<[JobSummary]>('/v1/jobs', { state: 'all' })
  assert.equal(await ada.run(`gridnode logs ${job} --task 2`), 'GATTACA\n')
  await page.click('p:has-text("Rerun of:") a')
  await page.getByText(`Rerun as: job ${job}, 1 of 1 task done`).waitFor()
  assert.equal(await button('Resubmit 1 failed task').count(), 0)
})

/** Submits a job of ada on the command line, and opens its page. */
async function show(...args: string[]): Promise<string> {
  const job = (
    await home()
      .user('ada')
      .attempt(`gridnode submit -q ${args.map(shellWord).join(' ')}`)
  ).out.trim()
  await page.evaluate(`location.hash = '#/jobs/${job}'`)
  return job
}

async function formHas(name: string, value: string): Promise<void> {
  await eventually(async () => (await page.inputValue(`[name=${name}]`)) === value)
}

t('failed tasks are grouped by their last log line, which is not parsed as HTML', async () => {
  const job = await show(
    '--wait',
    '--place=home',
    '--array',
    '1-4',
    '--',
    'sh',
    '-c',
    '[ $GRIDNODE_TASK_ID = 4 ] && exec bwa; echo "<b>index</b> missing" >&2; exit 3',
  )
  await page.waitForSelector('.failure')
  const [index, bwa] = await page.locator('.failure').allInnerTexts()
  assert.match(index!, /^3 tasks \(1-3\) failed: exit code 3\s+<b>index<\/b> missing\s/)
  assert.match(bwa!, /^Task 4 failed: exit code 127 \(command not found\)\s.*bwa.*Hint: /s)
  assert.ok(await page.locator('.tabs a:text-is("Placement")').isVisible())
  await hasNoFaults(page)
  assert.equal((await home().client.get<JobDetail>(`/v1/jobs/${job}`)).failures?.length, 2)
})

t('a job that needs more cores than any site has can be resubmitted with fewer', async () => {
  await show('--cores', '64', '--', 'true')
  await page.waitForSelector('.sentence:has-text("needs 64 cores; the largest site has 8")')
  await hasNoFaults(page)
  await page.click('button:text-is("Resubmit with 8 cores")')
  await formHas('cores', '8')
  await page.click('button:enabled:has-text("Submit 1 job")')
  await page.waitForSelector('.sentence .badge:text-is("Done")')
})

t('a task that reached its walltime can be resubmitted with a longer one', async () => {
  await show(
    '--wait',
    '--place=home',
    '--walltime',
    '1s',
    '--',
    'sh',
    '-c',
    'echo step 1; sleep 600',
  )
  await page.click('button:has-text("with 1m of walltime")')
  await formHas('walltime', '1m')
})

t('a job that left its cores idle can be resubmitted with the recommended request', async () => {
  await show('--wait', '--sites=home', '--cores', '4', '--', 'sleep', '4')
  await link('Resubmit with this request').waitFor()
  await hasNoFaults(page)
  await link('Resubmit with this request').click()
  await formHas('cores', '1')
})

t('the results tab of a running job shows its files as text', async () => {
  const script = 'mkdir out; echo "<b>1</b>" >out/loss; echo ready; sleep 3000'
  const job = await show('--sites=home', '--', 'sh', '-c', script)
  const ada = home().user('ada')
  await eventually(async () => (await ada.attempt(`gridnode logs ${job}`)).out === 'ready\n')
  await page.evaluate(`location.hash = '#/jobs/${job}/results'`)
  await link('out/').click()
  await link('loss').click()
  assert.equal(await page.getByLabel('file contents').textContent(), '<b>1</b>\n')
  await ada.run(`gridnode cancel ${job}`)
})

t('an administrator terminates a guest job', async () => {
  const guest = portal.campus.site('slurm').user('ada')
  const job = (
    await guest.run('gridnode submit -q --sites embedded.example --name miner -- sleep 3000')
  ).trim()
  await portal.signIn('bob')
  await menuLink('Jobs').click()
  await menuLink('Guest jobs').click()
  const row = page.getByRole('row').filter({ hasText: 'miner' }).filter({ hasText: 'Running' })
  await row.waitFor()
  assert.match(await row.innerText(), /(?=[^]*ada)(?=[^]*slurm\.example)/)
  await button('End miner').click()
  await page.getByLabel('Reason').fill('not permitted here')
  await button('End job').click()
  await page.getByText('No jobs on this cluster').waitFor()
  await portal.finish('end the job of a guest', 6)
  const reason = 'cancelled by the administrator of embedded.example: not permitted here'
  await eventually(
    async () => {
      const { taskRows } = await portal.campus
        .site('slurm')
        .client.get<JobDetail>(`/v1/jobs/${job}`)
      return taskRows[0]?.detail?.includes(reason)
    },
    { what: 'the owner of the job has the reason' },
  )
})

t('an auditor verifies the ledgers', async () => {
  for (const { client, name } of portal.campus.sites) {
    await eventually(async () => (await client.get<unknown[]>('/v1/ledger/open')).length === 0, {
      what: `${name} has settled all jobs`,
    })
  }
  await portal.signIn('eve')
  await button(/^Verify the federation/).click()
  await page.locator('.verdict').waitFor()
  await portal.finish('verify the ledgers', 3)
  await verifiesBothLedgers(page)
  assert.equal(await page.getByRole('row').filter({ hasText: 'No errors' }).count(), 2)
  assert.match(
    await page.getByRole('table', { name: 'debts' }).innerText(),
    /embedded\.example\s+slurm\.example/,
  )
})
