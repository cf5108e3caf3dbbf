// `gridnode man`: generates the manual pages from the same tables as the help.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  aliasRows,
  longForm,
  optionSections,
  otherNames,
  subcommandRows,
  usageLines,
  type Command,
  type CommandTable,
  type Context,
  type HelpRow,
} from './base/command.ts'
import { exitCodes, usageFailure } from './base/failure.ts'
import { commandSyntax, type CommandSyntax } from './command-syntax.ts'
import { helpPages, tablePages } from './help-pages.ts'

export const man: Command = {
  usage: ['DIR'],
  about:
    'Writes the manual pages to DIR/man1, DIR/man5 and DIR/man7: gridnode(1), one page per ' +
    'command, gridnode.toml(5) and gridnode-expressions(7).',
  options: {},
  examples: [
    [
      'gridnode man /usr/local/share/man',
      'install the pages for all users; then try man gridnode-submit',
    ],
  ],
  run: runMan,
}

async function runMan({ args, terminal, commands }: Context): Promise<number> {
  const [directory, ...more] = args.words
  if (directory === undefined || more.length > 0) throw usageFailure('expected one directory')
  const top = resolve(terminal.cwd, directory)
  const rows = await commandSyntax(commands)
  const write = (name: string, number: number, text: string): void => {
    mkdirSync(join(top, `man${number}`), { recursive: true })
    const title = `.TH ${name.toUpperCase()} ${number} "" gridnode\n`
    writeFileSync(join(top, `man${number}`, `${name}.${number}`), title + text)
  }
  write('gridnode', 1, mainPage(commands, rows))
  for (const row of rows) {
    if (!row.command) continue
    const page = commandPage(commands, row, row.command)
    const { formerName } = commands[row.name]!
    for (const name of new Set([row.title, row.name, formerName ?? row.name]))
      write(pageName(name), 1, page)
  }
  write(
    'gridnode.toml',
    5,
    textPage(
      'gridnode.toml',
      tablePages['config']!.summary,
      await tablePages['config']!.load(true),
    ),
  )
  const { summary, text } = helpPages['expressions']!
  write('gridnode-expressions', 7, textPage('gridnode-expressions', summary, text))
  return exitCodes.done
}

function pageName(title: string): string {
  return `gridnode-${title.replace(' ', '-')}`
}

/** Escapes text so that roff does not interpret any of it as a request. */
function roff(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll(/^(?=[.'])/gm, '\\&')
}

function nameSection(name: string, summary: string): string {
  return `.SH NAME\n${roff(name)} \\- ${roff(summary)}\n`
}

function verbatim(text: string): string {
  return `.nf\n${roff(text.trimEnd())}\n.fi\n`
}

function items(rows: readonly HelpRow[]): string {
  return rows.map(([term, text]) => `.TP\n.B ${roff(term)}\n${roff(text)}\n`).join('')
}

/** Returns a section of tagged paragraphs, or nothing if there are no rows. */
function section(heading: string, rows: readonly HelpRow[]): string {
  return rows.length === 0 ? '' : `.SH ${heading.toUpperCase()}\n${items(rows)}`
}

function mainPage(commands: CommandTable, rows: readonly CommandSyntax[]): string {
  const headingOf = ({ title }: CommandSyntax): string => {
    const { role = 'user', isAdvanced = false } = commands[title.split(' ')[0]!] ?? {}
    return isAdvanced ? 'advanced commands' : `commands for ${role}s`
  }
  const current = rows.filter(({ name }) => !commands[name]?.replacedBy)
  const lists = [...Map.groupBy(current, headingOf)].map(([heading, group]) =>
    section(
      heading,
      group.map(({ title, summary }) => [title, summary]),
    ),
  )
  return (
    nameSection('gridnode', 'run batch jobs across many clusters, without a central server') +
    `.SH SYNOPSIS\n.B gridnode\nCOMMAND [options]\n${lists.join('')}` +
    `.SH FILES AND VARIABLES\n${verbatim(helpPages['files']!.text)}` +
    `.SH EXIT STATUS\n${verbatim(helpPages['exit-codes']!.text)}` +
    '.SH SEE ALSO\n.BR gridnode.toml (5),\n.BR gridnode\\-expressions (7),\n' +
    'and the page of each command, such as\n.BR gridnode\\-submit (1)\nor\n.BR gridnode\\-job\\-alter (1)\n'
  )
}

function commandPage(
  commands: CommandTable,
  { name, title, summary, options }: CommandSyntax,
  command: Command,
): string {
  const optionLists = optionSections(options).map(([heading, table]) =>
    section(
      heading,
      Object.entries(table).map(([key, spec]) => [
        `${spec.short === undefined ? '' : `-${spec.short}, `}${longForm(key, spec)}`,
        spec.help,
      ]),
    ),
  )
  const others = otherNames(commands, name).map((other): HelpRow => [
    `gridnode ${other}`,
    `same as gridnode ${title}`,
  ])
  const notes =
    command.notes === undefined
      ? ''
      : `.SH NOTES\n${roff(command.notes).replaceAll('\n\n', '\n.PP\n')}\n`
  return (
    `${nameSection(pageName(title), summary)}.SH SYNOPSIS\n` +
    verbatim(usageLines(title, commands[name]!, command).join('\n')) +
    `.SH DESCRIPTION\n${roff(command.about)}\n` +
    section('subcommands', subcommandRows(commands, name)) +
    optionLists.join('') +
    section('aliases', [...others, ...aliasRows(command)]) +
    section('examples', command.examples) +
    `${notes}.SH SEE ALSO\n.BR gridnode (1)\n`
  )
}

function textPage(name: string, summary: string, text: string): string {
  return (
    `${nameSection(name, summary)}.SH DESCRIPTION\n${verbatim(text)}` +
    '.SH SEE ALSO\n.BR gridnode (1)\n'
  )
}
