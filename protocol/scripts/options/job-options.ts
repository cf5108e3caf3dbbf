// Defines the parsed options of a job, and the value parsers that gridnode's own options and the
// schedulers' directives share. A parser rejects an invalid value with the expected form.

import { abbreviate } from '../../base/clip.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { addRanges, rangesSize, type Ranges } from '../../base/ranges.ts'
import { parseDurationSeconds, type Microcredits } from '../../base/units.ts'
import type { Ceilings, NoticeKind } from '../../rules/jobs/constraints.ts'
import { type JobFacts } from '../../rules/jobs/job-facts.ts'
import type { NetworkUse } from '../../rules/jobs/needs.ts'
import type { PlatformOptions } from '../../rules/jobs/platform/job-platform.ts'
import { type WarningSignal } from '../../rules/jobs/process-settings.ts'
import { projectPattern } from '../../rules/jobs/users/account-map.ts'
import { readArrayPart } from './array-part.ts'
import * as data from './data-options.ts'
import { rescaledVariables } from './layout-variables.ts'
import type { ShareOptions } from './share-option.ts'

export interface ArrayOption {
  readonly tasks: Ranges
  /** Maximum number of concurrent tasks; 0 for no limit. */
  readonly atOnce: number
}

export interface InputOption {
  readonly path: string
  /** The path in the job's directory; defaults to the file's name. */
  readonly name?: string
  /** Set if the input is a URL; `path` is then that URL without its query. */
  readonly source?: data.UrlOption
}

export interface EnvironmentOption {
  readonly name: string
  /** Defaults to the variable's value at submission. */
  readonly value?: string
}

export interface JobOptions extends PlatformOptions, ShareOptions {
  readonly name?: string
  readonly cores?: number
  readonly memoryMib?: number
  /** Mutually exclusive with `memoryMib`. */
  readonly memoryMibPerCore?: number
  readonly walltimeSeconds?: number
  readonly array?: ArrayOption
  readonly inputs?: readonly InputOption[]
  /** A pattern: the job is an array with one task per match. */
  readonly each?: string
  /** The matches of an earlier job, whose task numbers are retained. `array` selects among them. */
  readonly eachMatches?: readonly string[]
  readonly image?: string
  readonly outputs?: readonly string[]
  readonly outTo?: data.UrlOption
  /** Patterns of the files that an interrupted task keeps for its next attempt. */
  readonly checkpoint?: readonly string[]
  readonly environment?: readonly EnvironmentOption[]
  readonly budget?: Microcredits
  /** The budget of the jobs that this job's tasks may submit. */
  readonly maySubmit?: Microcredits
  readonly allocation?: string
  readonly policy?: 'cheapest' | 'soonest' | 'balanced'
  readonly requirements?: string
  readonly rank?: string
  readonly place?: 'anywhere' | 'home' | 'remote'
  readonly sites?: readonly SiteName[]
  /** `place` was given as the value of `--sites`, so it may be a site's name; see `withNamedSite`. */
  readonly isPlaceFromSites?: true
  readonly startWithinSeconds?: number
  readonly gpus?: number
  /** The required GPU model, matched against a site's `gpu_model`. */
  readonly gpuModel?: string | undefined
  /** With `nodes`, the cores, memory and GPUs are those of each node. */
  readonly nodes?: number
  readonly processesPerNode?: number
  /** A task's node groups. Replaces `cores`, `memoryMib` and `gpus`. */
  readonly chunks?: readonly ChunkOption[]
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
  readonly dependencies?: DependenciesOption
  readonly hold?: boolean
  readonly begin?: BeginOption
  /** The time by which every task must have finished. */
  readonly deadline?: BeginOption
  /** The time by which every task must have started. */
  readonly startBy?: BeginOption
  /** What happens to tasks that miss `deadline` or `startBy`. */
  readonly late?: 'end' | 'finish'
  /** The maximum acceptable price of a bid. */
  readonly atMost?: Ceilings
  /** The maximum number of sites that run the job concurrently. */
  readonly sitesMax?: number
  /** The events of which the owner is notified. */
  readonly notify?: readonly NoticeKind[]
  /** Comma-separated email addresses. */
  readonly notifyTo?: string
  /** 0 to 2047, default 1024. Higher values run first. */
  readonly priority?: number
  readonly queue?: string
  readonly project?: string
  readonly rerun?: boolean
  readonly network?: NetworkUse
  readonly interruptible?: boolean
  /** Paths of the standard streams, as file name patterns in the script's dialect. */
  readonly stdoutPath?: string
  readonly stderrPath?: string
  /** The batch commands append the stream to its file instead of replacing the file. */
  readonly appendStdout?: boolean
  readonly appendStderr?: boolean
  /** Writes both streams to one file. */
  readonly joinStreams?: boolean
  /** Exports all eligible variables of the submission environment. */
  readonly wholeEnvironment?: boolean
  /** Variables that the scheduler would derive from its options at run time. */
  readonly runVariables?: readonly { readonly name: string; readonly value: string }[]
  /** The processes on each node of a group. Like `runVariables`, they follow from the layout. */
  readonly slots?: NonNullable<JobFacts['slots']>
  /** [VAR-13] SLURM_NTASKS in `runVariables` only repeats the number of nodes. */
  readonly hasImpliedTasks?: true
  readonly warningSignal?: WarningSignal
  /** Three octal digits, which override the submitter's umask. */
  readonly umask?: string
  /** The value of sbatch's --propagate, from which the command line selects its limits. */
  readonly propagate?: string
  /** What the client has determined about the job. */
  readonly facts?: JobFacts
  /** The script's interpreter, overriding its `#!` line. */
  readonly shell?: string
  /** The working directory as the job sees it; '.' is the submission directory. */
  readonly workDirectory?: string
}

export interface ChunkOption {
  readonly nodes: number
  readonly cores: number
  /** Memory per node; 0 if not specified. */
  readonly memoryMib: number
  readonly gpus: number
}

export interface DependenciesOption {
  /** Satisfying any one dependency is sufficient. */
  readonly any: boolean
  readonly list: readonly DependencyOption[]
}

export interface DependencyOption {
  readonly kind: 'after' | 'afterok' | 'afternotok' | 'afterany' | 'aftercorr' | 'singleton'
  /**
   * As written: a decimal or hexadecimal id, or a name if the dialect allows it; '' for singleton.
   */
  readonly job: string
  readonly delaySeconds: number
}

/** A delay in seconds, or a time. Omitted fields are taken from the next matching time. */
export type BeginOption =
  | { readonly kind: 'in'; readonly seconds: number }
  | {
      readonly kind: 'at'
      /** Selects the day after submission. */
      readonly tomorrow?: true
      /** 0 is Sunday. */
      readonly weekday?: number
      readonly year?: number
      /** 1-12. */
      readonly month?: number
      readonly day?: number
      readonly hour: number
      readonly minute: number
      readonly second: number
      readonly millisecond?: number
      /** Defaults to the submitter's time zone. */
      readonly utcOffsetMinutes?: number
    }

export interface BadValue {
  readonly reason: 'bad_value'
  readonly detail: string
  /** The error is dropped if the user sets this portable option. */
  readonly unless?: keyof JobOptions
}

export type Read = Outcome<JobOptions, BadValue>

export const coresMax = 65_536
export const memoryMibMax = 2 ** 32
export const secondsMax = 366 * 86_400
const nameBytesMax = 128

/**
 * Overrides options, including lists, with those of a higher-precedence source. Variables are
 * and facts are overridden by name, and shared paths accumulate.
 */
export function overrideJobOptions(weaker: JobOptions, stronger: JobOptions): JobOptions {
  const set = new Set(stronger.environment?.map((variable) => variable.name))
  const retained = weaker.environment?.filter((variable) => !set.has(variable.name)) ?? []
  const environment = [...retained, ...(stronger.environment ?? [])]
  return {
    ...withoutConflicts(isPerNode(stronger) ? perNode(weaker, stronger) : weaker, stronger),
    ...stronger,
    ...(environment.length === 0 ? {} : { environment }),
    ...(weaker.facts && stronger.facts && { facts: { ...weaker.facts, ...stronger.facts } }),
    ...(weaker.share && stronger.share && { share: [...weaker.share, ...stronger.share] }),
  }
}

export function withFacts(options: JobOptions, facts: JobFacts): JobOptions {
  return { ...options, facts: { ...options.facts, ...facts } }
}

/** Returns whether gridnode's own options, rather than a scheduler's, determine the layout. */
export function isPerNode({ nodes, processesPerNode }: JobOptions): boolean {
  return nodes !== undefined || processesPerNode !== undefined
}

/** Restates a layout as copies of its first node, so that `stronger` can override a part of it. */
function perNode({ chunks, ...weaker }: JobOptions, stronger: JobOptions): JobOptions {
  const [first] = chunks ?? []
  const { cores, ...rest }: JobOptions = {
    ...(first && {
      nodes: chunks!.reduce((sum, { nodes }) => sum + nodes, 0),
      cores: first.cores,
      gpus: first.gpus,
    }),
    ...weaker,
    ...(first && first.memoryMib > 0 && { memoryMib: first.memoryMib }),
  }
  // Without cores, their number follows from that of the processes.
  const isEnough = cores !== undefined && cores >= (stronger.processesPerNode ?? 1)
  return isEnough ? { ...rest, cores } : rest
}

/**
 * Drops the options that conflict with `stronger`: memory per task and per core are mutually
 * exclusive, as are a task's cores and its chunks, and the two kinds of values of `--sites`.
 */
export function withoutConflicts(weaker: JobOptions, stronger: JobOptions): JobOptions {
  let retained = weaker
  if (stronger.memoryMib !== undefined || stronger.memoryMibPerCore !== undefined) {
    const { memoryMib, memoryMibPerCore, ...rest } = retained
    retained =
      rest.chunks === undefined
        ? rest
        : { ...rest, chunks: rest.chunks.map((chunk) => ({ ...chunk, memoryMib: 0 })) }
  }
  if (stronger.cores !== undefined) {
    const { chunks, runVariables = [], slots, hasImpliedTasks, ...rest } = retained
    const rescaled = rescaledVariables(runVariables, stronger.cores)
    retained = rescaled.length > 0 ? { ...rest, runVariables: rescaled } : rest
  }
  if (stronger.chunks !== undefined) {
    const { cores, gpus, nodes, processesPerNode, runVariables, slots, hasImpliedTasks, ...rest } =
      retained
    retained = rest
  }
  if (retained.isPlaceFromSites && (stronger.sites ?? stronger.place)) {
    const { place, isPlaceFromSites, ...rest } = retained
    retained = rest
  }
  if (stronger.isPlaceFromSites) {
    const { sites, ...rest } = retained
    retained = rest
  }
  return retained
}

/** [SCRIPT-5] Explains why a request for an entire node cannot be translated. */
export const wholeNodeUnknown = 'node sizes vary, and no local daemon is running to report them'

export function readName(text: string): Read {
  const pattern = new RegExp(`^[^\\u0000-\\u001f\\u007f]{1,${nameBytesMax}}$`)
  if (pattern.test(text) && !exceedsBytes(text, nameBytesMax)) return ok({ name: text })
  return badValue(`a name of 1 to ${nameBytesMax} bytes without control characters`, text, 'name')
}

export function readCount(text: string, max: number, build: (count: number) => JobOptions): Read {
  const count = integerIn(text, { min: 1, max })
  return count === undefined ? badValue(`a number from 1 to ${max}`, text) : ok(build(count))
}

export function readFlag(text: string, build: (isSet: boolean) => JobOptions): Read {
  if (text === 'true' || text === 'false') return ok(build(text === 'true'))
  return badValue('no value, true or false', text)
}

export function readQueue(text: string): Read {
  if (/^[A-Za-z0-9._-]{1,63}$/.test(text)) return ok({ queue: text })
  return badValue('a queue name of letters, digits, period, _ and -', text, 'queue')
}

export function readProject(text: string): Read {
  if (projectPattern.test(text)) return ok({ project: text })
  return badValue('a project name of letters, digits, period, _, - and @', text, 'project')
}

const unitWord = /(?<![a-z])(second|sec|minute|min|hour|hr|day|week)s?(?![a-z])/gi

/** Parses a duration with units, or `H:M:S`, which all schedulers interpret the same way. */
export function readSeconds(text: string, build: (seconds: number) => JobOptions): Read {
  const clock = /^([0-9]{1,6}):([0-5]?[0-9]):([0-5]?[0-9])$/.exec(text)
  const seconds = clock
    ? Number(clock[1]) * 3_600 + Number(clock[2]) * 60 + Number(clock[3])
    : parseDurationSeconds(text.replace(unitWord, (word) => word[0]!))
  if (seconds !== undefined && seconds >= 1 && seconds <= secondsMax) return ok(build(seconds))
  return badValue(
    'a duration with a unit, such as 90s, 15m, 1h30m or 2d, or H:M:S, up to 366d',
    text,
  )
}

/**
 * Parses `0-15`, `1-9:2` or `1,5,7-9`, with optional Slurm-style brackets and `%N` to limit
 * concurrent tasks.
 */
export function readArray(text: string): Read {
  const match = /^(\[)?([0-9,:-]+)(\])?(?:%([0-9]*))?(\])?$/.exec(text)
  const form =
    'task numbers such as 0-15, 1-9:2 or 1,5,7-9, optionally with %4 to run at most 4 concurrently'
  if (!match) return badValue(form, text)
  const [, open, list = '', closeInner, limit, closeOuter] = match
  const closed = (closeInner === undefined ? 0 : 1) + (closeOuter === undefined ? 0 : 1)
  if (closed !== (open === undefined ? 0 : 1)) return badValue(form, text)
  const parts: (readonly [number, number])[] = []
  let size = 0
  for (const part of list.split(',')) {
    const found = readArrayPart(part)
    if (!found) return badValue(form, text)
    // Duplicate tasks are counted each time, which bounds the parsing work.
    size += found === 'too_many' ? limits.tasksPerJob + 1 : rangesSize(found)
    if (found === 'too_many' || size > limits.tasksPerJob) {
      return badValue(`at most ${limits.tasksPerJob} tasks`, text)
    }
    for (const range of found) parts.push(range)
  }
  const tasks = addRanges(parts, [])
  const atOnce = Number(limit ?? '')
  if (atOnce > limits.tasksPerJob) {
    return badValue(`a number of at most ${limits.tasksPerJob} after %`, text)
  }
  return ok({ array: { tasks, atOnce } })
}

export function dataOption<T>(
  text: string,
  parse: (text: string) => Outcome<T, string>,
  build: (value: T) => JobOptions,
): Read {
  const read = parse(text)
  return read.ok ? ok(build(read.value)) : badValue(read.refusal, data.withoutQuery(text))
}

export function readEnvironment(text: string): Read {
  const match = /^([A-Za-z_][A-Za-z0-9_]{0,255})(?:=([^]*))?$/.exec(text)
  if (!match)
    return badValue('NAME or NAME=VALUE, where NAME contains only letters, digits and _', text)
  const [, name = '', value] = match
  return ok({ environment: [value === undefined ? { name } : { name, value }] })
}

export function readWord<const T extends string>(
  text: string,
  words: readonly T[],
  build: (word: T) => JobOptions,
): Read {
  const word = words.find((one) => one === text)
  return word === undefined ? badValue(`one of ${words.join(', ')}`, text) : ok(build(word))
}

/** Parses a plain decimal integer. Returns undefined if it is invalid or out of bounds. */
export function integerIn(
  text: string,
  bounds: { readonly min: number; readonly max: number },
): number | undefined {
  if (!/^[0-9]{1,15}$/.test(text)) return undefined
  const value = Number(text)
  return value >= bounds.min && value <= bounds.max ? value : undefined
}

/** Creates an invalid-value error in the format that all parsers share. */
export function badValue(
  expected: string,
  text: string,
  unless?: keyof JobOptions,
): Outcome<never, BadValue> {
  const detail = `expected ${expected}, got '${abbreviate(text)}'`
  return refuse({ reason: 'bad_value', detail, ...(unless !== undefined && { unless }) })
}
