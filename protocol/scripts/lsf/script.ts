// Parses an LSF script and the arguments of bsub, as bsub does. `# BSUB`, with optional whitespace,
// may appear on any line and must be followed by an option. All lines form one argument list, which
// ends at the first word that is not part of an option. A word that starts with # ends its line. A
// value may be attached to its option.
//
// The command line overrides the script. For repeated limits such as -n, -W and -M, the first wins,
// and for names and files the last. Multiple -R options are merged.

import {
  addError,
  firstWins,
  lastWins,
  newReading,
  otherDash,
  overridden,
  unknownOption,
  writtenAs,
  type DialectInput,
  type OptionWord,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { beginsWithOtherDash, continued, otherDashes } from '../options/script-lines.ts'
import { treatLsfOption } from './options.ts'
import { resolveLsf } from './resources.ts'

/** The options of bsub 10.1. A colon marks those that take a value. */
export const lsfOptions: ReadonlyMap<string, boolean> = new Map(
  (
    'a: alloc_flags: app: ar B b: C: c: clusters: cn_cu: cn_mem: core_isolation: csm: cwd: D: ' +
    'data: datagrp: datachk E: Ep: e: env: eo: eptl: ext: extsched: F: f: freq: G: g: gpu: H ' +
    'h hl hostfile: I IS ISp ISs IX Ip Is i: is: J: Jd: jobaff: jsm: json: K k: L: Lp: ' +
    'ln_mem: ln_slots: M: m: mig: N Ne n: network: nnodes: notify: o: oo: outdir: P: p: pack: ' +
    'ptl: Q: q: R: r rcacct: rn rnc: S: s: sla: smt: sp: stage: step_cgroup: T: t: ti tty U: ' +
    'u: ul v: V W: We: w: wa: wt: XF x yaml: Zs'
  )
    .split(' ')
    .map((word) => [word.replace(':', ''), word.endsWith(':')] as const),
)

/** Sorted longest first, so that `-oofile` matches -oo. */
const byLength = [...lsfOptions.keys()].toSorted((a, b) => b.length - a.length || (a < b ? -1 : 1))

const ofNames = /^(oo?|eo?|i|J|P|q|w|u|L|E)$/
const ofNodes = /^(n|nnodes|R|M|gpu|x|hl)$/

export function readLsf(input: DialectInput): Reading {
  const reading = newReading(input)
  const command = commandOptions(reading, input.args ?? [])
  const script = scriptOptions(reading, input.script ?? '')
  const isList = (name: string): boolean => /^(R|f|a)$/.test(name)
  // bsub uses an option from the script only if it is not on the command line.
  const onCommandLine = new Set(command.filter(({ name }) => !isList(name)).map(subjectOf))
  const remaining = script.filter((option) => {
    const isOverridden = onCommandLine.has(subjectOf(option))
    if (isOverridden) overridden(reading, option, 'the command line overrides it')
    return !isOverridden
  })
  const weakest = readWords(
    reading,
    (input.defaults ?? []).map((text) => ({ text, line: 0 })),
  )
  const nodes: ParsedOption[] = []
  const given = [command, remaining, weakest.given].flatMap((source) =>
    lastWins(reading, source, (name) => !ofNames.test(name)),
  )
  for (const option of firstWins(reading, given, isList)) {
    if (ofNodes.test(option.name)) nodes.push(option)
    else treatLsfOption(reading, option)
  }
  resolveLsf(reading, nodes)
  return reading
}

/** `-o` and `-oo` set the same file, and so do `-e` and `-eo`. */
function subjectOf({ name }: ParsedOption): string {
  return name === 'oo' || name === 'eo' ? name.slice(0, 1) : name
}

const directive = new RegExp(`^\\s*#\\s*BSUB\\s*(?=[-${otherDashes}])`)

function scriptOptions(reading: Reading, script: string): ParsedOption[] {
  const words: OptionWord[] = []
  const lines = script.split('\n')
  for (let index = 0; index < lines.length; index++) {
    const line = index + 1
    const first = lines[index]!
    // A backslash continues a line only if the line starts with # and contains BSUB.
    const mayContinue = first.startsWith('#') && first.includes('BSUB')
    const { text, more } = mayContinue ? continued(lines, index) : { text: first, more: 0 }
    index += more
    const match = directive.exec(text)
    if (!match) continue
    for (const word of lsfWords(text.slice(match[0].length))) words.push({ text: word, line })
  }
  return readWords(reading, words).given
}

function commandOptions(reading: Reading, args: readonly string[]): ParsedOption[] {
  const { given, rest } = readWords(
    reading,
    args.map((text) => ({ text, line: 0 })),
  )
  reading.operands = rest.map(({ text }) => text)
  return given
}

/** Splits a line at whitespace. A quoted word extends to its closing quote, and # ends the line. */
function lsfWords(text: string): string[] {
  const words: string[] = []
  const last = { '"': text.lastIndexOf('"'), "'": text.lastIndexOf("'") }
  let at = 0
  while (at < text.length) {
    if (/\s/.test(text[at]!)) {
      at++
      continue
    }
    if (text[at] === '#') break
    let end = at
    while (end < text.length && !/[\s"']/.test(text[end]!)) end++
    const quote = text[end]
    const opens =
      (quote === '"' || quote === "'") &&
      end < last[quote] &&
      (end === at || (text[at] === '-' && /[A-Za-z_]/.test(text[end - 1]!)))
    if (opens) {
      const close = text.indexOf(quote, end + 1)
      words.push(text.slice(at, end) + text.slice(end + 1, close))
      at = close + 1
    } else {
      while (end < text.length && !/\s/.test(text[end]!)) end++
      words.push(text.slice(at, end))
      at = end
    }
  }
  return words
}

function readWords(
  reading: Reading,
  words: readonly OptionWord[],
): { given: ParsedOption[]; rest: readonly OptionWord[] } {
  const given: ParsedOption[] = []
  for (let at = 0; at < words.length; at++) {
    const { text, line } = words[at]!
    if (!/^-./.test(text)) {
      if (line > 0) strayWord(reading, words.slice(at))
      return { given, rest: words.slice(at) }
    }
    if (text === '--') return { given, rest: words.slice(at + 1) }
    const word = text.slice(1)
    const exact = lsfOptions.has(word)
    const name = exact ? word : byLength.find((one) => word.startsWith(one) && lsfOptions.get(one))
    const written = writtenAs('#BSUB', line, name === undefined ? text : `-${name}`)
    if (name === undefined) {
      const known = [...lsfOptions.keys()].map((one) => `-${one}`)
      unknownOption(reading, { line, written }, text, known)
      // Skip the next word, which may be its value.
      if (words[at + 1]?.line === line && !words[at + 1]!.text.startsWith('-')) at++
      continue
    }
    if (lsfOptions.get(name) === false) {
      given.push({ name, value: '', line, written })
      continue
    }
    const value = exact ? words[++at]?.text : word.slice(name.length)
    if (value !== undefined) given.push({ name, value, line, written })
    else addError(reading, { line, written }, 'missing_value', 'missing value')
  }
  return { given, rest: [] }
}

/** Reports a word that is not part of an option. bsub silently stops parsing at such a word. */
function strayWord(reading: Reading, rest: readonly OptionWord[]): void {
  const [first, ...others] = rest
  const { line, text } = first!
  const dashed = rest.find((word) => beginsWithOtherDash(word.text))
  if (dashed) return otherDash(reading, { line: dashed.line, written: '#BSUB' }, dashed.text)
  if (!others.some((word) => word.text.startsWith('-'))) {
    reading.ignored.push({ line, option: '#BSUB', why: `'${text}' is not part of any option` })
    return
  }
  const detail = `'${text}' is not part of any option; bsub would ignore all options after it`
  addError(reading, { line, written: '#BSUB' }, 'stray_word', detail)
}
