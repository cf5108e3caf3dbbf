// Compares a daemon that has many finished or open jobs with one that has 1,000 finished ones: start
// time, memory, disk space, and the time of commands and routes. The daemon's own code generates the
// jobs, which belong to 500 users. The finished ones were cancelled, so they have no tasks or results.
// Both daemons run at once and are measured in turn, because generating the jobs takes so long that
// the machine's speed changes meanwhile.
//
//   GRIDNODE_BENCH_FINISHED=1000000 GRIDNODE_BENCH_OPEN=200000

import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { endpoints } from '../../node/api/endpoints/table.ts'
import { siteAt } from '../e2e/site.ts'
import { assert, type Context } from '../harness.ts'
import { send, siteName, type Via } from '../node/api/revoked-callers.ts'
import { benchContext } from './context.ts'
import { command, liveHeap, withHeapProbe } from './federation/sites.ts'
import { generateSite } from './generated-site.ts'
import { currentProgram } from './programs.ts'
import { paired, seconds, timeFigure, type Figure } from './results.ts'

const finishedJobs = Number(process.env['GRIDNODE_BENCH_FINISHED'] ?? 1_000_000)
const openJobs = Number(process.env['GRIDNODE_BENCH_OPEN'] ?? 200_000)
const baseline = '1000 finished jobs'
const rounds = { start: 3, command: 7, route: 31 }

/** These routes return every job, or are streams or long polls. */
const unbounded = [
  '/v1/view/jobs/csv',
  '/v1/jobs/:id/events',
  '/v1/tunnel',
  '/v1/native-jobs/reads',
]
const lists = [
  '/v1/jobs?state=all',
  '/v1/jobs?state=all&user=user7&limit=2',
  '/v1/batch?state=all&user=user7&limit=2',
  '/v1/batch?user=user7&limit=2',
  '/v1/view/jobs?whose=all',
]
const routes = [
  ...lists,
  ...endpoints
    .filter(({ method, access }) => method === 'GET' && access.socket !== 'none')
    .map(({ path }) => path)
    .filter((path) => !unbounded.includes(path)),
]

type Subject = Awaited<ReturnType<typeof openSubject>>

export async function historyFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    return [
      ...(await compare(ctx, 'finished', finishedJobs)),
      ...(await compare(ctx, 'open', openJobs)),
    ]
  } finally {
    await ctx.end()
  }
}

async function compare(ctx: Context, state: string, jobs: number): Promise<Figure[]> {
  const many = await openSubject(ctx, state, jobs)
  const few = await openSubject(ctx, 'finished', 1_000)
  const figures: Figure[] = []
  const titled = (name: string): string => `${name}, ${jobs} ${state} jobs`
  const time = async (name: string, count: number, work: (one: Subject) => Promise<number>) => {
    const pairs = await paired(count, work.bind(null, many), work.bind(null, few))
    figures.push(timeFigure(titled(name), baseline, pairs))
  }
  await time('start', rounds.start, (one) => one.timeStart())
  await Promise.all([many.site.start(), few.site.start()])
  for (const size of ['heap', 'database'] as const) {
    const shown = async (one: Subject) => `${((await one[size]()) / 1e6).toFixed(1)} MB`
    const [ours, peer] = [await shown(many), await shown(few)]
    figures.push({ name: titled(size), ours, peerName: baseline, peer, ratio: '' })
  }
  await time('submit', rounds.command, (one) => one.timeCommand('submit', '-t', '1m', 'job.sh'))
  await time('status', rounds.command, (one) => one.timeCommand('status'))
  const omitted: string[] = []
  for (const route of routes) {
    const status = await few.get(route)
    assert.equal(await many.get(route), status, route)
    // The benchmark has no results, peers or parameters for such a route.
    if (status >= 400 && status < 500 && !lists.includes(route)) omitted.push(route)
    else await time(`GET ${route}`, rounds.route, (one) => one.timeRoute(route))
  }
  console.log(`not measured with ${state} jobs: ${omitted.join(' ')}`)
  for (const { site } of [many, few]) {
    await site.stop()
    rmSync(site.directory, { recursive: true })
  }
  return figures
}

/** Returns a stopped site. `:id` in a route stands for its oldest job. */
async function openSubject(ctx: Context, state: string, jobs: number) {
  const folder = ctx.tmp()
  const directory = join(folder, 'site')
  const oldest = await generateSite(directory, state, jobs)
  const site = siteAt(ctx, siteName, directory, withHeapProbe(folder), currentProgram)
  const admin: Via = () => ({ socketPath: join(directory, 'node.sock') })
  const identity = { GRIDNODE_USER: 'guest', GRIDNODE_USER_KEY: join(folder, 'key') }
  writeFileSync(join(folder, 'job.sh'), '#!/bin/sh\ntrue\n')
  const timeStart = async (): Promise<number> => {
    const duration = await seconds(() => site.start())
    await site.stop()
    return duration
  }
  const get = async (route: string): Promise<number> => {
    const response = await send(admin, `GET ${route.replace(':id', oldest.slice(0, 8))}`)
    await text(response)
    return response.statusCode!
  }
  // The first start fills the compile cache, and compacts the log of the generator.
  await timeStart()
  return {
    site,
    get,
    timeStart,
    timeRoute: (route: string) => seconds(async () => assert.equal(await get(route), 200, route)),
    timeCommand: (...args: string[]) =>
      seconds(async () => {
        await command(site, folder, args, identity)
      }),
    heap: () => liveHeap(site, folder),
    database: () => Number.parseInt(String(execFileSync('du', ['-sb', join(directory, 'db')])), 10),
  }
}
