// Parses the resources of qsub's `-l`. PBS Pro uses chunks (`select=2:ncpus=4:mem=8gb+1:ncpus=16`);
// its legacy syntax and Torque use nodes (`nodes=2:ppn=4+1:ppn=8`). With nodes, `mem` is per job
// and `pmem` is per process. With select, only job-wide resources are allowed outside the chunks.

import { divUp } from '../../base/units.ts'
import { takeCpuResource } from '../options/cpu-options.ts'
import type { ChunkOption, JobOptions } from '../options/job-options.ts'
import {
  countOf,
  fillNodes,
  layoutError,
  layoutOptions,
  nodesMax,
  sumsOf,
} from '../options/node-layout.ts'
import {
  addError,
  applyOption,
  applyValue,
  entry,
  exclusiveNode,
  expected,
  firstWins,
  ignore,
  lastWins,
  note,
  recordSetting,
  recordSource,
  rejectLocal,
  selectNodes,
  unsupported,
  wholeChunk,
  type NodeSize,
  type ParsedOption,
  type PbsFlavor,
  type Reading,
} from '../options/parser-state.ts'
import { countIn, pbsMib, readPbsTime } from '../options/quantities.ts'

/**
 * Splits all -l options into resources, and resolves duplicates in the script: the first wins in
 * PBS Pro, the last in Torque. The command line overrides the script.
 */
export function splitPbsResources(
  reading: Reading,
  given: readonly ParsedOption[],
  flavor: PbsFlavor,
): ParsedOption[] {
  const split = given.flatMap((item) => splitOne(reading, item))
  const command = lastWins(
    reading,
    split.filter(({ line }) => line === 0),
  )
  const script = split.filter(({ line }) => line > 0)
  if (flavor === 'torque') return lastWins(reading, [...script, ...command])
  return firstWins(reading, [...command, ...script])
}

function splitOne(reading: Reading, item: ParsedOption): ParsedOption[] {
  const found: ParsedOption[] = []
  for (const part of partsOf(item.value)) {
    if (part.trim() === 'wd') {
      found.push({ ...item, name: 'wd', value: '', written: `${item.written} wd` })
      continue
    }
    const match = /^([A-Za-z_][A-Za-z0-9_.-]*)\s*=\s*([^]*)$/.exec(part.trim())
    const value = match?.[2]!.replace(/^(["'])([^]*)\1$/, '$2')
    if (match && value !== undefined && value !== '') {
      const name = match[1]!.toLowerCase()
      found.push({ name, value, line: item.line, written: `${item.written} ${name}` })
    } else {
      expected(reading, item, 'name=value such as mem=4gb', part)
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
  cput: 'the job is limited by its walltime',
  pcput: 'the job is limited by its walltime',
  epilogue: 'the script is cluster-specific',
  file: 'the host sets file size limits',
  filesystems: 'files are sent with the job; stage them with #GRID --in',
  nice: 'each site sets its own scheduling policy',
  prologue: 'the script is cluster-specific',
  qos: 'each site sets its own priorities and limits',
  storage: 'files are sent with the job; stage them with #GRID --in',
}

const unsupportedResources: Readonly<Record<string, string>> = {
  min_walltime: 'not supported: specify a fixed walltime',
  max_walltime: 'not supported: specify a fixed walltime',
}

/** Resource names that clusters use for the GPU model. */
const gpuKind = /^(gpu_?(type|model)|accelerator_model)$/

function takeGpuKind(reading: Reading, item: ParsedOption, gpuModel: string): void {
  if (gpuModel === 'any') return
  reading.options.push({ gpuModel })
  recordSource(reading, 'gpuModel', item)
}

type Resources = ReadonlyMap<string, ParsedOption>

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
const namesCores = /(^|[:+])(ncpus|ppn|cpp|procs)=/i

export function resolvePbsResources(
  reading: Reading,
  given: readonly ParsedOption[],
  flavor: PbsFlavor,
): void {
  const nodes = new Map<string, ParsedOption>()
  let whole: NodeSize | undefined
  for (const item of given) {
    if (item.name === 'walltime') {
      applyValue(reading, item, readPbsTime(item.value, flavor === 'torque'))
    } else if (item.name === 'wd') {
      applyOption(reading, item, { workDirectory: '.' })
    } else if (item.name === 'naccesspolicy') {
      const cores = given.some(({ name, value }) => namesCores.test(`${name}=${value}`))
      if (/^(single|unique)/i.test(item.value)) whole = exclusiveNode(reading, item, { cores })
      else ignore(reading, item, 'each site sets its own node sharing policy')
    } else if (ofNodes.has(item.name)) {
      nodes.set(item.name, item)
    } else {
      const why = entry(ignoredResources, item.name)
      const rejection = entry(unsupportedResources, item.name)
      if (why !== undefined) ignore(reading, item, why)
      else if (rejection !== undefined) unsupported(reading, item, rejection)
      else if (gpuKind.test(item.name)) takeGpuKind(reading, item, item.value)
      else if (!takeCpuResource(reading, item, `${item.name}=${item.value}`))
        selectNodes(reading, item, { kind: 'resource', value: `${item.name}=${item.value}` })
    }
  }
  const [first] = nodes.values()
  if (!first) {
    if (whole) reading.options.push({ cores: whole.cores, memoryMib: whole.memoryMib })
    return
  }
  const before = reading.faults.length
  const requested = chunksOf(reading, nodes)
  const chunks = whole ? requested.map((chunk) => wholeChunk(whole, chunk)) : requested
  const error = layoutError(chunks)
  const about = nodes.get('select') ?? nodes.get('nodes') ?? first
  if (error !== undefined) addError(reading, about, 'bad_value', error)
  if (reading.faults.length > before || chunks.length === 0) return
  applyNodes(reading, nodes, chunks)
}

function applyNodes(reading: Reading, nodes: Resources, chunks: readonly ChunkOption[]): void {
  const options = layoutOptions(chunks)
  const { cores, ...rest } = options
  const hasCores =
    reading.written.cores !== undefined || [...nodes.keys()].some((name) => !/^p?v?mem$/.test(name))
  const shown: JobOptions = hasCores ? options : rest
  reading.options.push(shown)
  const from = (...names: readonly string[]): ParsedOption | undefined =>
    names.flatMap((name) => nodes.get(name) ?? [])[0]
  const sources: readonly (readonly [keyof JobOptions, ParsedOption | undefined])[] = [
    ['chunks', from('select', 'nodes', 'mppwidth')],
    ['cores', from('select', 'nodes', 'ncpus', 'procs', 'mppwidth', 'mpiprocs')],
    [
      'memoryMib',
      from('mem', 'pmem', 'vmem', 'pvmem') ??
        (/mem=/.test(from('select', 'nodes')?.value ?? '') ? from('select', 'nodes') : undefined),
    ],
    ['gpus', from('ngpus', 'gpus', 'select', 'nodes')],
  ]
  for (const [key, item] of sources) {
    if (item && (shown[key] !== undefined || shown.chunks)) recordSource(reading, key, item)
  }
  const packed = sumsOf(chunks).nodes === 1
  const [select, spec] = [nodes.get('select'), nodes.get('nodes')]
  if (select) {
    processesOf(reading, select.value, { word: 'mpiprocs', packed })
    threadsOf(reading, select.value, chunks[0]!)
  } else if (spec && (nodes.has('ncpus') || /(ncpus|cpp)=/.test(spec.value))) {
    processesOf(reading, spec.value, { word: 'ppn', packed })
  }
  for (const item of nodes.values()) {
    recordSetting(reading, item)
  }
}

function chunksOf(reading: Reading, nodes: Resources): ChunkOption[] {
  const select = nodes.get('select')
  if (!select) return nodeChunks(reading, nodes)
  const others = ['nodes', 'ncpus', 'mem', 'vmem', 'procs', 'ngpus', 'mpiprocs', 'ompthreads']
  for (const name of others) {
    const item = nodes.get(name)
    if (item) {
      const why = `qsub rejects it together with select (${select.written}); move it into the chunk`
      unsupported(reading, item, why)
    }
  }
  return placed(reading, nodes, selectChunks(reading, select))
}

/**
 * Sets the process count per node for the node file: `2+1:mpiprocs=4` becomes `2x1 1x4`, or `1x6`
 * if all chunks are on one node. A chunk without a count has one process, regardless of its cores
 * (PBS Pro User's Guide).
 */
function processesOf(
  reading: Reading,
  spec: string,
  { word, packed }: { readonly word: 'mpiprocs' | 'ppn'; readonly packed: boolean },
): void {
  const pattern = new RegExp(`:${word}=([0-9]+)`)
  const slots = spec.split('+').map((chunk) => ({
    nodes: Number(/^[0-9]+/.exec(chunk)?.[0] ?? '1'),
    processes: Number(pattern.exec(`:${chunk}`)?.[1] ?? '1'),
  }))
  if (slots.length > 16) return
  const processes = slots.reduce((sum, one) => sum + one.nodes * one.processes, 0)
  reading.options.push({ slots: packed ? [{ nodes: 1, processes }] : slots })
}

/** Sets the thread count from the first chunk, even if other chunks share its node. */
function threadsOf(reading: Reading, select: string, node: ChunkOption): void {
  const [first = ''] = select.toLowerCase().split('+')
  const threads = /:ompthreads=([0-9]+)/.exec(`:${first}`)?.[1]
  const value = threads ?? /:ncpus=([0-9]+)/.exec(`:${first}`)?.[1] ?? '1'
  if (threads !== undefined || Number(value) !== node.cores) setThreads(reading, value)
}

/** Parses `N:ncpus=4:mem=8gb+…`. A chunk has one core by default. */
function selectChunks(reading: Reading, item: ParsedOption): ChunkOption[] {
  const chunks: ChunkOption[] = []
  const texts = item.value.split('+')
  if (!texts.every((text) => /:ncpus=/i.test(`:${text}`))) {
    note(reading, item.line, 'a chunk without ncpus has one core')
  }
  for (const text of texts) {
    const parts = text.split(':')
    const nodes = /^[0-9]+$/.test(parts[0]!) ? countIn(parts.shift()!, nodesMax) : 1
    if (nodes === undefined || text === '') {
      expected(reading, item, 'chunks such as 2:ncpus=4:mem=8gb', text)
      return []
    }
    const names = parts.map((part) => part.split('=')[0]!.toLowerCase())
    const twice = names.find((name, i) => names.indexOf(name) < i)
    if (twice !== undefined) {
      addError(reading, item, 'bad_value', `${twice} appears twice in the chunk '${text}'`)
      return []
    }
    let chunk = { nodes, cores: 1, memoryMib: 0, gpus: 0 }
    for (const part of parts) chunk = { ...chunk, ...chunkPart(reading, item, part) }
    chunks.push(chunk)
  }
  return chunks
}

/** A selection applies to the whole job, so a job with several chunks cannot have one. */
const selectInChunk: typeof selectNodes = (reading, item, selector, what) =>
  item.value.includes('+')
    ? rejectLocal(reading, item, what)
    : selectNodes(reading, item, selector, what)

function chunkPart(reading: Reading, item: ParsedOption, part: string): Partial<ChunkOption> {
  const match = /^([A-Za-z_][A-Za-z0-9_]*)=(.+)$/.exec(part)
  const [, name = '', value = ''] = match ?? []
  const own = { ...item, written: `${item.written} ${name === '' ? part : name}` }
  switch (name.toLowerCase()) {
    case 'ncpus':
      return { cores: numberOf(reading, own, value) }
    case 'ngpus':
    case 'naccelerators':
      return value === '0' ? {} : { gpus: numberOf(reading, own, value) }
    case 'mem':
      return { memoryMib: mibOf(reading, own, value) }
    case 'mpiprocs':
      // With 0 processes, the chunk's nodes are omitted from the node file.
      if (value !== '0') numberOf(reading, own, value)
      return {}
    case 'ompthreads':
      numberOf(reading, own, value)
      return {}
    case 'vmem':
      ignore(reading, own, 'the memory of a chunk is set by mem')
      return {}
  }
  if (match && takeCpuResource(reading, own, part)) return {}
  if (match && gpuKind.test(name)) takeGpuKind(reading, own, value)
  else if (match) selectInChunk(reading, own, { kind: 'chunk', value: part })
  else expected(reading, item, 'name=value in the chunk', part)
  return {}
}

function setThreads(reading: Reading, value: string): void {
  const environment = ['NCPUS', 'OMP_NUM_THREADS'].map((name) => ({ name, value }))
  reading.options.push({ environment })
}

function numberOf(reading: Reading, item: ParsedOption, value: string): number {
  return countOf(reading, { ...item, value }) ?? 1
}

function mibOf(reading: Reading, item: ParsedOption, value: string): number {
  const read = pbsMib(value)
  if (read.ok) return read.value
  addError(reading, item, 'bad_value', read.refusal.detail)
  return 0
}

/**
 * Applies `place`: `pack` puts all chunks on one node; `excl` and `nodes=2#excl` request entire
 * nodes.
 */
function placed(reading: Reading, resources: Resources, chunks: ChunkOption[]): ChunkOption[] {
  const item = resources.get('place')
  const of = resources.get('select') ?? resources.get('nodes')
  const cores = resources.has('ncpus') || namesCores.test(of?.value ?? '')
  let pack = false
  const nodes = resources.get('nodes')
  const isExclusive = nodes !== undefined && /#(?!shared\b)/.test(nodes.value)
  let whole = isExclusive ? exclusiveNode(reading, nodes, { cores }) : undefined
  if (item)
    for (const word of item.value.toLowerCase().split(':')) {
      if (word === 'pack') pack = true
      else if (/^excl(host)?$/.test(word)) {
        whole = exclusiveNode(reading, item, { cores })
      } else if (word.startsWith('group=')) {
        ignore(reading, item, 'the host selects the nodes')
      } else if (!/^(free|v?scatter|shared?)$/.test(word)) {
        expected(reading, item, 'free, pack or scatter', word)
      }
    }
  const laid = pack && chunks.length > 0 ? [{ ...sumsOf(chunks), nodes: 1 }] : chunks
  return whole ? laid.map((chunk) => wholeChunk(whole, chunk)) : laid
}

/** Builds chunks without select, from nodes=, procs= or ncpus=, and memory per job or process. */
function nodeChunks(reading: Reading, resources: Resources): ChunkOption[] {
  const nodes = resources.get('nodes')
  const chunks = nodes ? nodesChunks(reading, nodes) : oneChunk(reading, resources)
  const cpus = resources.get('ncpus')
  const total = nodes && cpus ? numberOf(reading, cpus, cpus.value) : undefined
  const sums = sumsOf(chunks)
  const gpus = resources.get('ngpus') ?? resources.get('gpus')
  const each = gpus && gpus.value !== '0' ? numberOf(reading, gpus, gpus.value) : 0
  const threaded = resources.get('ompthreads')
  if (threaded) setThreads(reading, String(numberOf(reading, threaded, threaded.value)))
  return placed(
    reading,
    resources,
    chunks.map((chunk) => {
      // With nodes, ncpus is the total over all processes, which all have the same number of cores.
      const wide = total === undefined ? 0 : divUp(chunk.cores * total, sums.cores)
      const cores = Math.max(chunk.cores, wide)
      const memoryMib = Math.max(chunk.memoryMib, memoryOf(reading, resources, { cores, sums }))
      return { ...chunk, cores, memoryMib, gpus: Math.max(chunk.gpus, each) }
    }),
  )
}

/** Parses Cray resources: processes in total and per node, and cores and memory per process. */
function crayChunks(reading: Reading, resources: Resources): ChunkOption[] {
  const number = (name: string, otherwise: number): number => {
    const item = resources.get(name)
    return item ? numberOf(reading, item, item.value) : otherwise
  }
  const processes = number('mppwidth', 1)
  const depth = number('mppdepth', 1)
  const memory = resources.get('mppmem')
  const mib = memory ? mibOf(reading, memory, memory.value) : 0
  return fillNodes(processes, number('mppnppn', processes)).map(({ nodes, tasks }) => ({
    nodes,
    cores: tasks * depth,
    memoryMib: tasks * mib,
    gpus: 0,
  }))
}

function oneChunk(reading: Reading, resources: Resources): ChunkOption[] {
  const isCray = ['mppnppn', 'mppdepth', 'mppmem'].some((name) => resources.has(name))
  if (isCray) return crayChunks(reading, resources)
  const item =
    resources.get('ncpus') ??
    resources.get('procs') ??
    resources.get('mppwidth') ??
    resources.get('mpiprocs')
  const cores = item ? numberOf(reading, item, item.value) : 1
  if (item && cores > 1 && item.name !== 'ncpus') {
    const why =
      'no node count is specified, so all processes run on one node; use nodes=2:ppn=8 for more'
    note(reading, item.line, why)
  }
  return [{ nodes: 1, cores, memoryMib: 0, gpus: 0 }]
}

/**
 * Parses `2:ppn=4:gpus=1+1:ppn=8`; cpp and ncpus are cores per process. Node names and properties
 * are cluster-specific.
 */
function nodesChunks(reading: Reading, item: ParsedOption): ChunkOption[] {
  const [spec = ''] = item.value.split('#')
  return spec.split('+').map((text): ChunkOption => {
    const parts = text.split(':')
    const nodes = /^[0-9]+$/.test(parts[0]!) ? numberOf(reading, item, parts.shift()!) : 1
    let chunk = { nodes, cores: 1, memoryMib: 0, gpus: 0 }
    let [processes, coresOfEach] = [1, 1]
    for (const part of parts) {
      const [name = '', value = ''] = part.split('=')
      const own = { ...item, written: `${item.written} ${name}` }
      if (name === 'ppn') processes = numberOf(reading, own, value)
      else if (/^(ncpus|cpp)$/.test(name)) coresOfEach = numberOf(reading, own, value)
      else if (/^n?gpus$/.test(name)) chunk = { ...chunk, gpus: numberOf(reading, own, value) }
      else if (name === 'mem') chunk = { ...chunk, memoryMib: mibOf(reading, own, value) }
      else if (name === 'mpiprocs') numberOf(reading, own, value)
      else if (/^(shared|exclusive(_(thread|process))?|default|reseterr)$/.test(name)) {
        ignore(reading, own, 'the host sets the GPU mode')
      } else if (!takeCpuResource(reading, own, part)) {
        const kind = text.split(':', 1)[0] === part ? 'node' : 'property'
        selectInChunk(reading, own, { kind, value: part }, name || 'this')
      }
    }
    return { ...chunk, cores: processes * coresOfEach }
  })
}

interface Within {
  readonly cores: number
  readonly sums: ChunkOption
}

/** Returns the memory of a node: its share of the job's memory, or the sum for its processes. */
function memoryOf(reading: Reading, resources: Resources, { cores, sums }: Within): number {
  const [mem, pmem] = [resources.get('mem'), resources.get('pmem')]
  const known = mem ?? pmem
  const [total, each] = known ? [mem, pmem] : [resources.get('vmem'), resources.get('pvmem')]
  for (const name of known ? ['vmem', 'pvmem'] : []) {
    const item = resources.get(name)
    const isReported = reading.ignored.some(
      ({ option, line }) => option === item?.written && line === item.line,
    )
    if (item && !isReported) ignore(reading, item, `the memory is set by ${known!.name}`)
  }
  const share = total ? divUp(mibOf(reading, total, total.value), sums.nodes) : 0
  return Math.max(share, each ? mibOf(reading, each, each.value) * cores : 0)
}
