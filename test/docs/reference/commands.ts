// Generates docs/reference/commands.md from the tables behind `gridnode help`.

import { renamedReasons } from '../../../protocol/base/standard-names.ts'
import type { OptionSpec, OptionTable } from '../../../cli/base/arguments.ts'
import { aliasRows, listedCommands, longForm, optionSections, otherNames, roles, sharedOptions, subcommandRows, titleOf, usageLines, withAdvanced, type Command } from '../../../cli/base/command.ts'
import { commandTable } from '../../../cli/command-table.ts'
import { helpPages } from '../../../cli/help-pages.ts'
import { apiStatus } from '../../../node/http/refusal.ts'
import { requirementAttributes } from '../../../protocol/rules/jobs/requirements.ts'
import { block, code, page, plain, table } from './markdown.ts'

export async function commandsPage(): Promise<string> {
  const entries = Object.entries(commandTable)
  const seen: Seen = new Map()
  const sections: string[] = []
  for (const [name, entry] of entries) sections.push(section(name, withAdvanced(await entry.load()), seen))
  return page([
    '# Commands',
    'The output of `gridnode help COMMAND --all` for every command. `npm run docs` generates this page.',
    ...roles.map((role) => `**For ${role}s:** ${listedCommands(commandTable)
      .filter((name) => commandTable[name]!.role === role).map(link).join(' · ')}`),
    `**Advanced:** ${entries.filter(([, entry]) => entry.isAdvanced).map(([name]) => link(name)).join(' · ')}`,
    'Every command also accepts these options:',
    optionTable(sharedOptions),
    ...sections,
    ...Object.entries(helpPages).flatMap(([name, { text }]) =>
      [text.replace(/^(.*)\n\n([^]*)$/, '## $1\n\n```\n$2```'), beside[name] ?? (false as const)]),
  ])
}

function link(name: string): string {
  return `[${titleOf(commandTable, name)}](${anchor(name)})`
}

function anchor(name: string): string {
  return `#gridnode-${titleOf(commandTable, name).replace(' ', '-')}`
}

/** Additions to help topics that the help prints elsewhere or only in part. */
const beside: Readonly<Record<string, string>> = {
  reasons: table(['reason', 'code in JSON and metrics'], [...renamedReasons].map(([old, name]) => [code(name), code(old)])),
  expressions: table(['name', 'type', 'description'], Object.entries(requirementAttributes)
    .map(([name, { kind, help }]) => [code(name), kind, plain(help)])),
  json: `Error codes of the daemon: ${Object.keys(apiStatus).map(code).join(', ')}.`,
}

/** Options that several commands share, and the first command that describes them. */
type Seen = Map<OptionSpec, string>

function section(name: string, command: Command, seen: Seen): string {
  const { about, options, examples, notes } = command
  const groups = [...Map.groupBy(Object.entries(options), ([, spec]) => seen.get(spec) ?? name)]
  const isDescribedThere = ([other, { length }]: (typeof groups)[number]): boolean =>
    other !== name && length > 3
  const own = groups.filter((group) => !isDescribedThere(group)).flatMap(([, group]) => group)
  for (const [, spec] of own) seen.set(spec, name)
  const subcommands = subcommandRows(commandTable, name)
  const others = otherNames(commandTable, name)
  const aliases = aliasRows(command)
  const title = titleOf(commandTable, name)
  const { replacedBy } = commandTable[name]!
  return page([
    `## \`gridnode ${title}\``,
    block(usageLines(title, commandTable[name]!, command)),
    plain(about),
    replacedBy !== undefined && `${link(replacedBy)} replaces this command.`,
    others.length > 0 && `Aliases: ${others.map(code).join(', ')}.`,
    subcommands.length > 0 && table(['subcommand', 'description'], subcommands.map((row) => {
      const [word, text] = row
      const { command: target } = commandTable[name]!.subcommands![word]!
      return [`[${word}](${anchor(target)})`, plain(text)]
    })),
    ...optionSections(Object.fromEntries(own)).map(([heading, group]) =>
      `${heading === 'Options' ? '' : `**${heading}**\n\n`}${optionTable(group)}`),
    ...groups.filter(isDescribedThere).map(([other, shared]) =>
      `Options shared with ${link(other)}: ` +
        `${shared.map(([key, spec]) => code(`--${spec.shownAs ?? key}`)).join(', ')}.`),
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
