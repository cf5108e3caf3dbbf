// Evaluates `test`, `[` and `[[` where they compare known strings, and reports the files that they
// examine. The result of a file test is unknown, because the job may create the file.

import { textAt } from './arguments.ts'
import { expandPattern, expandText, expandWords } from './expand-word.ts'
import { isDirectory, spendSteps } from './file-lookup.ts'
import { absoluteForms, reportPath } from './report-paths.ts'
import type { Result, Shell } from './shell-state.ts'
import { plainText, type Word } from './syntax/shell-syntax.ts'
import { compilePattern, hasWildcard, isFixed, matches, type Values } from './values.ts'
import { logExistenceTest, logInspection } from './writes/write-log.ts'

const comparisons = new Map<string, (difference: number) => boolean>([
  ['-eq', (difference) => difference === 0],
  ['-ne', (difference) => difference !== 0],
  ['-lt', (difference) => difference < 0],
  ['-le', (difference) => difference <= 0],
  ['-gt', (difference) => difference > 0],
  ['-ge', (difference) => difference >= 0],
])

export function runTest(shell: Shell, [first, ...words]: readonly Word[]): Result | undefined {
  const program = plainText(first)
  const isConstant = words.length === 0 && (program === 'true' || program === 'false')
  if (isConstant) return { output: [], succeeds: program === 'true' }
  if (program !== '[[' && program !== '[' && program !== 'test') return undefined
  const fields =
    program === '[['
      ? words.map((word, at) => {
          const isPattern = /^(==?|!=)$/.test(plainText(words[at - 1]) ?? '')
          return isPattern ? expandPattern(shell, word) : expandText(shell, word)
        })
      : expandWords(shell, program === '[' ? words.slice(0, -1) : words)
  // The parser puts parentheses before a condition of csh.
  const start = fields.findIndex(([text]) => text !== '(')
  const isNegated = textAt(fields, start) === '!'
  let test: Result['test']
  for (const [at, values] of fields.entries()) {
    if ([at - 1, at + 1].some((next) => /^-[no]t$/.test(textAt(fields, next))))
      logInspection(shell, values)
    if (/^-[efrsw]$/.test(textAt(fields, at - 1))) test = logExistenceTest(shell, values, isNegated)
    if (!/^-[defrsxLh]$/.test(textAt(fields, at - 1))) continue
    for (const value of values) reportExamined(shell, value)
  }
  const [left, right] = [textAt(fields, fields.length - 3), textAt(fields, fields.length - 1)]
  spendSteps(shell.scanner.lookup, left.length * right.length)
  const isAlone = fields.length === start + (isNegated ? 3 : 2)
  return { output: [], succeeds: evaluate(fields), test: isAlone ? test : undefined }
}

/** Reports a path whose existence matters. The contents of a directory do not. */
export function reportExamined(shell: Shell, value: string): void {
  const { lookup } = shell.scanner
  const isTree = absoluteForms(shell, value).some((path) => isDirectory(lookup, path))
  reportPath(shell, value, { use: isTree ? 'parent' : 'read' })
}

function evaluate(fields: readonly Values[]): boolean | undefined {
  if (fields.length > 4 || fields.some((values) => values.length !== 1)) return undefined
  const [left = '', middle = '', right = ''] = fields.flat()
  if (left === '!' && fields.length !== 3) {
    const inner = evaluate(fields.slice(1))
    return inner === undefined ? undefined : !inner
  }
  if (fields.length === 1) return isFixed(left) ? left !== '' : undefined
  if (!isFixed(left) || !isFixed(middle)) return undefined
  if (fields.length === 2 && /^-[nz]$/.test(left)) return (middle === '') === (left === '-z')
  if (fields.length !== 3 || /[\uFDD0-\uFDD2]/.test(right)) return undefined
  if (/^(==?|!=)$/.test(middle) && left.length * right.length < 100_000) {
    const isEqual = hasWildcard(right) ? matches(compilePattern(right), left) : left === right
    return isEqual === (middle !== '!=')
  }
  const areNumbers = /^\d+$/.test(left) && /^\d+$/.test(right)
  return areNumbers ? comparisons.get(middle)?.(Number(left) - Number(right)) : undefined
}
