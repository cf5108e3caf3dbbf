// Computes the tasks, nodes, cores, GPUs and memory that Slurm's options request in combination, as
// sbatch and slurmctld 22.05 do.
// - Tasks: GPUs x --ntasks-per-gpu; else --ntasks; else nodes x --ntasks-per-node; else --gpus /
//   --gpus-per-task; else one per node, times the sockets and cores of -B.
// - Cores per node: its tasks x --cpus-per-task, or its GPUs x --cpus-per-gpu if that is larger.
// - Nodes: one by default, the minimum of a range, and never more than there are tasks.

import { divUp } from '../../base/units.ts'
import { integerIn, type ChunkOption, type JobOptions } from '../options/job-options.ts'
import {
  countOf,
  distributeWithGpus,
  layoutError,
  layoutOptions,
  nodesMax,
} from '../options/node-layout.ts'
import {
  addError,
  describeLine,
  expected,
  ignore,
  note,
  recordSetting,
  recordSource,
  refuseValue,
  selectNodes,
  unsupported,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { countIn, slurmMib } from '../options/quantities.ts'

/** The variable that tells srun how many processes to start. */
export const tasksVariable = 'SLURM_NTASKS'

type OptionsByName = ReadonlyMap<string, ParsedOption>

interface Counts {
  readonly reading: Reading
  readonly given: OptionsByName
}

export interface Layout {
  /** The number of components; more than one for a heterogeneous job. */
  readonly components?: number
  readonly chunks: readonly ChunkOption[]
  /** The number of processes that srun starts by default. */
  readonly tasks: number
}

/** Computes the layout of one component. Returns undefined after an error. */
export function sbatchLayout(reading: Reading, given: OptionsByName): Layout | undefined {
  const before = reading.faults.length
  const counts = { reading, given }
  const requestedGpus = gpuCounts(counts)
  const nodes = nodesOf(counts) ?? nodesByGpus(counts, requestedGpus)
  const extra = extraInfo(counts)
  const perTask = count(counts, 'cpus-per-task') ?? 1
  const perGpu = count(counts, 'cpus-per-gpu') ?? 0
  rejectConflicts(counts)
  if (reading.faults.length > before) return undefined
  const { tasks: all, gpus } = tasksOf(counts, { nodes, extra, gpus: requestedGpus })
  if (reading.faults.length > before) return undefined
  const used = nodes === undefined ? nodesByTasks(counts, all, gpus) : Math.min(nodes, all)
  // In other cases, -B has already determined the task count, or only constrains node selection.
  const isLeast = given.has('ntasks-per-gpu') && !given.has('ntasks')
  const minimum = Math.max(count(counts, 'mincpus') ?? 1, isLeast ? extra : 1)
  const groups = distributeWithGpus(used, { tasks: all, gpus: gpus.total ?? 0 })
  const chunks = groups.map(({ nodes: many, tasks, gpus: share }): ChunkOption => {
    const own = gpus.perNode ?? (gpus.total === undefined ? (gpus.perTask ?? 0) * tasks : share)
    const cores = Math.max(tasks * perTask, own * perGpu, minimum)
    return { nodes: many, cores, gpus: own, memoryMib: memoryOfNode(counts, { cores, gpus: own }) }
  })
  const error = layoutError(chunks)
  if (error !== undefined) {
    addError(
      reading,
      given.get('nodes') ?? given.get('ntasks') ?? firstOf(given),
      'bad_value',
      error,
    )
  }
  return reading.faults.length > before ? undefined : { chunks, tasks: all }
}

/** Pairs of options that are mutually exclusive in sbatch. */
const exclusivePairs: readonly (readonly [option: string, other: string])[] = [
  ['cpus-per-gpu', 'cpus-per-task'],
  ['ntasks-per-gpu', 'ntasks-per-node'],
  ['ntasks-per-gpu', 'gpus-per-task'],
  ['ntasks-per-gpu', 'gpus-per-socket'],
]

function rejectConflicts({ reading, given }: Counts): void {
  for (const [option, other] of exclusivePairs) {
    const item = given.get(option)
    const first = given.get(other)
    if (item && first) {
      const why = `mutually exclusive with ${first.written} (${describeLine(first)}); use only one of them`
      addError(reading, item, 'bad_value', why)
    }
  }
  const counting = ['gpus', 'ntasks', 'ntasks-per-node', 'nodes', 'extra-node-info']
  const needs = [
    ['gpus-per-task', counting],
    ['ntasks-per-gpu', [...counting, 'gpus-per-node', 'gres']],
  ] as const
  for (const [option, others] of needs) {
    const item = given.get(option)
    if (!item || others.some((name) => given.has(name))) continue
    const detail = 'requires --gpus, --nodes or a number of tasks'
    addError(reading, item, 'bad_value', detail)
  }
}

function firstOf(given: OptionsByName): ParsedOption {
  return [...given.values()][0]!
}

/** Applies the combined layout, and records all the options that contributed to it. */
export function applyLayout(reading: Reading, given: OptionsByName, layout: Layout): void {
  const { chunks, tasks, components = 1 } = layout
  const options = perCore(given, layoutOptions(chunks))
  const { cores, ...rest } = options
  const countsCores = [...given.keys()].some((name) => !/^(mem|gres|gpus)/.test(name))
  const shown: JobOptions = countsCores || (cores ?? 1) > 1 ? options : rest
  if (Object.keys(shown).length > 0) reading.options.push(shown)
  const from = (...names: readonly string[]): ParsedOption | undefined =>
    [...given].find(([name]) => names.includes(name.split(' ')[0]!))?.[1]
  const cells = [
    'ntasks',
    'ntasks-per-node',
    'cpus-per-task',
    'extra-node-info',
    'nodes',
    'ntasks-per-gpu',
    'cpus-per-gpu',
    'mincpus',
    'cores-per-socket',
    'sockets-per-node',
    'gpus-per-task',
  ]
  const sources: readonly (readonly [keyof JobOptions, ParsedOption | undefined])[] = [
    ['chunks', from('nodes', ...cells) ?? firstOf(given)],
    ['cores', from(...cells)],
    ['memoryMib', from('mem', 'mem-per-cpu', 'mem-per-gpu')],
    ['memoryMibPerCore', from('mem-per-cpu')],
    ['gpus', from('gpus', 'gpus-per-node', 'gres', 'gpus-per-task', 'gpus-per-socket')],
  ]
  for (const [key, item] of sources) {
    if (item && (shown[key] !== undefined || (shown.chunks && key !== 'memoryMibPerCore'))) {
      recordSource(reading, key, item)
    }
  }
  for (const item of given.values()) {
    recordSetting(reading, item)
  }
  const runVariables = [
    ...variablesOf(given, tasks),
    ...(components > 1 ? [{ name: 'SLURM_HET_SIZE', value: String(components) }] : []),
  ]
  if (runVariables.length > 0) reading.options.push({ runVariables })
  if (tasks > 1 && !given.keys().some((name) => /^(ntasks|gpus|extra-node-info)/.test(name)))
    reading.options.push({ hasImpliedTasks: true })
}

const variableOf: readonly (readonly [option: string, variable: string])[] = [
  ['cpus-per-task', 'SLURM_CPUS_PER_TASK'],
  ['ntasks-per-node', 'SLURM_NTASKS_PER_NODE'],
  ['gpus-per-node', 'SLURM_GPUS_PER_NODE'],
  ['gpus-per-task', 'SLURM_GPUS_PER_TASK'],
  ['cpus-per-gpu', 'SLURM_CPUS_PER_GPU'],
]

/** Returns the variables that sbatch derives from its options, including the task count. */
function variablesOf(given: OptionsByName, tasks: number): { name: string; value: string }[] {
  const variables = variableOf.flatMap(([option, name]) => {
    const value = given.get(option)?.value
    return value === undefined ? [] : [{ name, value }]
  })
  if (tasks > 1 || given.has('ntasks'))
    variables.push({ name: tasksVariable, value: String(tasks) })
  const perCpu = given.get('mem-per-cpu')
  const mib = perCpu && slurmMib(perCpu.value)
  if (mib?.ok) variables.push({ name: 'SLURM_MEM_PER_CPU', value: String(mib.value) })
  return variables
}

/**
 * On a single node, keeps memory per core as such, so that it scales if the cores are overridden.
 */
function perCore(given: OptionsByName, options: JobOptions): JobOptions {
  const item = given.get('mem-per-cpu')
  const mib = item && slurmMib(item.value)
  if (!mib?.ok || options.memoryMib === undefined) return options
  const { memoryMib, ...rest } = options
  return { ...rest, memoryMibPerCore: mib.value }
}

function count({ reading, given }: Counts, name: string): number | undefined {
  return countOf(reading, given.get(name))
}

/** Parses N, N-M or N-, where a k suffix multiplies by 1024. */
function nodesOf(counts: Counts): number | undefined {
  const item = counts.given.get('nodes')
  if (!item) return undefined
  const match = /^([0-9]{1,6})(k?)(?:-([0-9]{0,6})(k?))?$/i.exec(item.value)
  const least = match ? Number(match[1]) * (match[2] === '' ? 1 : 1_024) : 0
  const max = match?.[3] ? Number(match[3]) * (match[4] === '' ? 1 : 1_024) : least
  if (least >= 1 && least <= nodesMax && (max >= least || match![3] === '')) return least
  expected(counts.reading, item, 'a number of nodes such as 4 or 2-4')
  return undefined
}

/** Derives the node count if both the total GPUs and the GPUs per node are specified. */
function nodesByGpus(
  { reading, given }: Counts,
  { total, perNode }: GpuCounts,
): number | undefined {
  if (!total || !perNode) return undefined
  if (total % perNode === 0) return total / perNode
  expected(reading, given.get('gpus')!, `a multiple of the ${perNode} GPUs per node`, String(total))
  return undefined
}

/** Returns the product of sockets, cores and threads from -B and related options; 1 by default. */
function extraInfo(counts: Counts): number {
  const item = counts.given.get('extra-node-info')
  if (!item && !counts.given.has('nodes')) return 1
  const own = ['sockets-per-node', 'cores-per-socket']
    .map((name) => count(counts, name) ?? 1)
    .reduce((a, b) => a * b)
  if (!item) return own
  const parts = item.value.split(':')
  let product = 1
  for (const part of parts) {
    const value = part === '*' ? 1 : countIn(part.split('-')[0]!, 1_024)
    if (value === undefined || parts.length > 3) {
      expected(counts.reading, item, 'sockets:cores:threads such as 2:10')
      return 1
    }
    product *= value
  }
  return product
}

interface GpuCounts {
  readonly total: number | undefined
  readonly perNode: number | undefined
  readonly perTask: number | undefined
}

function gpuCounts(counts: Counts): GpuCounts {
  const { given, reading } = counts
  const gres = gresGpus(counts)
  const perSocket = gpuCount(counts, 'gpus-per-socket')
  if (perSocket !== undefined && !given.has('sockets-per-node')) {
    unsupported(reading, given.get('gpus-per-socket')!, 'requires --sockets-per-node')
  }
  const sockets = count(counts, 'sockets-per-node') ?? 1
  return {
    total: gpuCount(counts, 'gpus'),
    perNode:
      gpuCount(counts, 'gpus-per-node') ??
      gres ??
      (perSocket === undefined ? undefined : perSocket * sockets),
    perTask: gpuCount(counts, 'gpus-per-task'),
  }
}

/** Parses `2`, `v100:2` or `a100`. Mixed GPU types are rejected. */
function gpuCount(counts: Counts, name: string): number | undefined {
  const item = counts.given.get(name)
  return item && gpuList(counts.reading, item, item.value.split(','))
}

/** Parses `2`, `v100`, `1080ti` or `3090:2`. Slurm would take `4k` for a count. */
function gpuPart(part: string): { model: string; count: number } | undefined {
  if (/^[0-9]+[kmgtp](i?b)?$/i.test(part)) return undefined
  const match = /^(?:([\w.-]+):([0-9]+)|([0-9]+)|([0-9]*[A-Za-z_][\w.-]*))$/.exec(part)
  const count = integerIn(match?.[2] ?? match?.[3] ?? '1', { min: 0, max: 65_536 })
  if (!match || count === undefined) return undefined
  return { model: match[1] ?? match[4] ?? '', count }
}

function gpuList(
  reading: Reading,
  item: ParsedOption,
  parts: readonly string[],
): number | undefined {
  let sum = 0
  const models = new Set<string>()
  for (const part of parts) {
    const read = gpuPart(part)
    if (!read) {
      expected(reading, item, 'a number such as 2')
      return undefined
    }
    if (read.model !== '') models.add(read.model)
    sum += read.count
  }
  const [gpuModel] = models
  if (models.size > 1) unsupported(reading, item, 'multiple GPU types are not supported')
  if (gpuModel !== undefined) {
    reading.options.push({ gpuModel })
    recordSource(reading, 'gpuModel', item)
  }
  return sum
}

/** Parses `gpu:2` or `gpu:v100:2`. Other generic resources are cluster-specific. */
function gresGpus({ reading, given }: Counts): number | undefined {
  const item = given.get('gres')
  if (!item || /^(none|)$/i.test(item.value)) return undefined
  const gpus: string[] = []
  for (const part of item.value.split(',')) {
    const match = /^(?:gres[:/])?gpu(?::(.*))?$/i.exec(part)
    if (match) gpus.push(match[1] ?? '1')
    else if (!part.endsWith(':0')) {
      selectNodes(reading, item, { kind: 'gres', value: part.replace(/^gres[:/]/, '') }, part)
    }
  }
  return gpus.length === 0 ? undefined : gpuList(reading, item, gpus)
}

/** Returns the total number of tasks, and the GPU counts derived from it. */
function tasksOf(
  counts: Counts,
  { nodes = 0, extra, gpus }: { nodes: number | undefined; extra: number; gpus: GpuCounts },
): { tasks: number; gpus: GpuCounts } {
  const many = Math.max(1, nodes)
  const ntasks = count(counts, 'ntasks')
  const perNode = count(counts, 'ntasks-per-node')
  const perGpu = count(counts, 'ntasks-per-gpu')
  const known = gpus.total ?? (gpus.perNode && gpus.perNode * many)
  if (perGpu !== undefined && known) return { tasks: perGpu * known, gpus }
  if (ntasks !== undefined && ntasks < nodes) {
    const item = counts.given.get('nodes')!
    ignore(counts.reading, item, `${ntasks} tasks can use at most ${ntasks} nodes`)
  }
  const own = ntasks ?? (perNode === undefined ? undefined : perNode * many)
  const least = own ?? many * extra
  if (perGpu !== undefined) {
    const total = Math.max(many, divUp(least, perGpu))
    return { tasks: own ?? Math.max(least, total * perGpu), gpus: { ...gpus, total } }
  }
  const isOpen = own === undefined && nodes === 0 && extra === 1
  if (!gpus.perTask || !gpus.total) return { tasks: least, gpus }
  const tasks = isOpen ? Math.max(1, Math.floor(gpus.total / gpus.perTask)) : least
  if (tasks * gpus.perTask !== gpus.total) {
    const form = `the total GPUs of all tasks (${tasks} x ${gpus.perTask})`
    expected(counts.reading, counts.given.get('gpus')!, form, String(gpus.total))
  }
  return { tasks, gpus }
}

/**
 * Derives the node count without --nodes from --ntasks-per-node or the GPUs per node; 1 by default.
 */
function nodesByTasks(counts: Counts, tasks: number, gpus: GpuCounts): number {
  const perNode = count(counts, 'ntasks-per-node')
  const byGpus = gpus.perNode && gpus.perTask ? divUp(tasks * gpus.perTask, gpus.perNode) : 1
  const nodes = perNode === undefined ? byGpus : divUp(tasks, perNode)
  const item = counts.given.get('ntasks')
  if (nodes === 1 && tasks > 1 && item) {
    const why = 'no node count is specified, so all tasks run on one node; use --nodes for more'
    note(counts.reading, item.line, why)
  }
  return nodes
}

function memoryOfNode(
  { reading, given }: Counts,
  { cores, gpus }: { cores: number; gpus: number },
): number {
  const own = (['mem', 'mem-per-cpu', 'mem-per-gpu'] as const).filter((name) => given.has(name))
  const [name] = own
  if (name === undefined) return 0
  const item = given.get(name)!
  const mib = slurmMib(item.value)
  if (!mib.ok) {
    const isReported = [...reading.faults, ...reading.open].some(
      (error) => error.line === item.line && error.option === item.written,
    )
    if (!isReported) refuseValue(reading, item, mib.refusal)
    return 0
  }
  return mib.value * (name === 'mem' ? 1 : name === 'mem-per-cpu' ? cores : Math.max(1, gpus))
}
