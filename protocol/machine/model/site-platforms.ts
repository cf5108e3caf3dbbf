// Checks the platform that a job needs against what the home knows of a site [PLATFORM-5].

import type { View } from '../../base/tables.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import { matchingModules } from '../../rules/jobs/platform/module-list.ts'
import { platformOf } from '../../rules/jobs/platform/platform-term.ts'
import {
  platformMismatch,
  type PlatformMismatch,
  type SiteFacts,
} from '../../rules/jobs/platform/site-platform.ts'
import { offerAttributes, type ClusterOffer } from '../../rules/market/offer.ts'
import type { CoreTables, Self } from './tables.ts'

export interface PlatformReader {
  readonly self: Pick<Self, 'site'>
  readonly view: Pick<View<CoreTables>, 'get'>
}

/** Returns why the job cannot run on the site's platform, or undefined. */
export function mismatchAt(
  reader: PlatformReader,
  { requirements, sites }: Pick<JobDocument, 'requirements' | 'sites'>,
  offer: ClusterOffer,
): PlatformMismatch | undefined {
  const stated = platformOf(requirements)
  if (!stated) return undefined
  const isOwn = offer.site === reader.self.site
  const own = reader.view.get('capacity', 'own')?.platform?.modules
  // A module that the home lacks is the user's own. One that every login has is not a choice.
  const shellModules = stated.shellModules.filter(
    (name) => !own || (!own.loaded.includes(name) && matchingModules(own, name).length > 0),
  )
  const needs = isOwn
    ? { cpuFeatures: stated.cpuFeatures, programs: [], modules: [], shellModules: [] }
    : { ...stated, shellModules }
  const facts = { attributes: offerAttributes(offer), modules: modulesOf(reader, offer) }
  const mismatch = platformMismatch(needs, facts)
  const isChosen = isOwn || sites.includes(offer.site)
  return mismatch?.kind === 'unpublished' && isChosen ? undefined : mismatch
}

/** An outdated list is used until the current one arrives. */
function modulesOf({ view }: PlatformReader, offer: ClusterOffer): SiteFacts['modules'] {
  if (!offer.platform) return 'unpublished'
  if (offer.platform.modules === undefined) return 'none'
  return view.get('moduleLists', offer.site)?.modules ?? 'pending'
}
