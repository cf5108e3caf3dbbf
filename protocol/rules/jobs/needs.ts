// Checks whether a site can ever run a task: cores, memory, nodes, GPUs, licenses and scheduler
// capabilities. The home checks the site's offer and the host checks its own resources, so a
// mismatch is detected before there is a contract.
//
// Reasons, in order of precedence: `cores` [NEED-1], `memory` [NEED-2], `ability` [NEED-3], `nodes`
// [NEED-4], `gpus` [NEED-5], `licences` [NEED-6]. Unavailable combinations [NEED-8] are checked
// after the walltime.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { integer, list, oneOf, optional, record, text, type Shaped } from '../../base/shape.ts'
import { formatBytes, formatDuration } from '../../base/units.ts'
import { dataMismatch, dataNeedsOf, dataNeedsShape, type SiteData } from './data/data-needs.ts'
import type { JobData } from './data/job-data.ts'
import { addSizes } from './data/upload-report.ts'
import { siteLayersOf, type LayeredJob } from './platform/home-software.ts'
import type { Platform } from './platform/job-platform.ts'
import type { AsOwner } from './users/as-owner.ts'

/** Capabilities of a scheduler, as configured at a site. */
export const abilityNames = [
  /** Tasks may span several nodes of one kind (`nodes`) or of several kinds (`chunks`). */
  'nodes',
  'chunks',
  'gpus',
  'licences',
  /** A task can see its directory at a different path. */
  'seen_at',
  /** Tasks run under their owners' accounts, according to the site's account map. */
  'accounts',
  /** [DATA-3] Jobs may have a data list (`data`) and a container image (`image`). */
  'data',
  'image',
  /** [CHILD-1] Tasks may submit jobs to their home. */
  'children',
  /** [RENT-1] [SPARE-1] Calls may have `start_ms`, or `interruptible`. Never part of `needs`. */
  'rentals',
  'interruptible',
  /** [ROOT-1] A task can see further directories at their original paths. */
  'roots',
  /** [OUTSIDE-3] Tasks can reach peers outside the site's nodes. */
  'network',
] as const
export type Ability = (typeof abilityNames)[number]

export const networkUses = ['allow', 'none'] as const
export type NetworkUse = (typeof networkUses)[number]

export const chunkShape = record({
  nodes: integer({ min: 1, max: 65_536 }),
  cores: integer({ min: 1, max: 65_536 }),
  memory_mib: integer({ min: 1, max: 2 ** 32 }),
  gpus: integer({ min: 0, max: 1_024 }),
})
type JobChunk = Shaped<typeof chunkShape>

export const licenseShape = record({
  name: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._@:-]{1,64}$/ }),
  count: integer({ min: 1, max: 65_536 }),
})
export type License = Shaped<typeof licenseShape>

/** A task's additional resource requirements, as sent in a call for bids. */
export const needsShape = record({
  /**
   * Required capabilities. `nodes`, `chunks`: tasks on several nodes of one kind or of several
   * kinds. `seen_at`: a task sees its directory at a different path. `accounts`: tasks run under
   * their owners' accounts.
   */
  abilities: list(oneOf(...abilityNames), { max: abilityNames.length }),
  chunks: optional(list(chunkShape, { min: 1, max: 16 })),
  gpus: integer({ min: 0, max: 65_536 }),
  licences: list(licenseShape, { max: 16 }),
  /** [DATA-3] Present with the ability `data`. Only sites that offer it receive such a call. */
  data: optional(dataNeedsShape),
})
export type Needs = Shaped<typeof needsShape>

/** The fields of a job document that request resources. */
export interface ResourceRequest extends LayeredJob {
  readonly cores: number
  readonly memory_mib: number
  readonly gpus?: number
  readonly chunks?: readonly JobChunk[]
  readonly licences?: readonly License[]
  readonly seen_at?: string
  readonly platform?: Platform
  readonly data?: JobData
  readonly may_submit?: bigint
  readonly network?: NetworkUse
  readonly as_owner?: AsOwner
}

/**
 * Returns undefined for a job that needs only cores, memory and time, as most do.
 *
 * @param isHome the needs are those at the job's home, where a task in place mounts nothing
 */
export function needsOf(job: ResourceRequest, isHome = false): Needs | undefined {
  const { chunks, gpus = 0, licences = [], data } = job
  const { seen_at: seenAt, roots } = isHome && job.as_owner?.in_place ? {} : job
  const originals = isHome ? siteLayersOf(job) : []
  const layerBytes =
    roots?.layers
      .filter((one) => !originals.includes(one))
      .reduce((sum, { bytes }) => addSizes(sum, bytes), 0) ?? 0
  const abilities: Ability[] = []
  const several = chunks !== undefined && (chunks.length > 1 || chunks[0]!.nodes > 1)
  if (several) abilities.push('nodes')
  if (chunks !== undefined && chunks.length > 1) abilities.push('chunks')
  if (gpus > 0) abilities.push('gpus')
  if (licences.length > 0) abilities.push('licences')
  if (seenAt !== undefined) abilities.push('seen_at')
  if (roots) abilities.push('roots')
  // [ROOT-8] Only the host knows whether it offers a data set to this home.
  const mounted = (roots && job.platform?.datasets) ?? []
  const isCached = data !== undefined || layerBytes > 0 || mounted.length > 0
  if (isCached) abilities.push('data')
  if (data?.image) abilities.push('image')
  if (job.may_submit) abilities.push('children')
  if (job.network === 'allow' && !isHome) abilities.push('network')
  if (abilities.length === 0) return undefined
  return {
    abilities,
    ...(several && { chunks }),
    gpus,
    licences,
    ...(isCached && { data: dataNeedsOf(data, layerBytes, mounted) }),
  }
}

/** [NEED-7] Checks that a job's chunks add up to its totals. Returns the error, if any. */
export function chunkMismatch(job: ResourceRequest): string | undefined {
  if (!job.chunks) return undefined
  let [cores, memoryMib, gpus] = [0, 0, 0]
  for (const chunk of job.chunks) {
    cores += chunk.nodes * chunk.cores
    memoryMib += chunk.nodes * chunk.memory_mib
    gpus += chunk.nodes * chunk.gpus
  }
  const same = cores === job.cores && memoryMib === job.memory_mib && gpus === (job.gpus ?? 0)
  return same
    ? undefined
    : `the chunks total ${cores} cores, ${memoryMib} MiB and ${gpus} GPUs, but the job ` +
        `requests ${job.cores}, ${job.memory_mib} and ${job.gpus ?? 0}`
}

/** A largest combination of resources that is available to one task. */
export const largestShape = record({
  cores: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  memory_mib: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  walltime_seconds: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
})
export type LargestTask = Shaped<typeof largestShape>
export const largestMax = 16

/** A site's resources, according to its offer or the host's own data. */
export interface SiteResources {
  readonly coresTotal: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  readonly nodesTotal: number
  readonly gpusTotal: number
  readonly abilities: readonly string[]
  readonly licences: readonly License[]
  /** Present if no single queue offers both the largest nodes and the longest walltime. */
  readonly largest?: readonly LargestTask[]
  readonly data?: SiteData
}

export interface ResourceRefusal {
  readonly reason: 'cores' | 'memory' | 'ability' | 'nodes' | 'gpus' | 'licences'
  readonly detail: string
}

const abilityTexts: Readonly<Record<Ability, string>> = {
  nodes: 'run multi-node tasks',
  chunks: 'run tasks on heterogeneous nodes',
  gpus: 'allocate GPUs',
  licences: 'track licenses',
  seen_at: "mount a task's directory at its submission path",
  accounts: 'run tasks under per-user accounts',
  data: 'stage remote or per-task inputs',
  image: 'run tasks in a container image',
  network: 'let tasks use the network (--network=allow)',
  children: 'let tasks submit jobs (--may-submit)',
  rentals: 'rent out machines',
  interruptible: 'run interruptible tasks',
  roots: "mount software and files from outside a job's directory",
}

/** Checks whether the site can ever run a task of this size. Returns the first reason why not. */
export function checkResources(
  task: { readonly cores: number; readonly memory_mib: number; readonly needs?: Needs | undefined },
  site: SiteResources,
): Outcome<undefined, ResourceRefusal> {
  const { needs } = task
  const no = (reason: ResourceRefusal['reason'], detail: string): Outcome<never, ResourceRefusal> =>
    refuse({ reason, detail })
  // Each piece must fit on one node.
  const pieces = needs?.chunks ?? [{ ...task, nodes: 1, gpus: needs?.gpus ?? 0 }]
  for (const piece of pieces) {
    const where = needs?.chunks === undefined ? 'a task requests' : 'a task requests nodes with'
    if (piece.cores > site.coresPerTaskMax) {
      const max = site.coresPerTaskMax
      return no('cores', `${where} ${coresText(piece.cores)}, but the site has at most ${max}`)
    }
    if (piece.memory_mib > site.memoryMibPerTaskMax) {
      const [requested, max] = [piece.memory_mib, site.memoryMibPerTaskMax].map(mib)
      return no('memory', `${where} ${requested}, but the site has at most ${max}`)
    }
  }
  if (task.cores > site.coresTotal) {
    return no(
      'cores',
      `a task requests ${coresText(task.cores)}, but the site has ${site.coresTotal}`,
    )
  }
  if (!needs) return ok(undefined)
  const lacking = needs.abilities.find((ability) => !site.abilities.includes(ability))
  if (lacking) return no('ability', `the site cannot ${abilityTexts[lacking]}`)
  const noData = whyNoData(needs, site)
  if (noData !== undefined) return no('ability', noData)
  const nodes = pieces.reduce((sum, piece) => sum + piece.nodes, 0)
  if (needs.chunks && nodes > site.nodesTotal) {
    return no('nodes', `a task requests ${nodes} nodes, but the site has ${site.nodesTotal}`)
  }
  if (needs.gpus > site.gpusTotal) {
    const detail = `a task requests ${needs.gpus} GPUs, but the site has ${site.gpusTotal}`
    return no('gpus', detail)
  }
  for (const { name, count } of needs.licences) {
    const has = site.licences.find((license) => license.name === name)?.count ?? 0
    if (count > has)
      return no('licences', `a task requests ${count} of license ${name}, but the site has ${has}`)
  }
  return ok(undefined)
}

/** [DATA-3] Returns why the site cannot provide a task's data or image, or undefined if it can. */
export function whyNoData(
  { abilities, data }: Needs,
  site: Pick<SiteResources, 'abilities' | 'data'>,
): string | undefined {
  if (!data) return undefined
  if (!site.data) return `the site cannot ${abilityTexts.data}`
  if (abilities.includes('image')) {
    if (!site.abilities.includes('image')) return `the site cannot ${abilityTexts.image}`
    if (abilities.includes('nodes')) return 'a multi-node task cannot run in an image'
    if (abilities.includes('gpus') && site.data.gpu_images !== 1) {
      return 'the site cannot run GPU tasks in an image'
    }
  }
  return dataMismatch(data, site.data)
}

/**
 * [NEED-8] Checks that the resources are available in combination. This fails if no node has both
 * the cores and the memory, or if the queues with such nodes have a shorter walltime limit.
 */
export function checkResourceCombination(
  task: {
    readonly cores: number
    readonly memory_mib: number
    readonly walltime_seconds: number
    readonly needs?: Needs | undefined
  },
  { largest = [] }: SiteResources,
): Outcome<undefined, { readonly reason: 'memory' | 'walltime'; readonly detail: string }> {
  if (largest.length === 0) return ok(undefined)
  for (const { cores, memory_mib: memory } of task.needs?.chunks ?? [task]) {
    const both = `${coresText(cores)} and ${mib(memory)}`
    const nodes = largest.filter((one) => one.cores >= cores && one.memory_mib >= memory)
    if (nodes.length === 0) {
      return refuse({ reason: 'memory', detail: `no node has both ${both}` })
    }
    const max = Math.max(...nodes.map((one) => one.walltime_seconds))
    if (task.walltime_seconds > max) {
      const detail =
        `a task requests ${formatDuration(task.walltime_seconds)}, but the limit for ${both} ` +
        `is ${formatDuration(max)}`
      return refuse({ reason: 'walltime', detail })
    }
  }
  return ok(undefined)
}

export function coresText(count: number): string {
  return count === 1 ? '1 core' : `${count} cores`
}

export function mib(count: number): string {
  return formatBytes(count * 2 ** 20)
}
