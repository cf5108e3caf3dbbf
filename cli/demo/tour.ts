// Runs the sections of the demo. Every step that a user could type runs as a real command, and the
// demo verifies each result that it reports.

import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import { plural } from '../../protocol/base/units.ts'
import { credits } from '../base/output.ts'
import { bar } from '../base/progress.ts'
import { showAccounting } from './accounting.ts'
import { showAuction } from './auction.ts'
import { createFederation, home, siteNames, type Demo } from './federation.ts'
import { followJob } from './job-progress.ts'
import { showRefusals } from './refusals.ts'
import { showVerification } from './verification.ts'
import { checkResults, merge, ranked, total } from './word-count.ts'

const jobFiles = fileURLToPath(new URL('./job/', import.meta.url))
const topWords = 8

export async function runTour(demo: Demo, keep: boolean): Promise<void> {
  await showSites(demo)
  const job = await submitWordCount(demo)
  await showAuction(demo, job)
  await showResults(demo, await showRun(demo, job))
  const secondJob = await showRefusals(demo)
  await showAccounting(demo, [job, secondJob])
  await showVerification(demo, keep)
}

async function showSites(demo: Demo): Promise<void> {
  const { screen, user } = demo
  await screen.section('Three sites form a federation')
  await screen.line('Each site has its own daemon, prices and ledger. There is no central server.')
  await screen.detail.paragraph(
    'A site represents an independently administered cluster. Here the daemons communicate over ' +
      'TCP on loopback and run jobs with the embedded executor.',
  )
  await screen.detail.line()
  await createFederation(demo)
  await screen.detail.line()
  await screen.detail.paragraph(
    `Each site publishes its capacity and prices. These are the offers known to ${home} ` +
      '(marked *). Prices are in credits per core-hour:',
  )
  await screen.detail.line()
  await user.run(home, ['sites'])
  const offers = await user.client(home).call('GET /v1/offers')
  for (const { site, coresTotal, speedPermille, rateCoreHour } of offers) {
    const speed = (speedPermille / 1_000).toFixed(1)
    const price = `${credits(rateCoreHour)} credits per core-hour`
    await screen.brief.line(`  ${site}: ${coresTotal} cores, speed ${speed}x, ${price}`)
  }
}

async function submitWordCount(demo: Demo): Promise<string> {
  const { screen, user, directory } = demo
  cpSync(jobFiles, join(directory, 'job'), { recursive: true })
  await screen.section('The sites bid for a job')
  await screen.line(`A user at ${home} submits 10 tasks, each of which counts the words in a file.`)
  await screen.detail.paragraph(
    'The script specifies the resources. A quote lists the cost and completion time of each plan.',
  )
  await screen.detail.line()
  const script = readFileSync(join(directory, 'job', 'wordcount.sh'), 'utf8')
  for (const directive of script.split('\n').filter((line) => line.startsWith('#GRID'))) {
    await screen.detail.line(`  ${screen.style.dim(directive)}`)
  }
  await screen.detail.line()
  await user.run(home, ['quote', 'job/wordcount.sh'])
  const { plans, sites: responses } = await user.json<QuoteResponse>(home, [
    'quote',
    'job/wordcount.sh',
  ])
  const plan = plans.find(({ sites }) => sites.length === siteNames.length)
  if (!plan) {
    const verdicts = responses.map(({ site, verdict, slots = 0, detail }) =>
      verdict === 'bid' ? `${site} bids ${plural(slots, 'slot')}` : `${site}: ${detail ?? verdict}`,
    )
    throw new Error(`the quote has no plan that uses all three sites (${verdicts.join('; ')})`)
  }
  await screen.detail.line()
  const submit = ['submit', '--take', String(plan.number), 'job/wordcount.sh']
  await screen.brief.command(submit)
  await user.run(home, submit)
  return user.latestJob(home)
}

async function showRun(demo: Demo, job: string): Promise<JobDetail> {
  const { screen, user, signal } = demo
  await screen.section('The winners run the tasks')
  await screen.detail.paragraph(
    'The input files are transferred to the winning sites. Task output appears here as it is ' +
      'written, and the results are returned. One task has to wait for a free slot.',
  )
  await screen.detail.line()
  const summary = await followJob({ client: user.client(home), job, screen, signal })
  if (summary.state !== 'done') throw new Error(`job ${job} is ${summary.state}: ${summary.note}`)
  if (summary.sites.length < 2) throw new Error(`job ${job} ran only at ${summary.sites.join()}`)
  const status = await user.json<JobDetail>(home, ['status', job])
  const tasks = status.taskRows
  const done = tasks.filter(({ state }) => state === 'done')
  const perSite = siteNames.map(
    (name) => `${done.filter(({ site }) => site === name).length} at ${name}`,
  )
  await screen.detail.line()
  await screen.check(`${done.length} of ${tasks.length} tasks done: ${perSite.join(', ')}.`)
  return status
}

async function showResults(demo: Demo, status: JobDetail): Promise<void> {
  const { screen, user, directory } = demo
  const { detail } = screen
  await detail.line()
  await user.run(home, ['fetch', status.job, 'results'])
  await detail.line()
  const results = checkResults(join(directory, 'job', 'texts'), join(directory, 'results'))
  for (const [task, { name, counts }] of results.entries()) {
    const site = status.taskRows.find((row) => row.task === task)?.site ?? ''
    const top = ranked(counts)
      .slice(0, 3)
      .map(([word, count]) => `${word} ${count}`)
      .join(', ')
    await detail.line(
      `results/${task}/counts.txt  ${name.padEnd(16)}  ` +
        `${site.padEnd(6)} ${String(total(counts)).padStart(4)} words: ${top}`,
    )
  }
  const all = merge(results.map(({ counts }) => counts))
  await detail.line()
  await detail.paragraph(`The most frequent of ${all.size} distinct words:`)
  await detail.line()
  const rows = ranked(all).slice(0, topWords)
  const highest = rows[0]?.[1] ?? 0
  for (const [word, count] of rows) {
    const graph = bar(count, highest, 44).replace(/[[\]-]/g, '')
    await detail.line(
      `  ${word.padEnd(8)} ${String(count).padStart(4)}  ` + screen.style.cyan(graph),
    )
  }
  await detail.line()
  await screen.check(
    `The results are back at ${home} and match a local count: ${total(all)} words.`,
  )
}
