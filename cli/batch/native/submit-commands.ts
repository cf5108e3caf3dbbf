// Describes each scheduler's own submission command, and runs it as the user would have.

import { existsSync } from 'node:fs'
import { formatRanges, rangesSize, type Ranges } from '../../../protocol/base/ranges.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import type { NativeKind } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { ArrayOption } from '../../../protocol/scripts/options/job-options.ts'
import { runWithOutput } from '../../base/real-command.ts'
import { commandClient } from '../../base/served-command.ts'
import { keepExitCodeOf, type Terminal } from '../../base/terminal.ts'
import { propagatedLimits } from '../../submit/resource-limits.ts'
import type { BatchScript } from '../script.ts'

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

/** [NATIVE-11] How a translated job is submitted. */
interface Syntax {
  /** Shell code that sets `gn_id` and `gn_task` in the job. */
  readonly identity: string
  /** Shell code that may change the job's exit code, `gn_code`. */
  readonly beforeExit?: string
  /** The options that request resources, with their numbers of separate values. */
  readonly resources: Readonly<Record<string, number>>
  /** Options of `own` that some products lack. The daemon's driver uses them where they exist. */
  readonly optional?: readonly string[]
  /** Returns false if the tasks must be numbered by position. Without it, any indices are valid. */
  hasIndices?(tasks: Ranges): boolean
  /** Returns undefined if the scheduler cannot express the array. */
  own(request: OwnRequest): readonly (string | false | undefined)[] | undefined
  /** Returns undefined if the scheduler has no such dependency. */
  after?(conditions: readonly Condition[]): string[] | undefined
}

export interface SubmitCommand extends Syntax {
  /** The value of `scheduler.kind` at which the command is native. */
  readonly scheduler: NativeKind
  readonly name: string
  /** Matches the line that names the new job. The first group that matches is the ID. */
  readonly submitted: RegExp
  /** Options that suppress this line. */
  readonly quiet?: readonly string[]
  /** A command that waits for its job writes this line to a pipe only when it exits. */
  readonly isBuffered?: true
  /** Variables that suppress this line, or send it to standard error. */
  readonly variables?: { readonly quiet: string; readonly toStderr: string }
  /** [NATIVE-10] The scheduler cannot learn the outcome of a job that has left. */
  readonly needsParentsHere?: true
  /** [NATIVE-16] The scheduler cannot hold single tasks. */
  readonly pausesArrays?: true
  /** The command reads a description, which names the file of the script. */
  readonly needsStoredScript?: true
  /** [NATIVE-11] The user's agent applies the dependencies of a translated job. */
  readonly lacksDependencies?: true
}

const pbsQsub = {
  name: 'qsub',
  submitted: /^(\d+)(?:\[\])?(?:\.(?<server>[\w.-]+)\S*)?\n/m,
  quiet: ['-z'],
  needsParentsHere: true,
} as const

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

export const nativeCommands: {
  readonly [Kind in NativeKind]: SubmitCommand & { readonly scheduler: Kind }
} = {
  slurm: {
    scheduler: 'slurm',
    name: 'sbatch',
    submitted: /^(?:Submitted batch job (\d+)|(\d+)(?:;\S+)?)\n/m,
    quiet: ['-Q', '--quiet'],
    identity: 'gn_id=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID} gn_task=$SLURM_ARRAY_TASK_ID',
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
    scheduler: 'grid-engine',
    name: 'qsub',
    submitted: /^(?:Your job(?:-array)? (\d+)[. ].*|(\d+)(?:\.\d+-\d+:\d+)?)\n/m,
    isBuffered: true,
    // Grid Engine would requeue the job, or leave it in an error state.
    beforeExit: `case $gn_code in 99 | 100)
  echo "gridnode: exit code $gn_code is reported as 1, because Grid Engine reserves it" >&2
  gn_code=1
esac`,
    identity: 'gn_id=$JOB_ID gn_task=$SGE_TASK_ID',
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
    scheduler: 'pbs',
    pausesArrays: true,
    ...pbsQsub,
    identity: 'gn_id=${PBS_JOBID%%[!0-9]*} gn_task=$PBS_ARRAY_INDEX',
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
    scheduler: 'torque',
    ...pbsQsub,
    identity: 'gn_id=${PBS_JOBID%%[!0-9]*} gn_task=',
    resources: { '-l': 1, '-q': 1, '-A': 1 },
    // Torque appends a subjob's index to its output files, even to /dev/null.
    own: (request) => (request.array ? undefined : qsubArguments(request)),
  },
  lsf: {
    scheduler: 'lsf',
    name: 'bsub',
    submitted: /^Job <(\d+)> is submitted to/m,
    variables: { quiet: 'BSUB_QUIET', toStderr: 'BSUB_STDERR' },
    needsParentsHere: true,
    identity: 'gn_id=$LSB_JOBID gn_task=$LSB_JOBINDEX',
    resources: { '-n': 1, '-R': 1, '-M': 1, '-gpu': 1, '-W': 1, '-q': 1, '-P': 1 },
    optional: ['-rn'],
    hasIndices: isFromOne,
    own({ name, array, hold, rerun, beginEpochMs }) {
      // volclava rejects a year, and takes a minute that has begun for that of a later day.
      const aheadMs = (beginEpochMs ?? 0) - Date.now()
      const time = beginEpochMs && localTime(beginEpochMs + Math.max(0, 30_000 - aheadMs), 60_000)
      const begin = time ? ['-b', time.slice(aheadMs < 360 * dayMs ? 1 : 0, 5).join(':')] : []
      const title = array ? `${name}[${formatRanges(array.tasks)}]${limitOf(array)}` : name
      return ['-J', title, ...discarded, ...begin, hold && '-H', rerun === false && '-rn']
    },
  },
  // The submit description has everything else. It cannot limit the running jobs of a cluster.
  htcondor: {
    scheduler: 'htcondor',
    name: 'condor_submit',
    submitted: /^(\d+)\.\d+ - \d+\.\d+$/m,
    needsStoredScript: true,
    lacksDependencies: true,
    identity: 'gn_id=$1 gn_task=$2',
    resources: {},
    own: ({ array }) =>
      array?.atOnce && array.atOnce < rangesSize(array.tasks) ? undefined : ['-terse'],
  },
}

/** The command whose own dialect this is. HTCondor has none. */
export const submitCommands: Readonly<Record<Dialect, SubmitCommand>> = {
  slurm: nativeCommands.slurm,
  grid_engine: nativeCommands['grid-engine'],
  pbs: nativeCommands.pbs,
  torque: nativeCommands.torque,
  lsf: nativeCommands.lsf,
}

/** [NATIVE-11] The commands that take translated jobs. */
export const translatingCommands: readonly SubmitCommand[] = Object.values(nativeCommands)

export interface RealSubmission {
  /** Resolves with undefined if the command ends without naming a job. */
  readonly id: Promise<number | undefined>
  /** The PBS server that the ID names, once that is known. */
  server(): string | undefined
  readonly exitCode: Promise<number>
  /** Ends a command that waits for its job, and discards its further output. */
  abandon(): void
}

const prlimit = '/usr/bin/prlimit'

const stdbuf = '/usr/bin/stdbuf'

/** Returns a command that prints the job's ID at once, unless the job would inherit stdbuf's library. */
export function withPromptId(
  { command, path }: { readonly command: SubmitCommand; readonly path: string },
  args: readonly string[],
  { options }: Pick<BatchScript['directives'], 'options'>,
): { readonly path: string; readonly args: readonly string[] } {
  const inherits =
    options.wholeEnvironment === true ||
    options.environment?.some(({ name }) => name === 'LD_PRELOAD')
  return command.isBuffered && !inherits && existsSync(stdbuf)
    ? { path: stdbuf, args: ['-oL', path, ...args] }
    : { path, args }
}

export function runSubmitCommand(
  terminal: Terminal,
  { command, path }: { readonly command: SubmitCommand; readonly path: string },
  args: readonly string[],
  { input, isQuiet }: { readonly input: Uint8Array | undefined; readonly isQuiet: boolean },
): RealSubmission {
  const id = Promise.withResolvers<number | undefined>()
  const stop = new AbortController()
  const { quiet = '', toStderr = '' } = command.variables ?? {}
  const { [quiet]: isSilenced, [toStderr]: isRedirected, ...env } = terminal.env
  const stream = isRedirected === undefined ? terminal.out : terminal.err
  let start = ''
  const onOutput = (chunk: Buffer): void => {
    if (!isQuiet && isSilenced === undefined && !stop.signal.aborted) void stream.write(chunk)
    start = (start + chunk.toString('latin1')).slice(0, 65_536)
    const match = command.submitted.exec(start)
    if (match) id.resolve(Number(match.slice(1).find(Boolean)))
  }
  if (!isQuiet) keepExitCodeOf(command.name)
  const options = { input, onOutput, signal: stop.signal }
  const exitCode = runWithOutput(...asCaller({ cwd: terminal.cwd, env }, path, args), options)
  const ended = (): void => id.resolve(undefined)
  exitCode.then(ended, ended)
  const server = () => command.submitted.exec(start)?.groups?.['server']
  return { id: id.promise, server, exitCode, abandon: () => stop.abort() }
}

/** Returns the arguments of `runRealCommand` for a command that passes its environment to a job. */
export function asCaller(
  terminal: Pick<Terminal, 'cwd' | 'env'>,
  path: string,
  args: readonly string[],
) {
  const [program = path, ...rest] = [...callersLimits(), path, ...args]
  return [{ cwd: terminal.cwd, env: callersEnvironment(terminal.env) }, program, rest] as const
}

/** Node raises its limit on open files, which the scheduler would pass on to the job. */
function callersLimits(): string[] {
  if (commandClient()) return []
  const [limit] = propagatedLimits('NOFILE')
  return limit && existsSync(prlimit) ? [prlimit, `--nofile=${limit.value}:`, '--'] : []
}

/** The launcher sets a compile cache, which the job's own programs must not share. */
export function callersEnvironment(env: Terminal['env']): Terminal['env'] {
  const { NODE_COMPILE_CACHE: cache, ...others } = env
  return cache?.endsWith('/gridnode') ? others : env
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
