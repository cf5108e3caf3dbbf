// Measures a federation of 40 small sites: the CPU
// time of an idle daemon, and an array that is three times as wide as the federation. The array runs
// twice, because a site's first job also runs a login shell, and here all sites share a few cores.
//
//   GRIDNODE_BENCH_SITES=10     the number of sites
//   GRIDNODE_BENCH_SECONDS=30   the length of the idle measurement

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { OfferRow } from '../../../protocol/api/jobs.ts'
import type { Site } from '../../e2e/site.ts'
import { eventually, type Context } from '../../harness.ts'
import { seconds, timeFigure, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'

const siteCount = Number(process.env['GRIDNODE_BENCH_SITES'] ?? 40)
/** The default covers a whole period of the daemon's frequent timers. */
const windowSeconds = Number(process.env['GRIDNODE_BENCH_SECONDS'] ?? 120)
/** New members grant credit to each other, and reconcile after two checks at intervals of 30 s. */
const settleSeconds = 120
const coresEach = 2
const waves = 3
const taskSeconds = 10

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const ours = await measure(ctx, program)
  const name = `idle daemon among ${siteCount} sites, CPU time per minute`
  const idle = `${Math.round(ours.idleMs)} ms`
  return [
    { name: `${name} (goal: 5)`, ours: idle, peerName: '', peer: '', ratio: '' },
    ...ours.arrays,
  ]
}

async function measure(
  ctx: Context,
  program: string,
): Promise<{ readonly idleMs: number; readonly arrays: readonly Figure[] }> {
  const plans = Array.from({ length: siteCount }, (_, index) => ({
    name: `site${index}.example`,
    options: ['--cores', String(coresEach)],
  }))
  const sites = await openSites(ctx, program, plans)
  await sleep(settleSeconds * 1_000)
  const before = cpuMs(sites)
  await sleep(windowSeconds * 1_000)
  const idleMs = ((cpuMs(sites) - before) / siteCount) * (60 / windowSeconds)
  const arrays = [await array(ctx, sites, 'first job'), await array(ctx, sites, 'second job')]
  await Promise.all(sites.map((site) => site.stop()))
  return { idleMs, arrays }
}

async function array(ctx: Context, sites: readonly Site[], label: string): Promise<Figure> {
  const home = sites[0]!
  await eventually(async () => {
    const offers = await home.client.get<OfferRow[]>('/v1/offers')
    return offers.every(({ coresFree }) => coresFree === coresEach)
  })
  const tasks = siteCount * coresEach * waves
  const size = ['--array', `1-${tasks}`, '--memory', '64MiB', '--walltime', '1m']
  const args = ['submit', '--wait', '--quiet', ...size, '--', 'sleep', String(taskSeconds)]
  const before = cpuMs(sites)
  const ours = await seconds(async () => {
    await command(home, ctx.tmp(), args)
  })
  const cpuSeconds = (cpuMs(sites) - before) / 1_000
  const figure = timeFigure(
    `${tasks} tasks of ${taskSeconds} s, ${siteCount} sites, ${label} (goal: 0.8)`,
    'all cores busy from the start',
    [{ ours, peer: waves * taskSeconds }],
  )
  return { ...figure, ours: `${figure.ours}, ${cpuSeconds.toFixed(1)} s of CPU` }
}

function cpuMs(sites: readonly Site[]): number {
  return sites.reduce((sum, site) => sum + treeCpuMs(site.pid()), 0)
}

/** Returns the CPU time of all threads of a process and of its descendants, finished or not. */
function treeCpuMs(pid: number): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // utime, stime, cutime and cstime, in hundredths of a second.
    const ticks = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 15)
    const children = readdirSync(`/proc/${pid}/task`).flatMap(
      (thread) => readFileSync(`/proc/${pid}/task/${thread}/children`, 'utf8').match(/\d+/g) ?? [],
    )
    return [
      ...ticks.map((count) => Number(count) * 10),
      ...children.map((child) => treeCpuMs(Number(child))),
    ].reduce((sum, time) => sum + time)
  } catch (error) {
    // A descendant has just exited.
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return 0
    throw error
  }
}
