// Provides the federations that the files of a group share. Each file has its own settings, and the
// sites return to their original configuration when its tests end.

import { sharedFixture, type Context } from '../harness.ts'
import {
  openFederation,
  waitForLinks,
  type Federation,
  type FederationPlan,
  type SitePlan,
} from './federation.ts'

/** Config keys by the name of the site. A key that cannot be reloaded costs a restart. */
type Settings = Readonly<Record<string, SitePlan['set']>>

/** Returns a function for the `before` hook of a file, which must leave no job running. */
export function sharedFederation(
  plan: FederationPlan,
): (ctx: Context, settings?: Settings) => Promise<Federation> {
  const open = sharedFixture((ctx) => openFederation(ctx, plan))
  return async (ctx, settings = {}) => {
    const federation = await open()
    for (const site of federation.sites) {
      // Without keys too, because this also undoes what the tests write to the file.
      site.configure(ctx, settings[site.name] ?? {})
      await site.bringUp()
    }
    await waitForLinks(federation)
    return federation
  }
}

/** For the group `batch-sites`. Jobs of the batch commands need a sandbox. */
export const batchSites = sharedFederation({
  sites: ['a', 'b', 'c'].map((name) => ({ name: `${name}.example` })),
  set: { 'scheduler.sandbox': '"bubblewrap"', 'tariff.core_hour': '"1 cr"' },
})

/** For the group `data-sites`. */
export const dataSites = sharedFederation({
  sites: [{ name: 'home' }, { name: 'host', set: { 'scheduler.sandbox': '"bubblewrap"' } }],
})
