// Logs the writes of programs that are not shell scripts. Their control flow is not interpreted, so a
// program that tests or reads a file is assumed to append to it depending on the result.

import { expandTilde } from '../expand-word.ts'
import { spend, spendSteps } from '../file-lookup.ts'
import { awkFileCalls, readingSteps } from '../literals/code-literals.ts'
import type { FileCall } from '../literals/file-calls.ts'
import { childOf, newFindings, type Shell } from '../shell-state.ts'
import { parseShell } from '../syntax/parse-shell.ts'
import { unknown, type Values } from '../values.ts'
import { logWrite, targetsOf } from './write-log.ts'

/** A library writes the header, which is one line, or a keyword argument computes whether it does. */
const optionalHeader = /\bwriteheader\(|[,(]\s{0,80}(header|col[._]names) ?= ?(?!T|F|None)[!(a-z]/

export function logFileCalls(start: Shell, calls: readonly FileCall[], text: string): void {
  const shell = { ...start }
  const { writes, lookup } = shell.scanner
  const paths = { append: new Set<string>(), test: new Set<string>(), read: new Set<string>() }
  const runsInOrder = !/\b(def|function|sub|while|if|unless)\b/.test(text)
  for (const { kind, value } of calls) {
    if (!spend(lookup, 'words')) return
    const targets = targetsOf(shell, [value.startsWith('~/') ? expandTilde(shell, value) : value])
    if (kind === 'enter') shell.directory = targets.length > 0 ? targets : [unknown]
    else if (kind === 'shell') logCommand(shell, value)
    else if (kind === 'overwrite' || kind === 'replace') logWrite(shell, targets, kind)
    else {
      const isAfterAppend = (path: string): boolean =>
        kind === 'read' && runsInOrder && paths.append.has(path)
      for (const path of targets) if (!isAfterAppend(path)) paths[kind].add(path)
    }
  }
  const [seeks, tells] = [/\.(seek|truncate)\(/.test(text), /\bf?tell\(/.test(text)]
  const hasHeader = optionalHeader.test(text)
  for (const path of paths.append) {
    const isTested = tells || paths.test.has(path)
    const isDependent = seeks || paths.read.has(path) || (isTested && !hasHeader)
    if (isTested && !isDependent) logWrite(shell, [path], 'header')
    logWrite(shell, [path], isDependent ? 'overwrite' : 'append')
    writes.appendedByCode.add(path)
  }
}

/** @param assignments the values of the option `-v` */
export function logAwk(shell: Shell, programs: Values, assignments: Values): void {
  for (const text of programs.slice(0, 16)) {
    if (!text.includes('>') || !spendSteps(shell.scanner.lookup, readingSteps(text))) continue
    logFileCalls(shell, awkFileCalls(text, assignments), text)
  }
}

/** The program may never run this command, so only its writes are kept. */
function logCommand(shell: Shell, command: string): void {
  const { lookup, visited } = shell.scanner
  const own = { ...newFindings(), lookup: { ...lookup }, visited: new Set(visited) }
  const scanner = { ...shell.scanner, ...own }
  if (!spend(lookup, 'words', (visited.size + command.length) >> 4)) return
  scanner.run(childOf({ ...shell, scanner }, 'sh', []), parseShell(command).body, {})
}
