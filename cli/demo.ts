// Implements `gridnode demo` and `npm start`: runs jobs on a federation of three local sites.
// Unless `--keep` is given, all processes and files are removed on exit, including after Ctrl-C.

import { mkdtempSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { quotedWord } from '../protocol/base/shell-word.ts'
import { parseArguments, type OptionTable } from './base/arguments.ts'
import { exitCodes, failure, messageOf, usageFailure } from './base/failure.ts'
import type { Terminal } from './base/terminal.ts'
import { createDemoUser, type CommandLine } from './demo/demo-user.ts'
import { home, lastLogLines } from './demo/federation.ts'
import { detectInvocation, type Invocation } from './demo/invocation.ts'
import { showKeptSites, showNextSteps } from './demo/next-steps.ts'
import { isAlive } from './demo/process-identity.ts'
import { killAndRemove, openProcesses, stopAndRemove, type Processes } from './demo/processes.ts'
import { openScreen, type Screen } from './demo/screen.ts'
import { abandonedDemos, directoryPrefix, readState } from './demo/state-file.ts'
import { runTour } from './demo/tour.ts'
import { offerBrowser } from './demo/web-console.ts'

export const demoHelp = `Usage: gridnode demo [OPTION]...
       npm start [-- OPTION...]    (in a checkout)

Starts three sites on this machine, runs jobs on them, settles the charges,
verifies the ledgers, and cleans up. Takes less than a minute.

Options:
  --keep       leave the sites running and print a link to the web console
  --verbose    show every command and its output
  --stop DIR   stop the sites that --keep left in DIR, and delete DIR
  --help       show this help

Exit codes: 0 success, 1 failure, 130 interrupted.
`

export const demoOptions: OptionTable = {
  keep: { kind: 'flag', help: 'leave the sites running' },
  verbose: { kind: 'flag', help: 'show every command and its output' },
  stop: { kind: 'value', value: 'DIR', help: 'stop the sites that --keep left running' },
  help: { kind: 'flag', short: 'h', help: 'show this help' },
}

/** Maximum path length of a Unix socket (unix(7)). Each site directory contains sockets. */
const socketPathBytesMax = 100
const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export async function runDemo(
  args: readonly string[],
  terminal: Terminal,
  commandLine: CommandLine,
): Promise<number> {
  const parsed = parseArguments(args, { options: demoOptions, stopAtWord: false, command: 'demo' })
  if (parsed.flag('help')) {
    await terminal.out.write(demoHelp)
    return exitCodes.done
  }
  if (parsed.words.length > 0 || parsed.rest !== undefined) {
    throw usageFailure("the demo takes no arguments; see 'gridnode demo --help'")
  }
  const stop = parsed.value('stop')
  if (stop !== undefined) {
    if (parsed.flag('keep')) throw usageFailure('--keep and --stop cannot be used together')
    return stopDemo(resolve(terminal.cwd, stop), terminal)
  }
  const screen = openScreen(terminal, parsed.flag('verbose'))
  return startDemo(terminal, screen, commandLine, parsed.flag('keep'))
}

async function startDemo(
  terminal: Terminal,
  screen: Screen,
  commandLine: CommandLine,
  keep: boolean,
): Promise<number> {
  const controller = new AbortController()
  const { signal } = controller
  const interrupted = new Error('interrupted')
  const onSignal = (): void => controller.abort(interrupted)
  for (const name of stopSignals) process.on(name, onSignal)
  const parent = temporaryDirectory()
  const invocation = detectInvocation(terminal.env)
  await reportAbandoned(screen, parent, invocation)
  const directory = mkdtempSync(join(parent, directoryPrefix))
  let processes: Processes | undefined
  let kept = false
  const onExit = (): void => {
    if (!kept) killAndRemove(directory, processes?.started() ?? [])
  }
  process.on('exit', onExit)
  try {
    const user = createDemoUser({ commandLine, terminal, screen, directory, signal })
    processes = openProcesses({
      directory,
      env: user.env,
      onUnexpectedExit: (error) => controller.abort(error),
    })
    const demo = { screen, processes, user, directory, signal }
    await runTour(demo, keep)
    await (keep ? showKeptSites(demo, invocation) : showNextSteps(screen, invocation))
    signal.throwIfAborted()
    if (keep) {
      processes.leaveRunning()
      kept = true
      await offerBrowser(demo, terminal)
    }
    return exitCodes.done
  } catch (error) {
    if (signal.reason === interrupted) {
      await screen.line('\ninterrupted; stopping the sites')
      return exitCodes.interrupted
    }
    await reportFailure(terminal, screen, processes, signal.aborted ? signal.reason : error)
    return exitCodes.failed
  } finally {
    if (!kept) await stopAndRemove(directory, processes?.started() ?? [])
    process.off('exit', onExit)
    for (const name of stopSignals) process.off(name, onSignal)
    if (!kept) await screen.line('The sites have been stopped and their files deleted.')
  }
}

/** Returns the parent directory for demos: TMPDIR, or /tmp if socket paths would be too long. */
function temporaryDirectory(): string {
  const preferred = realpathSync(tmpdir())
  const socket = join(preferred, `${directoryPrefix}XXXXXX`, home, 'node.sock')
  return Buffer.byteLength(socket) <= socketPathBytesMax ? preferred : realpathSync('/tmp')
}

async function reportAbandoned(
  screen: Screen,
  parent: string,
  { demo }: Invocation,
): Promise<void> {
  for (const directory of abandonedDemos(parent)) {
    await screen.line('note: an earlier demo was killed before it could clean up. To remove it:')
    await screen.line(`  ${demo} --stop ${quotedWord(directory)}\n`)
  }
}

async function reportFailure(
  { err }: Terminal,
  screen: Screen,
  processes: Processes | undefined,
  error: unknown,
): Promise<void> {
  await err.write(
    `\n${screen.style.red('the demo failed')} in '${screen.currentSection()}':\n  ` +
      `${messageOf(error)}\n`,
  )
  for (const daemon of processes?.daemons ?? []) {
    const exit = daemon.exitStatus()
    await err.write(
      `\nlast log lines of ${daemon.site}` +
        `${exit === undefined ? '' : `, which has exited (${exit})`}:\n`,
    )
    for (const line of lastLogLines(daemon)) {
      await err.write(`  ${line}\n`)
    }
  }
  await err.write('\n')
}

async function stopDemo(path: string, terminal: Terminal): Promise<number> {
  const { owner, processes } = readState(path)
  const directory = realpathSync(path)
  if (isAlive(owner)) {
    throw failure('running', `the demo in ${directory} is still running; press Ctrl-C there`)
  }
  await stopAndRemove(directory, processes)
  await terminal.out.write(`stopped the demo and deleted ${directory}\n`)
  return exitCodes.done
}
