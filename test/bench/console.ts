// Measures the web console against its limits, with a real Chromium and a real site that has 10,000
// jobs and 100,000 tasks. The ratio is the limit divided by the result, so below 1 the limit is
// exceeded.

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Terminal } from '../../cli/base/terminal.ts'
import { openUser } from '../../cli/base/user-key.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import { openChromium, type Page } from '../browser/rig/browser.ts'
import { fillSite } from '../browser/rig/filled-site.ts'
import { measureFirstPage, weigh } from '../browser/rig/first-page.ts'
import { openConsole } from '../browser/rig/open-console.ts'
import { openFederation } from '../e2e/federation.ts'
import { submit, tester, type User } from '../e2e/jobs.ts'
import type { Site } from '../e2e/site.ts'
import { eventually } from '../harness.ts'
import {
  allBytes,
  askEach,
  connectionsOf,
  manyChanges,
  openPages,
  questionsOf,
} from './console-pages.ts'
import { benchContext } from './context.ts'
import { median, type Figure } from './results.ts'

const [jobs, tasks, pages, tabs, rounds] = [10_000, 100_000, 20, 8, 3]
/**
 * The size of the arrays that run while pages are open. They last long enough for each page to
 * refresh.
 */
const tasksRun = 5_000
/** Excludes the cost of opening the pages from the cost of keeping them open. */
const openingMs = 3_000
const programs = join(import.meta.dirname, 'programs')

function limit(name: string, value: number, most: number, unit: string): Figure {
  const text = (number: number): string => `${Number(number.toPrecision(3))} ${unit}`
  return {
    name,
    ours: text(value),
    peerName: 'limit',
    peer: text(most),
    ratio: value <= 0 ? 'none' : (most / value).toFixed(2),
  }
}

export async function consoleFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const folder = ctx.tmp()
    const {
      sites: [site],
    } = await openFederation(ctx, {
      sites: [{ name: 'a.example', cores: 8 }],
      set: { 'log.level': '"warn"' },
    })
    const env = { GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(folder, 'ada') }
    const {
      name,
      signer: { key },
    } = openUser({ env, cwd: folder } as unknown as Terminal)
    const delays = join(folder, 'delays')
    writeFileSync(delays, '')
    process.env['GRIDNODE_BENCH_DELAYS'] = delays
    process.env['NODE_OPTIONS'] = `--import=${join(programs, 'loop-delay.ts')}`
    const large = await fillSite(site!, { jobs, tasks, user: { name, key } })
    delete process.env['NODE_OPTIONS']
    const page = await (await openChromium(ctx)).newPage()
    await page.goto(await openConsole(ctx, site!, folder, ['jobs']))
    await page.waitForSelector('table')
    return [
      ...(await firstPageFigures(page)),
      ...(await answerFigures(site!, page, large)),
      ...(await tabFigures(page)),
      ...(await dayFigures(page)),
      ...(await loadFigures(site!, page, { large, delays, user: { name, key } })),
      ...unusedFigures(),
    ]
  } finally {
    await ctx.end()
  }
}

async function firstPageFigures(page: Page): Promise<Figure[]> {
  const found: Awaited<ReturnType<typeof measureFirstPage>>[] = []
  for (let round = 0; round < rounds; round++) found.push(await measureFirstPage(page))
  const { slow } = found[0]!
  const of = (where: 'slow' | 'afar', what: 'paintMs' | 'usableMs'): number =>
    median(found.map((one) => one[where][what]))
  return [
    limit('first page, gzipped', slow.bytes / 1_000, 80, 'kB'),
    limit(
      'with Submit and Verify',
      (await allBytes(page, ['submit', 'verify'])) / 1_000,
      250,
      'kB',
    ),
    limit('first page', slow.requests, 30, 'requests'),
    limit('first paint, CPU 4 times slower', of('slow', 'paintMs'), 500, 'ms'),
    limit('usable, CPU 4 times slower', of('slow', 'usableMs'), 1_000, 'ms'),
    limit('first paint at 100 ms and 5 Mbit/s', of('afar', 'paintMs'), 2_000, 'ms'),
    limit('usable at 100 ms and 5 Mbit/s', of('afar', 'usableMs'), 3_000, 'ms'),
  ]
}

async function answerFigures(site: Site, page: Page, large: string): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const [name, place, kilobytes] of [
    [`jobs page, ${jobs} jobs`, 'jobs', 20],
    [`job page, ${tasks} tasks`, `jobs/${large}`, 60],
  ] as const) {
    const { elements, bytes } = await weigh(page, place, kilobytes * 1_000)
    const asked = await questionsOf(page, place)
    const times: number[] = []
    for (let round = 0; round < 15; round++) times.push(await askEach(site, asked))
    figures.push(
      limit(`${name}, at the node`, median(times), 50, 'ms'),
      limit(`${name}, answers`, bytes / 1_000, kilobytes, 'kB'),
      limit(`${name}, things in it`, elements, 1_500, 'elements'),
    )
  }
  return figures
}

/** All tabs are visible, like windows side by side. */
async function tabFigures(page: Page): Promise<Figure[]> {
  const others: Page[] = []
  while (others.length < tabs - 1) {
    const other = await page.context().newPage()
    await other.goto(page.url())
    await other.waitForSelector('main table')
    others.push(other)
  }
  const connections = await connectionsOf(page)
  for (const other of others) await other.close()
  return [limit(`connections of a browser with ${tabs} tabs`, connections, 3, '')]
}

async function dayFigures(page: Page): Promise<Figure[]> {
  const { changes, hour, day } = await manyChanges(page)
  return [
    limit(`open page after ${changes} changes`, day.bytes / 1e6, 150, 'MB'),
    limit('growth after the first 1/24 of the changes', (day.bytes - hour.bytes) / 1e6, 1, 'MB'),
    limit('listeners that it has more', day.listeners - hour.listeners, 20, ''),
  ]
}

interface Load {
  /** CPU time of the daemon only, because the clients share its cores. */
  readonly msPerTask: number
  /** The request rate of the open pages. */
  readonly questionsPerSecond: number
  readonly memoryMib: number
  readonly delayMs: number
}

/** Returns the daemon's CPU time in milliseconds. */
function processorMs(site: Site): number {
  const fields = readFileSync(`/proc/${site.pid()}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  const ticksPerSecond = 100
  return ((Number(fields[11]) + Number(fields[12])) * 1_000) / ticksPerSecond
}

/** Measures the load while an array of empty tasks runs. */
async function loadOf(
  site: Site,
  delays: string,
  user = tester,
  asked = (): number => 0,
): Promise<Load> {
  const lines = (): string[] => readFileSync(delays, 'utf8').split('\n').slice(0, -1)
  const before = lines().length
  const [beganMs, askedBefore, atMs] = [processorMs(site), asked(), performance.now()]
  const job = await submit(site, { script: '#!/bin/sh\n', tasks: `0-${tasksRun - 1}`, user })
  await eventually(
    async () => {
      const all = await site.client.get<JobSummary[]>('/v1/jobs', { state: 'ended', limit: 5 })
      return all.some((one) => one.job === job)
    },
    { timeoutSeconds: 600, what: 'the array has ended' },
  )
  const tookMs = processorMs(site) - beganMs
  const seconds = (performance.now() - atMs) / 1_000
  const status = readFileSync(`/proc/${site.pid()}/status`, 'utf8')
  return {
    msPerTask: tookMs / tasksRun,
    questionsPerSecond: (asked() - askedBefore) / seconds,
    memoryMib: Number(/^VmRSS:\s+(\d+)/m.exec(status)![1]) / 1_024,
    delayMs: median(lines().slice(before).map(Number)),
  }
}

async function loadFigures(
  site: Site,
  page: Page,
  {
    large,
    delays,
    user,
  }: {
    readonly large: string
    readonly delays: string
    readonly user: User
  },
): Promise<Figure[]> {
  const asked = [
    await questionsOf(page, 'jobs'),
    await questionsOf(page, `jobs/${large}`),
    await questionsOf(page, 'money'),
  ]
  await page.goto('about:blank')
  await loadOf(site, delays)
  const [none, open, own]: [Load[], Load[], Load[]] = [[], [], []]
  for (let round = 0; round < rounds; round++) {
    none.push(await loadOf(site, delays))
    const all = openPages(
      site,
      Array.from({ length: pages }, (_, at) => asked[at % 3]!),
    )
    await sleep(openingMs)
    open.push(await loadOf(site, delays, tester, all.asked))
    own.push(await loadOf(site, delays, user, all.asked))
    await all.close()
  }
  const of = (loads: readonly Load[], what: keyof Load): number =>
    median(loads.map((one) => one[what]))
  const more = (loads: readonly Load[]): number =>
    100 * (of(loads, 'msPerTask') / of(none, 'msPerTask') - 1)
  const share = `daemon CPU time per task (${of(none, 'msPerTask').toFixed(1)} ms without)`
  const delay = `delay of the loop, 99 % (${Math.round(of(none, 'delayMs'))} ms without)`
  return [
    limit(`${pages} open pages: more memory`, open[0]!.memoryMib - none[0]!.memoryMib, 40, 'MiB'),
    limit(`${pages} open pages: ${delay}`, of(open, 'delayMs'), 50, 'ms'),
    limit(`${pages} open pages of others: more ${share}`, more(open), 3, '%'),
    limit(
      `${pages} open pages of other users: requests`,
      of(open, 'questionsPerSecond'),
      pages,
      'a second',
    ),
    limit(`${pages} pages of the job's owner: more of the same time`, more(own), 3, '%'),
    limit(
      `${pages} pages of the job's owner: requests`,
      of(own, 'questionsPerSecond'),
      pages,
      'a second',
    ),
  ]
}

function unusedFigures(): Figure[] {
  const { stdout, stderr } = spawnSync(
    process.execPath,
    ['--expose-gc', join(programs, 'unused-console.ts')],
    { encoding: 'utf8' },
  )
  if (stdout === '') throw new Error(stderr)
  const { bytes, timers } = JSON.parse(stdout) as { bytes: number; timers: number }
  return [
    limit('console that is never used, more memory', bytes / 1e6, 2, 'MB'),
    limit('console that is never used, timers', timers, 0, ''),
  ]
}
