// Checks whether a site can provide the data of a job [DATA-3]. The home checks the site's offer,
// and the host checks its own configuration when it bids and again when it receives the job.

import { clip } from '../../../base/clip.ts'
import { integer, list, optional, record, shaped, type Shaped } from '../../../base/shape.ts'
import { formatBytes } from '../../../base/units.ts'
import { architectureName, datasetName } from './data-list.ts'
import { datasetsMax, originName, originsMax, unpullableKind, type JobData } from './job-data.ts'

/** The entry of a site's origins that permits HTTPS on port 443 at public addresses. */
export const publicOrigins = 'public'

/** [DATA-4] Limit on the per-task inputs of a tranche, so that its first task starts early. */
const trancheBytesMax = 4 * 2 ** 30

/** The data requirements in a call for bids. */
export const dataNeedsShape = record({
  origins: list(originName, { max: originsMax }),
  datasets: list(datasetName, { max: datasetsMax }),
  /** The architectures of the image; empty if there is no image or they are unknown. */
  archs: list(architectureName, { max: 16 }),
  /** [IMAGE-6] Present if the image is not a public image of a registry. */
  unpullable: optional(unpullableKind),
  /** The cache space that one task requires. */
  cache_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
type DataNeeds = Shaped<typeof dataNeedsShape>

export interface SiteData {
  readonly from: readonly string[]
  readonly datasets: readonly { readonly name: string }[]
  readonly cache_bytes: number
  readonly gpu_images?: number
  readonly pulls_images?: number
  readonly url_images?: number
  /** The attribute `arch`, if the site publishes it. */
  readonly arch?: string | number | undefined
  /** Data sets that exist but exclude the job's home. Only the host knows them. */
  readonly restricted?: readonly string[]
}

/**
 * @param layerBytes the size of the job's unpacked layers [ROOT-4]
 * @param mounted the data sets in the job's requirement, which its owner can write [ROOT-8]
 */
export function dataNeedsOf(
  data: JobData | undefined,
  layerBytes = 0,
  mounted: readonly string[] = [],
): DataNeeds {
  const { origins = [], datasets: listed = [], image } = data ?? {}
  const names = mounted
    .map((word) => word.split('@', 1)[0]!)
    .filter((name) => !listed.includes(name) && shaped(datasetName, name).ok)
  const datasets = [...listed, ...names].slice(0, datasetsMax)
  // Local inputs alone are limited by the spool.
  const isCached = data !== undefined && (data.source_bytes > 0 || image !== undefined)
  const listBytes = isCached ? data.common_bytes + data.task_bytes_max : 0
  const cache_bytes = Math.min(Number.MAX_SAFE_INTEGER, listBytes + layerBytes)
  const { archs = [], unpullable } = image ?? {}
  return { origins, datasets, archs, ...(unpullable && { unpullable }), cache_bytes }
}

/** Returns the most that a host fetches from sources for this many tasks of the job. */
export function sourceBytesFor(data: JobData | undefined, tasks: number): number {
  return data ? Math.min(data.source_bytes, data.common_bytes + tasks * data.task_bytes_max) : 0
}

/** [DATA-4] Returns how many tasks of the job a tranche may have, judging by their inputs. */
export function trancheTasksMax(data: JobData | undefined): number {
  const bytes = data?.task_bytes_max ?? 0
  return bytes === 0 ? Infinity : Math.max(1, Math.floor(trancheBytesMax / bytes))
}

/** Only the host can check the addresses of a name [DATA-7], so scheme and port decide here. */
function allowsOrigin(from: readonly string[], origin: string): boolean {
  const isDefaultHttps = /^https:\/\/(\[[^\]]+\]|[^:]+)$/.test(origin)
  return from.includes(origin) || (isDefaultHttps && from.includes(publicOrigins))
}

/** Counts the job's origins and data sets that the site provides, to find the closest match. */
export function providedCount(needs: DataNeeds, site: SiteData): number {
  const origins = needs.origins.filter((one) => allowsOrigin(site.from, one))
  return origins.length + site.datasets.filter(({ name }) => needs.datasets.includes(name)).length
}

const unpullableTexts = {
  private: 'an image that requires a login',
  file: 'an image file',
  url: 'an image file',
  dataset: 'an image in a data set',
} as const

/** [IMAGE-6] Explains why a site whose nodes pull images cannot run this kind of image. */
export function unpullableText(kind: keyof typeof unpullableTexts): string {
  return `the site runs only public docker:// images, not ${unpullableTexts[kind]}`
}

/** Returns why the site cannot provide the data, or undefined if it can. */
export function dataMismatch(needs: DataNeeds, site: SiteData): string | undefined {
  if (needs.unpullable && site.pulls_images === 1) return unpullableText(needs.unpullable)
  if (needs.unpullable === 'url' && site.url_images !== 1) {
    return 'the site needs an upgrade to fetch image files; it accepts a downloaded file'
  }
  const origin = needs.origins.find((one) => !allowsOrigin(site.from, one))
  if (origin !== undefined) return `the site does not allow connections to ${origin}`
  for (const name of needs.datasets) {
    if (site.restricted?.includes(name)) return `data set ${name} is restricted to other sites`
    if (!site.datasets.some((one) => one.name === name)) return `the site has no data set ${name}`
  }
  const { arch } = site
  if (arch !== undefined && needs.archs.length > 0 && !needs.archs.includes(String(arch))) {
    return `the image is for ${clip(needs.archs.join(' and '), 200)}, but the site is ${arch}`
  }
  if (needs.cache_bytes <= site.cache_bytes) return undefined
  const [required, max] = [needs.cache_bytes, site.cache_bytes].map(formatBytes)
  return `the inputs require ${required}, but the site's cache is limited to ${max}`
}
