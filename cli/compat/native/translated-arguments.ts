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
}

export interface Condition {
  readonly kind: string
  readonly id: string
}

interface Syntax {
  /** The options that request resources, with their numbers of separate values. */
  readonly resources: Readonly<Record<string, number>>
  /** Returns undefined if the scheduler cannot express the array's indices. */
  own(request: OwnRequest): readonly (string | false | undefined)[] | undefined
  /** Returns undefined if the scheduler has no such dependency. */
  after?(conditions: readonly Condition[]): string[] | undefined
}

const discarded = ['-o', '/dev/null', '-e', '/dev/null']
const slurmResources = 'nodes ntasks cpus-per-task mem gres time partition licenses account'

function qsubArguments({ name, hold, rerun }: OwnRequest): (string | false | undefined)[] {
  const once = rerun === false ? ['-r', 'n'] : []
  return ['-N', name, '-S', '/bin/sh', '-m', 'n', '-V', ...discarded, ...once, hold && '-h']
}

const syntaxes: Readonly<Record<string, Syntax>> = {
  slurm: {
    resources: Object.fromEntries(slurmResources.split(' ').map((one) => [`--${one}=`, 0])),
    own: ({ name, array, hold, rerun }) => [
      '--parsable',
      `--job-name=${name}`,
      ...discarded,
      '--export=ALL',
      array && `--array=${formatRanges(array.tasks)}${limitOf(array)}`,
      hold && '--hold',
      rerun === false && '--no-requeue',
    ],
    after: (all) => [
      `--dependency=${all.map(({ kind, id }) => `${kind}:${id}`).join()}`,
      '--kill-on-invalid-dep=yes',
    ],
  },
  'grid-engine': {
    resources: { '-l': 1, '-pe': 2, '-R': 1, '-q': 1, '-w': 1, '-A': 1 },
    own(request) {
      const { array } = request
      const plain = ['-terse', '-b', 'n', '-wd', '/', ...qsubArguments(request)]
      if (!array) return plain
      const range = isFromOne(array) ? steppedRange(array.tasks) : undefined
      const limit = array.atOnce > 0 ? ['-tc', String(array.atOnce)] : []
      return range === undefined ? undefined : [...plain, '-t', range, ...limit]
    },
    after: (all) =>
      all.every(({ kind }) => kind === 'afterany')
        ? ['-hold_jid', all.map(({ id }) => id).join()]
        : undefined,
  },
  pbs: {
    resources: { '-l': 1, '-q': 1, '-A': 1 },
    own(request) {
      const { array } = request
      if (!array) return qsubArguments(request)
      const range = rangesSize(array.tasks) > 1 ? steppedRange(array.tasks) : undefined
      return range === undefined
        ? undefined
        : [...qsubArguments(request), '-J', `${range}${limitOf(array)}`]
    },
  },
  torque: {
    resources: { '-l': 1, '-q': 1, '-A': 1 },
    // Torque appends a subjob's index to its output files, even to /dev/null.
    own: (request) => (request.array ? undefined : qsubArguments(request)),
  },
  lsf: {
    resources: { '-n': 1, '-R': 1, '-M': 1, '-gpu': 1, '-W': 1, '-q': 1, '-P': 1 },
    own({ name, array, hold, rerun }) {
      if (array && !isFromOne(array)) return undefined
      const title = array ? `${name}[${formatRanges(array.tasks)}]${limitOf(array)}` : name
      return ['-J', title, ...discarded, hold && '-H', rerun === false && '-rn']
    },
  },
  // The submit description has everything else. It cannot limit the running jobs of a cluster.
  htcondor: {
    resources: {},
    own: ({ array }) =>
      array?.atOnce && array.atOnce < rangesSize(array.tasks) ? undefined : ['-terse'],
  },
}

/** Returns undefined if the scheduler cannot express the array's indices. */
export function ownArguments(scheduler: string, request: OwnRequest): string[] | undefined {
  const name = schedulerName(request.name)
  return syntaxes[scheduler]!.own({ ...request, name })?.filter((one) => typeof one === 'string')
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

function isFromOne({ tasks }: ArrayOption): boolean {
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
