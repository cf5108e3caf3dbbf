// Damages a file, and does what a message then advises.

import { execFileSync } from 'node:child_process'
import { globSync, lstatSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, matchesGlob } from 'node:path'
import { assert } from '../../harness.ts'

export const harms = {
  flipped(path: string): void {
    const bytes = readFileSync(path)
    const at = bytes.length >> 1
    writeFileSync(path, bytes.length === 0 ? '\x01' : bytes.with(at, bytes[at]! ^ 1))
  },
  empty: (path: string): void => writeFileSync(path, ''),
  missing: (path: string): void => rmSync(path),
}

export function filesIn(directory: string): string[] {
  const names = globSync(['**/*', '**/.*', '**/.*/**/*'], { cwd: directory })
  const isFile = (name: string) =>
    lstatSync(join(directory, name), { throwIfNoEntry: false })?.isFile()
  return [...new Set(names)].filter(isFile).toSorted()
}

/** Fails for a file that no pattern matches. */
export function assertCovered(directory: string, patterns: readonly string[]): void {
  const others = filesIn(directory).filter(
    (name) => !patterns.some((one) => matchesGlob(name, one)),
  )
  assert.equal(others, [], 'these files have no case')
}

/** Returns the most recently written file that matches. */
export function fileLike(directory: string, pattern: string): string {
  const paths = filesIn(directory).flatMap((name) =>
    matchesGlob(name, pattern) ? join(directory, name) : [],
  )
  assert.ok(paths.length > 0, `no file matches ${pattern}`)
  const timeOf = (path: string) => lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
  return paths.toSorted((a, b) => timeOf(b) - timeOf(a))[0]!
}

/** Carries out the first advice of a message that needs no gridnode command. Returns its name. */
export function followFileAdvice(message: string): string | undefined {
  const [, command, ...paths] = /: (cp|rm) (\/\S*\w)(?: (\/\S*\w))?/.exec(message) ?? []
  if (command) execFileSync(command, paths.filter(Boolean))
  const moved = /(\/\S+) is not .*; move it away/.exec(message)?.[1]
  if (!command && moved) renameSync(moved, `${moved}.away`)
  return command ?? (moved && 'mv')
}
