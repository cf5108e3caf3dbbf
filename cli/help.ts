// Implements `gridnode help`: the command lists, the help of one command, and the help topics.

import { nearest } from '../protocol/base/nearest.ts'
import {
  helpText,
  printResult,
  resolveCommand,
  roles,
  rowLines,
  type Command,
  type CommandTable,
  type Context,
  type HelpRow,
} from './base/command.ts'
import { exitCodes, usageFailure } from './base/failure.ts'
import { jsonText } from './base/output.ts'
import { helpPages, tablePages } from './help-pages.ts'

export const help: Command = {
  usage: ['[--all]', 'COMMAND [SUBCOMMAND] [--all]', 'TOPIC'],
  about:
    'Shows the help for a command or a topic. Without arguments, lists the most common commands.',
  options: {
    all: {
      kind: 'flag',
      short: 'a',
      help: 'list all commands and topics; for a command, all options and aliases',
    },
  },
  examples: [
    ['gridnode help submit', 'show how to submit a job'],
    ['gridnode help billing invoice', 'show the help for a subcommand'],
    ['gridnode help directives', 'list the options that a job script can set'],
  ],
  run: runHelp,
}

const topics = { ...helpPages, ...tablePages }

const header =
  'gridnode: run batch jobs across many clusters, without a central server.\n\n' +
  'Usage: gridnode COMMAND [options]'

async function runHelp(context: Context): Promise<number> {
  const { args, terminal, json, commands } = context
  const isFull = args.flag('all')
  if (args.words.length > 0) {
    const text = await pageText(commands, args.words, isFull)
    await printResult(context, { text }, () => text)
  } else if (json) {
    const rows = [...summaryRows(commands, Object.keys(commands)), ...formerNameRows(commands)]
    await terminal.out.write(jsonText(rows.map(([name, summary]) => ({ name, summary }))))
  } else {
    await terminal.out.write(`${(isFull ? fullList : shortList)(context).join('\n\n')}\n`)
  }
  return exitCodes.done
}

async function pageText(
  commands: CommandTable,
  words: readonly string[],
  isFull: boolean,
): Promise<string> {
  const resolved = resolveCommand(commands, words)
  if (resolved)
    return helpText(commands, resolved, await commands[resolved.name]!.load(), { isFull })
  const [word = '', ...more] = words
  if (more.length > 0) throw usageFailure(`expected one command or topic, got '${words.join(' ')}'`)
  if (word === 'demo') return (await import('./demo.ts')).demoHelp
  if (Object.hasOwn(tablePages, word)) return tablePages[word]!.load()
  if (Object.hasOwn(helpPages, word)) return helpPages[word]!.text
  const near = nearest(word, [...Object.keys(commands), ...Object.keys(topics)])
  const hint = near === undefined ? '' : ` Did you mean '${near}'?`
  throw usageFailure(
    `no help for '${word}'.${hint} 'gridnode help --all' lists the commands and topics.`,
  )
}

function summaryRows(commands: CommandTable, names: readonly string[]): readonly HelpRow[] {
  return names.map((name) => [name, commands[name]!.summary])
}

function formerNameRows(commands: CommandTable): readonly HelpRow[] {
  return Object.entries(commands).flatMap(([name, { formerName }]): HelpRow[] =>
    formerName === undefined ? [] : [[formerName, `same as '${name}'`]],
  )
}

/** Returns the paragraphs of the short list, which must fit on a screen of 24 lines. */
function shortList({ style, commands }: Context): readonly string[] {
  const section = (heading: string, role: string): string => {
    const names = Object.keys(commands).filter(
      (name) => commands[name]!.isCommon && commands[name]!.role === role,
    )
    return `${style.bold(heading)}\n${rowLines(summaryRows(commands, names), 7)}`
  }
  return [
    header,
    section('Run jobs', 'user'),
    section('Operate a site', 'administrator'),
    "'gridnode help COMMAND' shows the options of a command, with examples.\n" +
      "'gridnode help --all' lists all commands and help topics.\n" +
      "'gridnode demo' runs a federation of three sites on this machine.",
  ]
}

/** Returns the paragraphs of the full list: for each role, its commands and then its groups. */
function fullList({ style, commands }: Context): readonly string[] {
  const width = Math.max(...Object.keys({ ...commands, ...topics }).map((name) => name.length))
  const section = (heading: string, rows: readonly HelpRow[]): string[] =>
    rows.length === 0 ? [] : [`${style.bold(heading)}\n${rowLines(rows, width)}`]
  const membersOf = (group: string): readonly string[] =>
    Object.entries(commands[group]!.subcommands ?? {})
      .filter(([word, { command }]) => word === command)
      .map(([word]) => word)
  const grouped = new Set(Object.keys(commands).flatMap(membersOf))
  const byRole = roles.flatMap((role) => {
    const names = Object.keys(commands).filter(
      (name) => commands[name]!.role === role && !grouped.has(name),
    )
    return [
      ...section(`Commands for ${role}s`, summaryRows(commands, names)),
      ...names.flatMap((name) =>
        section(`Subcommands of 'gridnode ${name}'`, summaryRows(commands, membersOf(name))),
      ),
    ]
  })
  return [
    header,
    ...byRole,
    ...section('Former names', formerNameRows(commands)),
    ...section(
      'Help topics',
      Object.entries(topics).map(([name, { summary }]) => [name, summary]),
    ),
    "The subcommands above also work on their own, as in 'gridnode billing balance'.\n" +
      "'gridnode help NAME' shows the help for a command or a topic.\n" +
      "'gridnode demo' runs a federation of three sites on this machine.",
  ]
}
