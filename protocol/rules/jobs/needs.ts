// Checks whether a site can run a task at all: nodes, graphics processors, licences and abilities
// of its scheduler, beside cores and memory. The home checks a site's offer, and the host itself.
// So a lack is found before there is a contract.
//
// Reasons, in order of precedence: cores [NEED-1], memory [NEED-2], ability [NEED-3], nodes
// [NEED-4], gpus [NEED-5], licences [NEED-6]. What no task can have together [NEED-8] comes after
// the walltime.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { integer, list, oneOf, optional, record, text, type Shaped } from '../../base/shape.ts'
import { formatBytes, formatDuration } from '../../base/units.ts'

/** Abilities of a scheduler, as it is set up at a site. */
export const abilityNames = [
  /** Tasks may take several nodes of one kind, or of several kinds. */
  'nodes',
  'chunks',
  'gpus',
  'licences',
  /** A task sees its directory under another path. */
  'seen_at',
  /** Tasks run under accounts of their owners, by the site's map. */
  'accounts',
] as const
export type Ability = (typeof abilityNames)[number]

export const chunkShape = record({
  nodes: integer({ min: 1, max: 65_536 }),
  cores: integer({ min: 1, max: 65_536 }),
  memory_mib: integer({ min: 1, max: 2 ** 32 }),
  gpus: integer({ min: 0, max: 1_024 }),
})
export type JobChunk = Shaped<typeof chunkShape>

export const licenseShape = record({
  name: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._@:-]{1,64}$/ }),
  count: integer({ min: 1, max: 65_536 }),
})
export type License = Shaped<typeof licenseShape>

/** The needs as a call has them. */
export const needsShape = record({
  /**
   * nodes, chunks: tasks on several nodes, of one kind and of several kinds. seen_at: a task sees
   * its directory under another path. accounts: tasks run under accounts of their owners.
   */
  abilities: list(oneOf(...abilityNames), { max: abilityNames.length }),
  chunks: optional(list(chunkShape, { min: 1, max: 16 })),
  gpus: integer({ min: 0, max: 65_536 }),
  licences: list(licenseShape, { max: 16 }),
})
export type Needs = Shaped<typeof needsShape>

/** The part of a job document that counts here. */
export interface Asking {
  readonly cores: number
  readonly memory_mib: number
  readonly gpus?: number
  readonly chunks?: readonly JobChunk[]
  readonly licences?: readonly License[]
  readonly seen_at?: string
}

/** Undefined for most jobs: they need only cores, memory and time. */
export function needsOf(job: Asking): Needs | undefined {
  const { chunks, gpus = 0, licences = [] } = job
  const abilities: Ability[] = []
  const several = chunks !== undefined && (chunks.length > 1 || chunks[0]!.nodes > 1)
  if (several) abilities.push('nodes')
  if (chunks !== undefined && chunks.length > 1) abilities.push('chunks')
  if (gpus > 0) abilities.push('gpus')
  if (licences.length > 0) abilities.push('licences')
  if (job.seen_at !== undefined) abilities.push('seen_at')
  if (abilities.length === 0) return undefined
  return { abilities, ...(several && { chunks }), gpus, licences }
}

/** [NEED-7] Why the sums of a job's chunks are not what it asks for; undefined: they are. */
export function chunkFault(job: Asking): string | undefined {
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
    : `the chunks are ${cores} cores, ${memoryMib} MiB and ${gpus} ` +
        `graphics processors, the job says ${job.cores}, ${job.memory_mib} and ${job.gpus ?? 0}`
}

/** What one task can have together. */
export const largestShape = record({
  cores: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  memory_mib: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  walltime_seconds: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
})
export type LargestTask = Shaped<typeof largestShape>
export const largestMax = 16

/** What a site has, by its offer or by the host's own knowledge. */
export interface Holdings {
  readonly coresTotal: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  readonly nodesTotal: number
  readonly gpusTotal: number
  readonly abilities: readonly string[]
  readonly licences: readonly License[]
  /** Where one queue has the largest nodes, another the longest walltime; absent: one has all. */
  readonly largest?: readonly LargestTask[]
}

export interface Lack {
  readonly reason: 'cores' | 'memory' | 'ability' | 'nodes' | 'gpus' | 'licences'
  readonly detail: string
}

const abilityTexts: Readonly<Record<Ability, string>> = {
  nodes: 'give a task several nodes',
  chunks: 'give a task nodes of several kinds',
  gpus: 'give a task graphics processors',
  licences: 'count licences',
  seen_at: 'show a task its directory where it was submitted from',
  accounts: 'run tasks under accounts of their own',
}

/** Why no task of this size can ever run at the site: the first reason that applies. */
export function lackOf(
  task: { readonly cores: number; readonly memory_mib: number; readonly needs?: Needs | undefined },
  site: Holdings,
): Outcome<undefined, Lack> {
  const { needs } = task
  const no = (reason: Lack['reason'], detail: string): Outcome<never, Lack> =>
    refuse({ reason, detail })
  // Each piece has to fit into one node.
  const pieces = needs?.chunks ?? [{ ...task, nodes: 1, gpus: needs?.gpus ?? 0 }]
  for (const piece of pieces) {
    const where = needs?.chunks === undefined ? 'a task wants' : 'a task wants nodes of'
    if (piece.cores > site.coresPerTaskMax) {
      const most = site.coresPerTaskMax
      return no('cores', `${where} ${coresText(piece.cores)}, the site has at most ${most}`)
    }
    if (piece.memory_mib > site.memoryMibPerTaskMax) {
      const [wanted, most] = [piece.memory_mib, site.memoryMibPerTaskMax].map(mib)
      return no('memory', `${where} ${wanted}, the site has at most ${most}`)
    }
  }
  if (task.cores > site.coresTotal) {
    return no('cores', `a task wants ${coresText(task.cores)}, the site has ${site.coresTotal}`)
  }
  if (!needs) return ok(undefined)
  const lacking = needs.abilities.find((ability) => !site.abilities.includes(ability))
  if (lacking) return no('ability', `the site cannot ${abilityTexts[lacking]}`)
  const nodes = pieces.reduce((sum, piece) => sum + piece.nodes, 0)
  if (needs.chunks && nodes > site.nodesTotal) {
    return no('nodes', `a task wants ${nodes} nodes, the site has ${site.nodesTotal}`)
  }
  if (needs.gpus > site.gpusTotal) {
    const detail = `a task wants ${needs.gpus} graphics processors, the site has ${site.gpusTotal}`
    return no('gpus', detail)
  }
  for (const { name, count } of needs.licences) {
    const has = site.licences.find((license) => license.name === name)?.count ?? 0
    if (count > has) return no('licences', `a task wants ${count} of ${name}, the site has ${has}`)
  }
  return ok(undefined)
}

/**
 * [NEED-8] Why no task can have all of this at once, though each of it is there: no node has as
 * many cores and as much memory, or the queue that has ends its tasks sooner.
 */
export function misfitOf(
  task: {
    readonly cores: number
    readonly memory_mib: number
    readonly walltime_seconds: number
    readonly needs?: Needs | undefined
  },
  { largest = [] }: Holdings,
): Outcome<undefined, { readonly reason: 'memory' | 'walltime'; readonly detail: string }> {
  if (largest.length === 0) return ok(undefined)
  for (const { cores, memory_mib: memory } of task.needs?.chunks ?? [task]) {
    const both = `${coresText(cores)} and ${mib(memory)}`
    const nodes = largest.filter((one) => one.cores >= cores && one.memory_mib >= memory)
    if (nodes.length === 0) {
      return refuse({ reason: 'memory', detail: `no node has both ${both}` })
    }
    const most = Math.max(...nodes.map((one) => one.walltime_seconds))
    if (task.walltime_seconds > most) {
      const detail =
        `a task wants ${formatDuration(task.walltime_seconds)}, ` +
        `one with ${both} may run for ${formatDuration(most)}`
      return refuse({ reason: 'walltime', detail })
    }
  }
  return ok(undefined)
}

function coresText(count: number): string {
  return count === 1 ? '1 core' : `${count} cores`
}

function mib(count: number): string {
  return formatBytes(count * 2 ** 20)
}
