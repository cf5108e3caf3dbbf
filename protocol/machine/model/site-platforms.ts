// Checks the platform that a job needs against what the home knows of a site [PLATFORM-5].

import type { View } from '../../base/tables.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import { datasetWord, type Software } from '../../rules/jobs/platform/job-platform.ts'
import { matchingModules } from '../../rules/jobs/platform/module-list.ts'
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
  { platform: stated, sites }: Pick<JobDocument, 'platform' | 'sites'>,
  offer: ClusterOffer,
): PlatformMismatch | undefined {
  if (!stated) return undefined
  const isOwn = offer.site === reader.self.site
  const own = reader.view.get('capacity', 'own')?.platform?.modules
  // A module that the home lacks is the user's own. One that every login has is not a choice.
  const shellModules = (stated.shell_modules ?? []).filter(
    (name) => !own || (!own.loaded.includes(name) && matchingModules(own, name).length > 0),
  )
  const needs = isOwn
    ? { cpu_features: stated.cpu_features ?? [] }
    : { ...stated, shell_modules: shellModules }
  const mismatch = platformMismatch(needs, factsOf(reader, offer))
  const isChosen = isOwn || sites.includes(offer.site)
  return mismatch?.kind === 'unpublished' && isChosen ? undefined : mismatch
}

/** [PLATFORM-8] Returns what the home lacks, as in "the site lacks the module gcc/9". */
export function softwareMissingAtHome(
  { view }: PlatformReader,
  needs: Software,
): string | undefined {
  if (!needs.modules?.length && !needs.cvmfs?.length) return undefined
  const own = view.get('capacity', 'own')?.platform
  if (!own) return undefined
  const facts = { attributes: {}, modules: own.modules ?? 'none', cvmfs: own.cvmfs ?? [] } as const
  return softwareMismatch(needs, facts)?.detail
}

/** Returns whether the site is known to have the software. */
export function hasSoftware(reader: PlatformReader, needs: Software, offer: ClusterOffer): boolean {
  return softwareMismatch(needs, factsOf(reader, offer)) === undefined
}

function softwareMismatch({ modules = [], cvmfs = [] }: Software, facts: SiteFacts) {
  return platformMismatch({ modules, cvmfs }, facts)
}

function factsOf(reader: PlatformReader, offer: ClusterOffer): SiteFacts {
  const [attributes, modules] = [offerAttributes(offer), modulesOf(reader, offer)]
  const { platform, data } = offer
  const accepts = data?.home_system ? 'system' : data?.home_modules ? 'modules' : undefined
  return { ...platform, attributes, modules, accepts, datasets: mountableDatasets(offer) }
}

/** [ROOT-8] Returns undefined for a site that mounts no layers. */
export function mountableDatasets({ abilities, data }: ClusterOffer): string[] | undefined {
  return abilities?.includes('roots') ? data?.datasets.map(datasetWord) : undefined
}

/** An outdated list is used until the current one arrives. */
function modulesOf({ view }: PlatformReader, offer: ClusterOffer): SiteFacts['modules'] {
  if (!offer.platform) return 'unpublished'
  if (offer.platform.modules === undefined) return 'none'
  return view.get('moduleLists', offer.site)?.modules ?? 'pending'
}
