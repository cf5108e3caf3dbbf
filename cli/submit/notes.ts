// Prints the warnings and notes of a submission.

import { wrap } from '../base/command.ts'
import { printable } from '../base/output.ts'
import type { Terminal } from '../base/terminal.ts'

/** Writes to stderr, so that the output of --quiet, --json and --parsable is unchanged. */
export function printNote({ err }: Pick<Terminal, 'err'>, text: string): Promise<void> {
  return err.write(hangingText(printable(text), err.columns()))
}

/** Wraps a line at word boundaries, and indents the continuation lines. */
export function hangingText(line: string, columns: number): string {
  if (line.length <= columns) return `${line}\n`
  const indent = /^ */.exec(line)![0]
  return `${indent}${wrap(line, columns - indent.length - 2).join(`\n${indent}  `)}\n`
}
