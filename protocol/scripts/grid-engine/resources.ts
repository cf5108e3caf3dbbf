// Parses the slots, tasks and resources of Grid Engine: `-pe name n[-m]`, `-t n[-m[:s]]`, `-tc n`
// and `-l`. Memory and GPUs are per slot. A parallel environment determines how its slots are
// distributed; because none is defined here, all slots are placed on one node.

import { ok } from '../../base/outcome.ts'
import { takeCpuResource } from '../options/cpu-options.ts'
import { badValue, coresMax, integerIn, readArray, type Read } from '../options/job-options.ts'
import {
  addError,
  applyOption,
  applyValue,
  entry,
  exclusiveNode,
  expected,
  ignore,
  lastWins,
  note,
  recordSource,
  selectNodes,
  unsupported,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import {
  countIn,
  gridEngineMib,
  readGridEngineTime,
  readTaskRange,
  signalBefore,
} from '../options/quantities.ts'

/** Resource names that clusters use for the memory limit per slot. */
const memoryNames = new Set([
  'h_vmem',
  'vf',
  'virtual_free',
  'mem_free',
  'mf',
  'h_rss',
  'mem',
  'memory',
  'h_data',
  'rmem',
  'm_mem_free',
  'mem_requested',
  'ram',
  'ram_free',
  'mem_token',
  's_vmem',
  'tmem',
  'mem_total',
  'mt',
  'mem_req',
  's_rss',
  'memfree',
  'mfree',
])
const gpuNames = /^(gpus?|ngpus?|gpu_card|gpu_dev|cuda|nvidia|num_gpus)$/

const limit = 'the job is limited by its walltime'
const ignoredResources: Readonly<Record<string, string>> = {
  h_cpu: limit,
  s_cpu: limit,
  h_core: limit,
  s_core: limit,
  h_stack: 'the host sets resource limits',
  s_stack: 'the host sets resource limits',
  s_data: 'the host sets resource limits',
  h_fsize: 'the host sets resource limits',
  s_fsize: 'the host sets resource limits',
  rerun: 'see -r',
  re: 'see -r',
  m_core: 'the host selects the CPUs',
  np_load_avg: 'the host manages its own load',
  load_avg: 'the host manages its own load',
}

const unsupportedResources: Readonly<Record<string, string>> = {
  slots: 'slots can be requested only with -pe',
  s: 'slots can be requested only with -pe',
}
const hostNames = new Set([
  'arch',
  'a',
  'hostname',
  'h',
  'host',
  'qname',
  'q',
  'num_proc',
  'p',
  'tmpdir',
  'calendar',
  'c',
  'os',
  'cpu_type',
  'cpu',
  'swap_free',
  'sf',
  'swap_total',
  'st',
  'used_slots',
  'tmpfs',
  'tmpfree',
  'm_socket',
  'm_thread',
  'm_topology',
  'm_topology_inuse',
  'hostgroup',
  'display_win_gui',
  'seq_no',
])

export function resolveGridEngine(reading: Reading, given: readonly ParsedOption[]): void {
  const slots = takeSlots(
    reading,
    given.findLast(({ name }) => name === 'pe'),
  )
  takeTasks(reading, given)
  for (const option of given) {
    if (option.name === 'binding') {
      ignore(reading, option, 'the host selects the CPUs')
    }
  }
  const resources = given
    .filter(({ name }) => name === 'l')
    .flatMap((option) => splitOne(reading, option))
  const licenses: { name: string; count: number }[] = []
  const memory: { option: ParsedOption; mib: number }[] = []
  const effective = lastWins(reading, resources)
  takeTimes(reading, effective)
  for (const option of effective) {
    if (/^[hs]_rt$/.test(option.name)) continue
    const license = takeResource(reading, option, { slots, memory })
    if (license) licenses.push(license)
  }
  takeMemory(reading, memory, slots)
  if (licenses.length > 16) {
    const about = resources.at(-1)!
    addError(reading, about, 'bad_value', 'at most 16 license types are allowed')
  } else if (licenses.length > 0) reading.options.push({ licences: licenses })
}

/**
 * Applies `h_rt` and `s_rt`. At the soft limit the script receives SIGUSR1, which terminates it
 * unless it handles the signal.
 */
function takeTimes(reading: Reading, given: readonly ParsedOption[]): void {
  const [hard, soft] = ['h_rt', 's_rt'].map((name) => given.find((option) => option.name === name))
  const [end, warning] = [hard, soft].map((option) => option && readGridEngineTime(option.value))
  if (hard && end) applyValue(reading, hard, end)
  if (!soft || !warning) return
  if (!hard || !warning.ok) return applyValue(reading, soft, warning)
  const left = end?.ok ? end.value.walltimeSeconds! - warning.value.walltimeSeconds! : 0
  if (left > 0 && left < 100_000) applyOption(reading, soft, signalBefore('USR1', left))
  else ignore(reading, soft, `the walltime is set by ${hard.written}`)
}

/** Applies the largest of the resources that limit memory. */
function takeMemory(
  reading: Reading,
  memory: readonly { option: ParsedOption; mib: number }[],
  slots: number,
): void {
  if (memory.length === 0) return
  const largest = memory.reduce((a, b) => (b.mib > a.mib ? b : a))
  for (const { option } of memory) {
    if (option !== largest.option)
      ignore(reading, option, `the memory is set by ${largest.option.written}`)
  }
  applyOption(reading, largest.option, { memoryMib: largest.mib * slots })
}

function splitOne(reading: Reading, option: ParsedOption): ParsedOption[] {
  return option.value.split(',').flatMap((part) => {
    const match = /^([A-Za-z_][A-Za-z0-9_.-]*)\s*(?:(=)(?!=)\s*([^]*))?$/.exec(part.trim())
    const written = `${option.written} ${match?.[1] ?? part.slice(0, 60)}`
    if (!match) {
      expected(reading, option, 'name=value such as h_rt=1:0:0', part)
      return []
    }
    // A resource without a value is a boolean set to true.
    return [{ name: match[1]!, value: match[3] ?? 'TRUE', line: option.line, written }]
  })
}

interface Within {
  readonly slots: number
  readonly memory: { option: ParsedOption; mib: number }[]
}

/** Applies one resource. An unknown resource with an integer value is returned as a license. */
function takeResource(
  reading: Reading,
  option: ParsedOption,
  { slots, memory }: Within,
): { name: string; count: number } | undefined {
  const { name, value } = option
  if (memoryNames.has(name)) {
    const mib = gridEngineMib(value)
    if (mib.ok) memory.push({ option, mib: mib.value })
    else addError(reading, option, 'bad_value', mib.refusal.detail)
    return undefined
  }
  if (gpuNames.test(name)) {
    const gpus = /^true$/i.test(value) ? 1 : integerIn(value, { min: 0, max: 1_024 })
    if (gpus === undefined) expected(reading, option, 'a number')
    else applyOption(reading, option, gpus === 0 ? {} : { gpus: gpus * slots })
    return undefined
  }
  const selector = { kind: 'complex', value: `${name}=${value}` } as const
  if (/^gpu_?type$/.test(name)) {
    if (/[*?|&!()[\]]/.test(value)) selectNodes(reading, option, selector)
    else applyOption(reading, option, { gpuModel: value })
    return undefined
  }
  const why = entry(ignoredResources, name)
  if (why !== undefined) {
    ignore(reading, option, why)
    return undefined
  }
  if (/^excl(usive)?$/.test(name)) {
    const whole = /^(true|1)$/i.test(value) && exclusiveNode(reading, option, { cores: slots > 1 })
    // An explicit memory request is applied later, and overrides this.
    if (whole) reading.options.push({ cores: whole.cores, memoryMib: whole.memoryMib })
    return undefined
  }
  const rejection = entry(unsupportedResources, name)
  if (rejection !== undefined) {
    unsupported(reading, option, rejection)
    return undefined
  }
  if (takeCpuResource(reading, option, `${name}=${value}`)) return undefined
  const count = countIn(value, coresMax)
  if (hostNames.has(name) || count === undefined) {
    selectNodes(reading, option, selector)
    return undefined
  }
  applyOption(reading, option, {})
  recordSource(reading, 'licences', option)
  return { name, count: Math.min(coresMax, count * slots) }
}

/** Parses `smp 4`, `orte* 4-8`, `mpi -8` or `mpi 4-`, and uses the minimum number of slots. */
function takeSlots(reading: Reading, option: ParsedOption | undefined): number {
  if (!option) return 1
  const [environment = '', range = ''] = option.value.split(' ')
  const least = leastOf(range)
  if (least === undefined) {
    expected(reading, option, 'a number of slots such as 4 or 4-8', range)
    return 1
  }
  applyOption(reading, option, { cores: least })
  if (least > 1 && !/smp|shm|openmp|omp|thread|serial|multicore/i.test(environment)) {
    const why = `the allocation rule of ${environment} is unknown; all slots are placed on one node`
    note(reading, option.line, why)
  }
  return least
}

/**
 * Returns the minimum of `4`, `4-8`, `8-4`, `-8`, `4-` or a list of these; undefined if invalid.
 */
function leastOf(range: string): number | undefined {
  let least = coresMax
  for (const part of range.split(',')) {
    const match = /^([0-9]{0,5})(-?)([0-9]{0,5})$/.exec(part)
    if (!match || (match[1] === '' && match[3] === '')) return undefined
    const from = countIn(match[1] || '1', coresMax)
    const to = match[3] === '' ? from : countIn(match[3]!, coresMax)
    if (from === undefined || to === undefined) return undefined
    least = Math.min(least, from, to)
  }
  return least
}

function takeTasks(reading: Reading, given: readonly ParsedOption[]): void {
  const option = given.findLast(({ name }) => name === 't')
  const limitOption = given.findLast(({ name }) => name === 'tc')
  const atOnce = limitOption ? integerIn(limitOption.value, { min: 0, max: 100_000 }) : 0
  if (atOnce === undefined) {
    expected(reading, limitOption!, 'a number')
  } else if (option && !/^0(-|$)/.test(option.value)) {
    applyValue(reading, option, readTasks(option.value, atOnce))
    if (limitOption) applyOption(reading, limitOption, {})
  } else if (limitOption && !option) {
    addError(reading, limitOption, 'bad_value', 'requires -t')
  } else if (option) {
    expected(reading, option, 'task numbers of at least 1')
  }
}

/**
 * Parses one task range. Like qsub, reverses 10-1, and accepts a list that forms a range, such as
 * 1,3,5.
 */
function readTasks(text: string, atOnce: number): Read {
  const list = text.replace(/,$/, '').split(',').map(ascending).join(',')
  if (!list.includes(',')) return readTaskRange(list, atOnce)
  const read = readArray(list)
  if (!read.ok) return read
  const { tasks } = read.value.array!
  const gap = tasks.length > 1 ? tasks[1]![0] - tasks[0]![0] : 1
  const isRun =
    tasks.length === 1 ||
    tasks.every(([from, to], i) => from === to && (i === 0 || from - tasks[i - 1]![0] === gap))
  if (!isRun) return badValue('a single task range such as 1-100 or 1-99:2', text)
  return ok({ array: { tasks, atOnce } })
}

function ascending(text: string): string {
  const match = /^([0-9]{1,9})-([0-9]{1,9})(:[0-9]+)?$/.exec(text)
  const turned = match && Number(match[1]) > Number(match[2])
  return turned ? `${match[2]}-${match[1]}${match[3] ?? ''}` : text
}
