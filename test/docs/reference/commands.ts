// Generates the command reference from the tables behind `gridnode help`: the index
// docs/reference/commands.md, a page for each command with its subcommands, and a page for each topic.

import { renamedReasons } from '../../../protocol/base/standard-names.ts'
import type { OptionTable } from '../../../cli/base/arguments.ts'
import { aliasRows, listedCommands, longForm, optionSections, otherNames, roles, sharedOptions, subcommandRows, titleOf, usageLines, withAdvanced, type Command } from '../../../cli/base/command.ts'
import { commandTable } from '../../../cli/command-table.ts'
import { helpPages } from '../../../cli/help-pages.ts'
import { apiStatus } from '../../../node/http/refusal.ts'
import { requirementAttributes } from '../../../protocol/rules/jobs/requirements.ts'
import { anchorOf } from '../pages.ts'
import { block, code, generatedNote, page, plain, table, type Pages } from './markdown.ts'

const titles = new Map(Object.keys(commandTable).map((name) => [name, titleOf(commandTable, name)]))

/** Returns the command on whose page `name` is described: its group, or itself. */
const pageOf = (name: string): string => titles.get(name)!.split(' ')[0]!

const mainCommands = [...titles.keys()].filter((name) => pageOf(name) === name)

export const commandPages: Pages = {
  'commands.md': indexPage,
  ...Object.fromEntries(mainCommands.map((name) => [`commands/${name}.md`, () => commandPage(name)])),
  ...Object.fromEntries(Object.keys(helpPages).map((name) => [`help/${name}.md`, () => topicPage(name)])),
}

function indexPage(): string {
  const link = (name: string, label = titles.get(name)!): string => `[${label}](commands/${target(name)})`
  const list = (names: readonly string[]): string => table(['command', 'description'], names.map((name) => {
    const subcommands = subcommandsOf(name).map(({ word, command }) => link(command, word))
    const summary = plain(commandTable[name]!.summary)
    return [link(name), subcommands.length === 0 ? summary : `${summary}: ${subcommands.join(', ')}`]
  }))
  const listed = listedCommands(commandTable)
  return page([
    '# Commands',
    `Each command has a page with the output of \`gridnode help COMMAND --all\`. ${generatedNote}.`,
    'Every command also accepts these options:',
    optionTable(sharedOptions),
    ...roles.flatMap((role) =>
      [`## For ${role}s`, list(listed.filter((name) => commandTable[name]!.role === role))]),
    '## Advanced and replaced commands',
    list(mainCommands.filter((name) => !listed.includes(name))),
    '## Help topics',
    table(['topic', 'in a terminal'], Object.entries(helpPages).map(([name, { summary }]) =>
      [`[${plain(summary)}](help/${name}.md)`, code(`gridnode help ${name}`)])),
    'The [job reference](jobs.md) has the topics on jobs.',
  ])
}

async function commandPage(main: string): Promise<string> {
  const names = [main, ...[...titles.keys()].filter((name) => name !== main && pageOf(name) === main)]
  const sections = await Promise.all(names.map(async (name) =>
    section(name, withAdvanced(await commandTable[name]!.load()))))
  return page([...sections, footer])
}

function topicPage(name: string): string {
  const text = helpPages[name]!.text.replace(/^(.*)\n\n([^]*)$/, '# $1\n\n```\n$2```')
  return page([text, beside[name] ?? false, footer])
}

const footer = `---\n\n[All commands, their common options and the help topics](../commands.md). ${generatedNote}.`

/** Returns the location of a command's description, relative to commands/. */
function target(name: string): string {
  const anchor = pageOf(name) === name ? '' : `#${anchorOf(`gridnode ${titles.get(name)}`)}`
  return `${pageOf(name)}.md${anchor}`
}

function subcommandsOf(name: string): { word: string; command: string; summary: string }[] {
  return subcommandRows(commandTable, name).map(([word, summary]) =>
    ({ word, command: commandTable[name]!.subcommands![word]!.command, summary }))
}

/** Additions to help topics that the help prints elsewhere or only in part. */
const beside: Readonly<Record<string, string>> = {
  reasons: table(['reason', 'code in JSON and metrics'], [...renamedReasons].map(([old, name]) => [code(name), code(old)])),
  expressions: table(['name', 'type', 'description'], Object.entries(requirementAttributes)
    .map(([name, { kind, help }]) => [code(name), kind, plain(help)])),
  json: `Error codes of the daemon: ${Object.keys(apiStatus).map(code).join(', ')}.`,
}

function section(name: string, command: Command): string {
  const { about, options, examples, notes } = command
  const subcommands = subcommandsOf(name)
  const others = otherNames(commandTable, name)
  const aliases = aliasRows(command)
  const title = titles.get(name)!
  const { replacedBy } = commandTable[name]!
  return page([
    `${pageOf(name) === name ? '#' : '##'} \`gridnode ${title}\``,
    block(usageLines(title, commandTable[name]!, command)),
    plain(about),
    replacedBy !== undefined && `[${titles.get(replacedBy)}](${target(replacedBy)}) replaces this command.`,
    others.length > 0 && `Aliases: ${others.map(code).join(', ')}.`,
    subcommands.length > 0 && table(['subcommand', 'description'], subcommands.map((row) =>
      [`[${row.word}](${target(row.command)})`, plain(row.summary)])),
    ...optionSections(options).map(([heading, group]) =>
      `${heading === 'Options' ? '' : `**${heading}**\n\n`}${optionTable(group)}`),
    aliases.length > 0 && table(['alias', 'description'],
      aliases.map(([alias, text]) => [code(alias), plain(text)])),
    examples.length > 0 && table(['example', 'description'], examples.map(
      ([example, what]) => [code(example), plain(what)],
    )),
    notes !== undefined && plain(notes),
  ]).trimEnd()
}

function optionTable(options: OptionTable): string {
  return table(['option', 'description'], Object.entries(options).map(([name, spec]) => {
    const short = spec.short === undefined ? '' : `${code(`-${spec.short}`)}, `
    return [`${short}${code(longForm(name, spec))}`, plain(spec.help)]
  }))
}
