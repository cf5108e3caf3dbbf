// Defines what a site offers for the data of jobs: the origins that it contacts, its data sets, its
// cache and its support for images [DATA-3].
//
// Invariant: an offer contains no path, excluded network, proxy or list of permitted homes.

import type { SiteName } from '../../base/ids.ts'
import { integer, list, openRecord, optional, text, type Shaped } from '../../base/shape.ts'
import { datasetName } from '../jobs/data/data-list.ts'
import { datasetsMax, originsMax } from '../jobs/data/job-data.ts'
import type { Ability } from '../jobs/needs.ts'
import { largeBytesMin } from './locality/staged.ts'

export const offeredDataBytesMax = 3 * 1024

export const offeredDataShape = openRecord({
  /** `public`, or exact origins. */
  from: list(text({ bytesMax: 256, pattern: /^[!-~]+$/ }), { max: originsMax }),
  datasets: list(
    openRecord({ name: datasetName, version: text({ bytesMax: 64, pattern: /^[ -~]*$/ }) }),
    { max: datasetsMax },
  ),
  cache_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** 1 if a task with GPUs can have an image. */
  gpu_images: optional(integer({ min: 0, max: 1 })),
  /** [IMAGE-6] 1 if the nodes pull images themselves, so that only public ones can be used. */
  pulls_images: optional(integer({ min: 0, max: 1 })),
  /** [IMAGE-7] 1 if the site can fetch an image file from a URL. */
  url_images: optional(integer({ min: 0, max: 1 })),
  /** [MISS-6] 1 if the site records the lookups of tasks. */
  full_lookups: optional(integer({ min: 0, max: 1 })),
  /** [SOFT-1] 1 if a task can have its home's modules, or also its home's system. */
  home_modules: optional(integer({ min: 0, max: 1 })),
  home_system: optional(integer({ min: 0, max: 1 })),
})
type OfferedData = Shaped<typeof offeredDataShape>

/** The configured origins and data sets. */
export interface DataRules {
  readonly from: readonly string[]
  readonly datasets: readonly {
    readonly name: string
    readonly version: string
    /** Empty means all sites. */
    readonly homes: readonly SiteName[]
  }[]
}

/** The state of the cache, the image runtime and the data sets, as the daemon observes it. */
export interface DataCapacity {
  readonly cacheBytesMax: number
  /** [DATA-12] Everything that was used after this time is still in the cache and the spool. */
  readonly keptSinceEpochMs?: number
  /** The tasks that can have an image: none, those without GPUs, or all. */
  readonly images: 'none' | 'cpu' | 'gpu'
  /** [IMAGE-6] The nodes pull images themselves. */
  readonly pullsImages?: true
  /** [ROOT-1] Tasks can have roots. */
  readonly hasRoots?: true
  /** [SOFT-1] Tasks can have a system layer. */
  readonly mountsSystem?: true
  /** [MISS-6] */
  readonly recordsLookups?: true
  /** Configured data sets whose directories are missing. They are not offered. */
  readonly missingDatasets: readonly string[]
  /** The container programs that tasks can run themselves, with their versions. */
  readonly programs?: readonly { readonly name: string; readonly version: string }[]
  /** Messages for the operator about missing programs and paths. */
  readonly problems?: readonly string[]
  /** Why images are unavailable, if the config leaves that to detection. */
  readonly imageNote?: string
}

export interface SpaceCapacity {
  readonly spoolBytesFree: number
  /** [SPACE-4] The space for large inputs, including the cached files that tranches use. */
  readonly cacheBytesFree?: number
  /** [SPACE-1] Overrides the configured limit. */
  readonly resultsMibMax?: number
}

/** [SPACE-4] Returns the space for inputs of this size. Large files bypass the spool. */
export function spaceFor(
  { spoolBytesFree, cacheBytesFree = 0 }: SpaceCapacity,
  inputsBytes: number,
): number {
  const mayBeCached = spoolBytesFree > 0 && inputsBytes >= largeBytesMin
  return Math.max(spoolBytesFree, mayBeCached ? cacheBytesFree : 0)
}

export function offeredData(rules: DataRules | undefined, capacity: DataCapacity): OfferedData {
  return {
    from: rules?.from ?? [],
    datasets: (rules?.datasets ?? [])
      .filter(({ name }) => !capacity.missingDatasets.includes(name))
      .map(({ name, version }) => ({ name, version })),
    cache_bytes: capacity.cacheBytesMax,
    ...(capacity.images === 'gpu' && { gpu_images: 1 }),
    ...(capacity.pullsImages && { pulls_images: 1 }),
    ...(capacity.images !== 'none' && !capacity.pullsImages && { url_images: 1 }),
    ...(capacity.recordsLookups && { full_lookups: 1 }),
    ...(capacity.hasRoots &&
      capacity.recordsLookups && {
        home_modules: 1,
        ...(capacity.mountsSystem && { home_system: 1 }),
      }),
  }
}

export function dataAbilities(capacity: DataCapacity | undefined): readonly Ability[] {
  if (!capacity) return []
  const abilities: Ability[] = capacity.images === 'none' ? ['data'] : ['data', 'image']
  return capacity.hasRoots ? [...abilities, 'roots'] : abilities
}
