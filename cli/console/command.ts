// The type of a command, and its help. Options are named only in the command's table: both parsing
// and help use it.

import type { Arguments, OptionTable } from './arguments.ts'
import type { Client } from './client.ts'
import type { Style } from './output.ts'
import type { Terminal } from './terminal.ts'

export interface Context {
  readonly terminal: Terminal
  readonly args: Arguments
  readonly json: boolean
  /** The site's data directory: --dir, else $GRIDNODE_DIR, else ~/.gridnode. */
  readonly directory: string
  /** Colours for stdout; all empty when it shows none. */
  readonly style: Style
  /** A command to type next, such as `gridnode fetch 3f2a`, with the options for the same site. */
  suggest(verb: string, ...words: readonly string[]): string
  /** Opened on first use. The node need not run. */
  client(): Client
  /** All commands, by name, in the order in which the help lists them. */
  readonly commands: Readonly<Record<string, CommandEntry>>
}

export interface Command {
  /** The text after `gridnode NAME`, a line each. */
  readonly usage: readonly string[]
  readonly about: string
  readonly options: OptionTable
  readonly stopAtWord?: boolean
  readonly examples: readonly (readonly [command: string, what: string])[]
  /** More text for the end of the help. An empty line separates paragraphs. */
  readonly notes?: string
  /** Replaces the usual report of a failure, including wrong arguments. Returns the exit code. */
  report?(error: unknown, terminal: Terminal, json: boolean): Promise<number>
  /** Returns the exit code; throws a CommandFailure. */
  run(context: Context): Promise<number>
}

/** An entry of the command table. The command is loaded when it is called. */
export interface CommandEntry {
  readonly group: string
  readonly summary: string
  load(): Promise<Command>
}

export const sharedOptions: OptionTable = {
  dir: { kind: 'value', value: 'DIR', help: 'data directory (or $GRIDNODE_DIR, ~/.gridnode)' },
  json: { kind: 'flag', help: 'print JSON for programs' },
  help: { kind: 'flag', short: 'h', help: 'this help' },
}

export function helpText(name: string, command: Command): string {
  const usage = command.usage
    .map((line, i) => `${i === 0 ? 'Usage:' : '      '} gridnode ${name} ${line}`.trimEnd())
    .join('\n')
  const options = { ...command.options, ...sharedOptions }
  const about = wrap(command.about, 80).join('\n')
  const parts = [usage, about, `Options:\n${optionLines(options)}`]
  if (command.examples.length > 0) parts.push(`Examples:\n${exampleLines(command.examples)}`)
  const notes = command.notes?.split('\n\n') ?? []
  parts.push(...notes.map((paragraph) => wrap(paragraph, 80).join('\n')))
  return `${parts.join('\n\n')}\n`
}

function optionLines(options: OptionTable): string {
  const rows = Object.entries(options).map(([name, spec]) => {
    const short = spec.short === undefined ? '    ' : `-${spec.short}, `
    const value = spec.kind === 'flag' ? '' : ` ${spec.value ?? 'VALUE'}`
    return [`  ${short}--${name}${value}`, spec.help] as const
  })
  const width = Math.max(...rows.map(([left]) => left.length)) + 2
  return rows.map(([left, help]) => left.padEnd(width) + wrapAt(help, width)).join('\n')
}

function wrapAt(text: string, indent: number): string {
  return wrap(text, 80 - indent).join(`\n${' '.repeat(indent)}`)
}

function exampleLines(examples: Command['examples']): string {
  return examples.map(([command, what]) => `  ${command}\n      ${what}`).join('\n')
}

/** Wraps text into lines of at most `width`. A longer word has a line of its own. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(/\s+/).filter((part) => part !== '')) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line)
      line = word
    } else {
      line = line === '' ? word : `${line} ${word}`
    }
  }
  if (line !== '' || lines.length === 0) lines.push(line)
  return lines
}
