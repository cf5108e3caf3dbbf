// Prints the demo to one stream, in 80 columns: numbered sections, paragraphs, and commands as a
// user would type them. The default output is a summary; `--verbose` adds the details.

import { quotedWord } from '../../protocol/base/shell-word.ts'
import { wrap } from '../base/command.ts'
import { styleFor, type Style } from '../base/output.ts'
import type { Sink, Terminal } from '../base/terminal.ts'

interface Printer {
  /** Prints text wrapped to the screen width. */
  paragraph(text: string): Promise<void>
  line(text?: string): Promise<void>
  /** Prints a gridnode command that can be run in the demo directory. */
  command(args: readonly string[]): Promise<void>
}

export interface Screen extends Printer {
  readonly style: Style
  readonly verbose: boolean
  /** Prints only with `--verbose`. */
  readonly detail: Printer
  /** Prints only without `--verbose`, in place of the output of a command. */
  readonly brief: Printer
  /** The output stream for commands that the demo runs. */
  readonly sink: Sink
  /** Returns the title of the current section, for error reports. */
  readonly currentSection: () => string
  section(title: string): Promise<void>
  /** Prints a result that the demo has verified. */
  check(text: string): Promise<void>
}

const width = 80

export function openScreen({ out }: Terminal, verbose: boolean): Screen {
  const style = styleFor(out.colors)
  let number = 0
  let current = 'startup'
  const printer = (enabled: boolean): Printer => {
    const line = async (text = ''): Promise<void> => {
      if (enabled) await out.write(`${text}\n`)
    }
    return {
      line,
      paragraph: (text) => line(wrap(text, width).join('\n')),
      command: (args) => line(style.cyan(formatCommand(args))),
    }
  }
  const always = printer(true)
  return {
    ...always,
    style,
    verbose,
    detail: printer(verbose),
    brief: printer(!verbose),
    // Tables are limited to 80 columns even when the output is not a terminal.
    sink: {
      write: (data) => out.write(data),
      tty: out.tty,
      colors: out.colors,
      columns: () => Math.min(width, out.columns()),
    },
    currentSection: () => current,
    section(title) {
      number += 1
      current = `${number}. ${title}`
      const rule = '-'.repeat(Math.max(2, width - 4 - current.length))
      const heading = style.bold(`-- ${current} ${rule}`)
      return always.line(`${number > 1 ? '\n' : ''}${heading}${verbose ? '\n' : ''}`)
    },
    check: (text) => always.line(`${style.green('ok')}  ${wrap(text, width - 4).join('\n    ')}`),
  }
}

/** Formats `$ gridnode …`, wrapping long commands without separating an option from its value. */
function formatCommand(args: readonly string[]): string {
  const groups: string[] = []
  let afterOption = false
  for (const arg of args) {
    if (afterOption && !arg.startsWith('-')) groups.push(`${groups.pop() ?? ''} ${quotedWord(arg)}`)
    else groups.push(quotedWord(arg))
    afterOption = arg.startsWith('--') && arg !== '--' && !afterOption
  }
  const lines: string[] = []
  let line = '$ gridnode'
  for (const group of groups) {
    if (line.length + group.length + 3 > width) {
      lines.push(`${line} \\`)
      line = `    ${group}`
    } else line += ` ${group}`
  }
  return [...lines, line].join('\n')
}
