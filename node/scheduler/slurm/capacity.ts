// Parses the capacity that Slurm's nodes provide to this site's tasks, and explains why it may be
// zero. Pure.
//
// Tasks are submitted to the configured partitions or to Slurm's default partition. Only those are
// counted, because the site cannot offer resources of other partitions.

import { compareBytes } from '../../../protocol/base/ids.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { cpuFeatureNamed } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { parseIndexes } from '../batch/indexes.ts'
import {
  commonNode,
  type Capacity,
  type NodeCapacity,
  type NodeGroup,
  type QueueCapacity,
} from '../capacity.ts'
import { largestNodes } from '../largest.ts'
import { parseTime, phaseOf } from './output.ts'
import { isProxy, isProxyJob, noProxies, proxiesOf, proxyPartitionText } from './proxies.ts'

/** Fields for `sinfo -O`. */
export const nodeFields = [
  'NodeList',
  'Partition',
  'StateLong',
  'CPUsState',
  'Memory',
  'AllocMem',
  'Time',
  'Gres',
  'GresUsed',
  'Available',
  'MaxCPUsPerNode',
  'Features',
]
  .map((field) => `${field}:|`)
  .join(',')

interface NodesSeen {
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryBytesTotal: number
  readonly memoryBytesFree: number
  readonly nodesTotal: number
  readonly gpusTotal: number
  readonly gpusFree: number
  readonly gpuModels: readonly string[]
  readonly nodeFeatures?: readonly string[]
  readonly node?: NodeCapacity
  readonly queues: readonly QueueCapacity[]
  readonly reasons: NonNullable<Capacity['reasons']>
}

/** A node as reported for one of its partitions. */
export interface NodeRow {
  readonly node: string
  readonly partition: string
  readonly isDefault: boolean
  readonly state: string
  /** Partition state: `up` if the partition accepts and starts jobs. */
  readonly available: string
  readonly usable: boolean
  readonly cores: number
  readonly coresFree: number
  readonly coresAllocated: number
  readonly coresPerTaskMax: number
  readonly memoryBytes: number
  readonly memoryBytesFree: number
  readonly walltimeSecondsMax: number
  readonly gpus: number
  readonly gpusFree: number
  readonly gpuModels: readonly string[]
  readonly features: readonly string[]
  readonly lacksMemory?: true
  /** What the node has, also while it is down. */
  readonly hardware: Pick<NodeGroup, 'cores' | 'memoryMib' | 'gpuTypes'>
}

/**
 * States of nodes that are operational and accept jobs. A `planned` or `mixed-` node is reserved
 * for a larger job and accepts shorter jobs until then. The other flags indicate power saving and
 * scheduled reboots. Excluded are `*` (not responding), `$` (maintenance) and `^` (rebooting). A
 * `reserved` node is idle within a reservation, and a `blocked` one beside a job that has its
 * topology block to itself, so nothing on them is free until that ends.
 */
const working = /^(idle|mixed|allocated|completing|planned|reserved|blocked)[+~#%!@-]*$/
/** A node in a maintenance reservation can be reserved for a later time. */
const reservable = /^(idle|mixed|allocated|completing|planned|reserved|blocked|maint)[+~#%!@$-]*$/

/**
 * Parses `sinfo -N`, which prints one line per node and partition. A node in several partitions is
 * counted once in the totals.
 *
 * @param only comma-separated partition names; the default partition if omitted
 * @param constraint excludes the nodes that lack its features
 * @returns undefined if a line is malformed
 */
export function parseNodes(
  text: string,
  only?: string,
  constraint?: string,
): NodesSeen | undefined {
  const withProxies = parseAllNodeRows(text)
  if (!withProxies) return undefined
  const all = withProxies.filter((row) => !isProxy(row))
  const { byDefault, partitions: forwarding } = proxiesOf(withProxies)
  const selected = only?.split(',') ?? (byDefault === undefined ? [] : [byDefault])
  const names = selected.filter((name) => !forwarding.includes(name))
  const named = all.filter(({ partition }) => names.includes(partition))
  const rows = named.filter(({ features }) => satisfies(features, constraint)).map(withMemory)
  const nodes = [
    ...new Map(
      rows.toSorted((a, b) => Number(a.usable) - Number(b.usable)).map((row) => [row.node, row]),
    ).values(),
  ].filter(({ usable }) => usable)
  const sum = (pick: (row: NodeRow) => number): number =>
    nodes.reduce((total, row) => total + pick(row), 0)
  // A feature remains known while its nodes are down, so that its jobs wait for them.
  const nodeFeatures = [...new Set(rows.flatMap((row) => row.features))]
    .filter((one) => cpuFeatureNamed(one) !== undefined)
    .toSorted(compareBytes)
  return {
    ...(nodeFeatures.length > 0 && { nodeFeatures }),
    coresTotal: sum((row) => row.cores),
    coresFree: sum((row) => row.coresFree),
    memoryBytesTotal: sum((row) => row.memoryBytes),
    memoryBytesFree: sum((row) => row.memoryBytesFree),
    gpusTotal: sum((row) => row.gpus),
    gpusFree: sum((row) => row.gpusFree),
    gpuModels: [...new Set(nodes.flatMap((row) => row.gpuModels))].toSorted(compareBytes),
    nodesTotal: nodes.length,
    ...commonNode(nodes),
    queues: [...Map.groupBy(rows, (row) => row.partition)].map(([name, own]) => queueOf(name, own)),
    reasons: [
      ...selected.filter((name) => forwarding.includes(name)).map(proxyPartitionText),
      ...reasonsOf(all, only ?? byDefault, names),
      ...(named.length > 0 && rows.length === 0
        ? [`no node in Slurm partition ${names.join(', ')} has the features ${constraint}`]
        : []),
    ],
  }
}

/** Evaluates `a&b` and `a|b`. Any node may satisfy an expression with counts or parentheses. */
export function satisfies(features: readonly string[], constraint: string | undefined): boolean {
  const has = (name: string): boolean => features.includes(name)
  if (constraint === undefined) return true
  if (/^[\w.:=+&,-]+$/.test(constraint)) return constraint.split(/[&,]/).every(has)
  return !/^[\w.:=+|-]+$/.test(constraint) || constraint.split('|').some(has)
}

/** Slurm starts any job on a node without RealMemory, so the offer should exclude few. */
const assumedBytesPerCore = 4_096 * mebibyte

/** RealMemory defaults to 1 MiB. */
export function withMemory(row: NodeRow): NodeRow {
  if (row.memoryBytes !== mebibyte) return row
  const [memoryBytes, memoryBytesFree] = [
    row.cores * assumedBytesPerCore,
    row.coresFree * assumedBytesPerCore,
  ]
  return { ...row, memoryBytes, memoryBytesFree, lacksMemory: true }
}

/** Returns the compute nodes in the output of `sinfo -N`, or undefined if a line is malformed. */
export function parseNodeRows(
  text: string,
  usableFor?: 'jobs' | 'reservations',
): NodeRow[] | undefined {
  return parseAllNodeRows(text, usableFor)?.filter((row) => !isProxy(row))
}

/** Includes the proxy nodes. */
export function parseAllNodeRows(
  text: string,
  usableFor: 'jobs' | 'reservations' = 'jobs',
): NodeRow[] | undefined {
  const rows = text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => parseNode(line, usableFor === 'jobs' ? working : reservable))
  return rows.every((row) => row !== undefined) ? rows : undefined
}

function parseNode(line: string, usableStates: RegExp): NodeRow | undefined {
  const fields = line.split('|').map((field) => field.trim())
  const [node = '', partition = '', state = '', cpus = '', memory, allocated, limit = ''] = fields
  const [gres = '', gresUsed = '', available = 'up', maxCpus = '', features = ''] = fields.slice(7)
  const cores = /^(\d{1,9})\/(\d{1,9})\/(\d{1,9})\/(\d{1,9})$/.exec(cpus)
  const walltimeSecondsMax = parseTimeLimit(limit)
  const isUp = available === 'up' || available === ''
  const usable = usableStates.test(state) && isUp
  const isOpen = acceptsJobs({ usable, state })
  // A node that is down may not report its memory.
  const memoryBytes = usable ? mebibytes(memory) : 0
  const allocatedBytes = usable ? mebibytes(allocated) : 0
  if (!cores || walltimeSecondsMax === undefined) return undefined
  if (memoryBytes === undefined || allocatedBytes === undefined) return undefined
  const total = usable ? Number(cores[4]) : 0
  return {
    node,
    state,
    usable,
    available: isUp ? 'up' : available,
    partition: partition.replace(/\*$/, ''),
    isDefault: partition.endsWith('*'),
    cores: total,
    coresFree: isOpen ? Number(cores[2]) : 0,
    coresAllocated: Number(cores[1]),
    coresPerTaskMax: /^\d{1,9}$/.test(maxCpus) ? Math.min(total, Number(maxCpus)) : total,
    memoryBytes,
    memoryBytesFree: isOpen ? Math.max(0, memoryBytes - allocatedBytes) : 0,
    walltimeSecondsMax,
    gpus: usable ? gpusOf(gres) : 0,
    gpuModels: usable ? gpuModelsOf(gres) : [],
    features: features.split(','),
    hardware: {
      cores: Number(cores[4]),
      memoryMib: (mebibytes(memory) ?? 0) / mebibyte,
      gpuTypes: [
        ...new Set(gpuEntries(gres).flatMap(({ model = '', count }) => (count > 0 ? model : []))),
      ],
    },
    gpusFree: isOpen ? Math.max(0, gpusOf(gres) - gpusOf(gresUsed)) : 0,
  }
}

function acceptsJobs({ usable, state }: Pick<NodeRow, 'usable' | 'state'>): boolean {
  return usable && !/^(reserved|blocked)/.test(state)
}

function queueOf(name: string, rows: readonly NodeRow[]): QueueCapacity {
  const maxOf = (pick: (row: NodeRow) => number): number => Math.max(0, ...rows.map(pick))
  const sum = (pick: (row: NodeRow) => number): number =>
    rows.reduce((total, row) => total + pick(row), 0)
  const gpusPerNodeMax = maxOf((row) => row.gpus)
  return {
    name,
    coresTotal: sum((row) => row.cores),
    coresFree: sum((row) => row.coresFree),
    walltimeSecondsMax: maxOf((row) => row.walltimeSecondsMax),
    memoryBytesPerNodeMax: maxOf((row) => row.memoryBytes),
    coresPerNodeMax: maxOf((row) => row.coresPerTaskMax),
    ...(gpusPerNodeMax < sum((row) => row.gpus) && { gpusPerNodeMax }),
    ...(rows.some((row) => row.lacksMemory) && { lacksMemory: true }),
    nodes: largestNodes(
      rows.map(({ coresPerTaskMax: cores, memoryBytes }) => ({ cores, memoryBytes })),
    ),
  }
}

/** Maximum number of items that a message lists. */
const listedMax = 8

/** sinfo omits a partition whose nodes are all hidden, as if it did not exist. */
const cloudHint = '. Slurm 22.05 lists powered-down cloud nodes only with PrivateData=cloud'

/** Explains why the selected partitions provide no capacity. Empty if all of them provide some. */
function reasonsOf(
  all: readonly NodeRow[],
  only: string | undefined,
  names: readonly string[],
): string[] {
  // Sort, because Slurm's order is not stable.
  const order = all.toSorted(
    (a, b) => Number(b.isDefault) - Number(a.isDefault) || compareBytes(a.partition, b.partition),
  )
  const known = [...new Set(order.map((row) => row.partition))]
  const has = known.length === 0 ? 'it reports no partitions with nodes' : `it has ${listed(known)}`
  const missing = names.filter((name) => !known.includes(name))
  if (only === undefined && names.length === 0) {
    return [`Slurm has no default partition, and none is configured; ${has}${cloudHint}`]
  }
  const reasons =
    missing.length === 0 ? [] : [`Slurm has no partition ${missing.join(', ')}; ${has}${cloudHint}`]
  for (const name of names) {
    const rows = all.filter((row) => row.partition === name)
    const [first] = rows
    if (!first || rows.some(acceptsJobs)) continue
    if (first.available !== 'up') {
      const state = first.available === 'inact' ? 'inactive' : first.available
      reasons.push(`Slurm partition ${name} is not starting jobs: its state is ${state}`)
    } else {
      const states = listed(rows.map(({ node, state }) => `${node} is ${state}`))
      reasons.push(`no node in Slurm partition ${name} is available: ${states}`)
    }
  }
  return reasons
}

function listed(items: readonly string[]): string {
  const more = items.length - listedMax
  return `${items.slice(0, listedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/**
 * Converts a time limit to seconds: `30`, `30:00`, `1:00:00`, `2-12:00:00`, `infinite`. No limit is
 * represented as 366 days.
 */
export function parseTimeLimit(text: string): number | undefined {
  if (/^(infinite|unlimited)$/i.test(text.trim())) return 366 * 86_400
  return parseTime(text)
}

/** Counts the GPUs in `gpu:2`, `gpu:a100:4(S:0-1),nvme:1` or `gpu:(null):2(IDX:0-1)`. */
export function gpusOf(gres: string): number {
  return gpuEntries(gres).reduce((sum, { count }) => sum + count, 0)
}

function gpuModelsOf(gres: string): string[] {
  return gpuEntries(gres).flatMap(({ model, count }) => (count > 0 ? (model ?? []) : []))
}

/** Parses `gpu[:type][:no_consume][:count]`. Slurm prints a missing type as `(null)`. */
function gpuEntries(gres: string): { readonly model?: string; readonly count: number }[] {
  const entries = gres.replaceAll(/:\(null\)|:no_consume|\([^)]*\)/g, '').split(',')
  return entries.flatMap((entry) => {
    const found = /^gpu(?::([\w.-]+))??(?::(\d{1,6}))?$/.exec(entry.trim())
    if (!found) return []
    const [, model, count = '1'] = found
    return { ...(model !== undefined && { model }), count: Number(count) }
  })
}

/** Parses `scontrol -o show licenses`. The totals include licenses that other clusters use. */
export function parseLicenses(text: string): { readonly name: string; readonly count: number }[] {
  return text.split('\n').flatMap((line) => {
    const match = /^LicenseName=(\S+) .*?\bTotal=(\d{1,9})\b/.exec(line)
    return match ? [{ name: match[1] ?? '', count: Number(match[2]) }] : []
  })
}

function mebibytes(text: string | undefined): number | undefined {
  return /^[0-9]{1,9}$/.test(text?.trim() ?? '') ? Number(text) * mebibyte : undefined
}

/** Free cores would not start such a task. */
const notEligible = /^(Dependency|BeginTime|JobArrayTaskLimit)/

/** Counts the eligible pending tasks and the running ones in the output for `countsArguments`. */
export function parseCounts(
  text: string,
  proxies = noProxies,
): { readonly queued: number; readonly running: number } {
  let queued = 0
  let running = 0
  for (const line of text.split('\n')) {
    const [index = '', state = '', partition = '', nodeList = '', priority = '', reason = ''] =
      line.split('|')
    if (isProxyJob({ partition, nodeList }, proxies)) continue
    const phase = phaseOf(state, reason, priority)
    if (phase === 'queued' && !notEligible.test(reason)) {
      queued += index === 'N/A' ? 1 : (parseIndexes(index)?.length ?? 1)
    } else if (phase === 'running') running++
  }
  return { queued, running }
}
