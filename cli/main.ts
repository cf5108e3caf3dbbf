// Entry point of the command line: resolves the command, parses its arguments, runs it, and reports
// a failure as a message and an exit code. Only the invoked command is loaded, so libp2p is loaded
// only by commands that start the daemon.

import { shellWord } from '../protocol/base/shell-word.ts'
import { parseArguments, type Arguments, type OptionTable } from './base/arguments.ts'
import { siteClient, type SiteClient } from './base/client.ts'
import {
  helpText,
  resolveCommand,
  sharedOptions,
  titleOf,
  wrap,
  type Command,
  type Context,
  type ResolvedCommand,
} from './base/command.ts'
import {
  CommandFailure,
  exitCodes,
  hasCode,
  messageOf,
  messageWithRemedy,
  requireDirectory,
} from './base/failure.ts'
import { inLocalTime, printable, styleFor } from './base/output.ts'
import {
  localSite,
  packagedDirectory,
  selectSite,
  type SelectedSite,
} from './base/site-selection.ts'
import { hasOpenJobs, hasUnreadNotes, isMigrationDue } from './base/state-directory.ts'
import { processTerminal, type Terminal } from './base/terminal.ts'
import { commandTable } from './command-table.ts'

/** Runs one command line (without `gridnode` itself). Returns the exit code. */
export async function runGridnode(args: readonly string[], terminal: Terminal): Promise<number> {
  try {
    const [first, ...rest] = args
    if (first === undefined || first === '--help' || first === '-h') {
      return await runCommand('help', rest, terminal)
    }
    if (first === '--version' || first === '-V') return await runCommand('version', rest, terminal)
    if (first === 'complete') {
      const { printJobIds } = await import('./commands/complete.ts')
      await printJobIds(terminal)
      return exitCodes.done
    }
    if (first === 'compat' && rest[0] === '--serve') {
      const { serveCommands } = await (await import('./commands/compat.ts')).loadServer()
      return await serveCommands(rest.slice(1), terminal, runGridnode)
    }
    if (first === 'demo') {
      return await (await import('./demo.ts')).runDemo(rest, terminal, runGridnode)
    }
    return await runCommand(first, rest, terminal)
  } catch (error) {
    return await report(error, args, terminal)
  }
}

async function runCommand(
  word: string,
  args: readonly string[],
  terminal: Terminal,
): Promise<number> {
  const resolved = resolveCommand(commandTable, [word, ...args])
  if (!resolved) throw (await import('./command-hints.ts')).unknownCommand(commandTable, word)
  const command = await commandTable[resolved.name]!.load()
  return runLoaded(resolved, command, terminal).catch(async (error: unknown) => {
    const takesArguments = command.usage.length > 0
    if (
      error instanceof CommandFailure &&
      takesArguments &&
      commandTable[resolved.name]!.subcommands
    ) {
      const { mistypedSubcommandHint } = await import('./command-hints.ts')
      error.message += mistypedSubcommandHint(commandTable, {
        group: resolved.name,
        words: resolved.args,
      })
    }
    if (!command.report) throw error
    return command.report(error, terminal, args.includes('--json'))
  })
}

async function runLoaded(
  resolved: ResolvedCommand,
  command: Command,
  terminal: Terminal,
): Promise<number> {
  const parse = (extra: OptionTable = {}): Arguments =>
    parseArguments(resolved.args, {
      options: { ...extra, ...command.options, ...sharedOptions },
      stopAtWord: command.stopAtWord ?? false,
      command: resolved.title,
      rejected: command.rejectedOptions,
    })
  // Every command accepts --all, but only together with --help.
  const forHelp = resolved.args.some((arg) => arg === '--help' || arg === '-h')
    ? parse({ all: { kind: 'flag', help: '' } })
    : undefined
  const parsed = forHelp?.flag('help') ? forHelp : parse()
  if (parsed.flag('help')) {
    const isNamed = (usage: string): boolean => usage.split(' ')[0] === parsed.words[0]
    const isFull = parsed.flag('all') || (command.advanced?.usage ?? []).some(isNamed)
    await terminal.out.write(helpText(commandTable, resolved, command, { isFull }))
    return exitCodes.done
  }
  if (resolved.name !== 'compat') requireDirectory(terminal)
  if (isMigrationDue(terminal))
    await (await import('./migrations/migrate.ts')).migrateUserState(terminal)
  const chosen = parsed.value('dir')
  const site = await siteFor(resolved, chosen, terminal)
  // These commands report whether the daemon responds.
  const retries = !['health', 'version', 'start'].includes(resolved.name)
  let opened: SiteClient | undefined
  const context: Context = {
    terminal: site.terminal,
    args: withInternalSubcommand(parsed, command),
    json: parsed.flag('json'),
    directory: site.directory,
    style: styleFor(terminal.out.colors),
    suggest: (verb, ...words) =>
      verb === 'start' && site.directory === packagedDirectory()
        ? 'systemctl enable --now gridnode'
        : suggestion(verb, words, chosen),
    client: () => (opened ??= siteClient(site, { retries })),
    commands: commandTable,
  }
  try {
    const code = await command.run(context)
    if (opened) await resumeCopyBack(resolved.name, context)
    return code
  } catch (error) {
    if (hasCode(error, 'not_found') && resolved.name !== 'compat')
      await resumeCopyBack(resolved.name, context)
    if (error instanceof Error) {
      const named = withTypedNames(error.message, command.options, resolved.args)
      const text = chosen === undefined ? named : forSite(named, chosen)
      // Some errors have a read-only message, but those never mention a command or an option.
      if (text !== error.message) error.message = text
    }
    throw error
  }
}

/** Commands that query jobs restart an agent that was killed. */
async function resumeCopyBack(name: string, context: Context): Promise<void> {
  if (!['status', 'logs', 'why', 'wait', 'fetch', 'cancel', 'submit', 'compat'].includes(name))
    return
  // An agent that has failed must not start the next one.
  if (name === 'compat' && context.args.value('as') === 'own/bring') return
  if (!hasOpenJobs(context.terminal) && !hasUnreadNotes(context.terminal)) return
  const { resumeAgent } = await import('./results/start-agent.ts')
  // A state directory that cannot be written must not fail the command.
  await resumeAgent(context, { printsExpired: name !== 'compat' }).catch((error: unknown) =>
    context.terminal.err.write(
      `gridnode: cannot start your agent: ${printable(messageOf(error))}\n`,
    ),
  )
}

/** An invalid token or login must not break the commands that explain or replace it. */
async function siteFor(
  { name, title }: ResolvedCommand,
  chosen: string | undefined,
  terminal: Terminal,
): Promise<SelectedSite> {
  if (commandTable[name]!.isLocal) return localSite(chosen, terminal, title)
  const needsNoSite = ['help', 'completion', 'man', 'login', 'logout', 'connect'].includes(name)
  return needsNoSite ? localSite(chosen, terminal) : selectSite(chosen, terminal)
}

/** Replaces the standard name of a subcommand with the alias that the command expects. */
function withInternalSubcommand(args: Arguments, { renamedSubcommands = {} }: Command): Arguments {
  const [first = '', ...rest] = args.words
  if (!Object.hasOwn(renamedSubcommands, first)) return args
  return { ...args, words: [renamedSubcommands[first]!, ...rest] }
}

/** Rewrites the option names in an error message to the spellings that the user typed. */
function withTypedNames(message: string, options: OptionTable, args: readonly string[]): string {
  const typed = new Set(args.map((arg) => arg.split('=')[0]))
  return message.replaceAll(/(?<=^| )--([a-z-]+)/g, (whole, key: string) => {
    const { shownAs = key, aliases = [] } = Object.hasOwn(options, key) ? options[key]! : {}
    return (
      [key, shownAs, ...aliases.map(({ name }) => name)]
        .map((name) => `--${name}`)
        .find((spelling) => typed.has(spelling)) ?? whole
    )
  })
}

/** Adds --dir to the commands suggested in a message, so that they act on the same site. */
function forSite(message: string, chosen: string): string {
  const ofSites =
    /gridnode (?:join|start|stop|status|sites(?: (?:peers|prices|federation|reputation))?|audit evidence|billing ledger(?: [a-z]+)?)\b(?![a-z ]* --dir)/g
  return message.replace(ofSites, (command) => `${command} --dir ${shellWord(chosen)}`)
}

function suggestion(verb: string, words: readonly string[], chosen: string | undefined): string {
  const dir = chosen === undefined ? [] : ['--dir', shellWord(chosen)]
  return ['gridnode', titleOf(commandTable, verb), ...dir, ...words].join(' ')
}

/** Prints an error on stderr, as JSON if --json was given. Returns the exit code. */
async function report(
  error: unknown,
  args: readonly string[],
  terminal: Terminal,
): Promise<number> {
  const known = error instanceof CommandFailure
  const { code: word } = error as { code?: unknown }
  const own = args.includes('--') ? args.slice(0, args.indexOf('--')) : args
  const message = messageWithRemedy(error)
  // The message may quote untrusted text from another site, so control characters are replaced.
  const local = inLocalTime(message, terminal.nowEpochMs())
  const shown = local.split('\n').map(printable).join('\n')
  if (own.includes('--json')) {
    const code = typeof word === 'string' ? word : 'internal'
    await terminal.err.write(`${JSON.stringify({ error: { code, message } })}\n`)
  } else {
    const text = fitted(`gridnode: ${shown}`, terminal.err.columns()).slice('gridnode:'.length)
    await terminal.err.write(`${styleFor(terminal.err.colors).red('gridnode:')}${text}\n`)
  }
  if (known) return error.exitCode
  // The stack trace of an unexpected error is useful in a bug report.
  if (terminal.env['GRIDNODE_DEBUG']) await terminal.err.write(`${inspectError(error)}\n`)
  return exitCodes.failed
}

/** Wraps a message at word boundaries. Quoted commands are not split, so they can be copied. */
function fitted(message: string, width: number): string {
  return message
    .split('\n')
    .map((line) => {
      if (line.length <= width) return line
      const indent = /^ */.exec(line)?.[0] ?? ''
      const joined = line.replace(/(['`])gridnode [^'`]*\1/g, (one) => one.replaceAll(' ', '\0'))
      return wrap(joined, width - indent.length)
        .map((one) => indent + one.replaceAll('\0', ' '))
        .join('\n')
    })
    .join('\n')
}

function inspectError(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause === undefined ? '' : `\ncaused by ${inspectError(error.cause)}`
  return `${error.stack ?? error.message}${cause}`
}

if (import.meta.main) {
  process.exitCode = await runGridnode(process.argv.slice(2), processTerminal())
}
