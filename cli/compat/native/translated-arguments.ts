// [NATIVE-11] Builds the arguments with which a generated script is submitted to the home's scheduler.
//
// Invariant: of the daemon's arguments, only resource requests are used, so the daemon cannot make
// the user run a command or write a file.

import { formatRanges, rangesSize, type Ranges } from '../../../protocol/base/ranges.ts'
import type { ArrayOption } from '../../../protocol/scripts/options/job-options.ts'

export interface OwnRequest {
  readonly name: string
  readonly array?: ArrayOption | undefined
  readonly hold?: boolean | undefined
  readonly rerun?: boolean | undefined
  /** In the future. */
  readonly beginEpochMs?: number | undefined
}

export interface Condition {
  readonly kind: string
  readonly id: string
}

interface Syntax {
  /** The options that request resources, with their numbers of separate values. */
  readonly resources: Readonly<Record<string, number>>
  /** Returns false if the tasks must be numbered by position. Without it, any indices are valid. */
  hasIndices?(tasks: Ranges): boolean
  /** Returns undefined if the scheduler cannot express the array. */
  own(request: OwnRequest): readonly (string | false | undefined)[] | undefined
  /** Returns undefined if the scheduler has no such dependency. */
  after?(conditions: readonly Condition[]): string[] | undefined
}

const discarded = ['-o', '/dev/null', '-e', '/dev/null']
const slurmResources =
  'nodes ntasks ntasks-per-node cpus-per-task mem mem-per-cpu mem-per-gpu gres time partition ' +
  'qos constraint licenses account'

function qsubArguments(request: OwnRequest): (string | false | undefined)[] {
  const { name, hold, rerun, beginEpochMs } = request
  const once = rerun === false ? ['-r', 'n'] : []
  const time = beginEpochMs === undefined ? undefined : localTime(beginEpochMs, 1_000)
  const begin = time ? ['-a', `${time.slice(0, 5).join('')}.${time[5]}`] : []
  return [
    '-N',
    name,
    '-S',
    '/bin/sh',
    '-m',
    'n',
    '-V',
    ...discarded,
    ...once,
    ...begin,
    hold && '-h',
  ]
}

const syntaxes: Readonly<Record<string, Syntax>> = {
  slurm: {
    resources: Object.fromEntries(slurmResources.split(' ').map((one) => [`--${one}=`, 0])),
    own: ({ name, array, hold, rerun, beginEpochMs }) => [
      '--parsable',
      `--job-name=${name}`,
      ...discarded,
      '--export=ALL',
      array && `--array=${formatRanges(array.tasks)}${limitOf(array)}`,
      hold && '--hold',
      rerun === false && '--no-requeue',
      beginEpochMs !== undefined && `--begin=${slurmTime(beginEpochMs)}`,
    ],
    after: (all) => [
      `--dependency=${all.map(({ kind, id }) => `${kind}:${id}`).join()}`,
      '--kill-on-invalid-dep=yes',
    ],
  },
  'grid-engine': {
    resources: { '-l': 1, '-pe': 2, '-R': 1, '-q': 1, '-w': 1, '-A': 1 },
    hasIndices: (tasks) => isFromOne(tasks) && steppedRange(tasks) !== undefined,
    own(request) {
      const { array } = request
      const plain = ['-terse', '-b', 'n', '-wd', '/', ...qsubArguments(request)]
      if (!array) return plain
      const limit = array.atOnce > 0 ? ['-tc', String(array.atOnce)] : []
      return [...plain, '-t', steppedRange(array.tasks), ...limit]
    },
    after: (all) =>
      all.every(({ kind }) => kind === 'afterany')
        ? ['-hold_jid', all.map(({ id }) => id).join()]
        : undefined,
  },
  pbs: {
    resources: { '-l': 1, '-q': 1, '-A': 1 },
    hasIndices: (tasks) => steppedRange(tasks) !== undefined,
    own(request) {
      const { array } = request
      if (!array) return qsubArguments(request)
      if (rangesSize(array.tasks) === 1) return undefined
      return [...qsubArguments(request), '-J', `${steppedRange(array.tasks)}${limitOf(array)}`]
    },
  },
  torque: {
    resources: { '-l': 1, '-q': 1, '-A': 1 },
    // Torque appends a subjob's index to its output files, even to /dev/null.
    own: (request) => (request.array ? undefined : qsubArguments(request)),
  },
  lsf: {
    resources: { '-n': 1, '-R': 1, '-M': 1, '-gpu': 1, '-W': 1, '-q': 1, '-P': 1 },
    hasIndices: isFromOne,
    own({ name, array, hold, rerun, beginEpochMs }) {
      const time = beginEpochMs === undefined ? undefined : localTime(beginEpochMs, 60_000)
      const begin = time ? ['-b', time.slice(0, 5).join(':')] : []
      const title = array ? `${name}[${formatRanges(array.tasks)}]${limitOf(array)}` : name
      return ['-J', title, ...discarded, ...begin, hold && '-H', rerun === false && '-rn']
    },
  },
  // The submit description has everything else. It cannot limit the running jobs of a cluster.
  htcondor: {
    resources: {},
    own: ({ array }) =>
      array?.atOnce && array.atOnce < rangesSize(array.tasks) ? undefined : ['-terse'],
  },
}

/** Returns whether the scheduler must number the tasks from 1, instead of by their indices. */
export function isByPosition(scheduler: string, { array }: Pick<OwnRequest, 'array'>): boolean {
  return array !== undefined && syntaxes[scheduler]!.hasIndices?.(array.tasks) === false
}

/** Returns undefined if the scheduler cannot express the array. */
export function ownArguments(scheduler: string, request: OwnRequest): string[] | undefined {
  const name = schedulerName(request.name)
  const given = request.array
  const array =
    given && isByPosition(scheduler, request)
      ? { ...given, tasks: [[1, rangesSize(given.tasks)]] as const }
      : given
  return syntaxes[scheduler]!.own({ ...request, name, array })?.filter(
    (one) => typeof one === 'string',
  )
}

/** The schedulers restrict the characters of a name, and its first one. */
export function schedulerName(name: string): string {
  return name.replaceAll(/[^\w.+-]/g, '_').replace(/^(?![A-Za-z])/, 'job')
}

export function conditionArguments(
  scheduler: string,
  all: readonly Condition[],
): string[] | undefined {
  return syntaxes[scheduler]!.after?.(all)
}

/** Selects the resource requests among the arguments of the daemon's driver. */
export function resourceArguments(scheduler: string, given: readonly string[]): string[] {
  const { resources } = syntaxes[scheduler]!
  return given.flatMap((word, at) => {
    const option = word.replace(/^(--[a-z-]+=).*/s, '$1')
    if (!Object.hasOwn(resources, option)) return []
    const words = given.slice(at, at + 1 + resources[option]!)
    // Torque has resources that name a script.
    const isPlain = words.slice(1).every((one) => !/^-|logue\s*=/i.test(one))
    return isPlain && words.length > resources[option]! ? words : []
  })
}

function limitOf({ atOnce }: ArrayOption): string {
  return atOnce > 0 ? `%${atOnce}` : ''
}

/** Returns the fields from the year to the second, rounded up, in the zone of the commands. */
function localTime(epochMs: number, unitMs: number): string[] {
  const time = new Date(Math.ceil(epochMs / unitMs) * unitMs)
  const date = [time.getFullYear(), time.getMonth() + 1, time.getDate()]
  const fields = [...date, time.getHours(), time.getMinutes(), time.getSeconds()]
  return fields.map((field) => String(field).padStart(2, '0'))
}

function slurmTime(epochMs: number): string {
  const fields = localTime(epochMs, 1_000)
  return `${fields.slice(0, 3).join('-')}T${fields.slice(3).join(':')}`
}

function isFromOne(tasks: Ranges): boolean {
  return tasks[0]![0] > 0
}

/** Returns `FIRST-LAST:STEP`, or undefined if the tasks are not evenly spaced. */
function steppedRange(tasks: Ranges): string | undefined {
  const [first, last] = [tasks[0]![0], tasks.at(-1)![1]]
  if (tasks.length === 1) return `${first}-${last}:1`
  const step = tasks[1]![0] - first
  const isEven = tasks.every(([from, to], at) => from === to && from === first + at * step)
  return isEven ? `${first}-${last}:${step}` : undefined
}
