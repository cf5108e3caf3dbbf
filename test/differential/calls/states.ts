// Defines the states in which a case finds its path.

import { chmodSync, mkdirSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** `FOREIGN` uses what does not travel. `STOPS` also makes the host stop the task. */
export type Kind = 'READS' | 'WRITES' | 'FOREIGN' | 'STOPS'

export interface State {
  readonly name: string
  /** The kinds of cases whose runs must count. */
  readonly valid: readonly Kind[]
  create(path: string): void
  /** Happens at the home after the snapshot, and before the task starts. */
  change?(path: string): void
  /** The content of `.gridnodeignore`. */
  readonly ignored?: string
  readonly directive?: string
  /** Selects the cases of a state that only varies another one. */
  readonly sample?: RegExp
}

export const casesDirectory = 'cases'
/** Others may read, because a file would otherwise be private. */
const mode = 0o754
/** calls.c prints a time exactly if it is as old as this one. */
const changeSeconds = 1_550_000_000
const sample =
  /^(stat|faccessat|getdents64-parent|openat-(read|append|truncate|exclusive)|mkdir|renameat-\w+|unlink|fchmodat)$/
const ordinary = ['READS', 'WRITES'] as const

export const states: readonly State[] = [
  { name: 'file', valid: ordinary, create: writeProgram },
  { name: 'directory', valid: ordinary, create: writeDirectory },
  {
    name: 'link',
    valid: ordinary,
    create(path) {
      writeProgram(join(path, '../target'))
      symlinkSync('target', path)
    },
  },
  { name: 'absent', valid: ordinary, create: () => undefined },
  { name: 'unsent', valid: [], create: writeProgram, ignored: 'path\n' },
  {
    name: 'read-only',
    valid: ['READS'],
    create: writeProgram,
    directive: `#GRID --share ${casesDirectory},readonly`,
  },
  {
    name: 'changed',
    valid: [],
    // The offsets of appended lines may differ.
    sample: /^(?!lseek-append)/,
    create: writeProgram,
    change: writeOld,
  },
  { name: 'added', valid: [], sample, create: () => undefined, change: writeOld },
  { name: 'removed', valid: [], sample, create: writeProgram, change: (path) => rmSync(path) },
  {
    name: 'restricted',
    valid: [],
    sample,
    create: writeProgram,
    change: (path) => chmodSync(path, 0o400),
  },
]

/** Running the file prints it. No two files are equal, so that the cases of a job are independent. */
export function writeProgram(path: string, text = 'as sent'): void {
  writeFileSync(path, `#!/bin/cat\n${path.split(`/${casesDirectory}/`).at(-1)} ${text}\n`)
  chmodSync(path, mode)
}

function writeOld(path: string): void {
  writeProgram(path, 'changed at the home')
  utimesSync(path, changeSeconds, changeSeconds)
}

function writeDirectory(path: string): void {
  mkdirSync(path, mode)
  writeProgram(join(path, 'entry'))
}
