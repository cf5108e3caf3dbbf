// Selects the sites of the other federation that may run tasks, and adds up their capacity. Pure.

import { mebibyte } from '../../../protocol/base/units.ts'
import type { Capacity } from '../capacity.ts'
import type { Offer } from './responses.ts'

/** A job can name at most this many sites. */
const sitesMax = 64

/**
 * Returns the largest sites that may run tasks.
 *
 * [FED-1] Gateway sites are never among them. [FED-3] Neither is a site that refuses guest jobs for
 * lack of isolation: it would run the jobs of the token's user as local jobs.
 */
export function usableSites(offers: readonly Offer[], coreHourMax: bigint | undefined): Offer[] {
  return offers
    .filter(
      ({ scheduler, frozen, attributes, coresTotal, askedCoreHour }) =>
        scheduler !== 'federation' &&
        attributes['no_guests'] === undefined &&
        frozen !== true &&
        coresTotal > 0 &&
        askedCoreHour <= (coreHourMax ?? askedCoreHour),
    )
    .toSorted((a, b) => Number(b.up) - Number(a.up) || b.coresTotal - a.coresTotal)
    .slice(0, sitesMax)
}

/** Returns why no task can run with this token. `isOwn`: it is for the site's own federation. */
export function whyUnusable(
  name: string,
  token: { readonly scope: string; readonly spent: bigint; readonly budget: bigint },
  { isOwn, sites }: { readonly isOwn: boolean; readonly sites: readonly Offer[] },
): string | undefined {
  // [FED-1] The federation would count its capacity twice.
  if (isOwn) return `the token is for ${name}, which is in this site's own federation`
  // A token with a smaller scope would not see the jobs of the token that it replaces.
  if (token.scope !== 'all') return `the token for ${name} must be created with --scope all`
  if (token.spent >= token.budget) return `the token for ${name} has spent its budget`
  if (capacityOf(sites).coresTotal > 0) return undefined
  return (
    'no site of the other federation is available, accepts guest jobs, and satisfies ' +
    'scheduler.require and scheduler.core_hour_max; its gateway sites do not count'
  )
}

/** Each site counts as a queue, because the limits for a task apply site by site. */
export function capacityOf(sites: readonly Offer[]): Capacity {
  const open = sites.filter(({ up, coresPerTaskMax }) => up && coresPerTaskMax > 0)
  const sum = (of: (site: Offer) => number): number =>
    open.reduce((total, site) => total + of(site), 0)
  return {
    coresTotal: sum((site) => site.coresTotal),
    coresFree: sum((site) => Math.min(site.coresFree, site.coresTotal)),
    memoryBytesTotal: sum((site) => site.memoryMibTotal) * mebibyte,
    memoryBytesFree: sum((site) => Math.min(site.memoryMibFree, site.memoryMibTotal)) * mebibyte,
    tasksQueued: sum((site) => site.tasksQueued),
    tasksRunning: sum((site) => site.tasksRunning),
    gpusTotal: sum((site) => site.gpusTotal),
    gpusFree: sum((site) => Math.min(site.gpusFree, site.gpusTotal)),
    queues: open.map((site) => ({
      name: site.site,
      coresTotal: site.coresTotal,
      coresFree: site.coresFree,
      walltimeSecondsMax: site.walltimeSecondsMax,
      coresPerNodeMax: site.coresPerTaskMax,
      memoryBytesPerNodeMax: site.memoryMibPerTaskMax * mebibyte,
    })),
  }
}
