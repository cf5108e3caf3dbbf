// Runs the command line: finds the command, parses its arguments, runs it, and turns a failure into
// a message and an exit code. Loads only the called command. libp2p is loaded only by a command
// that starts a node.

import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { nearest } from '../protocol/base/nearest.ts'
import { shellWord } from '../protocol/base/shell-word.ts'
import { parseArguments } from './console/arguments.ts'
import { openClient } from './console/client.ts'
import type { Client } from './console/client.ts'
import type { Command } from './console/command.ts'
import { helpText, sharedOptions, wrap } from './console/command.ts'
import { commandTable } from './command-table.ts'
import { CommandFailure, exitCodes, messageOf, usageFailure } from './console/failure.ts'
import { requestSigner } from './console/identify.ts'
import { inLocalTime, printable, styleFor } from './console/output.ts'
import { processTerminal } from './console/terminal.ts'
import type { Terminal } from './console/terminal.ts'

/** Runs one command line (without `gridnode` itself). Returns the exit code. */
export async function runGridnode(args: readonly string[], terminal: Terminal): Promise<number> {
  try {
    const [first, ...rest] = args
    if (first === undefined || first === '--help' || first === '-h') {
      return await runCommand('help', first === undefined ? [] : rest, terminal)
    }
    if (first === '--version' || first === '-V') return await runCommand('version', rest, terminal)
    if (first === 'complete') {
      const { printJobIds } = await import('./commands/complete.ts')
      await printJobIds(dataDirectory(undefined, terminal), terminal)
      return exitCodes.done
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
  name: string,
  args: readonly string[],
  terminal: Terminal,
): Promise<number> {
  const entry = Object.hasOwn(commandTable, name) ? commandTable[name] : undefined
  if (!entry) throw unknownCommand(name)
  const command = await entry.load()
  return runLoaded(name, command, args, terminal).catch((error: unknown) => {
    if (!command.report) throw error
    return command.report(error, terminal, args.includes('--json'))
  })
}

async function runLoaded(
  name: string, command: Command, args: readonly string[], terminal: Terminal,
): Promise<number> {
  const parsed = parseArguments(args, {
    options: { ...command.options, ...sharedOptions },
    stopAtWord: command.stopAtWord ?? false,
    command: name,
  })
  if (parsed.flag('help')) {
    await terminal.out.write(helpText(name, command))
    return exitCodes.done
  }
  const directory = dataDirectory(parsed.value('dir'), terminal)
  const chosen = parsed.value('dir')
  let opened: Client | undefined
  try {
    return await command.run({
      terminal,
      args: parsed,
      json: parsed.flag('json'),
      directory,
      style: styleFor(terminal.out.colours),
      suggest: (verb, ...words) => suggestion(verb, words, chosen),
      client: () => (opened ??= openClient(directory, async (client) => {
        const { proveLogin } = await import('./console/prove-login.ts')
        await proveLogin(client, terminal)
      }, nameOf(terminal), requestSigner(terminal))),
      commands: commandTable,
    })
  } catch (error) {
    if (chosen !== undefined && error instanceof Error) {
      const text = forSite(error.message, chosen)
      // The message of some errors cannot be set. None of them names a command.
      if (text !== error.message) error.message = text
    }
    throw error
  }
}

/** Behind sudo it is the person, and not root. */
function nameOf({ env }: Terminal): string | undefined {
  return env['GRIDNODE_USER'] || env['SUDO_USER'] || env['LOGNAME'] || env['USER']
}

/**
 * Adds the chosen site to the commands that a message names, so that they are for the same site.
 */
function forSite(message: string, chosen: string): string {
  const ofSites =
    /gridnode (?:join|start|status|offers|peers|evidence|ledger(?: [a-z]+)?)\b(?![a-z ]* --dir)/g
  return message.replace(ofSites, (command) => `${command} --dir ${shellWord(chosen)}`)
}

function dataDirectory(chosen: string | undefined, terminal: Terminal): string {
  const named = chosen ?? terminal.env['GRIDNODE_DIR']
  if (named === '') throw usageFailure('the data directory is empty; write --dir DIR')
  if (named !== undefined) return resolve(terminal.cwd, named)
  return join(terminal.env['HOME'] ?? homedir(), '.gridnode')
}

function suggestion(verb: string, words: readonly string[], chosen: string | undefined): string {
  const dir = chosen === undefined ? [] : ['--dir', shellWord(chosen)]
  return ['gridnode', verb, ...dir, ...words].join(' ')
}

function unknownCommand(name: string): CommandFailure {
  if (name.startsWith('-')) {
    return usageFailure(
      `expected a command before ${name}, as in 'gridnode status ${name}'. ` +
        "'gridnode help' lists the commands.",
    )
  }
  if (name === 'stop' || name === 'restart') {
    return usageFailure('a node is stopped with Ctrl-C, or by what started it, such as ' +
      `'systemctl ${name} gridnode'; its jobs go on, and it finds them again`)
  }
  const near = nearest(name, [...Object.keys(commandTable), 'demo'])
  const hint = near === undefined ? '' : ` Did you mean '${near}'?`
  return usageFailure(`unknown command '${name}'.${hint} 'gridnode help' lists the commands.`)
}

/** Prints one message on stderr, as JSON if that was asked for. */
async function report(
  error: unknown,
  args: readonly string[],
  terminal: Terminal,
): Promise<number> {
  const known = error instanceof CommandFailure
  const { code: word } = error as { code?: unknown }
  const own = args.includes('--') ? args.slice(0, args.indexOf('--')) : args
  const message = messageOf(error)
  // A refusal may quote text from another site.
  const local = inLocalTime(message, terminal.nowEpochMs())
  const shown = local.split('\n').map(printable).join('\n')
  if (own.includes('--json')) {
    const code = typeof word === 'string' ? word : 'internal'
    await terminal.err.write(`${JSON.stringify({ error: { code, message } })}\n`)
  } else {
    const text = fitted(`gridnode: ${shown}`, terminal.err.columns()).slice('gridnode:'.length)
    await terminal.err.write(`${styleFor(terminal.err.colours).red('gridnode:')}${text}\n`)
  }
  if (known) return error.exitCode
  // An unexpected error: all of it is printed, for a report of the fault.
  if (terminal.env['GRIDNODE_DEBUG']) await terminal.err.write(`${inspectError(error)}\n`)
  return exitCodes.failed
}

/**
 * Breaks lines at blanks, where a terminal would break them within a word. Commands stay whole, so
 * that they can be copied.
 */
function fitted(message: string, width: number): string {
  return message.split('\n').map((line) => {
    if (line.length <= width) return line
    const indent = /^ */.exec(line)?.[0] ?? ''
    const joined = line.replace(/(['`])gridnode [^'`]*\1/g, (one) => one.replaceAll(' ', '\0'))
    return wrap(joined, width - indent.length)
      .map((one) => indent + one.replaceAll('\0', ' ')).join('\n')
  }).join('\n')
}

function inspectError(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause === undefined ? '' : `\ncaused by ${inspectError(error.cause)}`
  return `${error.stack ?? error.message}${cause}`
}

if (import.meta.main) {
  process.exitCode = await runGridnode(process.argv.slice(2), processTerminal())
}
