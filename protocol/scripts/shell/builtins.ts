// Simulates the shell's built-in commands that change its variables, arguments or directory.

import { parseArguments, textAt, valuesOf } from './arguments.ts'
import { printed } from './command-output.ts'
import { evaluateArithmetic, expandWords } from './expand-word.ts'
import { absoluteForms, expandPathnames, reportPaths } from './report-paths.ts'
import {
  bounded,
  itemsOf,
  joinItems,
  peek,
  setVariable,
  silent,
  type Result,
  type Shell,
  type Streams,
} from './shell-state.ts'
import { plainText, type Word } from './syntax/shell-syntax.ts'
import { digits, isFixed, onlyValue, unknown, type Values } from './values.ts'
import { assign, assignedName, assignWord, exportVariable } from './variable-assignment.ts'

type Builtin = (shell: Shell, args: readonly Values[], streams: Streams) => Result | void

const builtins = new Map<string, Builtin>([
  ['cd', changeDirectory],
  ['chdir', changeDirectory],
  ['pushd', pushDirectory],
  ['popd', popDirectory],
  ['set', set],
  ['setenv', (shell, args) => assign(shell, textAt(args, 0), [args[1] ?? ['']], true)],
  ['unset', (shell, args) => args.flat().forEach((name) => setVariable(shell, name, []))],
  ['shift', shift],
  ['read', read],
  ['mapfile', readLines],
  ['readarray', readLines],
  ['getopts', getOption],
  ['let', (shell, args) => evaluateArithmetic(shell, args.flat().join(' '))],
  ['@', (shell, args) => setVariable(shell, textAt(args, 0).replace(/\W[^]*/, ''), [[digits]])],
])

export function runBuiltin(
  shell: Shell,
  [program, ...args]: readonly Values[],
  streams: Streams,
): Result | undefined {
  const name = program?.[0] ?? ''
  if (name === 'printf' && textAt(args, 0) === '-v') {
    setVariable(shell, textAt(args, 1), [printed(args.slice(2))])
    return silent
  }
  const builtin = builtins.get(name)
  return builtin && (builtin(shell, args, streams) ?? silent)
}

/** Runs `export`, `local` and their relatives, whose assignments are not split into fields. */
export function runDeclaration(shell: Shell, [first, ...words]: readonly Word[]): boolean {
  const program = plainText(first) ?? ''
  if (!/^(export|local|declare|typeset|readonly)$/.test(program)) return false
  const flags = words.map((word) => /^-\w+$/.exec(plainText(word) ?? '')?.[0] ?? '').join('')
  if (/[fFp]/.test(flags)) return true
  const exports = program === 'export' || flags.includes('x')
  const isLocal = /^(local|declare|typeset)$/.test(program) && !flags.includes('g')
  const declare = (name: string): void => {
    if (isLocal && !shell.hidden?.has(name)) shell.hidden?.set(name, shell.variables.get(name))
  }
  for (const word of words) {
    const name = assignedName(word)
    if (name !== undefined) {
      declare(name)
      assignWord(shell, word, exports)
      continue
    }
    for (const text of expandWords(shell, [word]).flat()) {
      const [, variable, value] = /^([A-Za-z_]\w*)(?:=([^]*))?$/.exec(text) ?? []
      if (variable === undefined) continue
      declare(variable)
      if (value !== undefined) assign(shell, variable, [[value]], exports)
      else if (exports) exportVariable(shell, variable)
      else if (isLocal && shell.hidden) setVariable(shell, variable, [])
    }
  }
  return true
}

export function changeDirectory(shell: Shell, args: readonly Values[]): void {
  const [operand = itemsOf(shell, 'HOME')?.[0] ?? []] = parseArguments(args).operands
  const targets = operand[0] === '-' ? (itemsOf(shell, 'OLDPWD')?.[0] ?? []) : operand
  const directories = targets.flatMap((target) => {
    if (target === '') return shell.directory
    const matched = reportPaths(shell, [target], { use: 'enter', isPath: true })
    const all = matched.length > 0 ? matched : absoluteForms(shell, target)
    return all.length > 0 ? all : unknown
  })
  setVariable(shell, 'OLDPWD', [shell.directory])
  shell.directory = directories.length > 0 ? bounded(directories) : [unknown]
}

function pushDirectory(shell: Shell, args: readonly Values[]): void {
  const target = args.length > 0 ? args : shell.directoryStack.slice(-1)
  const kept = args.length > 0 ? shell.directoryStack.slice(-64) : shell.directoryStack.slice(0, -1)
  shell.directoryStack = [...kept, shell.directory]
  if (target.length > 0) changeDirectory(shell, target)
}

function popDirectory(shell: Shell): void {
  shell.directory = shell.directoryStack.at(-1) ?? shell.directory
  shell.directoryStack = shell.directoryStack.slice(0, -1)
}

function set(shell: Shell, args: readonly Values[]): void {
  const first = textAt(args, 0)
  const [, name, attached] = /^([A-Za-z_]\w*)(?:=([^]*))?$/.exec(first) ?? []
  if (name !== undefined && (attached !== undefined || textAt(args, 1) === '=')) {
    const start = attached ? [(args[0] ?? []).map((one) => one.slice(name.length + 1))] : []
    const items = [...start, ...args.slice(attached === undefined ? 2 : 1)]
    if (name !== 'path') assign(shell, name, expandPathnames(shell, items), false)
    else assign(shell, 'PATH', [[[...items.flat(), ...peek(shell, 'PATH')].join(':')]], true)
  } else if (first === '--') shell.args = expandPathnames(shell, args.slice(1))
  else if (/^[^-+]/.test(first)) shell.args = expandPathnames(shell, args)
  else if (/^[-+][a-z]*a[a-z]*$/.test(first) || textAt(args, 1) === 'allexport') {
    shell.exportsAll = first.startsWith('-')
  }
}

function shift(shell: Shell, [count = ['1']]: readonly Values[]): void {
  // The usual unknown count is `$((OPTIND - 1))`.
  const parsed = Number(onlyValue(peek(shell, 'OPTIND')) ?? 2) - 1
  shell.args = shell.args.slice(Number(onlyValue(count) ?? parsed))
}

function read(shell: Shell, args: readonly Values[], { input = [unknown] }: Streams): void {
  const parsed = parseArguments(args, '-a -d -n -N -p -t -u')
  const names = parsed.operands.length > 0 ? parsed.operands.flat() : ['REPLY']
  const separators = onlyValue(shell.variables.get('IFS')?.items[0]) ?? ' \t'
  const between = new RegExp(`[${RegExp.escape(separators)}]`)
  const rows = (input.length > 0 ? input : [unknown]).map((line) => {
    const fields = line.split(between)
    return /\s/.test(separators) ? fields.filter((field) => field !== '') : fields
  })
  const [array] = valuesOf(parsed, '-a')
  if (array !== undefined) {
    setVariable(shell, array, joinItems(rows.map((row) => row.map((field) => [field]))))
    return
  }
  for (const [at, name] of names.slice(0, 64).entries()) {
    const end = at === names.length - 1 ? undefined : at + 1
    const column = (row: Values): string =>
      row.at(-1) === unknown && at >= row.length ? unknown : row.slice(at, end).join(separators[0])
    setVariable(shell, name, [bounded(rows.map(column))])
  }
}

function readLines(shell: Shell, args: readonly Values[], { input = [unknown] }: Streams): void {
  const { operands } = parseArguments(args, '-d -n -O -s -u')
  setVariable(shell, textAt(operands, 0) || 'MAPFILE', [input.length > 0 ? bounded(input) : ['']])
}

function getOption(shell: Shell, args: readonly Values[]): Result {
  const position = Number(onlyValue(itemsOf(shell, 'OPTIND')?.[0]) ?? 1)
  const text = textAt(shell.args, position - 1)
  const name = textAt(args, 1)
  const letter = text.charAt(1)
  const takesValue = textAt(args, 0).includes(`${letter}:`)
  if (isFixed(text) && !/^-[^-]/.test(text)) return { output: [], succeeds: false }
  if (!text.startsWith('-') || (!takesValue && text.length > 2)) {
    setVariable(shell, name, [[unknown]])
    setVariable(shell, 'OPTARG', [bounded(shell.args.flat())])
    return silent
  }
  const isSeparate = takesValue && text.length === 2
  setVariable(shell, name, [[letter]])
  setVariable(shell, 'OPTARG', [isSeparate ? (shell.args[position] ?? ['']) : [text.slice(2)]])
  setVariable(shell, 'OPTIND', [[String(position + (isSeparate ? 2 : 1))]])
  return { output: [], succeeds: true }
}
