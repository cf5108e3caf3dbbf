// Tracks the conditions under which a statement runs, and whether a failure ends the job.

import type { ExistenceTest, Shell } from './shell-state.ts'
import { plainText, type Statement } from './syntax/shell-syntax.ts'

/** The outcome of a condition whose result is unknown before the job runs. */
export interface Premise {
  readonly test: ExistenceTest | undefined
  readonly succeeds: boolean
}

const endings = /^(exit|return|die|fail|abort|error|false)$/

export function assuming<T>({ scanner }: Shell, premises: readonly Premise[], run: () => T): T {
  const { writes, isConditional } = scanner
  const { guards } = writes
  const added = premises.flatMap(({ test, succeeds }) =>
    test ? { test, exists: succeeds !== test.isNegated } : [],
  )
  writes.guards = [...guards, ...added]
  scanner.isConditional ||= premises.length > 0
  const result = run()
  writes.guards = guards
  scanner.isConditional = isConditional
  return result
}

/** Returns whether a statement ends the job instead of providing an alternative. */
export function givesUp(shell: Shell, statement: Statement | undefined, depth = 0): boolean {
  if (!statement || depth > 16) return false
  if (statement.kind === 'list') return givesUp(shell, statement.items.at(-1), depth + 1)
  if (statement.kind === 'andOr') {
    const last = statement.rest.at(-1)
    return last?.isAnd === true && givesUp(shell, last.body, depth + 1)
  }
  if (statement.kind === 'subshell' || statement.kind === 'redirected') {
    return givesUp(shell, statement.body, depth + 1)
  }
  const name = statement.kind === 'simple' ? (plainText(statement.words[0]) ?? '') : ''
  return endings.test(name) || givesUp(shell, shell.functions.get(name)?.body, depth + 1)
}
