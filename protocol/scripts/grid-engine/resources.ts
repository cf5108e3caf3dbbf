// Reads slots, tasks and resources of Grid Engine: `-pe name n[-m]`, `-t n[-m[:s]]`, `-tc n`, `-l`.
// Memory and GPUs are for each slot. A parallel environment decides where its slots are. None is
// known here, so they are on one node.

import { ok } from '../../base/outcome.ts'
import { badValue, coresMax, integerIn, readArray } from '../options/job-options.ts'
import {
  countIn,
  gridEngineMib,
  readGridEngineTime,
  readRun,
  signalBefore,
} from '../options/quantities.ts'
import {
  alone,
  cameFrom,
  entry,
  faultOf,
  honour,
  ignore,
  lastWins,
  local,
  note,
  take,
  unsupported,
  type Ask,
  type Reading,
} from '../options/reading.ts'

/** The names under which clusters limit the memory of a slot. */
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

const limit = 'the walltime limits the job'
const ignoredResources: Readonly<Record<string, string>> = {
  h_cpu: limit,
  s_cpu: limit,
  h_core: limit,
  s_core: limit,
  h_stack: "the limits are the host's",
  s_stack: "the limits are the host's",
  s_data: "the limits are the host's",
  h_fsize: "the limits are the host's",
  s_fsize: "the limits are the host's",
  rerun: 'see -r',
  re: 'see -r',
  m_core: 'which processors it takes is for the host to decide',
  np_load_avg: 'the load is for the host to judge',
  load_avg: 'the load is for the host to judge',
}

const refusedResources: Readonly<Record<string, string>> = {
  slots: 'qsub takes slots with -pe only',
  s: 'qsub takes slots with -pe only',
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

export function resolveGridEngine(reading: Reading, asks: readonly Ask[]): void {
  const slots = takeSlots(
    reading,
    asks.findLast(({ name }) => name === 'pe'),
  )
  takeTasks(reading, asks)
  for (const ask of asks) {
    if (ask.name === 'binding') {
      ignore(reading, ask, 'which processors it takes is for the host to decide')
    }
  }
  const resources = asks.filter(({ name }) => name === 'l').flatMap((ask) => splitOne(reading, ask))
  const licenses: { name: string; count: number }[] = []
  const memory: { ask: Ask; mib: number }[] = []
  const counting = lastWins(reading, resources)
  takeTimes(reading, counting)
  for (const ask of counting) {
    if (/^[hs]_rt$/.test(ask.name)) continue
    const license = takeResource(reading, ask, { slots, memory })
    if (license) licenses.push(license)
  }
  takeMemory(reading, memory, slots)
  if (licenses.length > 16) {
    const about = resources.at(-1)!
    faultOf(reading, about, 'bad_value', 'at most 16 kinds of licences are taken')
  } else if (licenses.length > 0) reading.options.push({ licences: licenses })
}

/** At the soft limit the script gets SIGUSR1, which ends it unless it says otherwise. */
function takeTimes(reading: Reading, asks: readonly Ask[]): void {
  const [hard, soft] = ['h_rt', 's_rt'].map((name) => asks.find((ask) => ask.name === name))
  const [end, warning] = [hard, soft].map((ask) => ask && readGridEngineTime(ask.value))
  if (hard && end) take(reading, hard, end)
  if (!soft || !warning) return
  if (!hard || !warning.ok) return take(reading, soft, warning)
  const left = end?.ok ? end.value.walltimeSeconds! - warning.value.walltimeSeconds! : 0
  if (left > 0 && left < 100_000) honour(reading, soft, signalBefore('USR1', left))
  else ignore(reading, soft, `the walltime is that of ${hard.written}`)
}

/** Several resources may limit the memory: the largest counts. */
function takeMemory(
  reading: Reading,
  memory: readonly { ask: Ask; mib: number }[],
  slots: number,
): void {
  if (memory.length === 0) return
  const most = memory.reduce((a, b) => (b.mib > a.mib ? b : a))
  for (const { ask } of memory) {
    if (ask !== most.ask) ignore(reading, ask, `the memory is that of ${most.ask.written}`)
  }
  honour(reading, most.ask, { memoryMib: most.mib * slots })
}

function splitOne(reading: Reading, ask: Ask): Ask[] {
  return ask.value.split(',').flatMap((part) => {
    const match = /^([A-Za-z_][A-Za-z0-9_.-]*)\s*(?:(=)(?!=)\s*([^]*))?$/.exec(part.trim())
    const written = `${ask.written} ${match?.[1] ?? part.slice(0, 60)}`
    if (!match) {
      faultOf(reading, ask, 'bad_value', `expected name=value such as h_rt=1:0:0, got '${part}'`)
      return []
    }
    // A resource without a value is true.
    return [{ name: match[1]!, value: match[3] ?? 'TRUE', line: ask.line, written }]
  })
}

interface Within {
  readonly slots: number
  readonly memory: { ask: Ask; mib: number }[]
}

/** An unknown resource with an integer counts as a licence. */
function takeResource(
  reading: Reading,
  ask: Ask,
  { slots, memory }: Within,
): { name: string; count: number } | undefined {
  const { name, value } = ask
  if (memoryNames.has(name)) {
    const mib = gridEngineMib(value)
    if (mib.ok) memory.push({ ask, mib: mib.value })
    else faultOf(reading, ask, 'bad_value', mib.refusal.detail)
    return undefined
  }
  if (gpuNames.test(name)) {
    const gpus = /^true$/i.test(value) ? 1 : integerIn(value, { min: 0, max: 1_024 })
    if (gpus === undefined) faultOf(reading, ask, 'bad_value', `expected a number, got '${value}'`)
    else honour(reading, ask, gpus === 0 ? {} : { gpus: gpus * slots })
    return undefined
  }
  if (/^gpu_?type$/.test(name)) {
    if (/[*?|&!()[\]]/.test(value)) local(reading, ask)
    else honour(reading, ask, { gpuModel: value })
    return undefined
  }
  const why = entry(ignoredResources, name)
  if (why !== undefined) {
    ignore(reading, ask, why)
    return undefined
  }
  if (/^excl(usive)?$/.test(name)) {
    const whole = /^(true|1)$/i.test(value) && alone(reading, ask, { cores: slots > 1 })
    // Memory that the script names comes later, and overrides this.
    if (whole) reading.options.push({ cores: whole.cores, memoryMib: whole.memoryMib })
    return undefined
  }
  const never = entry(refusedResources, name)
  if (never !== undefined) {
    unsupported(reading, ask, never)
    return undefined
  }
  const count = countIn(value, coresMax)
  if (hostNames.has(name) || count === undefined) {
    local(reading, ask)
    return undefined
  }
  honour(reading, ask, {})
  cameFrom(reading, 'licences', ask)
  return { name, count: Math.min(coresMax, count * slots) }
}

/** `smp 4`, `orte* 4-8`, `mpi -8`, `mpi 4-`: takes the smallest number that is enough. */
function takeSlots(reading: Reading, ask: Ask | undefined): number {
  if (!ask) return 1
  const [environment = '', range = ''] = ask.value.split(' ')
  const least = leastOf(range)
  if (least === undefined) {
    const form = 'a number of slots such as 4 or 4-8'
    faultOf(reading, ask, 'bad_value', `expected ${form}, got '${range}'`)
    return 1
  }
  honour(reading, ask, { cores: least })
  if (least > 1 && !/smp|shm|openmp|omp|thread|serial|multicore/i.test(environment)) {
    const why = `where the slots of ${environment} lie is not said: all lie on one node`
    note(reading, ask.line, why)
  }
  return least
}

/**
 * The smallest number in `4`, `4-8`, `8-4`, `-8`, `4-` and lists of them; undefined: none of these.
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

function takeTasks(reading: Reading, asks: readonly Ask[]): void {
  const ask = asks.findLast(({ name }) => name === 't')
  const limitAsk = asks.findLast(({ name }) => name === 'tc')
  const atOnce = limitAsk ? integerIn(limitAsk.value, { min: 0, max: 100_000 }) : 0
  if (atOnce === undefined) {
    faultOf(reading, limitAsk!, 'bad_value', `expected a number, got '${limitAsk!.value}'`)
  } else if (ask && !/^0(-|$)/.test(ask.value)) {
    take(reading, ask, readTasks(ask.value, atOnce))
    if (limitAsk) take(reading, limitAsk, ok({}))
  } else if (limitAsk && !ask) {
    faultOf(reading, limitAsk, 'bad_value', 'it needs -t')
  } else if (ask) {
    faultOf(reading, ask, 'bad_value', `expected task numbers from 1, got '${ask.value}'`)
  }
}

/** One range. As qsub does, turns 10-1 around and takes a list that is a range, such as 1,3,5. */
function readTasks(text: string, atOnce: number): ReturnType<typeof readRun> {
  const list = text.replace(/,$/, '').split(',').map(ascending).join(',')
  if (!list.includes(',')) return readRun(list, atOnce)
  const read = readArray(list)
  if (!read.ok) return read
  const { tasks } = read.value.array!
  const gap = tasks.length > 1 ? tasks[1]![0] - tasks[0]![0] : 1
  const isRun =
    tasks.length === 1 ||
    tasks.every(([from, to], i) => from === to && (i === 0 || from - tasks[i - 1]![0] === gap))
  if (!isRun) return badValue('one run of tasks such as 1-100 or 1-99:2', text)
  return ok({ array: { tasks, atOnce } })
}

function ascending(text: string): string {
  const match = /^([0-9]{1,9})-([0-9]{1,9})(:[0-9]+)?$/.exec(text)
  const turned = match && Number(match[1]) > Number(match[2])
  return turned ? `${match[2]}-${match[1]}${match[3] ?? ''}` : text
}
