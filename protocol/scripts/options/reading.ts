// Shared parts of the readers of all dialects: an option with its place, and the result of reading
// it. Every option is honoured, ignored with a reason, or a fault.

import { nearest } from '../../base/nearest.ts'
import type { Outcome } from '../../base/outcome.ts'
import {
  wholeNodeUnknown,
  type BadValue,
  type ChunkOption,
  type JobOptions,
} from './job-options.ts'

/** The two kinds of PBS: PBS Pro with OpenPBS, and Torque. */
export type PbsFlavor = 'pbs' | 'torque'

/** A word of an argument list; line 0 = the command line. */
export interface OptionWord {
  readonly text: string
  readonly line: number
}

/** An option with its value. */
export interface Ask {
  /** The name in the dialect's own manual. */
  readonly name: string
  readonly value: string
  readonly line: number
  /** How the user has written it: `#SBATCH --mem`, or `--mem` of the command line. */
  readonly written: string
}

/** A fault that the owner can answer with an option that all sites understand. */
export interface OpenFault extends DirectiveFault {
  /** One of these is enough, in a `#GRID` line or on the command line of gridnode. */
  readonly unless: readonly (keyof JobOptions)[]
}

export interface IgnoredDirective {
  readonly line: number
  readonly option: string
  readonly why: string
  /** No note for the batch commands: another option replaces it, or they apply it themselves. */
  readonly overridden?: true
}

export interface DirectiveFault {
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
  /** 0 = the command line. */
  readonly line: number
  /** As written: `#SBATCH --partition`; empty when the fault is not an option's. */
  readonly option: string
  readonly detail: string
}

/** Options for the submitting command, not for the job. */
export interface SubmitSwitches {
  /** The script is this text (Slurm's --wrap). */
  readonly wrap?: string
  /** The words after the options are a command, not a script (`-b y`). */
  readonly command?: boolean
  readonly parsable?: boolean
  /** The value of `sbatch -M`. Only the submitting command knows which names are sites. */
  readonly clusters?: string
  readonly quiet?: boolean
  readonly testOnly?: boolean
  readonly wait?: boolean
  /** Arguments of the script from an option (Torque's -F). */
  readonly scriptArguments?: string
}

export interface Setting {
  readonly line: number
  readonly option: string
  readonly value: string
}

/** The size of most nodes at the submitter's site. */
export interface NodeSize {
  readonly cores: number
  readonly memoryMib: number
}

/** The state while a script is read. */
export interface Reading {
  /** [SCRIPT-5] Undefined when it is not known. */
  readonly node: NodeSize | undefined
  /** The last one counts. */
  readonly options: JobOptions[]
  readonly lines: Partial<Record<keyof JobOptions, number>>
  /** The directive that set each option, as it was written. */
  readonly written: Partial<Record<keyof JobOptions, string>>
  /** The options that count, as they were written. */
  readonly settings: Setting[]
  readonly faults: DirectiveFault[]
  readonly open: OpenFault[]
  readonly ignored: IgnoredDirective[]
  switches: SubmitSwitches
  /** The rest of the command line: a script and its arguments, or a command. */
  operands: readonly string[]
}

export interface DialectInput {
  /** Arguments of the submitting command; undefined when there is none. */
  readonly args?: readonly string[]
  readonly script?: string
  /**
   * Arguments in the submitter's variables: they override the script, and `args` overrides them.
   */
  readonly variables?: readonly string[]
  /** Arguments that both the script and the command line override. */
  readonly defaults?: readonly string[]
  readonly node?: NodeSize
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
    ignored: [],
    switches: {},
    operands: [],
  }
}

export function honour(reading: Reading, ask: Ask, options: JobOptions): void {
  reading.options.push(options)
  for (const key of Object.keys(options)) cameFrom(reading, key as keyof JobOptions, ask)
  reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
}

export function cameFrom(reading: Reading, key: keyof JobOptions, ask: Ask): void {
  reading.lines[key] = ask.line
  reading.written[key] = ask.written
}

/** Notes something that concerns no single option. */
export function note(reading: Reading, line: number, why: string): void {
  reading.ignored.push({ line, option: 'note', why })
}

/** Any of several queues would do, so the first is taken. */
export function noteQueues(reading: Reading, ask: Ask): void {
  const [first, ...others] = ask.value.trim().split(/[\s,]+/)
  if (others.length > 0) note(reading, ask.line, `of the queues ${ask.value} the first, ${first}`)
}

/** Honours a value, or notes what is wrong with it. */
export function take(reading: Reading, ask: Ask, read: Outcome<JobOptions, BadValue>): void {
  if (read.ok) honour(reading, ask, read.value)
  else refuseValue(reading, ask, read.refusal)
}

export function refuseValue(reading: Reading, ask: Ask, { detail, unless }: BadValue): void {
  if (unless === undefined) faultOf(reading, ask, 'bad_value', detail)
  else unlessSaid(reading, ask, { reason: 'bad_value', detail, unless: [unless] })
}

export function ignore(reading: Reading, ask: Ask, why: string): void {
  reading.ignored.push({ line: ask.line, option: ask.written, why })
}

export function overridden(reading: Reading, ask: Ask, why: string): void {
  reading.ignored.push({ line: ask.line, option: ask.written, why, overridden: true })
}

export function unsupported(reading: Reading, ask: Ask, why: string): void {
  faultOf(reading, ask, 'unsupported', why)
}

/** An option that only one cluster understands: a fault, unless its owner says what is needed. */
export function local(reading: Reading, ask: Ask, what = 'it'): void {
  const detail =
    `${what} names something of one cluster, and the job may run at another: say ` +
    'what it needs with --require, which counts over it (--require true: nothing)'
  const fault = { reason: 'unsupported', detail } as const
  unlessSaid(reading, ask, { ...fault, unless: ['requirements', 'sites'] })
}

/**
 * [SCRIPT-5] A node for one job alone. If the script says how many cores it uses, that is only a
 * wish. Otherwise it means all that the node has.
 */
export function alone(
  reading: Reading,
  ask: Ask,
  says: { readonly cores: boolean },
): NodeSize | undefined {
  if (says.cores) {
    ignore(reading, ask, 'its cores are its own, but others may share the node')
    return undefined
  }
  const { node } = reading
  if (!node) {
    const detail = `${wholeNodeUnknown}: say how many cores are needed (#GRID --cores does)`
    unlessSaid(reading, ask, { reason: 'unsupported', detail, unless: ['cores'] })
    return undefined
  }
  cameFrom(reading, 'cores', ask)
  reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
  noteWhole(reading, ask, `${node.cores} cores`)
  return node
}

export function noteWhole(reading: Reading, ask: Ask, taken: string): void {
  note(
    reading,
    ask.line,
    `${ask.written}: taken for ${taken}, as most nodes of this site have; at ` +
      'another site others may share the node',
  )
}

/** A chunk that takes whole nodes. Memory that the script names stays. */
export function wholeChunk(node: NodeSize, chunk: ChunkOption): ChunkOption {
  return {
    ...chunk,
    cores: Math.max(chunk.cores, node.cores),
    memoryMib: chunk.memoryMib > 0 ? chunk.memoryMib : node.memoryMib,
  }
}

export function unlessSaid(
  reading: Reading,
  ask: Ask,
  fault: Pick<OpenFault, 'reason' | 'detail' | 'unless'>,
): void {
  reading.open.push({ ...fault, line: ask.line, option: ask.written })
}

export function faultOf(
  reading: Reading,
  ask: Pick<Ask, 'line' | 'written'>,
  reason: DirectiveFault['reason'],
  detail: string,
): void {
  reading.faults.push({ reason, line: ask.line, option: ask.written, detail })
}

/** A word with a wrong dash, which therefore belongs to no option. */
export function otherDash(
  reading: Reading,
  ask: Pick<Ask, 'line' | 'written'>,
  word: string,
): void {
  const detail =
    `'${word.slice(0, 60)}' begins with a dash that is no - (word processors make ` +
    'it): type it anew'
  faultOf(reading, ask, 'stray_word', detail)
}

/** After so many faults no more hints are given, because searching for them takes longest. */
const hintsMax = 100

export function unknownOption(
  reading: Reading,
  ask: Pick<Ask, 'line' | 'written'>,
  name: string,
  known: readonly string[],
): void {
  // A name of one or two letters is similar to any other.
  const tells = name.length > 2 && reading.faults.length < hintsMax
  const near = tells ? nearest(bare(name), known.map(bare)) : undefined
  const meant = near === undefined ? undefined : known.find((one) => bare(one) === near)
  const hint = meant === undefined ? '' : `; did you mean ${meant}?`
  faultOf(reading, ask, 'unknown_option', `there is no such option${hint}`)
}

/** Without its dashes, which would make short names look alike. */
function bare(option: string): string {
  return option.replace(/^-+/, '')
}

/** Takes the last option of each name, and reports earlier ones as ignored. */
export function lastWins(
  reading: Reading,
  asks: readonly Ask[],
  accumulates: (name: string) => boolean = () => false,
): Ask[] {
  return decided(reading, asks, accumulates, true)
}

export function firstWins(
  reading: Reading,
  asks: readonly Ask[],
  accumulates: (name: string) => boolean = () => false,
): Ask[] {
  return decided(reading, asks, accumulates, false)
}

function decided(
  reading: Reading,
  asks: readonly Ask[],
  accumulates: (name: string) => boolean,
  last: boolean,
): Ask[] {
  const winners = new Map<string, Ask>()
  for (const ask of asks) {
    if (last || !winners.has(ask.name)) winners.set(ask.name, ask)
  }
  return asks.filter((ask) => {
    const winner = winners.get(ask.name)!
    if (winner === ask || accumulates(ask.name)) return true
    if (winner.value !== ask.value || winner.written !== ask.written) {
      overridden(reading, ask, `${place(winner)} says otherwise, and counts`)
    }
    return false
  })
}

export function place({ line }: { readonly line: number }): string {
  return line === 0 ? 'the command line' : `line ${line}`
}

/** The name of an option in messages, with the prefix of its directive. */
export function writtenAs(prefix: string, line: number, option: string): string {
  return line === 0 ? option : `${prefix} ${option}`
}

/** `line 3: #SBATCH --mem: expected …` */
export function describeFault(fault: DirectiveFault): string {
  const option = fault.option === '' ? '' : `${fault.option}: `
  return `${fault.line === 0 ? '' : `line ${fault.line}: `}${option}${fault.detail}`
}

const nothing: Readonly<Record<string, string>> = {}

/** Looks up a key of the table itself, not one that all objects inherit. */
export function entry<T>(table: Readonly<Record<string, T>>, key: string): T | undefined {
  return Object.hasOwn(table ?? nothing, key) ? table[key] : undefined
}
