// Compares a daemon that has many finished or open jobs with one that has 1,000 finished ones: start
// time, memory, disk space, and the time of commands. The daemon's own code generates the jobs, which
// belong to 500 users. The finished ones were cancelled, so they have no tasks or results.
//
//   GRIDNODE_BENCH_FINISHED=1000000 GRIDNODE_BENCH_OPEN=200000

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { siteAt } from '../e2e/site.ts'
import { eventually, type Context } from '../harness.ts'
import { send, siteName, type Via } from '../node/api/revoked-callers.ts'
import { benchContext } from './context.ts'
import { command, cpuSeconds } from './federation/sites.ts'
import { generateSite } from './generated-site.ts'
import { currentProgram } from './programs.ts'
import { median, printRows, seconds, type Figure } from './results.ts'

const finishedJobs = Number(process.env['GRIDNODE_BENCH_FINISHED'] ?? 1_000_000)
const openJobs = Number(process.env['GRIDNODE_BENCH_OPEN'] ?? 200_000)
const rounds = 7

/** In seconds, except for the sizes. */
type Measured = Map<string, number>

export async function historyFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const few = await measure(ctx, 'finished', 1_000)
    const many = [
      await measure(ctx, 'finished', finishedJobs),
      await measure(ctx, 'open', openJobs),
    ]
    const titles = [`${finishedJobs} finished jobs`, `${openJobs} open jobs`]
    const shown = (name: string, value: number): string =>
      name.endsWith('size') ? `${(value / 1e6).toFixed(1)} MB` : `${(value * 1_000).toFixed(1)} ms`
    const rows = [...few.keys()].map((name) => [
      name,
      ...[few, ...many].map((one) => shown(name, one.get(name)!)),
    ])
    printRows([['', '1000 finished jobs', ...titles], ...rows])
    return many.flatMap((one, at) =>
      ['start', 'submit', 'status'].map((name) => ({
        name: `${name}, ${titles[at]}`,
        ours: shown(name, one.get(name)!),
        peerName: '1000 finished jobs',
        peer: shown(name, few.get(name)!),
        ratio: (few.get(name)! / one.get(name)!).toFixed(2),
      })),
    )
  } finally {
    await ctx.end()
  }
}

async function measure(ctx: Context, state: string, jobs: number): Promise<Measured> {
  const folder = ctx.tmp()
  const directory = join(folder, 'site')
  const admin: Via = () => ({ socketPath: join(directory, 'node.sock') })
  const oldest = await generateSite(directory, state, jobs)
  const probe = `NODE_OPTIONS=--expose-gc --import=${join(import.meta.dirname, 'programs/live-heap.ts')}`
  const site = siteAt(
    ctx,
    siteName,
    directory,
    ['env', probe, `GRIDNODE_BENCH_HEAPS=${folder}`],
    currentProgram,
  )
  // The first start fills the compile cache, and compacts the log of the generator.
  await site.start()
  await site.stop()
  const measured: Measured = new Map([['start', await seconds(() => site.start())]])
  measured.set('start, CPU', cpuSeconds(site))
  const heap = join(folder, String(site.pid()))
  process.kill(site.pid(), 'SIGUSR2')
  await eventually(() => existsSync(heap))
  measured.set('live heap size', Number(readFileSync(heap, 'utf8')))
  measured.set(
    'database size',
    Number.parseInt(execFileSync('du', ['-sb', join(directory, 'db')]).toString(), 10),
  )
  writeFileSync(join(folder, 'job.sh'), '#!/bin/sh\ntrue\n')
  const identity = { GRIDNODE_USER: 'guest', GRIDNODE_USER_KEY: join(folder, 'key') }
  const routes = [
    '/v1/jobs?state=all',
    '/v1/jobs?state=all&user=user7&limit=2',
    `/v1/jobs/${oldest.slice(0, 8)}`,
    '/v1/batch?user=user7&limit=2',
    '/v1/view/jobs?whose=all',
    '/v1/view/today',
    '/v1/health',
  ]
  const requests: [string, () => Promise<unknown>][] = [
    ['submit', () => command(site, folder, ['submit', '-t', '1m', 'job.sh'], identity)],
    ['status', () => command(site, folder, ['status'], identity)],
    ...routes.map((path): [string, () => Promise<unknown>] => [
      `GET ${path.replace(oldest.slice(0, 8), 'OLDEST')}`,
      async () => {
        const response = await send(admin, `GET ${path}`)
        const body = await text(response)
        if (response.statusCode !== 200) throw new Error(`${path}: ${body}`)
      },
    ]),
  ]
  for (const [name, request] of requests) {
    const times: number[] = []
    while (times.length < rounds) times.push(await seconds(async () => void (await request())))
    measured.set(name, median(times))
  }
  await site.stop()
  rmSync(directory, { recursive: true })
  return measured
}
