// Assigns variables, and reports the paths that an assignment alone reveals: entries of search
// paths, outputs, and directories that programs may find in their environment.

import { isInside } from '../../rules/jobs/roots.ts'
import { expandText, expandWords } from './expand-word.ts'
import { spend } from './file-lookup.ts'
import { reportModuleDirectory } from './module-files.ts'
import { isAbsolute, resolve } from './posix-path.ts'
import { expandPathnames, reportArgument, reportPath } from './report-paths.ts'
import {
  bounded,
  isExported,
  itemsOf,
  noteCounter,
  peek,
  type Assignment,
  type Shell,
} from './shell-state.ts'
import { textWord, type Word } from './syntax/shell-syntax.ts'
import { onlyValue, unknown, valuesMax, type Values } from './values.ts'

const searchVariables =
  /^((|PYTHON|LD_LIBRARY_|LIBRARY_|C|CLASS|MODULE|MATLAB|PKG_CONFIG_|NODE_|JULIA_LOAD_|JULIA_DEPOT_|CMAKE_PREFIX_|\w+_INCLUDE_)PATH|PERL5?LIB|R_LIBS\w*)$/
const outputNames = /(^|[_.-])(out(put)?|result|log|save)s?(dir|file|path|folder|name)?($|[_.-])/i
const settingNames = /level|format|fmt|type|mode$|freq|interval|steps?$|every|limit|strategy|size/i
/** Programs create files in these directories, but do not need their contents. */
const temporaryNames = /TE?MP|^XDG_RUNTIME_DIR$/i

/** Checks whether the name of a variable, option or setting suggests that it holds an output. */
export function namesOutput(name: string): boolean {
  return outputNames.test(name) && !settingNames.test(name) && !/input|load|^--no-/i.test(name)
}

/** Returns the name of the variable if the word is an assignment. */
export function assignedName(word: Word): string | undefined {
  const [first] = word
  if (first?.kind !== 'text' || first.isQuoted) return undefined
  const [, name, next] = /^([A-Za-z_]\w*)(\+?=|\[)/.exec(first.text) ?? []
  return next === '[' && endOfName(word) < 0 ? undefined : name
}

export function assignWord(shell: Shell, word: Word, exports: boolean): void {
  const name = assignedName(word) ?? ''
  const isElement = word[0]?.kind === 'text' && word[0].text[name.length] === '['
  const at = isElement ? endOfName(word) : 0
  const part = word[at]
  const text = part?.kind === 'text' ? part.text : ''
  const equals = text.indexOf('=')
  const isAppended = text[equals - 1] === '+'
  const value = [...textWord(text.slice(equals + 1)), ...word.slice(at + 1)]
  const array = value.find((one) => one.kind === 'array')
  const old = isAppended || isElement ? (itemsOf(shell, name) ?? []) : []
  let items: readonly Values[]
  if (array) items = [...old, ...arrayItems(shell, array.words)]
  else if (isElement) items = [bounded([...old.flat(), ...expandText(shell, value)])]
  else if (old.length === 0) items = [expandText(shell, value)]
  else items = [expandText(shell, [{ kind: 'parameter', name, isQuoted: true }, ...value])]
  assign(shell, name, items.length > valuesMax ? [bounded(items.flat())] : items, exports)
}

export function assign(
  shell: Shell,
  name: string,
  items: readonly Values[],
  exports: boolean,
): void {
  const { scanner, origin } = shell
  const values = items.flat()
  const assignments: Assignment[] = []
  const isVisible = exports || isExported(shell, name)
  spend(scanner.lookup, 'words', values.length >> 3)
  scanner.allAssignments.push({
    name,
    value: values[0] ?? '',
    previous: peek(shell, name)[0] ?? unknown,
    isCertain: onlyValue(values) !== undefined,
    commandCount: scanner.commands.size,
  })
  if (searchVariables.test(name)) reportSearchPath(shell, name, values)
  else if (namesOutput(name) || (isVisible && temporaryNames.test(name))) {
    for (const value of values) {
      if (!/\s/.test(value)) reportPath(shell, value, { use: 'write' })
    }
  } else {
    const paths = values.filter((value) => isAbsolute(value) && value !== scanner.request.env[name])
    if (paths.length > 0) {
      assignments.push({ name, values: paths, origin, isExported: isVisible, isUsed: false })
    }
  }
  noteCounter(shell, name, items)
  scanner.assignments.push(...assignments)
  shell.variables.set(name, { items, isExported: isVisible, assignments })
}

export function exportVariable(shell: Shell, name: string): void {
  const variable = shell.variables.get(name)
  if (!variable) return
  for (const assignment of variable.assignments) assignment.isExported = true
  shell.variables.set(name, { ...variable, isExported: true })
}

/** Reports the assigned paths whose use the commands of the script do not show. */
export function reportAssignments(shell: Shell): void {
  const { assignments, paths, lookup } = shell.scanner
  const named = [...paths.values()]
  const programs = named.filter(({ use }) => use === 'run' || use === 'search')
  const written = new Set(named.filter(({ use }) => use === 'write').map(({ path }) => path))
  for (const { values, origin, isUsed, isExported: isVisible } of assignments) {
    if (isUsed && !isVisible) continue
    for (const value of values) {
      if (!spend(lookup, 'pattern comparisons', programs.length >> 4)) return
      const path = resolve(value)
      // Software finds the rest of its installation through a variable such as FSLDIR.
      const isNeeded = !isUsed || programs.some((program) => isInside(program.path, path))
      if (!isNeeded || written.has(path) || path === shell.scanner.request.directory) continue
      reportArgument({ ...shell, origin }, value, { use: 'read', isGuess: true })
    }
  }
}

function endOfName(word: Word): number {
  return word.findIndex((part) => part.kind === 'text' && /\]\+?=/.test(part.text))
}

function arrayItems(shell: Shell, words: readonly Word[]): readonly Values[] {
  const isKeyed = words[0]?.[0]?.kind === 'text' && endOfName(words[0]) >= 0
  if (!isKeyed) return expandPathnames(shell, expandWords(shell, words))
  const entries = words.flatMap((word) => expandText(shell, word))
  return [bounded(entries.map((entry) => entry.slice(entry.indexOf(']=') + 2)))]
}

function reportSearchPath(shell: Shell, name: string, values: Values): void {
  const old = new Set(peek(shell, name).flatMap((value) => value.split(':')))
  // One unknown entry is the variable's own earlier value.
  const isExtended = values[0]?.split(':').filter((entry) => entry === unknown).length === 1
  if (old.size === 0 && isExtended) old.add(unknown)
  for (const entry of new Set(values.flatMap((value) => value.split(':')))) {
    // Java expands a final `*` itself.
    const path = entry.replace(/\/\*$/, '')
    if (old.has(entry)) continue
    if (name === 'MODULEPATH') reportModuleDirectory(shell, path)
    else reportPath(shell, path, { use: 'search' })
  }
}
