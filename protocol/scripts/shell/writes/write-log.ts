// Records how a job writes each file. Tasks run on copies, so an append can be repeated on the
// original only if it does not depend on the file: an append that follows a check of the file's
// content or existence is recorded as an overwrite. The exception is a test that only leads to a
// header, to an empty file, or to the end of the job.

import { spend } from '../file-lookup.ts'
import { absoluteForms } from '../report-paths.ts'
import type { WriteMode } from '../scan-result.ts'
import type { ExistenceTest, Shell } from '../shell-state.ts'
import { unique, unknown, type Values } from '../values.ts'

/** Returns absolute patterns. A value that starts with an unknown directory has none. */
export function targetsOf(shell: Shell, values: Values): Values {
  return values.flatMap((value) => {
    const isName = value.startsWith(unknown) ? !value.includes('/') : value.startsWith(unique)
    return absoluteForms(shell, isName && value.length > 1 ? `./${value}` : value)
  })
}

/** @param lineCount the number of lines written, if they are the same in every task */
export function logWrite(shell: Shell, values: Values, mode: WriteMode, lineCount?: number): void {
  const { writes, lookup } = shell.scanner
  const paths = targetsOf(shell, values)
  if (!spend(lookup, 'words', paths.length >> 2)) return
  for (const path of paths) {
    const actual = guardedMode(shell, path, mode, lineCount)
    if (actual === undefined || writes.found.has(`${actual} ${path}`)) continue
    writes.found.set(`${actual} ${path}`, { path, mode: actual, alternatives: paths.length })
  }
}

function guardedMode(
  { scanner: { writes } }: Shell,
  path: string,
  mode: WriteMode,
  lineCount: number | undefined,
): WriteMode | undefined {
  if (mode === 'replace') return mode
  const guard = writes.guards.findLast(({ test }) => test.paths.has(path))
  if (guard?.exists === false) {
    writes.tested.delete(path)
    if (lineCount === 0) return undefined
    const isFirst = writes.found.has(`header ${path}`) || !writes.found.has(`append ${path}`)
    const isHeader = lineCount === 1 && isFirst && !guard.test.headed.has(path)
    guard.test.headed.add(path)
    return isHeader ? 'header' : 'overwrite'
  }
  if (mode === 'append' && lineCount === 0) return undefined
  const isDependent = guard ? guard.test.headed.has(path) : writes.tested.has(path)
  return isDependent || writes.inspected.has(path) ? 'overwrite' : mode
}

/** Notes that the content of these files may determine what the job does next. */
export function logInspection(shell: Shell, values: Values): void {
  for (const path of targetsOf(shell, values)) shell.scanner.writes.inspected.add(path)
}

export function logExistenceTest(shell: Shell, values: Values, isNegated: boolean): ExistenceTest {
  const paths = new Set(targetsOf(shell, values))
  for (const path of paths) shell.scanner.writes.tested.add(path)
  return { paths, isNegated, headed: new Set() }
}

/** After `[ -f FILE ] || exit`, the file exists in every task. */
export function logExit({ scanner: { writes } }: Shell): void {
  const guard = writes.guards.at(-1)
  if (guard?.exists === false) for (const path of guard.test.paths) writes.tested.delete(path)
}

/** Interprets the arguments of a message, which has no effect on any file. */
export function withoutInspections<T>({ scanner: { writes } }: Shell, run: () => T): T {
  const { inspected } = writes
  writes.inspected = new Set()
  const result = run()
  writes.inspected = inspected
  return result
}
