// Computes the capacity of a namespace from its quotas, its pods and the cluster's nodes. Pure.

import { commonNode, type Capacity } from '../capacity.ts'
import { largestNodes } from '../largest.ts'
import { gpuModelLabelDefault, gpuResourceDefault, type ManifestConfig } from './manifest.ts'
import { condition, entry, field, outputOption, parseLines } from './template.ts'

export const queueName = 'default'

type GpuConfig = Pick<ManifestConfig, 'gpuResource' | 'gpuModelLabel'>

function kindsOf({
  gpuResource = gpuResourceDefault,
  gpuModelLabel = gpuModelLabelDefault,
}: GpuConfig) {
  const requested = (name: string): string =>
    `{{range .spec.containers}}${entry('.resources.requests', name)},{{end}}`
  /** Prints `hard:used,` for each name under which a quota can limit the resource. */
  const limited = (...names: readonly string[]): string =>
    names.map((name) => `${entry('.spec.hard', name)}:${entry('.status.used', name)},`).join('')
  return {
    Node: {
      ready: condition('Ready', 'True', 'true'),
      cordoned: field('.spec.unschedulable'),
      taints: '{{range .spec.taints}}{{if ne .effect "PreferNoSchedule"}}{{.key}},{{end}}{{end}}',
      cores: field('.status.allocatable.cpu'),
      memory: field('.status.allocatable.memory'),
      gpus: entry('.status.allocatable', gpuResource),
      model: entry('.metadata.labels', gpuModelLabel),
    },
    ResourceQuota: {
      scopes: '{{range .spec.scopes}}{{.}},{{end}}{{if .spec.scopeSelector}}selector,{{end}}',
      cores: limited('cpu', 'requests.cpu', 'limits.cpu'),
      memory: limited('memory', 'requests.memory', 'limits.memory'),
      gpus: limited(`requests.${gpuResource}`),
    },
    Pod: {
      phase: field('.status.phase'),
      node: '{{if .spec.nodeName}}true{{end}}',
      cores: requested('cpu'),
      memory: requested('memory'),
      gpus: requested(gpuResource),
    },
  }
}

export function capacityOption(config: GpuConfig): string {
  return outputOption(kindsOf(config))
}

const suffixes = new Map<string, number>([
  ...['n', 'u', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E'].map(
    (suffix, at) => [suffix, 1_000 ** (at - 3)] as const,
  ),
  ...['Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei'].map((suffix, at) => [suffix, 1_024 ** (at + 1)] as const),
])

/** Parses a quantity such as `500m`, `2Gi` or `1e3`. Returns 0 for '', and NaN if it is invalid. */
export function parseQuantity(text: string): number {
  if (text === '') return 0
  const [, number, suffix = ''] =
    /^(\+?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)([a-zA-Z]*)$/.exec(text) ?? []
  return Number(number) * (suffixes.get(suffix) ?? Number.NaN)
}

/** The output of `capacityOption` for each kind. */
export interface CapacityOutput {
  readonly quotas: string
  readonly pods: string
  /** Undefined if the daemon may not list nodes. */
  readonly nodes: string | undefined
}

type Resource = 'cores' | 'memory' | 'gpus'

/** Scopes that include the driver's pods, which have a deadline and request resources. */
const ownScopes = new Set(['', 'Terminating', 'NotBestEffort'])

/** Returns undefined if an output cannot be parsed. */
export function parseCapacity(
  output: CapacityOutput,
  config: GpuConfig & { readonly walltimeSecondsMax: number },
): Capacity | undefined {
  const kinds = kindsOf(config)
  const allQuotas = parseLines(output.quotas, kinds)?.ResourceQuota
  const pods = parseLines(output.pods, kinds)?.Pod
  const allNodes = output.nodes === undefined ? [] : parseLines(output.nodes, kinds)?.Node
  if (!allQuotas || !pods || !allNodes) return undefined
  const quotas = allQuotas.filter(({ scopes }) => scopes.split(',').every((s) => ownScopes.has(s)))
  const tolerated = ['', config.gpuResource ?? gpuResourceDefault]
  const nodes = allNodes.filter(
    ({ ready, cordoned, taints }) =>
      ready !== '' && cordoned === '' && taints.split(',').every((key) => tolerated.includes(key)),
  )
  const amountOf = (resource: Resource): { total: number; free: number } => {
    const limits = quotas
      .flatMap((quota) => quota[resource].split(','))
      .filter((pair) => pair !== '' && !pair.startsWith(':'))
      .map((pair) => pair.split(':').map(parseQuantity))
    if (limits.length > 0) {
      const total = Math.min(...limits.map(([hard = 0]) => hard))
      return wholeUnits(total, Math.min(...limits.map(([hard = 0, used = 0]) => hard - used)))
    }
    const total = sum(nodes.map((node) => whole(parseQuantity(node[resource]))))
    const placed = pods.filter(({ node }) => node !== '')
    const used = sum(placed.flatMap((pod) => pod[resource].split(',').map(parseQuantity)))
    return wholeUnits(total, total - used)
  }
  const [cores, memory, gpus] = [amountOf('cores'), amountOf('memory'), amountOf('gpus')]
  // A task can exceed neither a node nor the quota.
  const sizes = nodes.map((node) => ({
    cores: Math.min(cores.total, whole(parseQuantity(node.cores))),
    memoryBytes: Math.min(memory.total, whole(parseQuantity(node.memory))),
  }))
  const numbers = [cores, memory, gpus, ...sizes].flatMap((one) => Object.values(one))
  if (!numbers.every(Number.isSafeInteger)) return undefined
  const largest = largestNodes(
    sizes.length > 0 ? sizes : [{ cores: cores.total, memoryBytes: memory.total }],
  )
  const models = nodes.filter((node) => parseQuantity(node.gpus) > 0).map(({ model }) => model)
  const isEmpty = cores.total === 0 || memory.total === 0
  return {
    coresTotal: cores.total,
    coresFree: cores.free,
    memoryBytesTotal: memory.total,
    memoryBytesFree: memory.free,
    tasksQueued: pods.filter(({ phase }) => phase === 'Pending').length,
    tasksRunning: pods.filter(({ phase }) => phase === 'Running').length,
    queues: [
      {
        name: queueName,
        coresTotal: cores.total,
        coresFree: cores.free,
        walltimeSecondsMax: config.walltimeSecondsMax,
        coresPerNodeMax: Math.max(0, ...largest.map((node) => node.cores)),
        memoryBytesPerNodeMax: Math.max(0, ...largest.map((node) => node.memoryBytes)),
        ...(largest.length > 1 && { nodes: largest }),
      },
    ],
    nodesTotal: Math.max(1, nodes.length),
    ...(sizes.length > 1 && commonNode(sizes)),
    gpusTotal: gpus.total,
    gpusFree: gpus.free,
    gpuModels: [...new Set(models)].filter((model) => model !== '').toSorted(),
    ...(isEmpty && { reasons: [whyEmpty(output, allNodes.length, nodes.length)] }),
  }
}

/** Returns the most GPUs that a node has, or undefined if no node has any. */
export function parseGpusPerNode(nodes: string, config: GpuConfig): number | undefined {
  const counts = parseLines(nodes, kindsOf(config))?.Node.map(({ gpus }) => parseQuantity(gpus))
  return counts?.reduce((a, b) => Math.max(a, b), 0) || undefined
}

function whyEmpty({ nodes }: CapacityOutput, listed: number, usable: number): string {
  if (nodes === undefined) {
    return 'the namespace has no quota of both CPU and memory, and the daemon may not list nodes'
  }
  if (usable > 0) return 'the quota of the namespace allows less than one core, or no memory'
  return listed === 0
    ? 'Kubernetes has no node that matches scheduler.node_selector'
    : `none of the ${listed} Kubernetes nodes is ready, schedulable and free of taints`
}

function wholeUnits(total: number, free: number): { total: number; free: number } {
  return { total: whole(total), free: Math.max(0, whole(free)) }
}

/** Rounds down, but tolerates the rounding error in a sum of millicores. */
function whole(amount: number): number {
  return Math.min(Math.floor(amount + 1e-6), Number.MAX_SAFE_INTEGER)
}

function sum(amounts: readonly number[]): number {
  return amounts.reduce((a, b) => a + b, 0)
}
