// Defines a step of the migration of a user's state, and reads the files that steps convert.

import { readdirSync, readFileSync, type Dirent } from 'node:fs'
import { join } from 'node:path'
import { deserialize } from 'node:v8'
import { parseChecked } from '../../node/system/checked-json.ts'
import { codeOf } from '../../node/system/failure.ts'
import { replaceThrough, uniqueSuffix } from '../base/shared-files.ts'
import { stateDirectory, stateRoot } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'

export interface Step {
  /** The step runs on state with a lower format. */
  readonly format: number
  /** [STATE-4] The changes are made under the lock on the user's files. */
  readonly locksFiles?: true
  /** Only reads. */
  changes(terminal: Terminal): readonly Change[]
}

export interface Change {
  /** [STATE-3] The files that `apply` replaces or removes, if they exist. */
  readonly paths: readonly string[]
  apply(): void
}

export interface Stored<Value> {
  readonly name: string
  readonly path: string
  readonly value: Value
}

/** Returns none if the directory is missing. */
export function entriesOf(directory: string): Dirent[] {
  return unlessMissing(() => readdirSync(directory, { withFileTypes: true })) ?? []
}

export function namesIn(terminal: Terminal, directory: string): string[] {
  return entriesOf(join(stateDirectory(terminal), directory)).map(({ name }) => name)
}

/** Reads JSON files of the state directory. It skips damaged ones, as their other readers do. */
export function readRecords<Value>(
  terminal: Terminal,
  directory: string,
  names = namesIn(terminal, directory),
): Stored<Value>[] {
  return readAll(terminal, directory, names, (bytes) => parseChecked(bytes.toString()))
}

/** Reads the entries of a table of state-table.ts, for all sites. */
export function readTable<Value>(
  terminal: Terminal,
  table: string,
  names = namesIn(terminal, table),
): Stored<Value>[] {
  return readAll(terminal, table, names, (bytes) => {
    try {
      return deserialize(bytes) as unknown
    } catch {
      return undefined
    }
  })
}

/** Replaces or creates a file in an existing directory of the state. */
export function replace(terminal: Terminal, path: string, content: string | Uint8Array): void {
  replaceThrough({ path, part: join(stateRoot(terminal), `part-${uniqueSuffix()}`) }, content)
}

export function unlessMissing<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ESTALE'].includes(codeOf(error))) return undefined
    throw error
  }
}

function readAll<Value>(
  terminal: Terminal,
  directory: string,
  names: readonly string[],
  parse: (bytes: Buffer) => unknown,
): Stored<Value>[] {
  return names.flatMap((name) => {
    const path = join(stateDirectory(terminal), directory, name)
    const value = unlessMissing(() => parse(readFileSync(path)))
    return value ? [{ name, path, value: value as Value }] : []
  })
}
