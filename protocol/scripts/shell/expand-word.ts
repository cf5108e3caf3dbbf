// Expands shell words to their possible values: braces, tildes, parameters, substitutions and field
// splitting. Wildcards are marked, and are matched against files only where a value is used.

import { unreachable } from '../../base/assert.ts'
import { expandBraces } from './expand-braces.ts'
import { isDirectory, markIncomplete, spend } from './file-lookup.ts'
import { dirname, join } from './posix-path.ts'
import {
  bounded,
  itemsOf,
  joinItems,
  markUsed,
  notePattern,
  noteReference,
  peek,
  setVariable,
  subshellOf,
  type Shell,
} from './shell-state.ts'
import { applyOperator } from './string-operators.ts'
import { plainText, type Parameter, type Word, type WordPart } from './syntax/shell-syntax.ts'
import {
  digits,
  displayed,
  distinct,
  generalized,
  hasWildcard,
  isFixed,
  onlyValue,
  separator,
  unknown,
  valueLengthMax,
  valuesMax,
  withWildcards,
  type Values,
} from './values.ts'

/**
 * - `fields`: a word of a command, which is split and may have wildcards.
 * - `printed`: the same, for a message, which does not count as a use of its variables.
 * - `pattern`: may have wildcards but is not split.
 * - `text`: neither, as in an assignment.
 */
type Mode = 'fields' | 'printed' | 'pattern' | 'text'

/** Keeps a field that consists of empty quotes. */
const emptyQuotes = '\uFDD7'
const noElements = '\uFDD8'

/** Returns the possible values of each field. */
export function expandWords(
  shell: Shell,
  words: readonly Word[],
  mode: 'fields' | 'printed' = 'fields',
): readonly Values[] {
  return words.flatMap(expandBraces).flatMap((word) => {
    const lists = expand(shell, word, mode).map((value) =>
      value
        .split(separator)
        .filter((field) => field !== '' && field !== noElements)
        .map((field) => [field.replace(/[\uFDD7\uFDD8]/g, '')]),
    )
    const fields = joinItems(lists)
    for (const values of fields) for (const value of values) notePattern(shell, value)
    return spend(shell.scanner.lookup, 'words', fields.length >> 1) ? fields : []
  })
}

export function expandText(shell: Shell, word: Word, countMax = valuesMax): Values {
  return expand(shell, word, 'text', countMax)
}

export function expandPattern(shell: Shell, word: Word): Values {
  return expand(shell, word, 'pattern')
}

/** Makes the variables that an arithmetic expression assigns unknown numbers. */
export function evaluateArithmetic(shell: Shell, expression: string): void {
  const assigned =
    /\b([A-Za-z_]\w{0,99}) {0,8}(?:[-+*/%]?=(?!=)|\+\+|--)|(?:\+\+|--)([A-Za-z_]\w*)/g
  for (const [, before, after] of expression.matchAll(assigned)) {
    setVariable(shell, before ?? after ?? '', [[digits]])
  }
}

/** Replaces a leading `~` or `~user`. */
export function expandTilde(shell: Shell, text: string): string {
  return text.replace(/^~([\w.-]*)(?=[/:]|$)/, (whole, user: string) => {
    const home = onlyValue(peek(shell, 'HOME')) ?? unknown
    const { lookup, request, variables } = shell.scanner
    if (!shell.variables.has('HOME')) noteReference(shell, 'HOME')
    if (user === '') variables.add('HOME')
    if (user === '') return home
    const resolved = (directory: string): string => {
      markIncomplete(lookup, `only this site knows ${whole}`)
      return directory
    }
    if (user === request.env['USER']) return resolved(home)
    const passwd = lookup.texts.get('passwd') ?? lookup.files.textOf('/etc/passwd')
    lookup.texts.set('passwd', passwd)
    const entry = passwd?.split('\n').find((line) => line.startsWith(`${user}:`))
    // Node cannot query a directory service for another user, whose home is usually a sibling.
    const sibling = join(dirname(home), user)
    const directory = entry?.split(':')[5] ?? (isDirectory(lookup, sibling) ? sibling : undefined)
    return directory === undefined ? whole : resolved(directory)
  })
}

function expand(shell: Shell, word: Word, mode: Mode, countMax = valuesMax): Values {
  const { lookup } = shell.scanner
  let results: Values = ['']
  // A variable that occurs twice in a word has the same value in both places.
  const chosen = new Map<string, number[]>()
  for (const [at, part] of word.entries()) {
    let values = expandPart(shell, withTildes(shell, word, at, mode) ?? part, mode)
    const next = word[at + 1]
    // A script that reaches `$DIR/x` with an empty variable does not mean the file `/x`.
    if (at === 0 && part.kind === 'parameter' && next?.kind === 'text' && next.text[0] === '/') {
      values = values.map((value) => (value === '' || value === emptyQuotes ? unknown : value))
    }
    const name = part.kind === 'parameter' && !part.operator && !part.index ? part.name : ''
    const choices = chosen.get(name)
    if (choices) results = results.map((start, row) => start + (values[choices[row] ?? 0] ?? ''))
    else {
      const count = values.length
      const fits = count === 1 || results.length * count <= countMax
      if (!fits) values = [generalized(values)]
      if (fits && count > 1) {
        for (const [key, rows] of chosen)
          chosen.set(
            key,
            rows.flatMap((row) => values.map(() => row)),
          )
        if (name !== '')
          chosen.set(
            name,
            results.flatMap(() => [...values.keys()]),
          )
      }
      results = results.flatMap((start) => values.map((value) => start + value))
    }
    if (!spend(lookup, 'words', (results.length >> 2) + 1)) return [unknown]
    if (results.some((value) => value.length > valueLengthMax)) {
      markIncomplete(lookup, `a word of more than ${valueLengthMax} characters`)
      return [unknown]
    }
  }
  const length = results.reduce((sum, value) => sum + value.length, 0)
  return spend(lookup, 'bytes of text', length) ? distinct(results) : [unknown]
}

/** Bash expands a tilde at the start of a word, and after `=` and `:` in an assignment. */
function withTildes(shell: Shell, word: Word, at: number, mode: Mode): WordPart | undefined {
  const part = word[at]
  if (part?.kind !== 'text' || part.isQuoted || !part.text.includes('~')) return undefined
  const isAssigned = mode === 'text' || /^\w+=/.test(part.text)
  const text = part.text.replace(/(^|[=:])(~[^/:]*)/g, (whole, before: string, tilde: string) =>
    (before === '' ? at === 0 : isAssigned) ? before + expandTilde(shell, tilde) : whole,
  )
  const user = at === 0 ? /^~[\w.-]+(?=\/)/.exec(text)?.[0] : undefined
  if (user === undefined) return { ...part, text }
  markIncomplete(shell.scanner.lookup, `an unknown home directory, ${user}`)
  return { ...part, text: unknown + text.slice(user.length) }
}

/** Returns at least one value. */
function expandPart(shell: Shell, part: WordPart, mode: Mode): Values {
  const isSplit = mode === 'fields' || mode === 'printed'
  switch (part.kind) {
    case 'text':
      if (part.isQuoted) return [part.text === '' && isSplit ? emptyQuotes : part.text]
      return [mode === 'text' ? part.text : withWildcards(part.text)]
    case 'parameter':
      return expandParameter(shell, part, mode)
    case 'substitution': {
      const { output } = shell.scanner.run(subshellOf(shell), part.body, { output: 'substitution' })
      const values = output.length === 0 ? [unknown] : bounded(output)
      return values.map((value) => asExpanded(value, part.isQuoted, mode))
    }
    case 'process':
      shell.scanner.run(subshellOf(shell), part.body, { output: 'pipe' })
      return [unknown]
    case 'arithmetic':
      for (const text of expandText(shell, part.expression, 1)) evaluateArithmetic(shell, text)
      return [digits]
    case 'array':
      return joined(expandWords(shell, part.words), isSplit ? separator : ' ')
    default:
      return unreachable(part)
  }
}

function asExpanded(value: string, isQuoted: boolean, mode: Mode): string {
  if (mode === 'text') return value
  if (mode === 'pattern') return isQuoted ? value : withWildcards(value)
  if (isQuoted) return value === '' ? emptyQuotes : value
  return withWildcards(value).replace(/[ \t\n]+/g, separator)
}

/** Joins fields so that every value of every field occurs in some result. */
export function joined(fields: readonly Values[], between: string): Values {
  const count = fields.reduce((most, values) => Math.max(most, values.length), 1)
  if (count * fields.length > 16 * valuesMax && count > 1) {
    return [fields.map((one) => (one.length === 1 ? one[0] : generalized(one))).join(between)]
  }
  return Array.from({ length: count }, (_, at) =>
    fields.map((values) => values[at % values.length]).join(between),
  )
}

function expandParameter(shell: Shell, part: Parameter, mode: Mode): Values {
  const { name, prefix, operator = '', isQuoted } = part
  if (mode !== 'printed') markUsed(shell, name)
  const subscript = plainText(part.index) ?? name
  const isList = subscript === '@' || subscript === '*'
  let items = itemsOf(shell, name)
  if (prefix === '#' || (prefix === '!' && part.index)) return [prefix === '#' ? digits : unknown]
  if (prefix === '!') {
    items = [bounded((items?.[0] ?? []).flatMap((one) => itemsOf(shell, one)?.[0] ?? unknown))]
  }
  if (items && !isList) items = elementOf(shell, items, part.index)
  if (/^:?[-=+?]$/.test(operator)) {
    if (!isList || !items?.length || operator.endsWith('+')) {
      return expandDefault(shell, part, items?.[0], mode)
    }
  } else if (items && operator !== '') items = withOperator(shell, part, items, isList)
  if (!items) return [unknown]
  const isSplit = mode === 'fields' || mode === 'printed'
  if (items.length === 0 && isList) return [isSplit && subscript === '@' ? noElements : '']
  const fields = (items.length === 0 ? [['']] : items).map((values) =>
    values.map((value) => asExpanded(value, isQuoted, mode)),
  )
  return joined(fields, isSplit && (subscript === '@' || !isQuoted) ? separator : ' ')
}

function elementOf(
  shell: Shell,
  items: readonly Values[],
  index: Word | undefined,
): readonly Values[] {
  if (!index) return items.slice(0, 1)
  const [, number, offset = 0] =
    /^(\d+)(-1)?$/.exec(onlyValue(expandText(shell, index)) ?? '') ?? []
  // An element with several values may stand for several elements.
  if (number === undefined || items.some((item) => item.length > 1 || hasWildcard(item[0] ?? ''))) {
    return items.length === 0 ? [] : [bounded(items.flat())]
  }
  const item = items[Number(number) + Number(offset)]
  return item ? [item] : [bounded([...items.flat(), unknown])]
}

function expandDefault(
  shell: Shell,
  { name, operator = '', operand = [], isQuoted }: Parameter,
  values: Values | undefined,
  mode: Mode,
): Values {
  const set = (values ?? []).filter((value) => value !== '' || !operator.startsWith(':'))
  const mayBeUnset = set.length === 0 || set.length !== values?.length || set.includes(unknown)
  const empty = asExpanded('', isQuoted, mode)
  const other = (): Values =>
    expand(shell, operand, mode).map((value) => {
      const isSplit = !isQuoted && mode === 'fields' && plainText(operand) !== undefined
      return (isSplit ? value.replace(/ +/g, separator) : value) || empty
    })
  if (operator.endsWith('+'))
    return [...(set.length > 0 ? other() : []), ...(mayBeUnset ? [empty] : [])]
  const kept = set.map((value) => asExpanded(value, isQuoted, mode))
  if (!mayBeUnset || operator.endsWith('?')) return kept.length > 0 ? kept : [unknown]
  if (!operator.endsWith('=')) return bounded([...kept, ...other()])
  const assigned = bounded([...set, ...expandText(shell, operand)])
  setVariable(shell, name, [assigned])
  return assigned.map((value) => asExpanded(value, isQuoted, mode))
}

function withOperator(
  shell: Shell,
  { name, operator = '', operand = [], replacement = [] }: Parameter,
  items: readonly Values[],
  isList: boolean,
): readonly Values[] {
  const [pattern = '', ...others] = expandPattern(shell, operand)
  const replacements = expandText(shell, replacement)
  if (operator === ':' && isList) {
    const [, offset, length = items.length] = /^(\d+)(?::(\d+))?$/.exec(pattern) ?? []
    if (offset === undefined) return items.length === 0 ? [] : [bounded(items.flat())]
    const start = Math.max(0, Number(offset) - (/^\w/.test(name) ? 0 : 1))
    return items.slice(start, start + Number(length))
  }
  const isKnown = others.length === 0 && (isFixed(pattern) || !/[\uFDD0-\uFDD2]/.test(pattern))
  const operation = {
    operator,
    pattern: operator === ':' ? displayed(pattern) : pattern,
    replacement: replacements.length === 1 ? (replacements[0] ?? '') : unknown,
  }
  const apply = (value: string): string =>
    isKnown ? applyOperator(shell.scanner.lookup, value, operation) : unknown
  return items.map((values) => distinct(values.map(apply)))
}
