// Measures an array that is three times as wide as a federation of small idle sites, from
// `submit --wait` to its exit, against the time that its three waves of tasks take. It runs twice:
// a site's first job also runs a login shell, and here all sites do that on the same few cores.

import type { OfferRow } from '../../../node/http/api/jobs.ts'
import { eventually, type Context } from '../../harness.ts'
import { seconds, timeFigure, type Figure } from '../results.ts'
import { command, cpuSeconds, openSites } from './sites.ts'

const siteCount = Number(process.env['GRIDNODE_BENCH_SITES'] ?? 40)
const coresEach = 2
const waves = 3
const taskSeconds = 10

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const plans = Array.from({ length: siteCount }, (_, index) => ({
    name: `site${index}.example`,
    options: ['--cores', String(coresEach)],
  }))
  const sites = await openSites(ctx, program, plans)
  const tasks = siteCount * coresEach * waves
  const array = ['--array', `1-${tasks}`, '--memory', '64MiB', '--walltime', '1m']
  const args = ['submit', '--wait', '--quiet', ...array, '--', 'sleep', String(taskSeconds)]
  const daemonSeconds = (): number => sites.reduce((sum, site) => sum + cpuSeconds(site), 0)
  const home = sites[0]!
  const measured: Figure[] = []
  for (const state of ['first job', 'second job']) {
    await eventually(async () => {
      const offers = await home.client.get<OfferRow[]>('/v1/offers')
      return offers.every(({ coresFree }) => coresFree === coresEach)
    })
    const before = daemonSeconds()
    const ours = await seconds(async () => void (await command(home, ctx.tmp(), args)))
    const cpu = daemonSeconds() - before
    const figure = timeFigure(
      `${tasks} tasks of ${taskSeconds} s, ${siteCount} sites, ${state} (goal: 0.8)`,
      'all cores busy from the start',
      [{ ours, peer: waves * taskSeconds }],
    )
    measured.push({ ...figure, ours: `${figure.ours}, ${cpu.toFixed(1)} s of daemon CPU` })
  }
  return measured
}
