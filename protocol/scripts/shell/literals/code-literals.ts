// Extracts the strings that may be paths from Python, R, Perl, Julia, MATLAB and similar code. It
// evaluates simple concatenations and joins of strings, variables and environment variables.

import { pathLengthMax } from '../file-lookup.ts'
import { dirname } from '../posix-path.ts'
import type { PathUse } from '../scan-result.ts'
import { unknown, withWildcards } from '../values.ts'
import { namesOutput } from '../variable-assignment.ts'
import type { Language } from './languages.ts'

export interface Literal {
  readonly value: string
  /** The number of lines before it. */
  readonly line: number
  readonly use: PathUse
  /** A function receives it, so it is more than the start of other paths. */
  readonly isOperand: boolean
  /** The language itself reads the file, so it is not a guess. */
  readonly isCertain?: boolean
}

export interface Code {
  readonly language: Language
  readonly file: string
  /** Returns the value of an environment variable. */
  variable(name: string): string
}

interface Token {
  readonly kind: 'string' | 'name' | 'sign'
  readonly text: string
  readonly line: number
}

interface Reader extends Code {
  readonly tokens: readonly Token[]
  readonly literals: Literal[]
  readonly names: Map<string, string>
  at: number
  depth: number
}

const token =
  /#.*|[rfbRF]{0,2}(?:("""|''')([^]*?)(?:\1|$)|"((?:[^"\\\n]|\\.){0,4096})"|'((?:[^'\\\n]|\\.){0,4096})')|([$@]?[A-Za-z_]\w*)|<-|[=!<>]=|\S|\n/g
const closers: Readonly<Record<string, string>> = { '(': ')', '[': ']', '{': '}' }
const joins =
  /(^|\.)(path\.join|osp\.join|join|file\.path|joinpath|fullfile|catfile|(Pure|Posix)?Path)$/
const identities =
  /(^|\.)(expanduser|expandvars|expand|abspath|realpath|normpath|normalizePath|resolve|absolute|str|format|sprintf|glue|genpath|temp|directory|protected|ancient)$/
const environment = /(^|\.)(environ(\.get)?|getenv|\$?ENV)$/
const ignored =
  /(^|\.)(print\w*|cat|message|warn\w*|info|debug|error|disp|split|r?strip|replace|g?sub|startswith|endswith|compile|library|exists|isdir)$/
const callUses: readonly (readonly [RegExp, PathUse])[] = [
  [/^(sys\.path\.\w+|\.?libPaths|addpath|site\.addsitedir)$/, 'search'],
  [/^(source|include|run|sys\.source)$/, 'run'],
  [/(^|\.)(chdir|setwd|cd)$/, 'enter'],
  [
    /(^|\.)(makedirs|mkdir|mkpath|dir\.create|save\w*|ggsave|to_(csv|parquet|pickle|netcdf|hdf)|f?write[\w.]*|pdf|png)$/,
    'write',
  ],
]

export function codeLiterals(text: string, code: Code): readonly Literal[] {
  const tokens = tokenize(code.language === 'matlab' ? withFunctionSyntax(text) : text, code)
  const reader: Reader = { ...code, tokens, literals: [], names: new Map(), at: 0, depth: 0 }
  reader.names.set('__file__', code.file || unknown).set('@__DIR__', dirname(code.file))
  while (reader.at < tokens.length) {
    const { key, value } = readItem(reader)
    if (key !== '' && value !== unknown) reader.names.set(key, value)
    if (code.language === 'snakemake' && key === 'configfile') {
      const line = tokens[reader.at - 1]?.line ?? 0
      reader.literals.push({ value, line, use: 'read', isOperand: true, isCertain: true })
    } else emit(reader, value, useOfKey(reader, key), false)
  }
  return reader.literals
}

/** Removes MATLAB's comments, and rewrites its command syntax, as in `cd /data`. */
function withFunctionSyntax(text: string): string {
  return text
    .replace(/^[ \t]*%.*/gm, '')
    .replace(/\b(cd|run|addpath|load) ([\w.~/][^\s;,()]*)/g, "$1('$2')")
}

function tokenize(text: string, { language }: Code): readonly Token[] {
  const tokens: Token[] = []
  let line = 0
  for (const [whole, , long, double, single, name] of text.matchAll(token)) {
    const isDocumentation =
      long !== undefined && language === 'python' && (tokens.at(-1)?.text ?? '\n') === '\n'
    const string = isDocumentation ? '' : (long ?? double ?? single)
    if (string !== undefined) tokens.push({ kind: 'string', text: string, line })
    else if (!whole.startsWith('#'))
      tokens.push({ kind: name ? 'name' : 'sign', text: whole, line })
    if (long !== undefined || whole === '\n') line += whole.split('\n').length - 1
  }
  return tokens
}

function signAt(reader: Reader, offset = 0): string {
  const next = reader.tokens[reader.at + offset]
  return next?.kind === 'sign' ? next.text : ''
}

function useOfKey({ language }: Reader, key: string): PathUse {
  if (language === 'snakemake' && (key === 'include' || key === 'script')) return 'run'
  if (key === 'lib' || key === 'lib.loc') return 'search'
  return namesOutput(key.replace('$', '')) ? 'write' : 'read'
}

function emit(reader: Reader, value: string, use: PathUse, isOperand: boolean): void {
  if (value === '' || value === unknown || value.length > pathLengthMax) return
  reader.literals.push({ value, use, isOperand, line: reader.tokens[reader.at - 1]?.line ?? 0 })
}

/** Reads an expression, and the name before it in an assignment or a keyword argument. */
function readItem(reader: Reader): { key: string; value: string } {
  const first = reader.tokens[reader.at]
  const sign = signAt(reader, 1)
  const isKeyed =
    first?.kind === 'name' &&
    (sign === '=' || sign === '<-' || (sign === ':' && reader.language === 'snakemake'))
  if (!isKeyed) return { key: '', value: readExpression(reader) }
  for (reader.at += 2; signAt(reader) === '\n';) reader.at++
  const isSection = sign === ':' && signAt(reader, 1) === ':'
  return { key: first.text, value: isSection ? unknown : readExpression(reader) }
}

function readExpression(reader: Reader): string {
  let value = readTerm(reader)
  const concatenation = { perl: '.', julia: '*' }[reader.language as string] ?? '+'
  for (let sign; (sign = signAt(reader)) === '/' || sign === concatenation;) {
    reader.at++
    value = (value + (sign === '/' ? '/' : '') + readTerm(reader)).slice(0, pathLengthMax + 1)
  }
  return value
}

function readTerm(reader: Reader): string {
  const first = reader.tokens[reader.at]
  if (!first) return unknown
  let name = ''
  let value = unknown
  if (first.kind === 'sign') {
    if (!Object.hasOwn(closers, first.text)) {
      reader.at++
      return unknown
    }
    const items = readGroup(reader)
    if (first.text === '(' && items.length === 1) value = items[0]?.value ?? unknown
    else if (reader.language === 'matlab') value = items.map((item) => item.value).join('')
    else for (const item of items) emit(reader, item.value, useOfKey(reader, item.key), false)
  } else {
    reader.at++
    name = first.kind === 'name' ? first.text : ''
    value = name === '' ? interpolated(reader, first.text) : (reader.names.get(name) ?? unknown)
  }
  for (;;) {
    const sign = signAt(reader)
    const member = reader.tokens[reader.at + 1]
    if (sign === '.' && member?.kind === 'name' && reader.language !== 'perl') {
      reader.at += 2
      name = `${name.slice(-64)}.${member.text}`
      if (member.text === 'parent') value = above(value)
      else if (signAt(reader) !== '(') value = unknown
    } else if (sign === '(' || sign === '[' || (sign === '{' && name === '$ENV')) {
      const items = readGroup(reader)
      const isIndex = sign === '[' && !environment.test(name)
      value = isIndex ? unknown : called(reader, name, value, items)
      name = ''
    } else return value
  }
}

function readGroup(reader: Reader): readonly { key: string; value: string }[] {
  reader.at++
  if (reader.depth > 50) return []
  reader.depth++
  const items = []
  while (reader.at < reader.tokens.length && !/^[)\]}]$/.test(signAt(reader))) {
    if (signAt(reader) === ',' || signAt(reader) === '\n') reader.at++
    else {
      const item = readItem(reader)
      // Braces also enclose the statements of a block.
      if (item.key !== '' && !reader.names.has(item.key)) reader.names.set(item.key, item.value)
      items.push(item)
    }
  }
  reader.at++
  reader.depth--
  return items
}

function above(value: string): string {
  return value.includes('/') ? dirname(value) : unknown
}

function called(
  reader: Reader,
  name: string,
  receiver: string,
  items: readonly { key: string; value: string }[],
): string {
  const values = items.filter(({ key }) => key === '').map(({ value }) => value)
  const [first = receiver, second] = values
  const isMethod = receiver !== unknown
  if (environment.test(name)) {
    const value = reader.variable(first)
    return value === unknown ? (second ?? value) : value
  }
  if (/(^|\.)(home|homedir)$/.test(name)) return reader.variable('HOME')
  if (/(^|\.)(getcwd|cwd|getwd|pwd)$/.test(name)) return '.'
  if (name.endsWith('dirname')) return above(first)
  if (name === '.join') return unknown
  if (joins.test(name)) return [...(isMethod ? [receiver] : []), ...values].join('/')
  if (/^(paste0?|strcat|string)$/.test(name)) {
    return values.join(
      items.find(({ key }) => key === 'sep')?.value ?? (name === 'paste' ? ' ' : ''),
    )
  }
  if (identities.test(name)) return isMethod ? receiver : first
  if (ignored.test(name)) return unknown
  if (/(^|\.)r?glob$/.test(name)) {
    emit(reader, withWildcards(isMethod ? `${receiver}/${first}` : first), 'read', true)
    return unknown
  }
  const isWriting = name.endsWith('open') && values.some((value) => /^[wx>]b?$/.test(value))
  const use = isWriting ? 'write' : callUses.find(([names]) => names.test(name))?.[1]
  const isOutputOption = first.startsWith('--') && namesOutput(first)
  if (isMethod) emit(reader, receiver, use ?? 'read', true)
  for (const { key, value } of items) {
    if (key !== 'help')
      emit(
        reader,
        value,
        use ?? (isOutputOption ? 'write' : useOfKey(reader, key)),
        key !== 'default',
      )
  }
  return unknown
}

function interpolated(reader: Reader, text: string): string {
  if (text.length > pathLengthMax) return unknown
  return text.replace(
    /\$?\{([^{}]*)\}|\$(\w+)|%[\d.]{0,8}[sdif]/g,
    (whole, braced?: string, bare?: string) => {
      const name = braced ?? bare ?? ''
      const known = reader.names.get(name) ?? reader.names.get(`$${name}`)
      return known ?? (whole.startsWith('$') ? reader.variable(name) : unknown)
    },
  )
}
