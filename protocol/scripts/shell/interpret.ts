// Interprets the compound statements of a script. It takes every branch that may run, and repeats a
// loop only while that gives more precise values.

import { unreachable } from '../../base/assert.ts'
import { assuming, givesUp, type Premise } from './branches.ts'
import { evaluateArithmetic, expandPattern, expandText, expandWords } from './expand-word.ts'
import { markTruncated, spend, spendSteps } from './file-lookup.ts'
import { applyRedirections } from './redirections.ts'
import { expandPathnames } from './report-paths.ts'
import { runSimple } from './run-command.ts'
import {
  bounded,
  joinBranches,
  setVariable,
  silent,
  subshellOf,
  unknownResult,
  type Result,
  type Shell,
  type Streams,
} from './shell-state.ts'
import { literalText, queriedScript } from './slurm-queries.ts'
import {
  plainText,
  type AndOr,
  type Case,
  type Conditional,
  type ForLoop,
  type Statement,
  type WhileLoop,
} from './syntax/shell-syntax.ts'
import { compilePattern, matches, onlyValue, unknown, type Values } from './values.ts'

type Branch = readonly [Shell, Statement | undefined, readonly Premise[]]

const premisesMax = 16
const depthMax = 200
const repetitionsMax = 64

export function interpret(shell: Shell, statement: Statement, streams: Streams): Result {
  const { scanner } = shell
  if (!spend(scanner.lookup, 'words')) return unknownResult
  if (scanner.depth >= depthMax) {
    markTruncated(scanner.lookup, `more than ${depthMax} nested statements`)
    return unknownResult
  }
  scanner.depth++
  const result = dispatch(shell, statement, streams)
  scanner.depth--
  return result
}

function dispatch(shell: Shell, statement: Statement, streams: Streams): Result {
  switch (statement.kind) {
    case 'simple':
      return runSimple(shell, statement, streams)
    case 'list': {
      const unhandled = { ...streams, isFailureHandled: false }
      const results: Result[] = []
      for (const [at, item] of statement.items.entries()) {
        results.push(
          interpret(shell, item, at === statement.items.length - 1 ? streams : unhandled),
        )
        if (results[at]!.returns) return results[at]!
      }
      // An earlier statement may have returned from the function with another status.
      return results.length === 1 ? (results[0] ?? silent) : combined(results)
    }
    case 'pipeline':
      return runPipeline(shell, statement.items, streams)
    case 'andOr':
      return runAndOr(shell, statement, streams)
    case 'subshell':
      return withoutReturn(interpret(subshellOf(shell), statement.body, streams))
    case 'not': {
      const { output, succeeds, test } = interpret(shell, statement.body, streams)
      return {
        output,
        succeeds: succeeds === undefined ? undefined : !succeeds,
        test: test && { ...test, isNegated: !test.isNegated },
      }
    }
    case 'if':
      return runIf(shell, statement, streams)
    case 'case':
      return runCase(shell, statement, streams)
    case 'for':
      return runFor(shell, statement, streams)
    case 'while':
      return runWhile(shell, statement, streams)
    case 'function':
      shell.functions.set(statement.name, { file: shell.origin.file, body: statement.body })
      return silent
    case 'arithmetic':
      for (const text of expandText(shell, statement.expression, 1)) evaluateArithmetic(shell, text)
      return silent
    case 'redirected': {
      const redirected = applyRedirections(shell, statement.redirections, streams)
      const result = interpret(shell, statement.body, redirected.streams)
      redirected.logWrites()
      return result
    }
    default:
      return unreachable(statement)
  }
}

function combined(results: readonly Result[]): Result {
  return { output: bounded(results.flatMap(({ output }) => output)) }
}

function withoutReturn({ returns: _, ...result }: Result): Result {
  return result
}

function runPipeline(shell: Shell, stages: readonly Statement[], streams: Streams): Result {
  let { input, document } = streams
  for (const [at, stage] of stages.entries()) {
    const isLast = at === stages.length - 1
    const output = streams.output === 'substitution' ? 'substitution' : 'pipe'
    const own: Streams = isLast ? { ...streams, input, document } : { input, document, output }
    ;({ output: input, document } = interpret(subshellOf(shell), stage, own))
  }
  return { output: queriedScript(shell, stages.map(literalText)) ?? input ?? [] }
}

function isTest(statement: Statement): boolean {
  if (statement.kind !== 'simple') return true
  return /^(\[\[?|test|[ef]?grep|command|which|type)$/.test(plainText(statement.words[0]) ?? '')
}

function runAndOr(shell: Shell, { first, rest }: AndOr, streams: Streams): Result {
  /** Returns the streams of the statement that precedes `rest[at]`. */
  const before = (at: number, isAlternative: boolean): Streams => {
    const next = rest[at]
    const isReported = rest[at + 1]?.isAnd === true && givesUp(shell, rest[at + 1]?.body)
    const isHandled = next
      ? !next.isAnd && !givesUp(shell, next.body) && !isReported
      : streams.isFailureHandled
    return { ...streams, isFailureHandled: isAlternative || isHandled }
  }
  const results = [interpret(shell, first, before(0, false))]
  let test = results[0]?.test
  const skipped: Shell[] = []
  let succeeds = results[0]?.succeeds
  let previous = first
  for (const [at, { isAnd, body }] of rest.entries()) {
    if (succeeds === !isAnd) continue
    const isCertain = succeeds !== undefined
    // In `mkdir out && cd out`, the rest of the script relies on the success of both.
    if (!isCertain && (!isAnd || isTest(previous))) skipped.push(subshellOf(shell))
    // In `test || a && b`, `b` runs in either case.
    if (isAnd && rest[at - 1]?.isAnd === false) test = undefined
    const result = assuming(shell, skipped.length > 0 ? [{ test, succeeds: isAnd }] : [], () =>
      interpret(shell, body, before(at + 1, !isAnd && !isCertain)),
    )
    if (isCertain && result.returns) return result
    test = result.test ?? test
    results.push(result)
    succeeds = isCertain ? result.succeeds : undefined
    previous = body
  }
  if (skipped.length > 0) joinBranches(shell, [subshellOf(shell), ...skipped])
  return { ...combined(results), succeeds }
}

function runBranches(shell: Shell, branches: readonly Branch[], streams: Streams): Result {
  const results = branches.map(([own, body, premises]) =>
    body ? assuming(own, premises, () => interpret(own, body, streams)) : silent,
  )
  const ends = branches.map(([own]) => own)
  if (ends.length > 1 || ends[0] !== shell) joinBranches(shell, ends)
  return { ...combined(results), ...(results.every((one) => one.returns) && { returns: true }) }
}

function runIf(shell: Shell, { branches, otherwise }: Conditional, streams: Streams): Result {
  const taken: Branch[] = []
  let failed: readonly Premise[] = []
  for (const { condition, body } of branches) {
    const isNegated = condition.kind === 'list' && condition.items.at(-1)?.kind === 'not'
    const isFailureHandled = branches.length > 1 || !givesUp(shell, isNegated ? body : otherwise)
    const { succeeds, test } = interpret(shell, condition, {
      input: streams.input,
      isFailureHandled,
    })
    if (succeeds === true) return runBranches(shell, [...taken, [shell, body, failed]], streams)
    if (succeeds === false) continue
    taken.push([subshellOf(shell), body, [...failed, { test, succeeds: true }]])
    failed = [...failed.slice(-premisesMax), { test, succeeds: false }]
  }
  return runBranches(shell, [...taken, [shell, otherwise, failed]], streams)
}

function runCase(shell: Shell, statement: Case, streams: Streams): Result {
  const subject = onlyValue(expandText(shell, statement.subject))
  const taken: Branch[] = []
  const open = [{ test: undefined, succeeds: true }]
  for (const { patterns, body } of statement.branches) {
    const values = patterns.flatMap((pattern) => expandPattern(shell, pattern))
    const steps = (subject?.length ?? 0) * values.join('').length
    if (!spendSteps(shell.scanner.lookup, steps)) break
    const isDecided = subject !== undefined && subject.length < 4096 && !statement.fallsThrough
    const isOpen =
      !isDecided || values.some((value) => value.includes(unknown) || value.length > 256)
    if (isOpen && plainText(patterns[0]) !== '*') taken.push([subshellOf(shell), body, open])
    else if (isOpen || values.some((value) => matches(compilePattern(value), subject))) {
      return runBranches(shell, [...taken, [shell, body, taken.length > 0 ? open : []]], streams)
    }
  }
  return runBranches(shell, [...taken, [shell, undefined, []]], streams)
}

function runFor(shell: Shell, { line, name, words, body }: ForLoop, streams: Streams): Result {
  const { scanner } = shell
  shell.origin = { ...shell.origin, line }
  const values = bounded(expandPathnames(shell, expandWords(shell, words)).flat())
  const outer = scanner.repetitions
  const rounds = values.length * outer <= repetitionsMax ? values.map((one) => [one]) : [values]
  scanner.repetitions *= rounds.length
  const counters = scanner.counterCount
  const runRound = (round: Values): Result => {
    setVariable(shell, name, [round])
    return interpret(shell, body, streams)
  }
  const results = rounds.map(runRound)
  const isSingle = rounds.length === 1 && onlyValue(values) === undefined
  if (isSingle && scanner.counterCount > counters) results.push(runRound(values))
  scanner.repetitions = outer
  return combined(results)
}

/** Repeats while the loop consumes arguments, and once more after it starts to count. */
function runWhile(shell: Shell, { condition, body }: WhileLoop, streams: Streams): Result {
  const results: Result[] = []
  const progress = (): string =>
    `${shell.args.length} ${shell.variables.get('OPTIND')?.items.join()} ${shell.scanner.counterCount}`
  for (let round = 0, before = ''; round < repetitionsMax && progress() !== before; round++) {
    before = progress()
    if (interpret(shell, condition, { input: streams.input }).succeeds === false) break
    results.push(interpret(shell, body, streams))
  }
  return combined(results)
}
