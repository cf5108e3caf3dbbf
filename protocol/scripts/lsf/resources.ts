// Reads slots, memory and resources of bsub: `-n min[,max]`, `-M` (KB), `-gpu`, and the sections of
// -R: `rusage[mem=4000:lic=1]` (MB), `span[hosts=1]`, `span[ptile=8]`, `affinity[core(4)]`,
// `select[mem>4000]`; several hosts of different kinds as `1*{…}+8*{…}`. An amount is that of a
// host, or with `/task` of a slot, with `/job` of the whole job. An option that orders hosts is
// advice. One that names attributes of one cluster is refused.

import { divUp } from '../../base/units.ts'
import { coresMax, integerIn, type ChunkOption, type JobOptions } from '../options/job-options.ts'
import { filled, layoutFault, layoutOptions, nodesMax } from '../options/node-layout.ts'
import { countIn, lsfMib } from '../options/quantities.ts'
import {
  alone,
  cameFrom,
  faultOf,
  ignore,
  local,
  note,
  unlessSaid,
  unsupported,
  wholeChunk,
  type Ask,
  type Reading,
} from '../options/reading.ts'

/** An amount for each host, for each slot (`/task`) and for the whole job (`/job`). */
interface Amount {
  readonly host: number
  readonly task: number
  readonly job: number
}

type Method = keyof Amount

interface Demands {
  /** Slots of a host; 0 = not given. */
  readonly ptile: number
  readonly oneHost: boolean
  readonly memory: Amount
  /** Free memory that `select` asks of a host. It counts where no memory is reserved. */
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
/** Less than a shell and a program need. */
const tinyMib = 64

const none: Amount = { host: 0, task: 0, job: 0 }
const nothing: Demands = {
  ptile: 0,
  oneHost: false,
  memory: none,
  freeMib: 0,
  coresPerSlot: 1,
  gpus: none,
  licences: [],
}

function larger(so: Amount, of: Method, count: number): Amount {
  return { ...so, [of]: Math.max(so[of], count) }
}

/** The amount of a host with `tasks` of all `slots`. */
function shareOf({ host, task, job }: Amount, tasks: number, slots: number): number {
  return Math.max(host, task * tasks, divUp(job * tasks, slots))
}

export function resolveLsf(reading: Reading, asks: readonly Ask[]): void {
  const before = reading.faults.length
  const hosts = asks.find(({ name }) => name === 'hl')
  if (hosts) ignore(reading, hosts, 'memory is limited by the host that runs it')
  const said = slotsOf(
    reading,
    asks.find(({ name }) => name === 'n'),
  )
  const nodes = nodesOf(
    reading,
    asks.find(({ name }) => name === 'nnodes'),
  )
  const byNodes =
    asks.find(({ name }) => name === 'nnodes') ?? asks.find(({ name }) => name === 'x')
  const whole = byNodes && alone(reading, byNodes, { cores: said !== undefined })
  const slots = whole ? whole.cores * nodes : said
  const limit = limitOf(
    reading,
    asks.find(({ name }) => name === 'M'),
  )
  const gpus = gpusOf(
    reading,
    asks.find(({ name }) => name === 'gpu'),
  )
  const all = asks.filter(({ name }) => name === 'R')
  const compound = all.find(({ value }) => /^\s*[0-9]*\s*\*?\s*\{/.test(value))
  const plain = all
    .filter((ask) => ask !== compound)
    .reduce((demands, ask) => readSections(reading, ask, ask.value, demands), nothing)
  const spread = whole
    ? { ...plain, ptile: whole.cores, oneHost: false, coresPerSlot: 1 }
    : nodes > 1 && slots
      ? { ...plain, ptile: divUp(slots, nodes), oneHost: false }
      : plain
  const asked = compound
    ? compoundChunks(reading, compound, { limit, gpus })
    : slotChunks(slots ?? 1, spread, { limit, gpus })
  const chunks = whole ? asked.map((chunk) => wholeChunk(whole, chunk)) : asked
  const [first] = asks.filter(({ name }) => /^(n|nnodes|x|R|M|gpu)$/.test(name))
  if (!first) return
  const fault = layoutFault(chunks)
  if (fault !== undefined) faultOf(reading, first, 'bad_value', fault)
  if (reading.faults.length > before) return
  const hostsOf = chunks.reduce((sum, { nodes: many }) => sum + many, 0)
  const times = { host: hostsOf, task: slots ?? 1, job: 1 }
  const licenses = plain.licences.map(({ name, count, of }) => ({
    name,
    count: Math.min(coresMax, count * times[of]),
  }))
  conclude(reading, asks, { chunks, slots, licences: licenses })
}

interface Concluded {
  readonly chunks: readonly ChunkOption[]
  readonly slots: number | undefined
  readonly licences: NonNullable<JobOptions['licences']>
}

function conclude(
  reading: Reading,
  asks: readonly Ask[],
  { chunks, slots, licences }: Concluded,
): void {
  const options = layoutOptions(chunks)
  const { cores, ...rest } = options
  const shown = slots !== undefined || (cores ?? 1) > 1 ? options : rest
  const merged: JobOptions = { ...shown, ...(licences.length > 0 && { licences }) }
  reading.options.push(merged)
  const from = (...names: readonly string[]): Ask | undefined =>
    names.flatMap((one) => asks.find(({ name }) => one === name) ?? [])[0]
  const sources: readonly (readonly [keyof JobOptions, Ask | undefined])[] = [
    ['chunks', from('n', 'nnodes', 'R')],
    ['cores', from('n', 'nnodes', 'x', 'R')],
    ['memoryMib', memoryAsk(asks) ?? from('nnodes', 'x')],
    ['gpus', from('gpu', 'R')],
    ['licences', from('R')],
  ]
  for (const [key, ask] of sources) {
    if (ask && (merged[key] !== undefined || (merged.chunks && key !== 'licences'))) {
      cameFrom(reading, key, ask)
    }
  }
  for (const ask of asks) {
    if (/^(x|hl|nnodes)$/.test(ask.name)) continue
    reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
  }
  const memory = memoryAsk(asks)
  if (memory && chunks.some(({ memoryMib }) => memoryMib > 0 && memoryMib < tinyMib)) {
    const least = chunks[0]!.memoryMib
    note(
      reading,
      memory.line,
      `so little memory (${least} MiB) is meant as LSF comes, which ` +
        'counts -M in KB and rusage in MB; where your cluster does otherwise, write the unit: 4GB',
    )
  }
  const saysOfWhat = memory && /\bmem\s*=[^,:\]]*\/(host|job|task)/.test(memory.value)
  if (memory?.name === 'R' && !saysOfWhat && (slots ?? 1) > 1) {
    note(
      reading,
      memory.line,
      'the memory is that of a host, as LSF comes; where your cluster ' +
        'counts it for each slot, say the whole with --memory',
    )
  }
}

function memoryAsk(asks: readonly Ask[]): Ask | undefined {
  return (
    asks.find(({ name, value }) => name === 'R' && /\bmem\b/.test(value)) ??
    asks.find(({ name }) => name === 'M')
  )
}

/** The number of -nnodes; 1 without. */
function nodesOf(reading: Reading, ask: Ask | undefined): number {
  const nodes = ask ? countIn(ask.value, nodesMax) : 1
  if (nodes === undefined) {
    const form = `a number from 1 to ${nodesMax}`
    faultOf(reading, ask!, 'bad_value', `expected ${form}, got '${ask!.value}'`)
  }
  return nodes ?? 1
}

/** `4` or `4,8`: takes the smallest number. */
function slotsOf(reading: Reading, ask: Ask | undefined): number | undefined {
  if (!ask) return undefined
  const match = /^([0-9]+)(?:,([0-9]*))?$/.exec(ask.value.replaceAll(' ', ''))
  const least = match && countIn(match[1]!, coresMax)
  if (least && (!match[2] || Number(match[2]) >= least)) return least
  const form = 'a number of slots such as 4 or 4,8'
  faultOf(reading, ask, 'bad_value', `expected ${form}, got '${ask.value}'`)
  return undefined
}

function limitOf(reading: Reading, ask: Ask | undefined): number {
  if (!ask) return 0
  const read = lsfMib(ask.value.replace(/!$/, ''), 1_024)
  if (read.ok) return read.value
  faultOf(reading, ask, 'bad_value', read.refusal.detail)
  return 0
}

/** `num=2:mode=exclusive_process:mps=no…`, `num=1/task`; `-` is one of a host. */
function gpusOf(reading: Reading, ask: Ask | undefined): Amount {
  if (!ask) return none
  let gpus: Amount = { ...none, host: 1 }
  if (ask.value === '-') return gpus
  for (const part of ask.value.split(':')) {
    if (part.trim() === '') continue
    const [name = '', value = ''] = part.trim().split('=')
    if (name === 'num') {
      const match = /^([0-9]+)(?:\/(host|task))?$/.exec(value.trim())
      const count = match && countIn(match[1]!, 1_024)
      if (count) gpus = { ...none, [match[2] ?? 'host']: count }
      else faultOf(reading, ask, 'bad_value', `expected num=2 or num=1/task, got '${part}'`)
    } else if (name === 'gmodel') {
      reading.options.push({ gpuModel: value.split('-')[0]! })
      cameFrom(reading, 'gpuModel', ask)
    } else if (/^(gmem|glink|gtile|nvlink|mig|block)$/.test(name)) {
      local(reading, { ...ask, written: `${ask.written} ${name}` })
    } else if (!/^(mode|mps|j_exclusive|aff|gvendor)$/.test(name)) {
      faultOf(reading, ask, 'bad_value', `expected num=2:mode=shared, got '${part}'`)
    }
  }
  return gpus
}

interface Others {
  /** MiB of -M. */
  readonly limit: number
  readonly gpus: Amount
}

/** Without a span all slots are on one host. */
function slotChunks(slots: number, demands: Demands, { limit, gpus }: Others): ChunkOption[] {
  const { ptile, oneHost, memory, freeMib, coresPerSlot } = demands
  const piles = filled(slots, ptile === 0 || oneHost ? slots : ptile)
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

/** `1*{span[hosts=1] rusage[mem=100]} + 8*{…}`: slots of each kind. */
function compoundChunks(reading: Reading, ask: Ask, others: Others): ChunkOption[] {
  const chunks: ChunkOption[] = []
  for (const text of ask.value.split('+')) {
    const match = /^\s*(?:([0-9]+)\s*\*)?\s*\{([^{}]*)\}\s*$/.exec(text)
    const slots = match && countIn(match[1] ?? '1', coresMax)
    if (!match || !slots) {
      faultOf(reading, ask, 'bad_value', `expected 1*{…}+8*{…}, got '${text.trim()}'`)
      return []
    }
    const demands = readSections(reading, ask, match[2]!, nothing)
    if (demands.licences.length > 0) unsupported(reading, ask, 'licences are asked for outside { }')
    for (const chunk of slotChunks(slots, demands, others)) chunks.push(chunk)
  }
  return chunks
}

/** Reads the sections of one -R. What comes before the first is a select. */
function readSections(reading: Reading, ask: Ask, text: string, so: Demands): Demands {
  if (text.length > requirementsMax) {
    faultOf(reading, ask, 'bad_value', `at most ${requirementsMax} characters are taken`)
    return so
  }
  let demands = so
  const pattern = /([a-z]+)\s*\[([^\]]*)\]/g
  const bare = text.replaceAll(pattern, ' ').trim()
  if (bare !== '') demands = readSelect(reading, ask, bare, demands)
  for (const [, name = '', body = ''] of text.matchAll(pattern)) {
    const own = { ...ask, written: `${ask.written} ${name}` }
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
        ignore(reading, own, 'which hosts it takes is for the host site to decide')
        break
      default:
        faultOf(reading, own, 'bad_value', `expected select[], rusage[] or span[], got '${name}[]'`)
    }
  }
  return demands
}

/** Free memory is read; conditions that are true anywhere are passed over. */
function readSelect(reading: Reading, ask: Ask, text: string, so: Demands): Demands {
  let demands = so
  for (const part of text.split('&&').map((one) => one.trim().replace(/^\(([^()]*)\)$/, '$1'))) {
    const memory = /^(?:mem|maxmem)\s*(?:>=?|==?)\s*([0-9.]+\s*[kmgtKMGT]?[bB]?)$/.exec(part)
    if (memory) {
      const read = lsfMib(memory[1]!, 2 ** 20)
      if (read.ok) demands = { ...demands, freeMib: Math.max(demands.freeMib, read.value) }
      else faultOf(reading, ask, 'bad_value', read.refusal.detail)
    } else if (/^(type\s*==?\s*(any|local)|1|(ut|r15s|r1m|mem)\s*<.*|swp\s*>.*)?$/.test(part)) {
      const why = `${part}: which hosts it takes is for the site to decide`
      if (part !== '') ignore(reading, ask, why)
    } else if (/^n?gpus?(_[a-z]+)?\s*>=?\s*[0-9]+$/.test(part)) {
      ignore(reading, ask, `${part}: GPUs are asked for with -gpu or rusage`)
    } else {
      local(reading, ask, part)
    }
  }
  return demands
}

const usagePattern =
  /^([A-Za-z_][A-Za-z0-9_.@-]*)\s*=\s*([0-9.]+\s*[A-Za-z]{0,2})(?:\/(host|job|task))?$/
const gpuNames = /^(ngpus_(physical|excl_p|excl_t)|ngpus|gpus?)$/

/** `mem=4000:lic=1,lic2=2`. A resource that is freed after a time is reserved for the whole run. */
function readUsage(reading: Reading, ask: Ask, text: string, so: Demands): Demands {
  if (text.includes('||')) {
    unsupported(reading, ask, 'alternatives cannot be asked for: name one')
    return so
  }
  let demands = so
  for (const part of text
    .split(/[,:]/)
    .map((one) => one.trim())
    .filter((one) => one !== '')) {
    const match = usagePattern.exec(part)
    const [, name = '', value = '', method] = match ?? []
    const of = method as Method | undefined
    if (/^(duration|decay)$/.test(name)) {
      ignore(reading, { ...ask, written: `${ask.written} ${name}` }, 'all is reserved to the end')
    } else if (name === 'mem') {
      const read = lsfMib(value, 2 ** 20)
      if (read.ok) {
        demands = { ...demands, memory: larger(demands.memory, of ?? 'host', read.value) }
      } else faultOf(reading, ask, 'bad_value', read.refusal.detail)
    } else if (/^(swp|tmp|r15s|r1m|r15m|ut|pg|io|ls|it|scratch|localdisk)$/.test(name)) {
      local(reading, ask, name)
    } else {
      const count = integerIn(value, { min: 0, max: coresMax })
      if (!match || count === undefined) {
        faultOf(reading, ask, 'bad_value', `expected mem=4000 or a licence's count, got '${part}'`)
      } else if (gpuNames.test(name)) {
        demands = { ...demands, gpus: larger(demands.gpus, of ?? 'host', count) }
      } else if (/^ngpus_(shared|prohibited)$/.test(name)) {
        if (count > 0) sharedGpus(reading, ask, name)
      } else if (count > 0) {
        const license = { name, count, of: of ?? 'job' }
        demands = { ...demands, licences: [...demands.licences, license] }
      }
    }
  }
  return demands
}

/** The number of jobs that share a GPU, which no site can promise; LSF has dropped it, too. */
function sharedGpus(reading: Reading, ask: Ask, name: string): void {
  const detail =
    `${name} counts parts of GPUs: ask for whole ones with -gpu num=1 (#GRID --gpus ` +
    'counts over it)'
  unlessSaid(reading, ask, { reason: 'unsupported', detail, unless: ['gpus'] })
}

function readSpan(reading: Reading, ask: Ask, text: string, so: Demands): Demands {
  let demands = so
  for (const part of text.split(/[,\s]+/).filter((one) => one !== '')) {
    const match = /^(hosts|ptile|stripe|block)=(-?[0-9]+)$/.exec(part)
    const count = match ? Number(match[2]) : 0
    if (match && match[1] === 'hosts' && count === 1) demands = { ...demands, oneHost: true }
    else if (match && match[1] === 'hosts' && count === -1) demands = { ...demands, ptile: 0 }
    else if (match && /^(ptile|stripe)$/.test(match[1]!) && count >= 1) {
      demands = { ...demands, ptile: count }
    } else if (match && match[1] === 'block' && count >= 1) {
      ignore(reading, ask, 'a host may have several blocks')
    } else faultOf(reading, ask, 'bad_value', `expected hosts=1 or ptile=N, got '${part}'`)
  }
  return demands
}

/** `core(4)`, `thread(2)`: the number for each slot. The host decides how they are bound. */
function readAffinity(reading: Reading, ask: Ask, text: string, so: Demands): Demands {
  const match = /^\s*(core|thread|socket|numa)\s*(?:\(\s*([0-9]+)[^)]*\))?/.exec(text)
  const count = match && countIn(match[2] ?? '1', 1_024)
  if (!match || !count) {
    faultOf(reading, ask, 'bad_value', `expected core(4), got '${text}'`)
    return so
  }
  if (/^(socket|numa)$/.test(match[1]!)) {
    unsupported(reading, ask, 'whole sockets cannot be asked for: say how many cores')
    return so
  }
  return { ...so, coresPerSlot: Math.max(so.coresPerSlot, count) }
}
