// Reads a Slurm script and the arguments of sbatch, as sbatch reads them. `#SBATCH` stands in the
// first column, before the first command, and all lines together are one list of words. The command
// line overrides the script, and the last of equal options counts.
//
// A job with several kinds of nodes (`#SBATCH hetjob`) has a component for each. Options that are
// not about nodes are taken from the first.

import type { ChunkOption, JobOptions } from '../options/job-options.ts'
import { joinChunks, layoutFault } from '../options/node-layout.ts'
import { slurmMib } from '../options/quantities.ts'
import {
  alone,
  faultOf,
  honour,
  ignore,
  lastWins,
  local,
  newReading,
  noteQueues,
  noteWhole,
  overridden,
  place,
  refuseValue,
  unknownOption,
  unlessSaid,
  unsupported,
  writtenAs,
  type Ask,
  type DialectInput,
  type NodeSize,
  type OptionWord,
  type Reading,
} from '../options/reading.ts'
import { firstCommandLine, sbatchWords } from '../options/script-lines.ts'
import { honourLayout, sbatchLayout } from './layout.ts'
import { findLongOption, findShortOption, sbatchOptionNames, treatSbatchOption } from './options.ts'

const prefix = '#SBATCH'

export function readSlurm(input: DialectInput): Reading {
  const reading = newReading(input)
  const script = scriptComponents(reading, input.script ?? '')
  const variables = commandAsks(reading, input.variables ?? [])
  const command = commandAsks(reading, input.args ?? [])
  const adds = (name: string): boolean => name === 'mail-type'
  const components = script.map((asks, i) =>
    lastWins(reading, i === 0 ? [...asks, ...variables, ...command] : asks, adds),
  )
  const chunks: ChunkOption[] = []
  const layout = new Map<string, Ask>()
  const memories: (Ask | undefined)[] = []
  let isWhole = true
  /** Tasks of the first component, where the script runs. */
  let tasks = 1
  components.forEach((asks, i) => {
    const own = new Map<string, Ask>()
    let whole: Ask | undefined
    for (const ask of asks) {
      if (ask.name === 'exclusive') {
        if (takeAlone(reading, ask, asks)) whole = ask
      } else if (treatAsk(reading, ask, i === 0)) {
        const meant = allMemory(reading, ask)
        own.set(meant.name, meant)
      }
    }
    // Of the options about nodes, only --mem also counts for later components.
    const inherited = i === 0 ? undefined : memories.at(-1)
    if (inherited && !own.has('mem')) own.set('mem', inherited)
    memories.push(own.get('mem'))
    if (whole) takeNode(reading.node!, whole, own)
    onlyOneMemory(reading, own, variables)
    for (const [name, ask] of own) layout.set(i === 0 ? name : `${name} ${i}`, ask)
    if (own.size === 0) chunks.push({ nodes: 1, cores: 1, memoryMib: 0, gpus: 0 })
    else {
      const found = sbatchLayout(reading, own)
      isWhole &&= found !== undefined
      chunks.push(...(found?.chunks ?? []))
      if (i === 0) tasks = found?.tasks ?? 1
    }
  })
  const joined = components.length > 1 ? joinChunks(chunks) : chunks
  const fault = components.length > 1 ? layoutFault(joined) : undefined
  const [first] = layout.values()
  if (fault !== undefined && first) faultOf(reading, first, 'bad_value', fault)
  else if (first && isWhole) {
    honourLayout(reading, layout, { chunks: joined, tasks, components: components.length })
  }
  return reading
}

/** The options of each component. */
function scriptComponents(reading: Reading, script: string): Ask[][] {
  const components: OptionWord[][] = [[]]
  const stop = firstCommandLine(script)
  script.split('\n').forEach((text, index) => {
    const line = index + 1
    if (!text.startsWith(prefix)) return
    const ask = { line, written: prefix }
    if (stop > 0 && line > stop) {
      const why = `it comes after the first command (line ${stop}), where directives end`
      reading.ignored.push({ line, option: prefix, why })
      return
    }
    const words = sbatchWords(text.slice(prefix.length))
    if (words === undefined) faultOf(reading, ask, 'quote', 'a quote that is not closed')
    else if (/^(hetjob|packjob)$/.test(words[0] ?? '')) components.push([])
    else for (const word of words) components.at(-1)!.push({ text: word, line })
  })
  return components.map((words) => readWords(reading, words).asks)
}

function commandAsks(reading: Reading, args: readonly string[]): Ask[] {
  const words = args.map((text) => ({ text, line: 0 }))
  const { asks, rest } = readWords(reading, words)
  reading.operands = rest
  return asks
}

/** Reads a list of words. On a command line it ends at the script's name. */
function readWords(
  reading: Reading,
  words: readonly OptionWord[],
): { asks: Ask[]; rest: readonly string[] } {
  const asks: Ask[] = []
  for (let at = 0; at < words.length; at++) {
    const { text, line } = words[at]!
    if (line === 0 && !/^-./.test(text)) return { asks, rest: restOf(words, at) }
    if (line === 0 && text === '--') return { asks, rest: restOf(words, at + 1) }
    const found =
      text.startsWith('--') && text !== '--'
        ? longOption(reading, text, line)
        : shortOption(reading, text, line, asks)
    if (!found) continue
    let { value } = found
    if (value === undefined && found.takes === '=') {
      const next = words[++at]
      if (!next) {
        faultOf(reading, found, 'missing_value', 'a value is missing')
        continue
      }
      value = next.text
    }
    asks.push({ name: found.name, value: value ?? '', line, written: found.written })
  }
  return { asks, rest: [] }
}

function restOf(words: readonly OptionWord[], from: number): string[] {
  return words.slice(from).map(({ text }) => text)
}

interface Found {
  readonly name: string
  readonly takes: '=' | ' ' | '?'
  readonly written: string
  readonly line: number
  readonly value: string | undefined
}

function longOption(reading: Reading, text: string, line: number): Found | undefined {
  const equals = text.indexOf('=')
  const name = equals < 0 ? text.slice(2) : text.slice(2, equals)
  const value = equals < 0 ? undefined : text.slice(equals + 1)
  const written = writtenAs(prefix, line, `--${name}`)
  const ask = { line, written }
  const option = findLongOption(name)
  if (option === 'unknown') {
    unknownOption(
      reading,
      ask,
      `--${name}`,
      sbatchOptionNames.map((known) => `--${known}`),
    )
    return undefined
  }
  if (!('takes' in option)) {
    const meant = option.map((one) => `--${one}`).join(', ')
    faultOf(reading, ask, 'unknown_option', `may mean ${meant}; write it out`)
    return undefined
  }
  if (option.takes === ' ' && value !== undefined) {
    faultOf(reading, ask, 'bad_value', `takes no value, got '${value}'`)
    return undefined
  }
  return { ...option, written, line, value }
}

/** `-c 4`, `-c4`, and flags in one word: `-Hv`. */
function shortOption(reading: Reading, text: string, line: number, asks: Ask[]): Found | undefined {
  if (!/^-[^-]/.test(text)) {
    const detail = `expected an option such as --cpus-per-task=4, got '${text}'`
    faultOf(reading, { line, written: line === 0 ? '' : prefix }, 'stray_word', detail)
    return undefined
  }
  for (let at = 1; at < text.length; at++) {
    const letter = text[at]!
    const written = writtenAs(prefix, line, `-${letter}`)
    const option = findShortOption(letter)
    if (!option) {
      faultOf(reading, { line, written }, 'unknown_option', 'there is no such option')
      return undefined
    }
    const rest = text.slice(at + 1)
    if (option.takes !== ' ') {
      return { ...option, written, line, value: rest === '' ? undefined : rest }
    }
    asks.push({ name: option.name, value: '', line, written })
  }
  return undefined
}

/** True when the option counts for the layout. */
function treatAsk(reading: Reading, ask: Ask, isFirst: boolean): boolean {
  const treated = treatSbatchOption(ask.name, ask.value)
  if (!treated.ok) {
    refuseValue(reading, ask, treated.refusal)
    return false
  }
  const treatment = treated.value
  switch (treatment.kind) {
    case 'honoured':
      if (ask.name === 'partition') noteQueues(reading, ask)
      if (isFirst || isLonger(reading, treatment.options)) honour(reading, ask, treatment.options)
      else ignore(reading, ask, 'it is taken from the first component')
      return false
    case 'layout':
      return true
    case 'ignored':
      // sbatch itself applies -M, so it must not report it as ignored.
      if (ask.name === 'clusters') overridden(reading, ask, treatment.why)
      else ignore(reading, ask, treatment.why)
      if (ask.name === 'quiet') reading.switches = { ...reading.switches, quiet: true }
      if (ask.name === 'clusters') reading.switches = { ...reading.switches, clusters: ask.value }
      return false
    case 'refused': {
      const { why, unless } = treatment
      if (unless) unlessSaid(reading, ask, { reason: 'unsupported', detail: why, unless })
      else unsupported(reading, ask, why)
      return false
    }
    case 'local':
      local(reading, ask)
      return false
    case 'switch':
      takeSwitch(reading, ask)
      return false
  }
}

const ofCores = /^(ntasks-per-gpu|cpus-per-(task|gpu)|mincpus|extra-node-info)$/

/** Whether cores are named. With one process a node, that process has all of its threads. */
function saysCores(asks: readonly Ask[]): boolean {
  const count = (name: string): number =>
    Number(/^[0-9]+/.exec(asks.findLast((ask) => ask.name === name)?.value ?? '')?.[0] ?? 1)
  return (
    asks.some(({ name }) => ofCores.test(name)) ||
    count('ntasks-per-node') > 1 ||
    count('ntasks') > count('nodes')
  )
}

/** True when the component takes whole nodes. `=user` and `=mcs` only name who may share them. */
function takeAlone(reading: Reading, ask: Ask, asks: readonly Ask[]): boolean {
  const cores = ask.value !== '' || saysCores(asks)
  return alone(reading, ask, { cores }) !== undefined
}

/** Sets cores and memory of the component to those of a node. */
function takeNode(node: NodeSize, whole: Ask, own: Map<string, Ask>): void {
  own.set('mincpus', { ...whole, name: 'mincpus', value: String(node.cores) })
  const perCore = own.get('mem-per-cpu')
  const mib = perCore && slurmMib(perCore.value)
  const isTooMuch = mib?.ok && mib.value * node.cores > node.memoryMib
  if (isTooMuch) own.delete('mem-per-cpu')
  if (isTooMuch || !['mem', 'mem-per-cpu', 'mem-per-gpu'].some((name) => own.has(name))) {
    own.set('mem', { ...(perCore ?? whole), name: 'mem', value: `${node.memoryMib}M` })
  }
}

/** `--mem=0` is all memory of a node. */
function allMemory(reading: Reading, ask: Ask): Ask {
  const { node } = reading
  const isAll = /^mem(-per-[cg]pu)?$/.test(ask.name) && /^0+[KMGT]?B?$/i.test(ask.value)
  if (!node || !isAll) return ask
  noteWhole(reading, ask, `${node.memoryMib} MiB`)
  return { ...ask, name: 'mem', value: `${node.memoryMib}M` }
}

/** The walltime of the longest component counts for all. */
function isLonger(reading: Reading, { walltimeSeconds }: JobOptions): boolean {
  const so = reading.options.findLast((one) => one.walltimeSeconds !== undefined)?.walltimeSeconds
  return walltimeSeconds !== undefined && walltimeSeconds > (so ?? 0)
}

function takeSwitch(reading: Reading, ask: Ask): void {
  if (ask.line > 0) {
    const refused = ask.name === 'wrap' || ask.name === 'test-only'
    if (refused) {
      const instead =
        ask.name === 'wrap' ? 'gridnode submit -- COMMAND' : 'gridnode submit --dry-run'
      unsupported(reading, ask, `it is for the command line: ${instead}`)
    } else {
      ignore(reading, ask, 'it is for the submitting command: gridnode submit --wait, --quiet')
    }
    return
  }
  const { switches } = reading
  switch (ask.name) {
    case 'wrap':
      reading.switches = { ...switches, wrap: ask.value }
      break
    case 'test-only':
      reading.switches = { ...switches, testOnly: true }
      break
    case 'wait':
      reading.switches = { ...switches, wait: true }
      break
    case 'parsable':
      reading.switches = { ...switches, parsable: true }
      break
    default:
      reading.switches = { ...switches, quiet: true }
  }
}

/**
 * --mem, --mem-per-cpu and --mem-per-gpu exclude each other, wherever they are. Only one in a
 * variable is overridden by those that are written.
 */
function onlyOneMemory(reading: Reading, asks: Map<string, Ask>, variables: readonly Ask[]): void {
  const all = ['mem', 'mem-per-cpu', 'mem-per-gpu'].flatMap((name) => asks.get(name) ?? [])
  const written = all.filter((ask) => !variables.includes(ask))
  const [first, ...others] = written.length > 0 ? written : all
  for (const ask of others) {
    unsupported(reading, ask, `it excludes ${first!.written} (${place(first!)}); keep one of them`)
  }
  if (written.length === 0) return
  for (const ask of all) {
    if (written.includes(ask)) continue
    asks.delete(ask.name)
    ignore(reading, ask, `${place(first!)} says ${first!.written}, and counts`)
  }
}
