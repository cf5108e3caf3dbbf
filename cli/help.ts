// Implements `gridnode help`: the command lists, the help of one command, and the help topics.

import { fileURLToPath } from 'node:url'
import {
  helpText,
  listedCommands,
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
import { intendedCommand, unknownSubcommand } from './command-hints.ts'
import { fitTopic } from './help-layout.ts'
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

export const helpTopics = {
  ...helpPages,
  ...tablePages,
  advanced: { summary: 'commands for integration, diagnosis and repair' },
}

const ledgerRepairs: readonly HelpRow[] = [
  ['recover', 'start a new epoch after the database was restored or lost'],
  ['rotate', 'replace the statement and witness keys after a compromise'],
  ['snapshot, prune', 'record the accounting state; delete the oldest entries'],
  ['accept, dispute', 'accept or contest a claim manually'],
  ['resolve, rule', 'end a dispute; sign a ruling as its arbiter'],
  ['forgive, close', 'write off a debt; close the items of a site that has left'],
  ['digest, documents', 'print the private records that ledger entries refer to'],
]

/** The row in which a topic lists former names, which only --all shows. */
const aliasRow = /^ {2}Aliases {2}.*\n/m

const header =
  'gridnode: run batch jobs across many clusters, without a central server.\n' +
  'Usage: gridnode COMMAND [options]'

async function runHelp(context: Context): Promise<number> {
  const { args, terminal, json, commands } = context
  const isFull = args.flag('all')
  if (args.words.length > 0) {
    const text = await pageText(commands, args.words, isFull)
    await printResult(context, { text }, () => text)
  } else if (json) {
    const rows = [...summaryRows(commands, Object.keys(commands)), ...formerNameRows(commands)]
    const described = rows.map(([name, summary]) => ({
      name,
      summary,
      standardName: intendedCommand(commands, name),
    }))
    await terminal.out.write(jsonText(described))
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
  if (resolved) {
    const command = await commands[resolved.name]!.load()
    const [extra] = resolved.args
    if (extra !== undefined && command.usage.length === 0) {
      throw unknownSubcommand(commands, { group: resolved.name, word: extra })
    }
    const text = helpText(commands, resolved, command, { isFull })
    // `config` is also a topic.
    const topic = extra === undefined ? tablePages[resolved.name] : undefined
    return topic ? `${text}\n${fitTopic(await topic.load(isFull))}` : text
  }
  const [word = '', ...more] = words
  if (more.length > 0) throw usageFailure(`expected one command or topic, got '${words.join(' ')}'`)
  if (word === 'advanced') return advancedPage(commands)
  if (word === 'demo') return (await import('./demo.ts')).demoHelp
  if (Object.hasOwn(tablePages, word)) return topicPage(await tablePages[word]!.load(isFull))
  if (Object.hasOwn(helpPages, word)) {
    const { text } = helpPages[word]!
    return topicPage(isFull ? text : text.replace(aliasRow, ''))
  }
  const near = intendedCommand(commands, word, Object.keys(helpTopics))
  const hint = near === undefined ? '' : ` Did you mean '${near}'?`
  throw usageFailure(
    `no help for '${word}'.${hint} 'gridnode help --all' lists the commands and topics.`,
  )
}

function topicPage(text: string): string {
  return fitTopic(text) + (/\/[\w-]+\.md\b/.test(text) ? `\n${manualLocation()}\n` : '')
}

/** Help and messages name pages by relative paths, which are the same in a checkout and a package. */
function manualLocation(): string {
  const root = fileURLToPath(new URL('../', import.meta.url))
  return `The paths of the manual, such as docs/user/README.md, are relative to:\n  ${root}`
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
    return `${style.bold(heading)}\n${rowLines(summaryRows(commands, names), 8)}`
  }
  return [
    header,
    section('Run jobs', 'user'),
    section('Operate a site', 'administrator'),
    "'gridnode help COMMAND' describes a command; 'gridnode help --all' lists more.\n" +
      "'gridnode demo' runs a federation of three sites on this machine.",
  ]
}

/** Returns the paragraphs of the full list: the commands of each role, and the topics. */
function fullList({ style, commands }: Context): readonly string[] {
  const listed = listedCommands(commands)
  const width = Math.max(...[...listed, ...Object.keys(helpTopics)].map((name) => name.length))
  const section = (heading: string, rows: readonly HelpRow[]): string =>
    `${style.bold(heading)}\n${rowLines(rows, width)}`
  return [
    header,
    ...roles.map((role) => {
      const names = listed.filter((name) => commands[name]!.role === role)
      return section(`Commands for ${role}s`, summaryRows(commands, names))
    }),
    section(
      'Help topics',
      Object.entries(helpTopics)
        .filter(([name]) => !listed.includes(name))
        .map(([name, { summary }]) => [name, summary]),
    ),
    "'gridnode help NAME' describes a topic, or a command and its subcommands.\n" +
      "'gridnode help COMMAND --all' adds its advanced options and its aliases.\n" +
      "'gridnode demo' runs a federation of three sites on this machine.",
    manualLocation(),
  ]
}

function advancedPage(commands: CommandTable): string {
  const names = Object.keys(commands).filter((name) => commands[name]!.isAdvanced)
  return (
    `Advanced commands\n${rowLines(summaryRows(commands, names))}\n\n` +
    `Advanced subcommands of 'gridnode billing ledger'\n${rowLines(ledgerRepairs)}\n\n` +
    "'gridnode help COMMAND' and 'gridnode help billing ledger --all' describe them.\n"
  )
}
