// Defines commands, resolves their names and formats their help. Each option is declared once, in
// the command's option table, which both the parser and the help use.

import { aliasesOf, type Arguments, type OptionSpec, type OptionTable } from './arguments.ts'
import type { SiteClient } from './client.ts'
import { exitCodes } from './failure.ts'
import { jsonText, type Style } from './output.ts'
import type { SiteTerminal } from './site-selection.ts'
import type { Terminal } from './terminal.ts'

export interface Context {
  readonly terminal: SiteTerminal
  readonly args: Arguments
  readonly json: boolean
  /** The site's data directory, or the directory of a remote site (site-selection.ts). */
  readonly directory: string
  /** Colors for stdout. They have no effect if color is disabled. */
  readonly style: Style
  /**
   * Formats a suggested command, such as `gridnode fetch 3f2a`, with the options that select this
   * site.
   */
  suggest(command: string, ...words: readonly string[]): string
  /** Creates the client on first use. The daemon need not be running. */
  client(): SiteClient
  /** Ends the packing and hashing of a job's files, if the agent no longer needs them. */
  readonly signal?: AbortSignal
  /** [TRUST-3] Set in the agent of overflow, which must run no code of a user. */
  readonly isOnProxyMachine?: boolean
  /** All commands, by name, in the order in which the help lists them. */
  readonly commands: CommandTable
}

export interface Command {
  /** Usage lines, without the leading `gridnode NAME`. */
  readonly usage: readonly string[]
  readonly about: string
  readonly options: OptionTable
  /** Error messages for options that a similar command has, by name. */
  readonly rejectedOptions?: Readonly<Record<string, string>>
  readonly stopAtWord?: boolean | 2
  /** Maps the standard name of a subcommand to the alias that `run` receives. */
  readonly renamedSubcommands?: Readonly<Record<string, string>>
  readonly examples: readonly (readonly [command: string, what: string])[]
  /** Additional text at the end of the help. A blank line separates paragraphs. */
  readonly notes?: string
  /** What `help COMMAND --all`, the manual pages and the reference add to the fields above. */
  readonly advanced?: Partial<Pick<Command, 'usage' | 'examples' | 'notes'>>
  /** Replaces the default error report, including for usage errors. Returns the exit code. */
  report?(error: unknown, terminal: Terminal, json: boolean): Promise<number>
  /** Returns the exit code; throws a CommandFailure. */
  run(context: Context): Promise<number>
}

export const roles = ['user', 'administrator', 'auditor'] as const

/** An entry of the command table. */
interface CommandEntry {
  readonly role: (typeof roles)[number]
  /** Whether the short help lists the command. */
  readonly isCommon?: boolean
  /** Only `help advanced` lists the command. */
  readonly isAdvanced?: boolean
  /** The command that the help teaches instead. This one still works, but is not listed. */
  readonly replacedBy?: string
  /** The command needs the site's data directory, so it ignores tokens and logins. */
  readonly isLocal?: boolean
  readonly summary: string
  /** The name under which the command was released. It remains valid. */
  readonly formerName?: string
  readonly aliases?: readonly string[]
  /** Makes the entry a group. Without a subcommand, the command returned by `load` runs. */
  readonly subcommands?: Readonly<Record<string, Subcommand>>
  load(): Promise<Command>
}

export type CommandTable = Readonly<Record<string, CommandEntry>>

export interface Subcommand {
  /** The top-level command that runs. */
  readonly command: string
  /** The word is an alias that the help of the group does not list. */
  readonly isAlias?: boolean
  /** Default: the summary of `command`. */
  readonly summary?: string
}

export interface ResolvedCommand {
  /** The key in the command table. */
  readonly name: string
  /** The name shown in help and errors, such as `billing balance`. */
  readonly title: string
  readonly args: readonly string[]
}

export const sharedOptions: OptionTable = {
  dir: { kind: 'value', value: 'DIR', help: 'data directory (or $GRIDNODE_DIR, ~/.gridnode)' },
  json: { kind: 'flag', help: 'print JSON' },
  help: { kind: 'flag', short: 'h', help: 'show this help' },
}

/** Returns the other top-level names of a command. */
export function commandAliases({ formerName, aliases = [] }: CommandEntry): readonly string[] {
  return formerName === undefined ? aliases : [formerName, ...aliases]
}

/** Resolves aliases and groups in a command line. Returns undefined for an unknown command. */
export function resolveCommand(
  commands: CommandTable,
  [word = '', ...args]: readonly string[],
): ResolvedCommand | undefined {
  const found = Object.entries(commands).find(
    ([name, entry]) => name === word || commandAliases(entry).includes(word),
  )
  if (!found) return undefined
  const [name, { subcommands = {} }] = found
  // Shared options may precede the subcommand: `gridnode billing --dir DIR balance`.
  let at = 0
  while (/^(--dir(=|$)|--json$|--help$|-h$)/.test(args[at] ?? '')) {
    at += args[at] === '--dir' ? 2 : 1
  }
  const next = args[at] ?? ''
  if (!Object.hasOwn(subcommands, next)) return { name, title: titleOf(commands, name), args }
  const { command } = subcommands[next]!
  return { name: command, title: titleOf(commands, command), args: args.toSpliced(at, 1) }
}

/** Returns the standard name of a command, which includes its group: `job hold` for `hold`. */
export function titleOf(commands: CommandTable, name: string): string {
  return commands[name]?.subcommands ? name : (groupedNames(commands, name)[0] ?? name)
}

function groupedNames(commands: CommandTable, name: string): readonly string[] {
  return Object.entries(commands).flatMap(([group, { subcommands = {} }]) =>
    Object.entries(subcommands)
      .filter(([, { command }]) => command === name)
      .map(([word]) => `${group} ${word}`),
  )
}

/** Returns the commands that are neither members of a group, nor advanced, nor replaced. */
export function listedCommands(commands: CommandTable): readonly string[] {
  return Object.entries(commands)
    .filter(
      ([name, entry]) => !entry.isAdvanced && !entry.replacedBy && titleOf(commands, name) === name,
    )
    .map(([name]) => name)
}

/** Prints the result of a command that succeeded, as JSON or as text. Returns the exit code. */
export async function printResult(
  { terminal, json }: Pick<Context, 'terminal' | 'json'>,
  result: unknown,
  text: () => string,
): Promise<number> {
  await terminal.out.write(json ? jsonText(result) : text())
  return exitCodes.done
}

export type HelpRow = readonly [term: string, text: string]

/** Returns the usage lines of a command, each starting with `gridnode`. */
export function usageLines(title: string, entry: CommandEntry, command: Command): string[] {
  return [...command.usage, ...(entry.subcommands ? ['SUBCOMMAND [options]'] : [])].map((line) =>
    `gridnode ${title} ${line}`.trimEnd(),
  )
}

/** Returns the name and summary of each subcommand of a group. */
export function subcommandRows(commands: CommandTable, name: string): readonly HelpRow[] {
  return Object.entries(commands[name]!.subcommands ?? {})
    .filter(([, { isAlias }]) => !isAlias)
    .map(([word, { command, summary }]) => [word, summary ?? commands[command]!.summary])
}

/** Returns the ways to invoke a command other than by its standard name. */
export function otherNames(commands: CommandTable, name: string): readonly string[] {
  return [name, ...groupedNames(commands, name), ...commandAliases(commands[name]!)].filter(
    (other) => other !== titleOf(commands, name),
  )
}

/** Returns the alternative spellings of a command's subcommands and options. */
export function aliasRows({ options, renamedSubcommands = {} }: Command): readonly HelpRow[] {
  return [
    ...Object.entries(renamedSubcommands).map(([name, former]): HelpRow => [
      former,
      `same as '${name}'`,
    ]),
    ...Object.entries(options).flatMap(([key, spec]) =>
      aliasesOf(key, spec).map(({ name, note }): HelpRow => [
        `--${name}`,
        `same as --${spec.shownAs ?? key}${note === undefined ? '' : `; ${note}`}`,
      ]),
    ),
  ]
}

/** Groups options by heading. Options without a heading come last. */
export function optionSections(options: OptionTable): (readonly [string, OptionTable])[] {
  const all = Object.entries(options)
  const rest = all.some(([, { heading }]) => heading !== undefined) ? 'Other options' : 'Options'
  return [...Map.groupBy(all, ([, { heading }]) => heading ?? rest)]
    .toSorted(([a], [b]) => Number(a === rest) - Number(b === rest))
    .map(([heading, group]) => [heading, Object.fromEntries(group)])
}

/** Returns the options with the heading under which the help lists them. */
export function underHeading(heading: string, options: OptionTable): OptionTable {
  return Object.fromEntries(
    Object.entries(options).map(([key, spec]) => [key, { ...spec, heading }]),
  )
}

/** Returns the options, marked so that the short help omits them. */
export function advancedOptions(options: OptionTable): OptionTable {
  return Object.fromEntries(
    Object.entries(options).map(([key, spec]) => [key, { ...spec, isAdvanced: true }]),
  )
}

/** Returns a command with its advanced usage lines, examples and notes appended to the others. */
export function withAdvanced({ advanced = {}, ...command }: Command): Command {
  const notes = [command.notes, advanced.notes].filter((text) => text !== undefined)
  return {
    ...command,
    usage: [...command.usage, ...(advanced.usage ?? [])],
    examples: [...command.examples, ...(advanced.examples ?? [])],
    ...(notes.length > 0 && { notes: notes.join('\n\n') }),
  }
}

/** Returns the long form of an option, such as `--cores N`. */
export function longForm(key: string, { shownAs = key, kind, value }: OptionSpec): string {
  return kind === 'flag' ? `--${shownAs}` : `--${shownAs} ${value ?? 'VALUE'}`
}

export function helpText(
  commands: CommandTable,
  { name, title }: Omit<ResolvedCommand, 'args'>,
  definition: Command,
  { isFull = false } = {},
): string {
  const command = isFull ? withAdvanced(definition) : definition
  const usage = usageLines(title, commands[name]!, command)
    .map((line, i) => `${i === 0 ? 'Usage:' : '      '} ${foldUsage(line)}`)
    .join('\n')
  const parts = [usage, wrap(command.about, 80).join('\n')]
  const subcommands = subcommandRows(commands, name)
  if (subcommands.length > 0) parts.push(`Subcommands:\n${rowLines(subcommands)}`)
  const all = Object.entries({ ...command.options, ...sharedOptions })
  const shown = all.filter(([, { isAdvanced }]) => isFull || !isAdvanced)
  const options = Object.fromEntries(shown)
  const width = termWidth(optionRows(options))
  for (const [heading, section] of optionSections(options)) {
    parts.push(`${heading}:\n${rowLines(optionRows(section), width)}`)
  }
  const aliases = aliasRows(command).map(([term, text]): HelpRow => [`    ${term}`, text])
  if (isFull && aliases.length > 0) parts.push(`Aliases:\n${rowLines(aliases)}`)
  if (command.examples.length > 0) parts.push(`Examples:\n${exampleLines(command.examples)}`)
  const notes = command.notes?.split('\n\n') ?? []
  const others = otherNames(commands, name)
  const { replacedBy } = commands[name]!
  if (replacedBy) notes.push(`'gridnode ${replacedBy}' replaces this command.`)
  if (subcommands.length > 0)
    notes.push(`'gridnode help ${title} SUBCOMMAND' describes a subcommand.`)
  if (isFull && others.length > 0) notes.push(`Other names for this command: ${others.join(', ')}.`)
  if (shown.length < all.length || command.advanced) {
    notes.push(`'gridnode help ${title} --all' shows all options and details.`)
  }
  parts.push(...notes.map((paragraph) => wrap(paragraph, 80).join('\n')))
  return `${parts.join('\n\n')}\n`
}

function optionRows(options: OptionTable): readonly HelpRow[] {
  return Object.entries(options).map(([key, spec]) => [
    `${spec.short === undefined ? '    ' : `-${spec.short}, `}${longForm(key, spec)}`,
    spec.help,
  ])
}

function termWidth(rows: readonly HelpRow[]): number {
  return Math.max(...rows.map(([term]) => term.length))
}

/** Formats rows as two indented columns, wrapped at 80 characters. */
export function rowLines(rows: readonly HelpRow[], width = termWidth(rows)): string {
  return rows
    .map(([term, text]) => `  ${term.padEnd(width)}  ${wrapAt(text, width + 4)}`)
    .join('\n')
}

function wrapAt(text: string, indent: number): string {
  return wrap(text, 80 - indent).join(`\n${' '.repeat(indent)}`)
}

/** Breaks a long usage line, but only before an option. */
function foldUsage(line: string): string {
  if (line.length <= 73) return line
  return fillLines(line.split(/ (?=\[|--)/), 69).join(`\n${' '.repeat(11)}`)
}

function exampleLines(examples: Command['examples']): string {
  return examples
    .map(([command, what]) => `  ${foldCommand(command)}\n      ${wrapAt(what, 6)}`)
    .join('\n')
}

/** Breaks a long shell command with backslashes, outside quotes, so that it can still be pasted. */
function foldCommand(command: string): string {
  if (command.length <= 78) return command
  const words = command.match(/(?:(?:--[a-z-]+|export) (?!-))?(?:'[^']*'|"[^"]*"|\S)+/g) ?? []
  return fillLines(words, 74).join(' \\\n    ')
}

/** Wraps text into lines of at most `width` characters. A longer word gets its own line. */
export function wrap(text: string, width: number): string[] {
  return fillLines(
    text.split(/\s+/).filter((part) => part !== ''),
    width,
  )
}

function fillLines(words: readonly string[], width: number): string[] {
  const lines: string[] = []
  let line = ''
  for (const word of words) {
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

/** Returns subcommands that run the top-level commands of the same names. */
export function members(...names: readonly string[]): Record<string, Subcommand> {
  return Object.fromEntries(names.map((command) => [command, { command }]))
}
