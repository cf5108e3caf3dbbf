// Parses a Slurm script and the arguments of sbatch, as sbatch does. `#SBATCH` must start in the
// first column and precede the first command, and all lines form one argument list. The command
// line overrides the script, and the last occurrence of an option wins.
//
// A heterogeneous job (`#SBATCH hetjob`) has one component per node type. Options that are not
// about nodes are taken from the first component.

import { readCpuFeatures } from '../options/cpu-options.ts'
import type { ChunkOption, JobOptions } from '../options/job-options.ts'
import { joinChunks, layoutError } from '../options/node-layout.ts'
import {
  addError,
  applyOption,
  describeLine,
  exclusiveNode,
  exclusionIgnored,
  ignore,
  lastWins,
  newReading,
  noteQueues,
  noteWhole,
  overridden,
  refuseValue,
  rejectLocal,
  selectNodes,
  unknownOption,
  unsupported,
  writtenAs,
  type DialectInput,
  type NodeSize,
  type OptionWord,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { slurmMib } from '../options/quantities.ts'
import { firstCommandLine, sbatchWords } from '../options/script-lines.ts'
import { applyLayout, sbatchLayout } from './layout.ts'
import {
  equivalentOptions,
  findLongOption,
  findShortOption,
  sbatchOptionNames,
  treatSbatchOption,
  type SbatchOption,
} from './options.ts'

const prefix = '#SBATCH'

export function readSlurm(input: DialectInput): Reading {
  const reading = newReading(input)
  const script = scriptComponents(reading, input.script ?? '')
  const variables = commandOptions(reading, input.variables ?? [])
  const command = commandOptions(reading, input.args ?? [])
  const adds = (name: string): boolean => name === 'mail-type'
  const components = script.map((given, i) =>
    lastWins(reading, i === 0 ? [...given, ...variables, ...command] : given, adds),
  )
  const chunks: ChunkOption[] = []
  const layout = new Map<string, ParsedOption>()
  const memories: (ParsedOption | undefined)[] = []
  let isWhole = true
  /** The task count of the first component, where the script runs. */
  let tasks = 1
  components.forEach((given, i) => {
    const own = new Map<string, ParsedOption>()
    let whole: ParsedOption | undefined
    for (const item of given) {
      if (item.name === 'exclusive') {
        if (takeExclusive(reading, item, given)) whole = item
      } else if (handleOption(reading, item, i === 0)) {
        const expanded = allMemory(reading, item)
        own.set(expanded.name, expanded)
      }
    }
    // Of the node options, only --mem is inherited by later components.
    const inherited = i === 0 ? undefined : memories.at(-1)
    if (inherited && !own.has('mem')) own.set('mem', inherited)
    memories.push(own.get('mem'))
    if (whole) takeNode(reading.node!, whole, own)
    onlyOneMemory(reading, own, variables)
    for (const [name, item] of own) layout.set(i === 0 ? name : `${name} ${i}`, item)
    if (own.size === 0) chunks.push({ nodes: 1, cores: 1, memoryMib: 0, gpus: 0 })
    else {
      const found = sbatchLayout(reading, own)
      isWhole &&= found !== undefined
      chunks.push(...(found?.chunks ?? []))
      if (i === 0) tasks = found?.tasks ?? 1
    }
  })
  const joined = components.length > 1 ? joinChunks(chunks) : chunks
  const error = components.length > 1 ? layoutError(joined) : undefined
  const [first] = layout.values()
  if (error !== undefined && first) addError(reading, first, 'bad_value', error)
  else if (first && isWhole) {
    applyLayout(reading, layout, { chunks: joined, tasks, components: components.length })
  }
  return reading
}

/** Returns the last value of each option of each component, also of those that gridnode rejects. */
export function sbatchComponents(script: string): ReadonlyMap<string, string>[] {
  return scriptComponents(newReading({}), script).map(
    (given) => new Map(given.map(({ name, value }) => [name, value])),
  )
}

/** Returns the options of each component. */
function scriptComponents(reading: Reading, script: string): ParsedOption[][] {
  const components: OptionWord[][] = [[]]
  const stop = firstCommandLine(script)
  script.split('\n').forEach((text, index) => {
    const line = index + 1
    if (!text.startsWith(prefix)) return
    const item = { line, written: prefix }
    if (stop > 0 && line > stop) {
      const why = `it follows the first command (line ${stop}), where directives end`
      reading.ignored.push({ line, option: prefix, why })
      return
    }
    const words = sbatchWords(text.slice(prefix.length))
    if (words === undefined) addError(reading, item, 'quote', 'unterminated quote')
    else if (/^(hetjob|packjob)$/.test(words[0] ?? '')) components.push([])
    else for (const word of words) components.at(-1)!.push({ text: word, line })
  })
  return components.map((words) => readWords(reading, words).given)
}

function commandOptions(reading: Reading, args: readonly string[]): ParsedOption[] {
  const words = args.map((text) => ({ text, line: 0 }))
  const { given, rest } = readWords(reading, words)
  reading.operands = rest
  return given
}

/** Parses an argument list. On a command line, parsing stops at the script name. */
function readWords(
  reading: Reading,
  words: readonly OptionWord[],
): { given: ParsedOption[]; rest: readonly string[] } {
  const given: ParsedOption[] = []
  for (let at = 0; at < words.length; at++) {
    const { text, line } = words[at]!
    if (line === 0 && !/^-./.test(text)) return { given, rest: restOf(words, at) }
    if (line === 0 && text === '--') return { given, rest: restOf(words, at + 1) }
    const found =
      text.startsWith('--') && text !== '--'
        ? longOption(reading, text, line)
        : shortOption(reading, text, line, given)
    if (!found) continue
    let { value } = found
    if (value === undefined && found.takes === '=') {
      const next = words[++at]
      if (!next) {
        addError(reading, found, 'missing_value', 'missing value')
        continue
      }
      value = next.text
    }
    for (const one of equivalentOptions(found.name, value ?? ''))
      given.push({ ...one, line, written: found.written })
  }
  return { given, rest: [] }
}

function restOf(words: readonly OptionWord[], from: number): string[] {
  return words.slice(from).map(({ text }) => text)
}

interface Found extends SbatchOption {
  readonly written: string
  readonly line: number
  readonly value: string | undefined
}

function longOption(reading: Reading, text: string, line: number): Found | undefined {
  const equals = text.indexOf('=')
  const name = equals < 0 ? text.slice(2) : text.slice(2, equals)
  const value = equals < 0 ? undefined : text.slice(equals + 1)
  const written = writtenAs(prefix, line, `--${name}`)
  const item = { line, written }
  const option = findLongOption(name)
  if (option === 'unknown') {
    unknownOption(
      reading,
      item,
      `--${name}`,
      sbatchOptionNames.map((known) => `--${known}`),
    )
    return undefined
  }
  if (!('takes' in option)) {
    const candidates = option.map((one) => `--${one}`).join(', ')
    addError(reading, item, 'unknown_option', `ambiguous option; could be ${candidates}`)
    return undefined
  }
  if (option.takes === ' ' && value !== undefined) {
    addError(reading, item, 'bad_value', `takes no value, got '${value}'`)
    return undefined
  }
  return { ...option, written, line, value }
}

/** Parses `-c 4`, `-c4`, and combined flags such as `-Hv`. */
function shortOption(
  reading: Reading,
  text: string,
  line: number,
  given: ParsedOption[],
): Found | undefined {
  if (!/^-[^-]/.test(text)) {
    const detail = `expected an option such as --cpus-per-task=4, got '${text}'`
    addError(reading, { line, written: line === 0 ? '' : prefix }, 'stray_word', detail)
    return undefined
  }
  for (let at = 1; at < text.length; at++) {
    const letter = text[at]!
    const written = writtenAs(prefix, line, `-${letter}`)
    const option = findShortOption(letter)
    if (!option) {
      addError(reading, { line, written }, 'unknown_option', 'unknown option')
      return undefined
    }
    const rest = text.slice(at + 1)
    if (option.takes !== ' ') {
      return { ...option, written, line, value: rest === '' ? undefined : rest }
    }
    given.push({ name: option.name, value: '', line, written })
  }
  return undefined
}

/** A selection applies to the whole job, so only the first component can have one. */
function takeLocal(reading: Reading, item: ParsedOption, isFirst: boolean): void {
  const { name: kind, value } = item
  if (
    isFirst &&
    (kind === 'constraint' || kind === 'nodelist' || kind === 'tmp' || kind === 'exclude')
  ) {
    selectNodes(reading, item, { kind, value })
  } else if (kind === 'exclude') ignore(reading, item, exclusionIgnored)
  else rejectLocal(reading, item)
}

/** Handles one option. Returns true if it is a layout option, which the caller must apply. */
function handleOption(reading: Reading, item: ParsedOption, isFirst: boolean): boolean {
  const treated = treatSbatchOption(item.name, item.value)
  if (!treated.ok) {
    refuseValue(reading, item, treated.refusal)
    return false
  }
  const treatment = treated.value
  switch (treatment.kind) {
    case 'honoured':
      if (item.name === 'partition') noteQueues(reading, item)
      if (isFirst || isLonger(reading, treatment.options))
        applyOption(reading, item, treatment.options)
      else ignore(reading, item, 'the value from the first component is used')
      return false
    case 'layout':
      return true
    case 'ignored':
      if (item.name === 'clusters' || item.name === 'comment') {
        // sbatch itself applies these, so it must not report them as ignored.
        overridden(reading, item, treatment.why)
        reading.switches[item.name] = item.value
      } else ignore(reading, item, treatment.why)
      if (item.name === 'reservation') reading.switches.reservation = item.value
      return false
    case 'refused':
      unsupported(reading, item, treatment.why)
      return false
    case 'local': {
      const cpu = item.name === 'constraint' ? readCpuFeatures(item.value) : undefined
      if (cpu?.features.length) applyOption(reading, item, { cpuFeatures: cpu.features })
      if (!cpu?.isComplete) takeLocal(reading, item, isFirst)
      return false
    }
    case 'switch':
      takeSwitch(reading, item)
      return false
  }
}

const ofCores = /^(ntasks-per-gpu|cpus-per-(task|gpu)|mincpus|extra-node-info)$/

/**
 * Returns whether the options specify a core count. A single process per node gets all its threads.
 */
function specifiesCores(given: readonly ParsedOption[]): boolean {
  const count = (name: string): number =>
    Number(/^[0-9]+/.exec(given.findLast((item) => item.name === name)?.value ?? '')?.[0] ?? 1)
  return (
    given.some(({ name }) => ofCores.test(name)) ||
    count('ntasks-per-node') > 1 ||
    count('ntasks') > count('nodes')
  )
}

/**
 * Returns true if the component requests entire nodes. `=user` and `=mcs` only restrict sharing.
 */
function takeExclusive(
  reading: Reading,
  item: ParsedOption,
  given: readonly ParsedOption[],
): boolean {
  if (item.value === '') reading.options.push({ isExclusive: true })
  const cores = item.value !== '' || specifiesCores(given)
  return exclusiveNode(reading, item, { cores }) !== undefined
}

/** Sets the component's cores and memory to those of an entire node. */
function takeNode(node: NodeSize, whole: ParsedOption, own: Map<string, ParsedOption>): void {
  own.set('mincpus', { ...whole, name: 'mincpus', value: String(node.cores) })
  const perCore = own.get('mem-per-cpu')
  const mib = perCore && slurmMib(perCore.value)
  const exceedsNode = mib?.ok && mib.value * node.cores > node.memoryMib
  if (exceedsNode) own.delete('mem-per-cpu')
  if (exceedsNode || !['mem', 'mem-per-cpu', 'mem-per-gpu'].some((name) => own.has(name))) {
    own.set('mem', { ...(perCore ?? whole), name: 'mem', value: `${node.memoryMib}M` })
  }
}

/** Expands `--mem=0` to all memory of a node. */
function allMemory(reading: Reading, item: ParsedOption): ParsedOption {
  const { node } = reading
  const isAll = /^mem(-per-[cg]pu)?$/.test(item.name) && /^0+[KMGT]?B?$/i.test(item.value)
  if (!node || !isAll) return item
  noteWhole(reading, item, `${node.memoryMib} MiB`)
  return { ...item, name: 'mem', value: `${node.memoryMib}M` }
}

/** The longest walltime of any component applies to the entire job. */
function isLonger(reading: Reading, { walltimeSeconds }: JobOptions): boolean {
  const longest = reading.options.findLast(
    (one) => one.walltimeSeconds !== undefined,
  )?.walltimeSeconds
  return walltimeSeconds !== undefined && walltimeSeconds > (longest ?? 0)
}

function takeSwitch(reading: Reading, item: ParsedOption): void {
  const { name } = item
  if (item.line === 0) {
    if (name === 'wrap') reading.switches.wrap = item.value
    else if (name === 'test-only') reading.switches.testOnly = true
    else if (name === 'wait' || name === 'parsable' || name === 'quiet')
      reading.switches[name] = true
  } else if (name === 'wrap' || name === 'test-only') {
    const instead = name === 'wrap' ? 'gridnode submit -- COMMAND' : 'gridnode submit --dry-run'
    unsupported(reading, item, `it is valid only on the command line; use ${instead}`)
  } else {
    const why = 'it applies only to the submission command; use gridnode submit --wait or --quiet'
    ignore(reading, item, why)
  }
}

/**
 * --mem, --mem-per-cpu and --mem-per-gpu are mutually exclusive, regardless of their source. The
 * exception is an environment variable, which an explicit option overrides.
 */
function onlyOneMemory(
  reading: Reading,
  given: Map<string, ParsedOption>,
  variables: readonly ParsedOption[],
): void {
  const all = ['mem', 'mem-per-cpu', 'mem-per-gpu'].flatMap((name) => given.get(name) ?? [])
  const written = all.filter((item) => !variables.includes(item))
  const [first, ...others] = written.length > 0 ? written : all
  for (const item of others) {
    unsupported(
      reading,
      item,
      `mutually exclusive with ${first!.written} (${describeLine(first!)}); use only one of them`,
    )
  }
  if (written.length === 0) return
  for (const item of all) {
    if (written.includes(item)) continue
    given.delete(item.name)
    ignore(reading, item, `${first!.written} (${describeLine(first!)}) overrides it`)
  }
}
