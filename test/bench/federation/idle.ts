// Measures the CPU time of an idle daemon in a federation of 40 sites, against the latest release.
// The two federations run one after the other.
//
//   GRIDNODE_BENCH_SITES=10     the number of sites
//   GRIDNODE_BENCH_SECONDS=30   the length of the measurement

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from '../../harness.ts'
import { latestRelease, releasedProgram } from '../programs.ts'
import type { Figure } from '../results.ts'
import { openSites } from './sites.ts'

const size = Number(process.env['GRIDNODE_BENCH_SITES'] ?? 40)
/** The default covers a whole number of periods of the daemon's frequent timers. */
const windowSeconds = Number(process.env['GRIDNODE_BENCH_SECONDS'] ?? 90)
/** New members grant credit to each other, and reconcile after two checks at intervals of 30 s. */
const settleSeconds = 120

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const released = releasedProgram(ctx)
  if (program === released) return []
  const [ours, theirs] = [await idleCpuMs(ctx, program), await idleCpuMs(ctx, released)]
  return [
    {
      name: `idle daemon among ${size} sites, CPU time per minute (goal: 5)`,
      ours: `${Math.round(ours)} ms`,
      peerName: latestRelease,
      peer: `${Math.round(theirs)} ms`,
      ratio: (theirs / ours).toFixed(2),
    },
  ]
}

/** Returns the mean CPU time per daemon and minute. */
async function idleCpuMs(ctx: Context, program: string): Promise<number> {
  const plans = Array.from({ length: size }, (_, at) => ({ name: `site${at}.example` }))
  const sites = await openSites(ctx, program, plans)
  const total = (): number => sites.reduce((sum, site) => sum + treeCpuMs(site.pid()), 0)
  await sleep(settleSeconds * 1_000)
  const before = total()
  await sleep(windowSeconds * 1_000)
  const usedMs = total() - before
  await Promise.all(sites.map((site) => site.stop()))
  return (usedMs / size) * (60 / windowSeconds)
}

/** Returns the CPU time of all threads of a process and of its descendants, finished or not. */
function treeCpuMs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  // utime, stime, cutime and cstime, in hundredths of a second.
  const ticks = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 15)
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (thread) => readFileSync(`/proc/${pid}/task/${thread}/children`, 'utf8').match(/\d+/g) ?? [],
  )
  const times = [
    ...ticks.map((count) => Number(count) * 10),
    ...children.map((child) => treeCpuMs(Number(child))),
  ]
  return times.reduce((sum, time) => sum + time)
}
