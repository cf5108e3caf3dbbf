// Parses the options in a job script: `#GRID` lines, and the directives of the scheduler that it
// was written for, using that scheduler's rules. A script is parsed identically at every site.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import type { Dialect } from '../rules/jobs/job.ts'
import { encodingError, withoutInvisibles } from './encoding-check.ts'
import { readGridEngine } from './grid-engine/script.ts'
import { readLsf } from './lsf/script.ts'
import { isPerNode, overrideJobOptions, type JobOptions } from './options/job-options.ts'
import { misplacedDirectives } from './options/misplaced-directives.ts'
import {
  directiveNamed,
  directiveNames,
  joinJobOptions,
  optionTable,
  readSpelledOption,
} from './options/option-table.ts'
import {
  addError,
  applyOption,
  clusterSpecificError,
  exclusionIgnored,
  newReading,
  unknownOption,
  type DialectInput,
  type DirectiveError,
  type IgnoredDirective,
  type OverridableError,
  type Reading,
  type Setting,
  type SubmitSwitches,
} from './options/parser-state.ts'
import { isPromptLine, readPromptLine } from './options/prompts.ts'
import { firstCommandLine, gridDirective, otherDashes, splitWords } from './options/script-lines.ts'
import { pbsFlavor, readPbs } from './pbs/script.ts'
import { readSlurm } from './slurm/script.ts'

export { formatDirectiveError } from './options/parser-state.ts'
export type { DirectiveError, IgnoredDirective, NodeSize } from './options/parser-state.ts'

export interface Directives {
  readonly options: JobOptions
  /** The line on which each option was set, starting at 1; 0 for the command line. */
  readonly lines: Readonly<Partial<Record<keyof JobOptions, number>>>
  /** The directive that set each option, as written. */
  readonly written: Readonly<Partial<Record<keyof JobOptions, string>>>
  /** All effective options, as written. */
  readonly settings: readonly Setting[]
  readonly ignored: readonly IgnoredDirective[]
  /** Undefined if the script has no scheduler directives and no dialect was requested. */
  readonly dialect: Dialect | undefined
  readonly switches: SubmitSwitches
  /** The rest of the command line: the script and its arguments, or a command. */
  readonly operands: readonly string[]
}

export const noDirectives: Directives = {
  options: {},
  lines: {},
  written: {},
  settings: [],
  ignored: [],
  dialect: undefined,
  switches: {},
  operands: [],
}

export interface DirectivesRefusal {
  readonly reason: 'bad_script'
  /** More of the script could be interpreted if `node` were provided. */
  readonly wantsNode?: true
  /** At least one error, sorted by line. */
  readonly faults: readonly DirectiveError[]
  /** The valid part of the script; undefined if the entire script is rejected. */
  readonly understood?: Directives
}

/** The arguments of a submission command require `dialect`. */
export interface ReadOptions extends Omit<DialectInput, 'script'> {
  readonly dialect?: Dialect | undefined
  /** Gridnode options given outside the script. */
  readonly overrides?: JobOptions
}

/** [SCRIPT-3] Parses a script, together with the arguments of its submission command, if any. */
export function readDirectives(
  original: string,
  readOptions: ReadOptions = {},
): Outcome<Directives, DirectivesRefusal> {
  const script = withoutInvisibles(original)
  const dialect = dialectOf(script, readOptions.dialect)
  const whole = scriptError(original, dialect)
  if (whole) return refuse({ reason: 'bad_script', faults: [whole] })
  const input = { ...readOptions, script }
  const reading = dialect === undefined ? newReading() : readersOf[dialect](input)
  if (dialect) ignoreForeignDirectives(reading, script, familyOf[dialect])
  const context = { grid: readGrid(script), dialect, overrides: readOptions.overrides ?? {} }
  reportMisplaced(reading, script)
  return finishReading(reading, context)
}

/** Parses only a command line, to find the script that it refers to. */
export function readArguments(
  dialect: Dialect,
  args: readonly string[],
): Outcome<Directives, DirectivesRefusal> {
  const reading = readersOf[dialect]({ args })
  // Conditional errors cannot be evaluated without the script, which may override them.
  reading.open.length = 0
  reading.selection.length = 0
  return finishReading(reading, { grid: newReading(), dialect, overrides: {} })
}

const readersOf: Readonly<Record<Dialect, (input: DialectInput) => Reading>> = {
  slurm: readSlurm,
  pbs: (input) => readPbs(input, 'pbs'),
  torque: (input) => readPbs(input, 'torque'),
  lsf: readLsf,
  grid_engine: readGridEngine,
}

interface FinishContext {
  readonly grid: Reading
  readonly dialect: Dialect | undefined
  readonly overrides: JobOptions
}

/**
 * [SCRIPT-4] Builds the result, dropping the errors that a `#GRID` line or gridnode's command line
 * overrides.
 */
function finishReading(
  reading: Reading,
  { grid, dialect, overrides: said }: FinishContext,
): Outcome<Directives, DirectivesRefusal> {
  const byLine = <T extends { readonly line: number }>(all: readonly T[]): T[] =>
    all.toSorted((a, b) => a.line - b.line)
  const overrides = overrideJobOptions(joinJobOptions(grid.options), said)
  settleSelection(reading, overrides)
  const isOverridden = ({ unless }: OverridableError): boolean =>
    unless.some((key) => key in overrides)
  const overridden = reading.open.filter(isOverridden)
  const left = reading.open.filter((problem) => !isOverridden(problem))
  const faults = [...reading.faults, ...left, ...grid.faults]
  const ignored = overridden.map(({ line, option }): IgnoredDirective => ({
    line,
    option,
    why: 'a gridnode option overrides it',
    overridden: true,
  }))
  const scripted = joinJobOptions(reading.options)
  const nodes = scripted.chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1
  if (nodes > 1 && overrides.cores !== undefined && !isPerNode(overrides)) {
    ignored.push({
      line: reading.lines.chunks ?? 0,
      option: `the request for ${nodes} nodes`,
      why: `--cores alone requests one node; add --nodes ${nodes} to get these cores on each`,
      overridden: true,
    })
  }
  const understood: Directives = {
    options: overrideJobOptions(scripted, joinJobOptions(grid.options)),
    lines: { ...reading.lines, ...grid.lines },
    written: { ...reading.written, ...grid.written },
    settings: byLine([...reading.settings, ...grid.settings]),
    ignored: byLine([...reading.ignored, ...grid.ignored, ...ignored]),
    dialect,
    switches: reading.switches,
    operands: reading.operands,
  }
  if (faults.length === 0) return ok(understood)
  const wantsNode = reading.node === undefined && left.some(isOfNode)
  return refuse({
    reason: 'bad_script',
    faults: byLine(faults),
    understood,
    ...(wantsNode && { wantsNode }),
  })
}

/** [PLATFORM-6] The selection becomes an option, unless the user has ruled out its use. */
function settleSelection(reading: Reading, overrides: JobOptions): void {
  const selection = reading.selection.toSorted((a, b) => a.line - b.line)
  const [first] = selection
  if (!first) return
  if ('requirements' in overrides || overrides.place === 'remote') {
    for (const one of selection) {
      const { line, option } = one
      if (one.kind === 'exclude') reading.ignored.push({ line, option, why: exclusionIgnored })
      else reading.open.push(clusterSpecificError(one))
    }
    return
  }
  reading.options.push({ nodeSelection: selection })
  reading.lines.nodeSelection = first.line
  reading.written.nodeSelection = first.option
  reading.settings.push(...selection.map(({ line, option, value }) => ({ line, option, value })))
}

/** Returns whether the error is about a request for all cores or all memory of a node. */
function isOfNode({ unless }: OverridableError): boolean {
  return unless.includes('cores') || unless.includes('memoryMib')
}

function scriptError(script: string, dialect: Dialect | undefined): DirectiveError | undefined {
  if (script.trim() === '') {
    return { reason: 'empty', line: 1, option: '', detail: 'the script is empty' }
  }
  const invisible = encodingError(script)
  if (invisible) return invisible
  if (!script.startsWith('#!') && (dialect === undefined || dialect === 'slurm')) {
    const first = (script.split('\n', 1)[0] ?? '').slice(0, 40)
    const detail = `expected #! and the path of an interpreter such as #!/bin/sh, got '${first}'`
    return { reason: 'no_shebang', line: 1, option: '', detail }
  }
  return undefined
}

interface Foreign {
  readonly line: number
  readonly family: Family
}

type Family = 'SBATCH' | 'PBS' | 'BSUB' | '$'

const familyOf: Readonly<Record<Dialect, Family>> = {
  slurm: 'SBATCH',
  pbs: 'PBS',
  torque: 'PBS',
  lsf: 'BSUB',
  grid_engine: '$',
}

/**
 * Includes typographic dashes, so that such a line is rejected rather than treated as a comment.
 */
const dash = `[-${otherDashes}]`
const pbsLine = new RegExp(`^\\s*#PBS\\s*${dash}`)
const lsfLine = new RegExp(`^\\s*#\\s*BSUB\\s*${dash}`)
const gridEngineLine = new RegExp(`^#\\$\\s*${dash}[A-Za-z@]`)

/**
 * Finds the lines that look like scheduler directives, where that scheduler would scan for them.
 */
function directiveLines(script: string): Foreign[] {
  const stop = firstCommandLine(script)
  const found: Foreign[] = []
  script.split('\n').forEach((text, index) => {
    const line = index + 1
    const before = stop === 0 || line < stop
    if (before && text.startsWith('#SBATCH')) found.push({ line, family: 'SBATCH' })
    else if (before && pbsLine.test(text)) found.push({ line, family: 'PBS' })
    else if (lsfLine.test(text)) found.push({ line, family: 'BSUB' })
    else if (gridEngineLine.test(text)) found.push({ line, family: '$' })
  })
  return found
}

/** [SCRIPT-1] Returns the requested dialect, or else the dialect of the first directive. */
export function dialectOf(script: string, requested: Dialect | undefined): Dialect | undefined {
  if (requested !== undefined) return requested
  switch (directiveLines(withoutInvisibles(script))[0]?.family) {
    case 'SBATCH':
      return 'slurm'
    case 'PBS':
      return pbsFlavor(script)
    case 'BSUB':
      return 'lsf'
    case '$':
      return 'grid_engine'
    default:
      return undefined
  }
}

function ignoreForeignDirectives(reading: Reading, script: string, own: Family): void {
  const why = `the script is parsed for #${own} directives; use --dialect to select another scheduler's`
  for (const { line, family } of directiveLines(script)) {
    if (family !== own) reading.ignored.push({ line, option: `#${family}`, why })
  }
}

/** The options that limit where a job or its files may go, or what it may cost. */
const restrictions = ['place', 'sites', 'sites-max', 'require', 'no-share', 'budget', 'at-most']

/** [SCRIPT-2] */
function reportMisplaced({ settings, ignored, faults }: Reading, script: string): void {
  const handled = new Set([...settings, ...ignored, ...faults].map(({ line }) => line))
  for (const { line, option, why, rest, isEmbedded } of misplacedDirectives(script)) {
    if (handled.has(line)) continue
    const isOwn = option === '#GRID' && !isEmbedded
    ignored.push(isOwn ? ignoredGridLine(line, { why, text: rest }) : { line, option, why })
  }
}

function ignoredGridLine(
  line: number,
  { why, text }: Record<'why' | 'text', string>,
): IgnoredDirective {
  const [restriction] =
    [...text.matchAll(/--([a-z-]+)/gi)].find(([, typed = '']) =>
      restrictions.includes(directiveNamed(typed.toLowerCase()) ?? ''),
    ) ?? []
  if (restriction === undefined) return { line, option: '#GRID', why }
  const advice = 'write #GRID before the first command to apply it, or ##GRID to disable the line'
  return { line, option: `#GRID ${restriction}`, why: `${why}; ${advice}`, isWarning: true }
}

/** [SCRIPT-2] Parses the `#GRID` lines. */
function readGrid(script: string): Reading {
  const reading = newReading()
  const stop = firstCommandLine(script)
  script.split('\n', stop === 0 ? undefined : stop).forEach((written, index) => {
    const [line, text] = [index + 1, gridDirective(written)]
    if (text === undefined) return
    if (written.startsWith('#GRID')) readGridLine(reading, text, line)
    else readNonstandardLine(reading, text, line)
  })
  return reading
}

/** An indented or lowercase line may be a comment, so it applies only if it is a valid directive. */
function readNonstandardLine(reading: Reading, text: string, line: number): void {
  const trial = newReading()
  readGridLine(trial, text, line)
  const [error] = trial.faults
  if (error) {
    const why = `it is indented or in lower case, and is not a valid directive (${error.detail})`
    reading.ignored.push({ ...ignoredGridLine(line, { why, text }), isWarning: true })
    return
  }
  readGridLine(reading, text, line)
  const why =
    'this line applies although it is indented or in lower case; start it with #GRID, or with ' +
    '##GRID to disable it'
  reading.ignored.push({ line, option: 'note', why, isWarning: true })
}

function readGridLine(reading: Reading, text: string, line: number): void {
  if (isPromptLine(text)) return readPrompt(reading, text, line)
  const words = splitWords(text.slice('#GRID'.length))
  if (words) readGridWords(reading, words, line)
  else addError(reading, { line, written: '#GRID' }, 'quote', 'unterminated quote')
}

/**
 * Applies the default of a `#GRID-ASK` prompt, so that the script can be submitted like any other.
 */
function readPrompt(reading: Reading, text: string, line: number): void {
  const prompt = readPromptLine(text)
  if (!prompt.ok)
    return addError(reading, { line, written: '#GRID-ASK' }, 'bad_value', prompt.refusal)
  const { name, isVariable, value } = prompt.value
  if (value === '') return
  readGridWords(reading, isVariable ? ['--env', `${name}=${value}`] : [`--${name}=${value}`], line)
}

function readGridWords(reading: Reading, words: readonly string[], line: number): void {
  for (let at = 0; at < words.length; at++) {
    const text = words[at]!
    const match = /^--([a-z-]+)(?:=([^]*))?$/.exec(text)
    if (!match) {
      const detail = `expected an option such as --cores=4, got '${text}'`
      addError(reading, { line, written: '#GRID' }, 'stray_word', detail)
      continue
    }
    const [, typed = '', joined] = match
    const name = directiveNamed(typed)
    const written = `#GRID --${typed}`
    const next = words[at + 1]
    const separate = joined === undefined && next !== undefined && !next.startsWith('--')
    if (separate) at++
    if (name === undefined) {
      unknownOption(
        reading,
        { line, written },
        `--${typed}`,
        directiveNames.map((one) => `--${one}`),
      )
      continue
    }
    const implied = optionTable[name].kind === 'flag' ? 'true' : undefined
    const value = separate ? next : (joined ?? implied)
    if (value === undefined) {
      addError(reading, { line, written }, 'missing_value', 'missing value')
      continue
    }
    const read = readSpelledOption(typed, value)!
    if (read.ok) applyOption(reading, { name, value, line, written }, read.value)
    else addError(reading, { line, written }, 'bad_value', read.refusal.detail)
  }
}
