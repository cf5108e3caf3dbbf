// Provides the types and helpers that the parsers of all dialects share: an option with its source
// line, and the parser state. Every option is applied, ignored with a reason, or reported as an
// error.

import { nearest } from '../../base/nearest.ts'
import type { Outcome } from '../../base/outcome.ts'
import type { SelectionOption } from '../../rules/jobs/platform/job-platform.ts'
import {
  isValidSelector,
  selectorsLengthMax,
  selectorsMax,
  type NodeSelector,
} from '../../rules/jobs/platform/node-selectors.ts'
import {
  wholeNodeUnknown,
  type BadValue,
  type ChunkOption,
  type JobOptions,
} from './job-options.ts'

/** The two PBS variants: PBS Pro (including OpenPBS) and Torque. */
export type PbsFlavor = 'pbs' | 'torque'

/** A word of an argument list. Line 0 is the command line. */
export interface OptionWord {
  readonly text: string
  readonly line: number
}

/** An option with its value. */
export interface ParsedOption {
  /** The option's name in the scheduler's manual. */
  readonly name: string
  readonly value: string
  readonly line: number
  /** The option as the user wrote it: `#SBATCH --mem`, or `--mem` on the command line. */
  readonly written: string
}

/** An error that the user can override with a portable option. */
export interface OverridableError extends DirectiveError {
  /**
   * Any one of these options overrides the error, in a `#GRID` line or on gridnode's command line.
   */
  readonly unless: readonly (keyof JobOptions)[]
}

export interface IgnoredDirective {
  readonly line: number
  readonly option: string
  readonly why: string
  /**
   * The batch commands print no warning: another option overrides it, or they apply it themselves.
   */
  readonly overridden?: true
  /** The job may differ from what its owner intends, so this is printed even in quiet mode. */
  readonly isWarning?: true
}

export interface DirectiveError {
  readonly reason:
    | 'empty'
    | 'carriage_returns'
    | 'no_shebang'
    | 'dialect'
    | 'quote'
    | 'stray_word'
    | 'unknown_option'
    | 'missing_value'
    | 'unsupported'
    | 'bad_value'
  /** 0 for the command line. */
  readonly line: number
  /** The option as written, such as `#SBATCH --partition`; empty if the error is not about one. */
  readonly option: string
  readonly detail: string
}

/** Options that apply to the submission command rather than to the job. */
export interface SubmitSwitches {
  /** The command to wrap in a script (Slurm's --wrap). */
  readonly wrap?: string
  /** The words after the options are a command, not a script (`-b y`). */
  readonly command?: boolean
  readonly parsable?: boolean
  /** The value of `sbatch -M`. Only the submission command knows which names are sites. */
  readonly clusters?: string
  /** The value of `sbatch --comment`, which squeue and sacct show to its owner. */
  readonly comment?: string
  /** The advance reservation, which only the home's own scheduler applies. */
  readonly reservation?: string
  /** `qsub -j eo`: both streams go to the error file. */
  readonly joinsIntoError?: boolean
  readonly quiet?: boolean
  readonly testOnly?: boolean
  readonly wait?: boolean
  /** Script arguments given in an option (Torque's -F). */
  readonly scriptArguments?: string
}

export interface Setting {
  readonly line: number
  readonly option: string
  readonly value: string
}

/** The most common node size at the submitter's site. */
export interface NodeSize {
  readonly cores: number
  readonly memoryMib: number
}

/** The parser state for one script. */
export interface Reading {
  /** [SCRIPT-5] Undefined if the node size is unknown. */
  readonly node: NodeSize | undefined
  /** Later entries override earlier ones. */
  readonly options: JobOptions[]
  readonly lines: Partial<Record<keyof JobOptions, number>>
  /** The directive that set each option, as written. */
  readonly written: Partial<Record<keyof JobOptions, string>>
  /** The effective options, as written. */
  readonly settings: Setting[]
  readonly faults: DirectiveError[]
  readonly open: OverridableError[]
  readonly selection: SelectionOption[]
  readonly ignored: IgnoredDirective[]
  readonly switches: { -readonly [Name in keyof SubmitSwitches]: SubmitSwitches[Name] }
  /** The rest of the command line: a script and its arguments, or a command. */
  operands: readonly string[]
}

export interface DialectInput {
  /** Arguments of the submission command, if there is one. */
  readonly args?: readonly string[]
  readonly script?: string
  /** Arguments from environment variables. They override the script, and `args` overrides them. */
  readonly variables?: readonly string[]
  /** Default arguments, which the script overrides, as in Grid Engine and LSF. */
  readonly defaults?: readonly string[]
  /** The size of an entire node, for scripts that request one. */
  readonly node?: NodeSize | undefined
}

export function newReading({ node }: Pick<DialectInput, 'node'> = {}): Reading {
  return {
    node,
    options: [],
    lines: {},
    written: {},
    settings: [],
    faults: [],
    open: [],
    selection: [],
    ignored: [],
    switches: {},
    operands: [],
  }
}

export function applyOption(reading: Reading, option: ParsedOption, options: JobOptions): void {
  reading.options.push(options)
  for (const key of Object.keys(options)) recordSource(reading, key as keyof JobOptions, option)
  recordSetting(reading, option)
}

export function recordSetting(reading: Reading, { line, written, value }: ParsedOption): void {
  reading.settings.push({ line, option: written, value })
}

export function recordSource(reading: Reading, key: keyof JobOptions, option: ParsedOption): void {
  reading.lines[key] = option.line
  reading.written[key] = option.written
}

/** Records a note that is not about a single option. */
export function note(reading: Reading, line: number, why: string): void {
  reading.ignored.push({ line, option: 'note', why })
}

/** Notes that only the first queue in a list is used, since any of them is acceptable. */
export function noteQueues(reading: Reading, option: ParsedOption): void {
  const [first, ...others] = option.value.trim().split(/[\s,]+/)
  if (others.length > 0)
    note(reading, option.line, `using ${first}, the first of the queues ${option.value}`)
}

/** Applies a parsed value, or records its error. */
export function applyValue(
  reading: Reading,
  option: ParsedOption,
  read: Outcome<JobOptions, BadValue>,
): void {
  if (read.ok) applyOption(reading, option, read.value)
  else refuseValue(reading, option, read.refusal)
}

export function refuseValue(
  reading: Reading,
  option: ParsedOption,
  { detail, unless }: BadValue,
): void {
  if (unless === undefined) addError(reading, option, 'bad_value', detail)
  else addOverridableError(reading, option, { reason: 'bad_value', detail, unless: [unless] })
}

/** Reports that the option's value, or the part `text` of it, is not of the expected form. */
export function expected(
  reading: Reading,
  option: ParsedOption,
  form: string,
  text = option.value,
): void {
  addError(reading, option, 'bad_value', `expected ${form}, got '${text}'`)
}

export function ignore(reading: Reading, option: ParsedOption, why: string): void {
  reading.ignored.push({ line: option.line, option: option.written, why })
}

export function overridden(reading: Reading, option: ParsedOption, why: string): void {
  reading.ignored.push({ line: option.line, option: option.written, why, overridden: true })
}

export function unsupported(reading: Reading, option: ParsedOption, why: string): void {
  addError(reading, option, 'unsupported', why)
}

/** Rejects a cluster-specific option, unless the user states the job's actual requirements. */
export function rejectLocal(reading: Reading, option: ParsedOption, what = 'it'): void {
  reading.open.push(clusterSpecificError({ line: option.line, option: option.written, what }))
}

export function clusterSpecificError({
  line,
  option,
  what,
}: Pick<SelectionOption, 'line' | 'option' | 'what'>): OverridableError {
  const detail =
    `${what} is cluster-specific, and the job may run elsewhere; override it by stating the ` +
    "job's requirements with --require (--require true for none)"
  return { reason: 'unsupported', detail, unless: ['requirements', 'sites'], line, option }
}

/** [PLATFORM-6] Records a selection of nodes, or rejects one that no scheduler may receive. */
export function selectNodes(
  reading: Reading,
  option: ParsedOption,
  selector: NodeSelector,
  what = 'it',
): void {
  const values = [...reading.selection, selector].map(({ value }) => value)
  const fits = values.length <= selectorsMax && values.join('').length <= selectorsLengthMax
  if (isValidSelector(selector) && fits) {
    reading.selection.push({ ...selector, line: option.line, option: option.written, what })
  } else if (selector.kind === 'exclude') ignore(reading, option, exclusionIgnored)
  else rejectLocal(reading, option, what)
}

export const exclusionIgnored = 'node names are cluster-specific'

/**
 * [SCRIPT-5] Handles a request for exclusive use of a node. If the script specifies a core count,
 * the request is only a preference. Otherwise it requests all resources of a node, whose size is
 * returned.
 */
export function exclusiveNode(
  reading: Reading,
  option: ParsedOption,
  specified: { readonly cores: boolean },
): NodeSize | undefined {
  if (specified.cores) {
    ignore(reading, option, 'the job has dedicated cores, but other jobs may share the node')
    return undefined
  }
  const { node } = reading
  if (!node) {
    const detail = `${wholeNodeUnknown}; specify the number of cores, for example with #GRID --cores`
    addOverridableError(reading, option, { reason: 'unsupported', detail, unless: ['cores'] })
    return undefined
  }
  recordSource(reading, 'cores', option)
  recordSetting(reading, option)
  noteWhole(reading, option, `${node.cores} cores`)
  return node
}

export function noteWhole(reading: Reading, option: ParsedOption, size: string): void {
  note(
    reading,
    option.line,
    `${option.written}: interpreted as ${size}, the most common node size at this site; at ` +
      'another site, other jobs may share the node',
  )
}

/** Expands a chunk to entire nodes. An explicit memory request is preserved. */
export function wholeChunk(node: NodeSize, chunk: ChunkOption): ChunkOption {
  return {
    ...chunk,
    cores: Math.max(chunk.cores, node.cores),
    memoryMib: chunk.memoryMib > 0 ? chunk.memoryMib : node.memoryMib,
  }
}

export function addOverridableError(
  reading: Reading,
  option: ParsedOption,
  error: Pick<OverridableError, 'reason' | 'detail' | 'unless'>,
): void {
  reading.open.push({ ...error, line: option.line, option: option.written })
}

export function addError(
  reading: Reading,
  option: Pick<ParsedOption, 'line' | 'written'>,
  reason: DirectiveError['reason'],
  detail: string,
): void {
  reading.faults.push({ reason, line: option.line, option: option.written, detail })
}

/** Reports a word that starts with a typographic dash, and so is not an option. */
export function otherDash(
  reading: Reading,
  option: Pick<ParsedOption, 'line' | 'written'>,
  word: string,
): void {
  const detail =
    `'${word.slice(0, 60)}' starts with a typographic dash, as inserted by word processors; ` +
    'replace it with -'
  addError(reading, option, 'stray_word', detail)
}

/** No suggestions are made after this many errors, because finding them is the slowest step. */
const hintsMax = 100

export function unknownOption(
  reading: Reading,
  option: Pick<ParsedOption, 'line' | 'written'>,
  name: string,
  known: readonly string[],
): void {
  // A name of one or two letters is similar to almost any other.
  const shouldSuggest = name.length > 2 && reading.faults.length < hintsMax
  const near = shouldSuggest ? nearest(bare(name), known.map(bare)) : undefined
  const suggestion = near === undefined ? undefined : known.find((one) => bare(one) === near)
  const hint = suggestion === undefined ? '' : `; did you mean ${suggestion}?`
  addError(reading, option, 'unknown_option', `unknown option${hint}`)
}

/** Strips the leading dashes, which would make short names look similar. */
function bare(option: string): string {
  return option.replace(/^-+/, '')
}

/** Keeps the last occurrence of each option, and reports earlier ones as overridden. */
export function lastWins(
  reading: Reading,
  given: readonly ParsedOption[],
  accumulates: (name: string) => boolean = () => false,
): ParsedOption[] {
  return resolveDuplicates(reading, given, accumulates, true)
}

export function firstWins(
  reading: Reading,
  given: readonly ParsedOption[],
  accumulates: (name: string) => boolean = () => false,
): ParsedOption[] {
  return resolveDuplicates(reading, given, accumulates, false)
}

function resolveDuplicates(
  reading: Reading,
  given: readonly ParsedOption[],
  accumulates: (name: string) => boolean,
  last: boolean,
): ParsedOption[] {
  const winners = new Map<string, ParsedOption>()
  for (const option of given) {
    if (last || !winners.has(option.name)) winners.set(option.name, option)
  }
  return given.filter((option) => {
    const winner = winners.get(option.name)!
    if (winner === option || accumulates(option.name)) return true
    if (winner.value !== option.value || winner.written !== option.written) {
      overridden(reading, option, `${describeLine(winner)} overrides it`)
    }
    return false
  })
}

export function describeLine({ line }: { readonly line: number }): string {
  return line === 0 ? 'the command line' : `line ${line}`
}

/** Formats an option's name for messages, with its directive prefix. */
export function writtenAs(prefix: string, line: number, option: string): string {
  return line === 0 ? option : `${prefix} ${option}`
}

/** Formats an error as `line 3: #SBATCH --mem: expected …`. */
export function formatDirectiveError(error: DirectiveError): string {
  const option = error.option === '' ? '' : `${error.option}: `
  return `${error.line === 0 ? '' : `line ${error.line}: `}${option}${error.detail}`
}

/** Looks up an own property of a table, ignoring inherited ones. */
export function entry<T>(table: Readonly<Record<string, T>>, key: string): T | undefined {
  return Object.hasOwn(table, key) ? table[key] : undefined
}
