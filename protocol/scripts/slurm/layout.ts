// Counts what Slurm's options ask for together: tasks, nodes, cores, GPUs and memory, as sbatch and
// slurmctld (22.05) count them.
// - Tasks: GPUs x --ntasks-per-gpu; else --ntasks; else nodes x --ntasks-per-node; else --gpus /
//   --gpus-per-task; else one a node, times the sockets and cores of -B.
// - Cores of a node: its tasks x --cpus-per-task, or its GPUs x --cpus-per-gpu if that is more.
// - Fewer tasks than nodes: as many nodes as tasks. No number of nodes: one.
// Of a range of nodes the smallest number is taken.

import { divUp } from '../../base/units.ts'
import { integerIn, type ChunkOption, type JobOptions } from '../options/job-options.ts'
import { dealtBoth, layoutFault, layoutOptions, nodesMax } from '../options/node-layout.ts'
import { countIn, slurmMib } from '../options/quantities.ts'
import {
  cameFrom,
  faultOf,
  ignore,
  local,
  note,
  place,
  refuseValue,
  unsupported,
  type Ask,
  type Reading,
} from '../options/reading.ts'

/** Tells srun how many processes to start. */
export const tasksVariable = 'SLURM_NTASKS'

type Asks = ReadonlyMap<string, Ask>

interface Counts {
  readonly reading: Reading
  readonly asks: Asks
}

export interface Layout {
  /** More than one: of a heterogeneous job. */
  readonly components?: number
  readonly chunks: readonly ChunkOption[]
  /** As many processes as srun starts when it is told no number. */
  readonly tasks: number
}

/** What one component asks for; undefined after a fault. */
export function sbatchLayout(reading: Reading, asks: Asks): Layout | undefined {
  const before = reading.faults.length
  const counts = { reading, asks }
  const gpusSaid = gpuAsks(counts)
  const nodes = nodesOf(counts) ?? nodesByGpus(counts, gpusSaid)
  const extra = extraInfo(counts)
  const perTask = count(counts, 'cpus-per-task') ?? 1
  const perGpu = count(counts, 'cpus-per-gpu') ?? 0
  refuseTogether(counts)
  if (reading.faults.length > before) return undefined
  const { tasks: all, gpus } = tasksOf(counts, { nodes, extra, gpus: gpusSaid })
  if (reading.faults.length > before) return undefined
  const used = nodes === undefined ? nodesByTasks(counts, all, gpus) : Math.min(nodes, all)
  // Elsewhere -B has made as many tasks, or only says which nodes will do.
  const isLeast = asks.has('ntasks-per-gpu') && !asks.has('ntasks')
  const minimum = Math.max(count(counts, 'mincpus') ?? 1, isLeast ? extra : 1)
  const piles = dealtBoth(used, { tasks: all, gpus: gpus.total ?? 0 })
  const chunks = piles.map(({ nodes: many, tasks, gpus: share }): ChunkOption => {
    const own = gpus.perNode ?? (gpus.total === undefined ? (gpus.perTask ?? 0) * tasks : share)
    const cores = Math.max(tasks * perTask, own * perGpu, minimum)
    return { nodes: many, cores, gpus: own, memoryMib: memoryOfNode(counts, { cores, gpus: own }) }
  })
  const fault = layoutFault(chunks)
  if (fault !== undefined) {
    faultOf(reading, asks.get('nodes') ?? asks.get('ntasks') ?? firstOf(asks), 'bad_value', fault)
  }
  return reading.faults.length > before ? undefined : { chunks, tasks: all }
}

/** sbatch refuses both of a pair. */
const rivals: readonly (readonly [option: string, other: string])[] = [
  ['cpus-per-gpu', 'cpus-per-task'],
  ['ntasks-per-gpu', 'ntasks-per-node'],
  ['ntasks-per-gpu', 'gpus-per-task'],
  ['ntasks-per-gpu', 'gpus-per-socket'],
]

function refuseTogether({ reading, asks }: Counts): void {
  for (const [option, other] of rivals) {
    const ask = asks.get(option)
    const first = asks.get(other)
    if (ask && first) {
      const why = `sbatch takes no ${first.written} (${place(first)}) with it; keep one of them`
      faultOf(reading, ask, 'bad_value', why)
    }
  }
  const counting = ['gpus', 'ntasks', 'ntasks-per-node', 'nodes', 'extra-node-info']
  const needs = [
    ['gpus-per-task', counting],
    ['ntasks-per-gpu', [...counting, 'gpus-per-node', 'gres']],
  ] as const
  for (const [option, others] of needs) {
    const ask = asks.get(option)
    if (!ask || others.some((name) => asks.has(name))) continue
    const detail = 'sbatch takes it only with --gpus, --nodes or a number of tasks'
    faultOf(reading, ask, 'bad_value', detail)
  }
}

function firstOf(asks: Asks): Ask {
  return [...asks.values()][0]!
}

/** Marks what was asked as honoured; the result is that of all together. */
export function honourLayout(reading: Reading, asks: Asks, layout: Layout): void {
  const { chunks, tasks, components = 1 } = layout
  const options = perCore(asks, layoutOptions(chunks))
  const { cores, ...rest } = options
  const countsCores = [...asks.keys()].some((name) => !/^(mem|gres|gpus)/.test(name))
  const shown: JobOptions = countsCores || (cores ?? 1) > 1 ? options : rest
  if (Object.keys(shown).length > 0) reading.options.push(shown)
  const from = (...names: readonly string[]): Ask | undefined =>
    [...asks].find(([name]) => names.includes(name.split(' ')[0]!))?.[1]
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
  const sources: readonly (readonly [keyof JobOptions, Ask | undefined])[] = [
    ['chunks', from('nodes', ...cells) ?? firstOf(asks)],
    ['cores', from(...cells)],
    ['memoryMib', from('mem', 'mem-per-cpu', 'mem-per-gpu')],
    ['memoryMibPerCore', from('mem-per-cpu')],
    ['gpus', from('gpus', 'gpus-per-node', 'gres', 'gpus-per-task', 'gpus-per-socket')],
  ]
  for (const [key, ask] of sources) {
    if (ask && (shown[key] !== undefined || (shown.chunks && key !== 'memoryMibPerCore'))) {
      cameFrom(reading, key, ask)
    }
  }
  for (const ask of asks.values()) {
    reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
  }
  const runVariables = [
    ...variablesOf(asks, tasks),
    ...(components > 1 ? [{ name: 'SLURM_HET_SIZE', value: String(components) }] : []),
  ]
  if (runVariables.length > 0) reading.options.push({ runVariables })
}

const variableOf: readonly (readonly [option: string, variable: string])[] = [
  ['cpus-per-task', 'SLURM_CPUS_PER_TASK'],
  ['ntasks-per-node', 'SLURM_NTASKS_PER_NODE'],
  ['gpus-per-node', 'SLURM_GPUS_PER_NODE'],
  ['gpus-per-task', 'SLURM_GPUS_PER_TASK'],
  ['cpus-per-gpu', 'SLURM_CPUS_PER_GPU'],
]

/** As sbatch sets them from its options, and the number of tasks. */
function variablesOf(asks: Asks, tasks: number): { name: string; value: string }[] {
  const variables = variableOf.flatMap(([option, name]) => {
    const value = asks.get(option)?.value
    return value === undefined ? [] : [{ name, value }]
  })
  if (tasks > 1 || asks.has('ntasks')) variables.push({ name: tasksVariable, value: String(tasks) })
  const perCpu = asks.get('mem-per-cpu')
  const mib = perCpu && slurmMib(perCpu.value)
  if (mib?.ok) variables.push({ name: 'SLURM_MEM_PER_CPU', value: String(mib.value) })
  return variables
}

/** Memory of a core stays one on a single node, so that other cores may be asked for over it. */
function perCore(asks: Asks, options: JobOptions): JobOptions {
  const ask = asks.get('mem-per-cpu')
  const mib = ask && slurmMib(ask.value)
  if (!mib?.ok || options.memoryMib === undefined) return options
  const { memoryMib, ...rest } = options
  return { ...rest, memoryMibPerCore: mib.value }
}

function count({ reading, asks }: Counts, name: string): number | undefined {
  const ask = asks.get(name)
  if (!ask) return undefined
  const value = countIn(ask.value, nodesMax)
  if (value === undefined) {
    const form = `a number from 1 to ${nodesMax}`
    faultOf(reading, ask, 'bad_value', `expected ${form}, got '${ask.value}'`)
  }
  return value
}

/** N, N-M or N-, with k for 1024. */
function nodesOf(counts: Counts): number | undefined {
  const ask = counts.asks.get('nodes')
  if (!ask) return undefined
  const match = /^([0-9]{1,6})(k?)(?:-([0-9]{0,6})(k?))?$/i.exec(ask.value)
  const least = match ? Number(match[1]) * (match[2] === '' ? 1 : 1_024) : 0
  const most = match?.[3] ? Number(match[3]) * (match[4] === '' ? 1 : 1_024) : least
  if (least >= 1 && least <= nodesMax && (most >= least || match![3] === '')) return least
  const detail = `expected a number of nodes such as 4 or 2-4, got '${ask.value}'`
  faultOf(counts.reading, ask, 'bad_value', detail)
  return undefined
}

/** As many as hold all GPUs where both their number and that of a node are said. */
function nodesByGpus({ reading, asks }: Counts, { total, perNode }: GpuCounts): number | undefined {
  if (!total || !perNode) return undefined
  if (total % perNode === 0) return total / perNode
  const detail = `expected a multiple of the ${perNode} of each node, got '${total}'`
  faultOf(reading, asks.get('gpus')!, 'bad_value', detail)
  return undefined
}

/** The product of sockets, cores and threads that -B and its like name; 1 without. */
function extraInfo(counts: Counts): number {
  const ask = counts.asks.get('extra-node-info')
  if (!ask && !counts.asks.has('nodes')) return 1
  const own = ['sockets-per-node', 'cores-per-socket']
    .map((name) => count(counts, name) ?? 1)
    .reduce((a, b) => a * b)
  if (!ask) return own
  const parts = ask.value.split(':')
  let product = 1
  for (const part of parts) {
    const value = part === '*' ? 1 : countIn(part.split('-')[0]!, 1_024)
    if (value === undefined || parts.length > 3) {
      const detail = `expected sockets:cores:threads such as 2:10, got '${ask.value}'`
      faultOf(counts.reading, ask, 'bad_value', detail)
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

function gpuAsks(counts: Counts): GpuCounts {
  const { asks, reading } = counts
  const gres = gresGpus(counts)
  const perSocket = gpuCount(counts, 'gpus-per-socket')
  if (perSocket !== undefined && !asks.has('sockets-per-node')) {
    unsupported(reading, asks.get('gpus-per-socket')!, 'it needs --sockets-per-node')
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

/** `2`, `v100:2`, `a100`; GPUs of several kinds are refused. */
function gpuCount(counts: Counts, name: string): number | undefined {
  const ask = counts.asks.get(name)
  return ask && gpuList(counts.reading, ask, ask.value.split(','))
}

/** `2`, `v100`, `1080ti:2`: what begins with a digit is a kind only where a number follows. */
function gpuPart(part: string): { model: string; count: number } | undefined {
  const match = /^(?:([A-Za-z0-9_.-]+):([0-9]+)|([0-9]+)|([A-Za-z_][A-Za-z0-9_.-]*))$/.exec(part)
  const count = integerIn(match?.[2] ?? match?.[3] ?? '1', { min: 0, max: 65_536 })
  if (!match || count === undefined) return undefined
  return { model: match[1] ?? match[4] ?? '', count }
}

function gpuList(reading: Reading, ask: Ask, parts: readonly string[]): number | undefined {
  let sum = 0
  const models = new Set<string>()
  for (const part of parts) {
    const read = gpuPart(part)
    if (!read) {
      const detail = `expected a number such as 2, got '${ask.value}'`
      faultOf(reading, ask, 'bad_value', detail)
      return undefined
    }
    if (read.model !== '') models.add(read.model)
    sum += read.count
  }
  const [gpuModel] = models
  if (models.size > 1) unsupported(reading, ask, 'GPUs of several kinds cannot be asked for')
  if (gpuModel !== undefined) {
    reading.options.push({ gpuModel })
    cameFrom(reading, 'gpuModel', ask)
  }
  return sum
}

/** `gpu:2`, `gpu:v100:2`; other kinds of generic resources are names of one cluster. */
function gresGpus({ reading, asks }: Counts): number | undefined {
  const ask = asks.get('gres')
  if (!ask || /^(none|)$/i.test(ask.value)) return undefined
  const gpus: string[] = []
  for (const part of ask.value.split(',')) {
    const match = /^(?:gres[:/])?gpu(?::(.*))?$/i.exec(part)
    if (match) gpus.push(match[1] ?? '1')
    else if (!part.endsWith(':0')) {
      local(reading, ask, part)
    }
  }
  return gpus.length === 0 ? undefined : gpuList(reading, ask, gpus)
}

/** The tasks of all nodes, and the GPUs that follow from them. */
function tasksOf(
  counts: Counts,
  { nodes = 0, extra, gpus }: { nodes: number | undefined; extra: number; gpus: GpuCounts },
): { tasks: number; gpus: GpuCounts } {
  const many = Math.max(1, nodes)
  const said = count(counts, 'ntasks')
  const perNode = count(counts, 'ntasks-per-node')
  const perGpu = count(counts, 'ntasks-per-gpu')
  const known = gpus.total ?? (gpus.perNode && gpus.perNode * many)
  if (perGpu !== undefined && known) return { tasks: perGpu * known, gpus }
  if (said !== undefined && said < nodes) {
    const ask = counts.asks.get('nodes')!
    ignore(counts.reading, ask, `${said} tasks lie on ${said} nodes at most`)
  }
  const own = said ?? (perNode === undefined ? undefined : perNode * many)
  const least = own ?? many * extra
  if (perGpu !== undefined) {
    const total = Math.max(many, divUp(least, perGpu))
    return { tasks: own ?? Math.max(least, total * perGpu), gpus: { ...gpus, total } }
  }
  const isOpen = own === undefined && nodes === 0 && extra === 1
  if (!gpus.perTask || !gpus.total) return { tasks: least, gpus }
  const tasks = isOpen ? Math.max(1, Math.floor(gpus.total / gpus.perTask)) : least
  if (tasks * gpus.perTask !== gpus.total) {
    const each = `${tasks} x ${gpus.perTask}`
    const detail = `expected the GPUs of all tasks (${each}), got '${gpus.total}'`
    faultOf(counts.reading, counts.asks.get('gpus')!, 'bad_value', detail)
  }
  return { tasks, gpus }
}

/** Without --nodes: as many as --ntasks-per-node or the GPUs of a node need, else one. */
function nodesByTasks(counts: Counts, tasks: number, gpus: GpuCounts): number {
  const perNode = count(counts, 'ntasks-per-node')
  const byGpus = gpus.perNode && gpus.perTask ? divUp(tasks * gpus.perTask, gpus.perNode) : 1
  const nodes = perNode === undefined ? byGpus : divUp(tasks, perNode)
  const ask = counts.asks.get('ntasks')
  if (nodes === 1 && tasks > 1 && ask) {
    const why = 'no number of nodes is said: all tasks lie on one; say how many with --nodes'
    note(counts.reading, ask.line, why)
  }
  return nodes
}

function memoryOfNode(
  { reading, asks }: Counts,
  { cores, gpus }: { cores: number; gpus: number },
): number {
  const own = (['mem', 'mem-per-cpu', 'mem-per-gpu'] as const).filter((name) => asks.has(name))
  const [name] = own
  if (name === undefined) return 0
  const ask = asks.get(name)!
  const mib = slurmMib(ask.value)
  if (!mib.ok) {
    const isSaid = [...reading.faults, ...reading.open].some(
      (fault) => fault.line === ask.line && fault.option === ask.written,
    )
    if (!isSaid) refuseValue(reading, ask, mib.refusal)
    return 0
  }
  return mib.value * (name === 'mem' ? 1 : name === 'mem-per-cpu' ? cores : Math.max(1, gpus))
}
