// Reads the resources of `-l` of qsub. PBS Pro has chunks (`select=2:ncpus=4:mem=8gb+1:ncpus=16`);
// its older form and Torque have nodes (`nodes=2:ppn=4+1:ppn=8`). Beside nodes, `mem` is of the
// whole job and `pmem` of a process. Beside select only resources of the whole job are allowed.

import { divUp } from '../../base/units.ts'
import type { ChunkOption, EnvironmentOption, JobOptions } from '../options/job-options.ts'
import { filled, layoutFault, layoutOptions, nodesMax, sumsOf } from '../options/node-layout.ts'
import { countIn, pbsMib, readPbsTime } from '../options/quantities.ts'
import {
  alone,
  cameFrom,
  entry,
  faultOf,
  firstWins,
  honour,
  ignore,
  lastWins,
  local,
  note,
  take,
  unsupported,
  wholeChunk,
  type Ask,
  type NodeSize,
  type PbsFlavor,
  type Reading,
} from '../options/reading.ts'

/**
 * Splits all -l into single resources, and takes those that count: in PBS Pro the first of a name
 * in the script, in Torque the last. The command line overrides the script.
 */
export function splitPbsResources(
  reading: Reading,
  asks: readonly Ask[],
  flavor: PbsFlavor,
): Ask[] {
  const split = asks.flatMap((ask) => splitOne(reading, ask))
  const command = lastWins(
    reading,
    split.filter(({ line }) => line === 0),
  )
  const script = split.filter(({ line }) => line > 0)
  if (flavor === 'torque') return lastWins(reading, [...script, ...command])
  return firstWins(reading, [...command, ...script])
}

function splitOne(reading: Reading, ask: Ask): Ask[] {
  const found: Ask[] = []
  for (const part of partsOf(ask.value)) {
    if (part.trim() === 'wd') {
      found.push({ ...ask, name: 'wd', value: '', written: `${ask.written} wd` })
      continue
    }
    const match = /^([A-Za-z_][A-Za-z0-9_.-]*)\s*=\s*([^]*)$/.exec(part.trim())
    const value = match?.[2]!.replace(/^(["'])([^]*)\1$/, '$2')
    if (match && value !== undefined && value !== '') {
      const name = match[1]!.toLowerCase()
      found.push({ name, value, line: ask.line, written: `${ask.written} ${name}` })
    } else {
      faultOf(reading, ask, 'bad_value', `expected name=value such as mem=4gb, got '${part}'`)
    }
  }
  return found
}

/** Splits at commas that are not in quotes or brackets. */
function partsOf(text: string): string[] {
  const parts: string[] = []
  let [part, quote, depth] = ['', '', 0]
  for (const character of text) {
    if (quote !== '') quote = character === quote ? '' : quote
    else if (character === '"' || character === "'") quote = character
    else if (character === '[') depth++
    else if (character === ']') depth--
    if (character === ',' && quote === '' && depth <= 0) {
      parts.push(part)
      part = ''
    } else {
      part += character
    }
  }
  return [...parts, part]
}

const ignoredResources: Readonly<Record<string, string>> = {
  cput: 'the walltime limits the job',
  pcput: 'the walltime limits the job',
  epilogue: 'it is a script of one cluster',
  file: 'the host limits its files',
  filesystems: 'files travel with the job: bring them with #GRID --in',
  nice: 'the order of jobs is the policy of each site',
  prologue: 'it is a script of one cluster',
  qos: 'priorities and limits are the policy of each site',
  storage: 'files travel with the job: bring them with #GRID --in',
}

const refusedResources: Readonly<Record<string, string>> = {
  min_walltime: 'cannot be honoured: say one walltime',
  max_walltime: 'cannot be honoured: say one walltime',
}

/** Names of clusters for the model of a GPU. */
const gpuKind = /^(gpu_?(type|model)|accelerator_model)$/

function takeGpuKind(reading: Reading, ask: Ask, gpuModel: string): void {
  if (gpuModel === 'any') return
  reading.options.push({ gpuModel })
  cameFrom(reading, 'gpuModel', ask)
}

type Resources = ReadonlyMap<string, Ask>

const ofNodes = new Set([
  'select',
  'place',
  'nodes',
  'ncpus',
  'mem',
  'pmem',
  'vmem',
  'pvmem',
  'procs',
  'ngpus',
  'gpus',
  'mpiprocs',
  'ompthreads',
  'mppwidth',
  'mppnppn',
  'mppdepth',
  'mppmem',
])
const saysCores = /(^|[:+])(ncpus|ppn|cpp|procs)=/i

export function resolvePbsResources(
  reading: Reading,
  asks: readonly Ask[],
  flavor: PbsFlavor,
): void {
  const nodes = new Map<string, Ask>()
  let whole: NodeSize | undefined
  for (const ask of asks) {
    if (ask.name === 'walltime') {
      take(reading, ask, readPbsTime(ask.value, flavor === 'torque'))
    } else if (ask.name === 'wd') {
      honour(reading, ask, { workDirectory: '.' })
    } else if (ask.name === 'naccesspolicy') {
      const cores = asks.some(({ name, value }) => saysCores.test(`${name}=${value}`))
      if (/^(single|unique)/i.test(ask.value)) whole = alone(reading, ask, { cores })
      else ignore(reading, ask, 'how nodes are shared is the policy of each site')
    } else if (ofNodes.has(ask.name)) {
      nodes.set(ask.name, ask)
    } else {
      const why = entry(ignoredResources, ask.name)
      const never = entry(refusedResources, ask.name)
      if (why !== undefined) ignore(reading, ask, why)
      else if (never !== undefined) unsupported(reading, ask, never)
      else if (gpuKind.test(ask.name)) takeGpuKind(reading, ask, ask.value)
      else local(reading, ask)
    }
  }
  const [first] = nodes.values()
  if (!first) {
    if (whole) reading.options.push({ cores: whole.cores, memoryMib: whole.memoryMib })
    return
  }
  const before = reading.faults.length
  const asked = chunksOf(reading, nodes)
  const chunks = whole ? asked.map((chunk) => wholeChunk(whole, chunk)) : asked
  const fault = layoutFault(chunks)
  const about = nodes.get('select') ?? nodes.get('nodes') ?? first
  if (fault !== undefined) faultOf(reading, about, 'bad_value', fault)
  if (reading.faults.length > before || chunks.length === 0) return
  honourNodes(reading, nodes, chunks)
}

function honourNodes(reading: Reading, nodes: Resources, chunks: readonly ChunkOption[]): void {
  const options = layoutOptions(chunks)
  const { cores, ...rest } = options
  const saysCores =
    reading.written.cores !== undefined || [...nodes.keys()].some((name) => !/^p?v?mem$/.test(name))
  reading.options.push(saysCores ? options : rest)
  const shown: JobOptions = saysCores ? options : rest
  const from = (...names: readonly string[]): Ask | undefined =>
    names.flatMap((name) => nodes.get(name) ?? [])[0]
  const sources: readonly (readonly [keyof JobOptions, Ask | undefined])[] = [
    ['chunks', from('select', 'nodes', 'mppwidth')],
    ['cores', from('select', 'nodes', 'ncpus', 'procs', 'mppwidth', 'mpiprocs')],
    [
      'memoryMib',
      from('mem', 'pmem', 'vmem', 'pvmem') ??
        (/mem=/.test(from('select', 'nodes')?.value ?? '') ? from('select', 'nodes') : undefined),
    ],
    ['gpus', from('ngpus', 'gpus', 'select', 'nodes')],
  ]
  for (const [key, ask] of sources) {
    if (ask && (shown[key] !== undefined || shown.chunks)) cameFrom(reading, key, ask)
  }
  const packed = sumsOf(chunks).nodes === 1
  const [select, spec] = [nodes.get('select'), nodes.get('nodes')]
  if (select) {
    processesOf(reading, select.value, { word: 'mpiprocs', packed })
    threadsOf(reading, select.value, chunks[0]!)
  } else if (spec && (nodes.has('ncpus') || /(ncpus|cpp)=/.test(spec.value))) {
    processesOf(reading, spec.value, { word: 'ppn', packed })
  }
  for (const ask of nodes.values()) {
    reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
  }
}

function chunksOf(reading: Reading, nodes: Resources): ChunkOption[] {
  const select = nodes.get('select')
  if (!select) return nodeChunks(reading, nodes)
  const others = ['nodes', 'ncpus', 'mem', 'vmem', 'procs', 'ngpus', 'mpiprocs', 'ompthreads']
  for (const name of others) {
    const ask = nodes.get(name)
    if (ask) {
      const why = `qsub refuses it beside select (${select.written}); put it into the chunk`
      unsupported(reading, ask, why)
    }
  }
  return placed(reading, nodes, selectChunks(reading, select))
}

/**
 * The number of processes on each node, which its file of nodes has: `2+1:mpiprocs=4` becomes `2x1
 * 1x4`, and `1x6` when all are on one node. A chunk without a number has one process, however many
 * cores it has (PBS Pro, User's Guide).
 */
function processesOf(
  reading: Reading,
  spec: string,
  { word, packed }: { readonly word: 'mpiprocs' | 'ppn'; readonly packed: boolean },
): void {
  const said = new RegExp(`:${word}=([0-9]+)`)
  const slots = spec.split('+').map((chunk) => ({
    nodes: Number(/^[0-9]+/.exec(chunk)?.[0] ?? '1'),
    each: Number(said.exec(`:${chunk}`)?.[1] ?? '1'),
  }))
  if (slots.length > 16) return
  const value = packed
    ? `1x${slots.reduce((sum, { nodes, each }) => sum + nodes * each, 0)}`
    : slots.map(({ nodes, each }) => `${nodes}x${each}`).join(' ')
  const runVariables = [{ name: 'GRIDNODE_SLOTS', value }]
  reading.options.push({ runVariables })
}

/** Taken from the first chunk, even where others are on the same node. */
function threadsOf(reading: Reading, select: string, node: ChunkOption): void {
  const [first = ''] = select.toLowerCase().split('+')
  const said = /:ompthreads=([0-9]+)/.exec(`:${first}`)?.[1]
  const value = said ?? /:ncpus=([0-9]+)/.exec(`:${first}`)?.[1] ?? '1'
  if (said !== undefined || Number(value) !== node.cores) haveThreads(reading, value)
}

/** `N:ncpus=4:mem=8gb+…`. A chunk has one core by default. */
function selectChunks(reading: Reading, ask: Ask): ChunkOption[] {
  const chunks: ChunkOption[] = []
  const texts = ask.value.split('+')
  if (!texts.every((text) => /:ncpus=/i.test(`:${text}`))) {
    note(reading, ask.line, 'a chunk has one core where it does not say ncpus')
  }
  for (const text of texts) {
    const parts = text.split(':')
    const nodes = /^[0-9]+$/.test(parts[0]!) ? countIn(parts.shift()!, nodesMax) : 1
    if (nodes === undefined || text === '') {
      faultOf(reading, ask, 'bad_value', `expected chunks such as 2:ncpus=4:mem=8gb, got '${text}'`)
      return []
    }
    const names = parts.map((part) => part.split('=')[0]!.toLowerCase())
    const twice = names.find((name, i) => names.indexOf(name) < i)
    if (twice !== undefined) {
      faultOf(reading, ask, 'bad_value', `${twice} stands twice in the chunk '${text}'`)
      return []
    }
    let chunk = { nodes, cores: 1, memoryMib: 0, gpus: 0 }
    for (const part of parts) chunk = { ...chunk, ...chunkPart(reading, ask, part) }
    chunks.push(chunk)
  }
  return chunks
}

function chunkPart(reading: Reading, ask: Ask, part: string): Partial<ChunkOption> {
  const match = /^([A-Za-z_][A-Za-z0-9_]*)=(.+)$/.exec(part)
  const [, name = '', value = ''] = match ?? []
  const own = { ...ask, written: `${ask.written} ${name === '' ? part : name}` }
  switch (name.toLowerCase()) {
    case 'ncpus':
      return { cores: numberOf(reading, own, value) }
    case 'ngpus':
    case 'naccelerators':
      return value === '0' ? {} : { gpus: numberOf(reading, own, value) }
    case 'mem':
      return { memoryMib: mibOf(reading, own, value) }
    case 'mpiprocs':
      // With 0 processes its nodes are not in the file of nodes.
      if (value !== '0') numberOf(reading, own, value)
      return {}
    case 'ompthreads':
      numberOf(reading, own, value)
      return {}
    case 'vmem':
      ignore(reading, own, 'the memory of a chunk is its mem')
      return {}
  }
  if (match && gpuKind.test(name)) takeGpuKind(reading, own, value)
  else if (match) local(reading, own)
  else faultOf(reading, ask, 'bad_value', `expected name=value in the chunk, got '${part}'`)
  return {}
}

function haveThreads(reading: Reading, value: string): void {
  const environment: EnvironmentOption[] = ['NCPUS', 'OMP_NUM_THREADS'].map((name) => ({
    name,
    value,
  }))
  reading.options.push({ environment })
}

function numberOf(reading: Reading, ask: Ask, value: string): number {
  const count = countIn(value, nodesMax)
  if (count !== undefined) return count
  faultOf(reading, ask, 'bad_value', `expected a number from 1 to ${nodesMax}, got '${value}'`)
  return 1
}

function mibOf(reading: Reading, ask: Ask, value: string): number {
  const read = pbsMib(value)
  if (read.ok) return read.value
  faultOf(reading, ask, 'bad_value', read.refusal.detail)
  return 0
}

/** `pack` puts all chunks on one node; `excl`, and `nodes=2#excl`, take nodes whole. */
function placed(reading: Reading, resources: Resources, chunks: ChunkOption[]): ChunkOption[] {
  const ask = resources.get('place')
  const of = resources.get('select') ?? resources.get('nodes')
  const cores = resources.has('ncpus') || saysCores.test(of?.value ?? '')
  let pack = false
  const nodes = resources.get('nodes')
  const isAlone = nodes !== undefined && /#(?!shared\b)/.test(nodes.value)
  let whole = isAlone ? alone(reading, nodes, { cores }) : undefined
  if (ask)
    for (const word of ask.value.toLowerCase().split(':')) {
      if (word === 'pack') pack = true
      else if (/^excl(host)?$/.test(word)) {
        whole = alone(reading, ask, { cores })
      } else if (word.startsWith('group=')) {
        ignore(reading, ask, 'which of its nodes it takes is for the host to decide')
      } else if (!/^(free|v?scatter|shared?)$/.test(word)) {
        faultOf(reading, ask, 'bad_value', `expected free, pack or scatter, got '${word}'`)
      }
    }
  const laid = pack && chunks.length > 0 ? [{ ...sumsOf(chunks), nodes: 1 }] : chunks
  return whole ? laid.map((chunk) => wholeChunk(whole, chunk)) : laid
}

/** Without select: nodes=, procs= or ncpus=, and the memory of the job or of a process. */
function nodeChunks(reading: Reading, resources: Resources): ChunkOption[] {
  const nodes = resources.get('nodes')
  const chunks = nodes ? nodesChunks(reading, nodes) : oneChunk(reading, resources)
  const cpus = resources.get('ncpus')
  const total = nodes && cpus ? numberOf(reading, cpus, cpus.value) : undefined
  const sums = sumsOf(chunks)
  const gpus = resources.get('ngpus') ?? resources.get('gpus')
  const each = gpus && gpus.value !== '0' ? numberOf(reading, gpus, gpus.value) : 0
  const threaded = resources.get('ompthreads')
  if (threaded) haveThreads(reading, String(numberOf(reading, threaded, threaded.value)))
  return placed(
    reading,
    resources,
    chunks.map((chunk) => {
      // Beside nodes, ncpus is the sum over all processes, which all have the same number of cores.
      const wide = total === undefined ? 0 : divUp(chunk.cores * total, sums.cores)
      const cores = Math.max(chunk.cores, wide)
      const memoryMib = Math.max(chunk.memoryMib, memoryOf(reading, resources, { cores, sums }))
      return { ...chunk, cores, memoryMib, gpus: Math.max(chunk.gpus, each) }
    }),
  )
}

/** Cray: the number of processes, in all and on a node, and the cores and memory of each. */
function crayChunks(reading: Reading, resources: Resources): ChunkOption[] {
  const number = (name: string, otherwise: number): number => {
    const ask = resources.get(name)
    return ask ? numberOf(reading, ask, ask.value) : otherwise
  }
  const processes = number('mppwidth', 1)
  const depth = number('mppdepth', 1)
  const memory = resources.get('mppmem')
  const mib = memory ? mibOf(reading, memory, memory.value) : 0
  return filled(processes, number('mppnppn', processes)).map(({ nodes, tasks }) => ({
    nodes,
    cores: tasks * depth,
    memoryMib: tasks * mib,
    gpus: 0,
  }))
}

function oneChunk(reading: Reading, resources: Resources): ChunkOption[] {
  const isCray = ['mppnppn', 'mppdepth', 'mppmem'].some((name) => resources.has(name))
  if (isCray) return crayChunks(reading, resources)
  const ask =
    resources.get('ncpus') ??
    resources.get('procs') ??
    resources.get('mppwidth') ??
    resources.get('mpiprocs')
  const cores = ask ? numberOf(reading, ask, ask.value) : 1
  if (ask && cores > 1 && ask.name !== 'ncpus') {
    const why =
      'no number of nodes is said: all processes lie on one; say it with ' + 'nodes=2:ppn=8'
    note(reading, ask.line, why)
  }
  return [{ nodes: 1, cores, memoryMib: 0, gpus: 0 }]
}

/**
 * `2:ppn=4:gpus=1+1:ppn=8`; cpp and ncpus are cores of a process. Names of nodes and properties
 * belong to one cluster.
 */
function nodesChunks(reading: Reading, ask: Ask): ChunkOption[] {
  const [spec = ''] = ask.value.split('#')
  return spec.split('+').map((text): ChunkOption => {
    const parts = text.split(':')
    const nodes = /^[0-9]+$/.test(parts[0]!) ? numberOf(reading, ask, parts.shift()!) : 1
    let chunk = { nodes, cores: 1, memoryMib: 0, gpus: 0 }
    let [processes, coresOfEach] = [1, 1]
    for (const part of parts) {
      const [name = '', value = ''] = part.split('=')
      const own = { ...ask, written: `${ask.written} ${name}` }
      if (name === 'ppn') processes = numberOf(reading, own, value)
      else if (/^(ncpus|cpp)$/.test(name)) coresOfEach = numberOf(reading, own, value)
      else if (/^n?gpus$/.test(name)) chunk = { ...chunk, gpus: numberOf(reading, own, value) }
      else if (name === 'mem') chunk = { ...chunk, memoryMib: mibOf(reading, own, value) }
      else if (name === 'mpiprocs') numberOf(reading, own, value)
      else if (/^(shared|exclusive(_(thread|process))?|default|reseterr)$/.test(name)) {
        ignore(reading, own, 'how its GPUs are set is for the host to decide')
      } else {
        local(reading, own, name === '' ? 'this' : name)
      }
    }
    return { ...chunk, cores: processes * coresOfEach }
  })
}

interface Within {
  readonly cores: number
  readonly sums: ChunkOption
}

/** The memory of a node: its share of the job's, or that of its processes. */
function memoryOf(reading: Reading, resources: Resources, { cores, sums }: Within): number {
  const [mem, pmem] = [resources.get('mem'), resources.get('pmem')]
  const known = mem ?? pmem
  const [total, each] = known ? [mem, pmem] : [resources.get('vmem'), resources.get('pvmem')]
  for (const name of known ? ['vmem', 'pvmem'] : []) {
    const ask = resources.get(name)
    const isSaid = reading.ignored.some(
      ({ option, line }) => option === ask?.written && line === ask.line,
    )
    if (ask && !isSaid) ignore(reading, ask, `the memory is that of ${known!.name}`)
  }
  const share = total ? divUp(mibOf(reading, total, total.value), sums.nodes) : 0
  return Math.max(share, each ? mibOf(reading, each, each.value) * cores : 0)
}
