// Scenarios in which the home and the host of a long task lose contact for six leases. A second
// host is idle, and could run the task again.

import { crash } from '../site/machine.ts'
import { atRest, creditsOf, requireConserved, outage } from '../swf/federation.ts'
import { goal, type Measure } from './measure.ts'
import { hourMs, minuteMs, openNewSites, type RunOptions } from './new-sites.ts'

export type Silence = 'host' | 'home' | 'partition'

/** The task runs for `size` hours, and the silence begins after three quarters of them. */
export function silenceDuringTask(options: RunOptions, silence: Silence): Measure[] {
  const sites = openNewSites([{ processors: 0 }, { processors: 1 }, { processors: 1 }], options)
  const { machines, network, settings, started, ran } = sites
  const runMs = options.size * hourMs
  const walltimeSeconds = Math.ceil((1.25 * runMs) / 1_000)
  sites.submit({ site: 0, submitMs: 0, cores: 1, runMs, walltimeSeconds })
  const silenceMs = 6 * settings.market.leaseSeconds * 1_000
  sites.time.after(0.75 * runMs, () => {
    const [home, host] = [machines[0]!, machines[started[0]!.at]!]
    if (silence === 'partition') {
      const others = machines.filter((machine) => machine !== host)
      for (const { identity } of others) {
        network.cut(host.identity.site, identity.site)
        sites.time.after(silenceMs, () => network.mend(host.identity.site, identity.site))
      }
    } else {
      const silent = silence === 'host' ? host : home
      crash(silent, outage)
      sites.time.after(silenceMs, () => sites.start(silent))
    }
  })
  const isSettled =
    sites.runTo(0.75 * runMs + silenceMs + 1) &&
    sites.run(() => ran.length > 0 && atRest(machines), 3 * runMs + silenceMs + hourMs) &&
    sites.runTo(sites.nowMs() + 10 * minuteMs)
  if (isSettled) requireConserved(machines)
  const isLowerBound = !isSettled
  const price = (options.size * Number(settings.tariff.coreHour)) / 1e6
  const paid = (site: number): number => creditsOf(machines[site]!).earned / price
  const first = started[0]?.at ?? 1
  return [
    { name: 'starts', unit: '', value: started.length, isLowerBound, peer: goal(1) },
    {
      name: 'paid to its first host',
      unit: 'runs',
      value: paid(first),
      peer: goal(1),
      isRate: true,
    },
    { name: 'paid in total', unit: 'runs', value: paid(1) + paid(2), isLowerBound, peer: goal(1) },
  ]
}
