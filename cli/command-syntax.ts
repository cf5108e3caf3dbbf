// Lists the commands, options and subcommands for shell completion and manual pages, using the same
// tables as the parser.

import type { OptionTable } from './base/arguments.ts'
import {
  commandAliases,
  listedCommands,
  sharedOptions,
  subcommandRows,
  titleOf,
  withAdvanced,
  type Command,
  type CommandTable,
} from './base/command.ts'
import { helpTopics } from './help.ts'

export interface CommandSyntax {
  readonly name: string
  /** The standard name, such as `job hold`. */
  readonly title: string
  /** Whether completion offers the name as the first word. */
  readonly isListed: boolean
  readonly summary: string
  readonly options: OptionTable
  /** Valid first arguments of the command; empty if they are free-form. */
  readonly words: readonly string[]
  /** Other top-level names of the command. */
  readonly aliases: readonly string[]
  /** For a group: each subcommand, and the command whose options it takes. */
  readonly subcommands: readonly (readonly [word: string, command: string])[]
  /** Whether the arguments are job ids. */
  readonly takesJobs: boolean
  /** Definition of the command. Absent for the demo, which has its own help. */
  readonly command?: Command
}

export async function commandSyntax(commands: CommandTable): Promise<readonly CommandSyntax[]> {
  const { demoOptions } = await import('./demo.ts')
  const listed = listedCommands(commands)
  const rows = await Promise.all(
    Object.entries(commands).map(async ([name, entry]) => {
      const command = withAdvanced(await entry.load())
      const { summary } = entry
      const subcommands = Object.entries(entry.subcommands ?? {}).map(
        ([word, target]) => [word, target.command] as const,
      )
      return {
        name,
        title: titleOf(commands, name),
        isListed: listed.includes(name),
        summary,
        command,
        options: { ...command.options, ...sharedOptions },
        takesJobs: command.usage.some((line) => /(^|\] )JOB\b/.test(line)),
        aliases: commandAliases(entry),
        subcommands,
        words:
          name === 'help'
            ? [...new Set([...listed, 'demo', ...Object.keys(helpTopics)])]
            : [...subcommandRows(commands, name).map(([word]) => word), ...actionsOf(command)],
      }
    }),
  )
  const summary = 'run a federation of three sites on this machine'
  return [
    ...rows,
    {
      name: 'demo',
      title: 'demo',
      isListed: true,
      summary,
      options: demoOptions,
      words: [],
      aliases: [],
      subcommands: [],
      takesJobs: false,
    },
  ]
}

/** Returns the literal arguments at the start of the usage lines, such as `bash | zsh`. */
function actionsOf({ usage }: Command): readonly string[] {
  const found = usage.flatMap((line) => {
    const words = line.replace('[options] ', '')
    const [first = ''] = /^[a-z-]+(?: \| [a-z-]+)*(?= |$)/.exec(words) ?? []
    return first.split(' | ').filter((word) => word !== '')
  })
  return [...new Set(found)]
}
