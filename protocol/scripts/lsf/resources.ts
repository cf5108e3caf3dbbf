// Parses the slots, memory and resources of bsub: `-n min[,max]`, `-M` (KB), `-gpu`, and the
// sections of -R: `rusage[mem=4000:lic=1]` (MB), `span[hosts=1]`, `span[ptile=8]`,
// `affinity[core(4)]`, `select[mem>4000]`, and compound requirements such as `1*{…}+8*{…}`. Amounts
// are per host, or per slot with `/task`, or per job with `/job`. Sections that rank hosts are
// advisory and are ignored. Cluster-specific attributes are rejected.

import { divUp } from '../../base/units.ts'
import { takeCpuResource } from '../options/cpu-options.ts'
import { coresMax, integerIn, type ChunkOption, type JobOptions } from '../options/job-options.ts'
import { countOf, fillNodes, layoutError, layoutOptions, sumsOf } from '../options/node-layout.ts'
import {
  addError,
  addOverridableError,
  exclusiveNode,
  expected,
  ignore,
  note,
  recordSetting,
  recordSource,
  rejectLocal,
  selectNodes,
  unsupported,
  wholeChunk,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { countIn, lsfMib } from '../options/quantities.ts'

/** Amounts per host, per slot (`/task`) and per job (`/job`). */
interface Amount {
  readonly host: number
  readonly task: number
  readonly job: number
}

type Method = keyof Amount

interface Demands {
  /** Slots per host; 0 if not specified. */
  readonly ptile: number
  readonly oneHost: boolean
  readonly memory: Amount
  /** Free memory that `select` requires of a host. It applies only if no memory is reserved. */
  readonly freeMib: number
  readonly coresPerSlot: number
  readonly gpus: Amount
  readonly licences: readonly License[]
}

interface License {
  readonly name: string
  readonly count: number
  readonly of: Method
}

const requirementsMax = 4_096
/** Less memory than this is too little for a shell and a program. */
const tinyMib = 64

const none: Amount = { host: 0, task: 0, job: 0 }
const noDemands: Demands = {
  ptile: 0,
  oneHost: false,
  memory: none,
  freeMib: 0,
  coresPerSlot: 1,
  gpus: none,
  licences: [],
}

function larger(current: Amount, of: Method, count: number): Amount {
  return { ...current, [of]: Math.max(current[of], count) }
}

/** Returns the amount for a host that has `tasks` of the job's `slots`. */
function shareOf({ host, task, job }: Amount, tasks: number, slots: number): number {
  return Math.max(host, task * tasks, divUp(job * tasks, slots))
}

export function resolveLsf(reading: Reading, given: readonly ParsedOption[]): void {
  const before = reading.faults.length
  const named = (wanted: string) => given.find(({ name }) => name === wanted)
  const hosts = named('hl')
  if (hosts) ignore(reading, hosts, 'the host enforces the memory limit')
  const requestedSlots = slotsOf(reading, named('n'))
  const nodes = countOf(reading, named('nnodes')) ?? 1
  const byNodes = named('nnodes') ?? named('x')
  const whole = byNodes && exclusiveNode(reading, byNodes, { cores: requestedSlots !== undefined })
  const slots = whole ? whole.cores * nodes : requestedSlots
  const limit = limitOf(reading, named('M'))
  const gpus = gpusOf(reading, named('gpu'))
  const all = given.filter(({ name }) => name === 'R')
  const compound = all.find(({ value }) => /^\s*[0-9]*\s*\*?\s*\{/.test(value))
  const plain = all
    .filter((option) => option !== compound)
    .reduce((demands, option) => readSections(reading, option, option.value, demands), noDemands)
  const spread = whole
    ? { ...plain, ptile: whole.cores, oneHost: false, coresPerSlot: 1 }
    : nodes > 1 && slots
      ? { ...plain, ptile: divUp(slots, nodes), oneHost: false }
      : plain
  const requestedChunks = compound
    ? compoundChunks(reading, compound, { limit, gpus })
    : slotChunks(slots ?? 1, spread, { limit, gpus })
  const chunks = whole ? requestedChunks.map((chunk) => wholeChunk(whole, chunk)) : requestedChunks
  const [first] = given.filter(({ name }) => /^(n|nnodes|x|R|M|gpu)$/.test(name))
  if (!first) return
  const error = layoutError(chunks)
  if (error !== undefined) addError(reading, first, 'bad_value', error)
  if (reading.faults.length > before) return
  const times = { host: sumsOf(chunks).nodes, task: slots ?? 1, job: 1 }
  const licenses = plain.licences.map(({ name, count, of }) => ({
    name,
    count: Math.min(coresMax, count * times[of]),
  }))
  conclude(reading, given, { chunks, slots, licences: licenses })
}

interface Concluded {
  readonly chunks: readonly ChunkOption[]
  readonly slots: number | undefined
  readonly licences: NonNullable<JobOptions['licences']>
}

function conclude(
  reading: Reading,
  given: readonly ParsedOption[],
  { chunks, slots, licences }: Concluded,
): void {
  const options = layoutOptions(chunks)
  const { cores, ...rest } = options
  const shown = slots !== undefined || (cores ?? 1) > 1 ? options : rest
  const merged: JobOptions = { ...shown, ...(licences.length > 0 && { licences }) }
  reading.options.push(merged)
  const from = (...names: readonly string[]): ParsedOption | undefined =>
    names.flatMap((one) => given.find(({ name }) => one === name) ?? [])[0]
  const sources: readonly (readonly [keyof JobOptions, ParsedOption | undefined])[] = [
    ['chunks', from('n', 'nnodes', 'R')],
    ['cores', from('n', 'nnodes', 'x', 'R')],
    ['memoryMib', memoryOption(given) ?? from('nnodes', 'x')],
    ['gpus', from('gpu', 'R')],
    ['licences', from('R')],
  ]
  for (const [key, option] of sources) {
    if (option && (merged[key] !== undefined || (merged.chunks && key !== 'licences'))) {
      recordSource(reading, key, option)
    }
  }
  for (const option of given) {
    if (/^(x|hl|nnodes)$/.test(option.name)) continue
    recordSetting(reading, option)
  }
  const memory = memoryOption(given)
  if (memory && chunks.some(({ memoryMib }) => memoryMib > 0 && memoryMib < tinyMib)) {
    const least = chunks[0]!.memoryMib
    note(
      reading,
      memory.line,
      `only ${least} MiB of memory is requested, because LSF by default reads -M in KB and ` +
        'rusage in MB; if your cluster differs, specify the unit: 4GB',
    )
  }
  const hasScope = memory && /\bmem\s*=[^,:\]]*\/(host|job|task)/.test(memory.value)
  if (memory?.name === 'R' && !hasScope && (slots ?? 1) > 1) {
    note(
      reading,
      memory.line,
      'memory is per host, as is the LSF default; if your cluster counts it per slot, specify ' +
        'the total with --memory',
    )
  }
}

function memoryOption(given: readonly ParsedOption[]): ParsedOption | undefined {
  return (
    given.find(({ name, value }) => name === 'R' && /\bmem\b/.test(value)) ??
    given.find(({ name }) => name === 'M')
  )
}

/** Parses `4` or `4,8`, and uses the minimum. */
function slotsOf(reading: Reading, option: ParsedOption | undefined): number | undefined {
  if (!option) return undefined
  const match = /^([0-9]+)(?:,([0-9]*))?$/.exec(option.value.replaceAll(' ', ''))
  const least = match && countIn(match[1]!, coresMax)
  if (least && (!match[2] || Number(match[2]) >= least)) return least
  expected(reading, option, 'a number of slots such as 4 or 4,8')
  return undefined
}

function limitOf(reading: Reading, option: ParsedOption | undefined): number {
  if (!option) return 0
  const read = lsfMib(option.value.replace(/!$/, ''), 1_024)
  if (read.ok) return read.value
  addError(reading, option, 'bad_value', read.refusal.detail)
  return 0
}

/** Parses `num=2:mode=exclusive_process:mps=no…` or `num=1/task`. `-` means one GPU per host. */
function gpusOf(reading: Reading, option: ParsedOption | undefined): Amount {
  if (!option) return none
  let gpus: Amount = { ...none, host: 1 }
  if (option.value === '-') return gpus
  for (const part of option.value.split(':')) {
    if (part.trim() === '') continue
    const [name = '', value = ''] = part.trim().split('=')
    if (name === 'num') {
      const match = /^([0-9]+)(?:\/(host|task))?$/.exec(value.trim())
      const count = match && countIn(match[1]!, 1_024)
      if (count) gpus = { ...none, [match[2] ?? 'host']: count }
      else expected(reading, option, 'num=2 or num=1/task', part)
    } else if (name === 'gmodel') {
      reading.options.push({ gpuModel: value.split('-')[0]! })
      recordSource(reading, 'gpuModel', option)
    } else if (/^(gmem|glink|gtile|nvlink|mig|block)$/.test(name)) {
      rejectLocal(reading, { ...option, written: `${option.written} ${name}` })
    } else if (!/^(mode|mps|j_exclusive|aff|gvendor)$/.test(name)) {
      expected(reading, option, 'num=2:mode=shared', part)
    }
  }
  return gpus
}

interface Others {
  /** The value of -M, in MiB. */
  readonly limit: number
  readonly gpus: Amount
}

/** Distributes slots over hosts. Without a span, all slots are on one host. */
function slotChunks(slots: number, demands: Demands, { limit, gpus }: Others): ChunkOption[] {
  const { ptile, oneHost, memory, freeMib, coresPerSlot } = demands
  const piles = fillNodes(slots, ptile === 0 || oneHost ? slots : ptile)
  return piles.map(({ nodes, tasks }) => {
    const reserved = Math.max(shareOf(memory, tasks, slots), limit)
    return {
      nodes,
      cores: tasks * coresPerSlot,
      memoryMib: reserved > 0 ? reserved : freeMib,
      gpus: Math.max(shareOf(gpus, tasks, slots), shareOf(demands.gpus, tasks, slots)),
    }
  })
}

/** Parses a compound requirement such as `1*{span[hosts=1] rusage[mem=100]} + 8*{…}`. */
function compoundChunks(reading: Reading, option: ParsedOption, others: Others): ChunkOption[] {
  const chunks: ChunkOption[] = []
  for (const text of option.value.split('+')) {
    const match = /^\s*(?:([0-9]+)\s*\*)?\s*\{([^{}]*)\}\s*$/.exec(text)
    const slots = match && countIn(match[1] ?? '1', coresMax)
    if (!match || !slots) {
      expected(reading, option, '1*{…}+8*{…}', text.trim())
      return []
    }
    const demands = readSections(reading, option, match[2]!, noDemands)
    if (demands.licences.length > 0)
      unsupported(reading, option, 'licenses must be requested outside { }')
    for (const chunk of slotChunks(slots, demands, others)) chunks.push(chunk)
  }
  return chunks
}

/** Parses the sections of one -R. Text outside any section is treated as `select`. */
function readSections(
  reading: Reading,
  option: ParsedOption,
  text: string,
  current: Demands,
): Demands {
  if (text.length > requirementsMax) {
    addError(reading, option, 'bad_value', `at most ${requirementsMax} characters are allowed`)
    return current
  }
  let demands = current
  const pattern = /([a-z]+)\s*\[([^\]]*)\]/g
  const bare = text.replaceAll(pattern, ' ').trim()
  if (bare !== '') demands = readSelect(reading, option, bare, demands)
  for (const [, name = '', body = ''] of text.matchAll(pattern)) {
    const own = { ...option, written: `${option.written} ${name}` }
    switch (name) {
      case 'select':
        demands = readSelect(reading, own, body, demands)
        break
      case 'rusage':
        demands = readUsage(reading, own, body, demands)
        break
      case 'span':
        demands = readSpan(reading, own, body, demands)
        break
      case 'affinity':
        demands = readAffinity(reading, own, body, demands)
        break
      case 'order':
      case 'same':
      case 'cu':
        ignore(reading, own, 'the host site selects the nodes')
        break
      default:
        expected(reading, own, 'select[], rusage[] or span[]', `${name}[]`)
    }
  }
  return demands
}

/** Extracts the free memory condition, and ignores conditions that any host satisfies. */
function readSelect(
  reading: Reading,
  option: ParsedOption,
  text: string,
  current: Demands,
): Demands {
  let demands = current
  for (const part of text.split('&&').map((one) => one.trim().replace(/^\(([^()]*)\)$/, '$1'))) {
    const memory = /^(?:mem|maxmem)\s*(?:>=?|==?)\s*([0-9.]+\s*[kmgtKMGT]?[bB]?)$/.exec(part)
    if (memory) {
      const read = lsfMib(memory[1]!, 2 ** 20)
      if (read.ok) demands = { ...demands, freeMib: Math.max(demands.freeMib, read.value) }
      else addError(reading, option, 'bad_value', read.refusal.detail)
    } else if (/^(type\s*==?\s*(any|local)|1|(ut|r15s|r1m|mem)\s*<.*|swp\s*>.*)?$/.test(part)) {
      const why = `${part}: the host site selects the nodes`
      if (part !== '') ignore(reading, option, why)
    } else if (/^n?gpus?(_[a-z]+)?\s*>=?\s*[0-9]+$/.test(part)) {
      ignore(reading, option, `${part}: request GPUs with -gpu or rusage`)
    } else if (!takeCpuResource(reading, option, part)) {
      // The parts of a compound requirement select different nodes.
      if (option.value.includes('{')) rejectLocal(reading, option, part)
      else selectNodes(reading, option, { kind: 'select', value: text.trim() }, part)
    }
  }
  return demands
}

const usagePattern =
  /^([A-Za-z_][A-Za-z0-9_.@-]*)\s*=\s*([0-9.]+\s*[A-Za-z]{0,2})(?:\/(host|job|task))?$/
const gpuNames = /^(ngpus_(physical|excl_p|excl_t)|ngpus|gpus?)$/

/** Parses `mem=4000:lic=1,lic2=2`. A resource with a duration is reserved for the entire run. */
function readUsage(
  reading: Reading,
  option: ParsedOption,
  text: string,
  current: Demands,
): Demands {
  if (text.includes('||')) {
    unsupported(reading, option, 'alternatives are not supported; specify only one')
    return current
  }
  let demands = current
  for (const part of text
    .split(/[,:]/)
    .map((one) => one.trim())
    .filter((one) => one !== '')) {
    const match = usagePattern.exec(part)
    const [, name = '', value = '', method] = match ?? []
    const of = method as Method | undefined
    if (/^(duration|decay)$/.test(name)) {
      ignore(
        reading,
        { ...option, written: `${option.written} ${name}` },
        'resources are reserved for the entire run',
      )
    } else if (name === 'mem') {
      const read = lsfMib(value, 2 ** 20)
      if (read.ok) {
        demands = { ...demands, memory: larger(demands.memory, of ?? 'host', read.value) }
      } else addError(reading, option, 'bad_value', read.refusal.detail)
    } else if (/^(swp|tmp|r15s|r1m|r15m|ut|pg|io|ls|it|scratch|localdisk)$/.test(name)) {
      rejectLocal(reading, option, name)
    } else {
      const count = integerIn(value, { min: 0, max: coresMax })
      if (!match || count === undefined) {
        expected(reading, option, 'mem=4000 or a license count', part)
      } else if (gpuNames.test(name)) {
        demands = { ...demands, gpus: larger(demands.gpus, of ?? 'host', count) }
      } else if (/^ngpus_(shared|prohibited)$/.test(name)) {
        if (count > 0) sharedGpus(reading, option, name)
      } else if (count > 0) {
        const license = { name, count, of: of ?? 'job' }
        demands = { ...demands, licences: [...demands.licences, license] }
      }
    }
  }
  return demands
}

/** Rejects shared GPUs, which no site can guarantee. LSF has also dropped this resource. */
function sharedGpus(reading: Reading, option: ParsedOption, name: string): void {
  const detail =
    `${name} requests fractions of GPUs; request entire GPUs with -gpu num=1 (or override it ` +
    'with #GRID --gpus)'
  addOverridableError(reading, option, { reason: 'unsupported', detail, unless: ['gpus'] })
}

function readSpan(reading: Reading, option: ParsedOption, text: string, current: Demands): Demands {
  let demands = current
  for (const part of text.split(/[,\s]+/).filter((one) => one !== '')) {
    const match = /^(hosts|ptile|stripe|block)=(-?[0-9]+)$/.exec(part)
    const count = match ? Number(match[2]) : 0
    if (match && match[1] === 'hosts' && count === 1) demands = { ...demands, oneHost: true }
    else if (match && match[1] === 'hosts' && count === -1) demands = { ...demands, ptile: 0 }
    else if (match && /^(ptile|stripe)$/.test(match[1]!) && count >= 1) {
      demands = { ...demands, ptile: count }
    } else if (match && match[1] === 'block' && count >= 1) {
      ignore(reading, option, 'a host may have several blocks')
    } else expected(reading, option, 'hosts=1 or ptile=N', part)
  }
  return demands
}

/** Parses `core(4)` or `thread(2)` as a count per slot. The host determines the binding. */
function readAffinity(
  reading: Reading,
  option: ParsedOption,
  text: string,
  current: Demands,
): Demands {
  const match = /^\s*(core|thread|socket|numa)\s*(?:\(\s*([0-9]+)[^)]*\))?/.exec(text)
  const count = match && countIn(match[2] ?? '1', 1_024)
  if (!match || !count) {
    expected(reading, option, 'core(4)', text)
    return current
  }
  if (/^(socket|numa)$/.test(match[1]!)) {
    unsupported(reading, option, 'entire sockets cannot be requested; specify a number of cores')
    return current
  }
  return { ...current, coresPerSlot: Math.max(current.coresPerSlot, count) }
}
