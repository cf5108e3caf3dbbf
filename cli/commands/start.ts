// `gridnode start`: runs the site in the foreground, or with --wait in the background. Only this
// command loads the node itself.

import { spawn, type ChildProcess } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { NodeInfo } from '../../node/http/api/jobs.ts'
import type { Command, Context } from '../base/command.ts'
import { CommandFailure, exitCodes, failure, usageFailure } from '../base/failure.ts'

export const start: Command = {
  usage: ['[options]'],
  about:
    'Runs the site of the data directory until SIGTERM or Ctrl-C, and then stops in good order; ' +
    'jobs that run go on and are found again at the next start. SIGHUP has it read its config ' +
    'again. The log goes to stderr, as JSON lines unless that is a terminal. When the site is ' +
    'up, one line on stdout says so, and systemd is told (Type=notify).',
  options: {
    wait: {
      kind: 'flag',
      help: 'start it in the background unless it runs, and end when it is up',
    },
  },
  examples: [
    ['gridnode start', 'the site in ~/.gridnode'],
    ['gridnode start --dir /srv/grid 2>> /var/log/gridnode.log', 'with its log in a file'],
    ['gridnode start --wait 2>> node.log && gridnode invite > token', 'in a script'],
  ],
  notes:
    'Exit codes: 0 stopped when asked to (with --wait: the site is up), 1 could not start ' +
    'or could not go on.',
  run: runStart,
}

const program = fileURLToPath(new URL('../main.ts', import.meta.url))
const waitMsMax = 600_000
const askEachMs = 200

async function runStart(context: Context): Promise<number> {
  const { args } = context
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  await sayWhichCounts(context)
  return args.flag('wait') ? startAndWait(context) : runSite(context)
}

/**
 * Names the directory that is used when --dir and $GRIDNODE_DIR differ. A second node of one site
 * would sign other statements under the same numbers.
 */
async function sayWhichCounts({ args, directory, terminal }: Context): Promise<void> {
  const other = terminal.env['GRIDNODE_DIR']
  if (args.value('dir') === undefined || !other) return
  if (resolve(terminal.cwd, other) === directory) return
  await terminal.err.write(`note: --dir counts, ${directory}, and not GRIDNODE_DIR, ${other}\n`)
}

async function runSite({ directory, json, terminal }: Context): Promise<number> {
  const ended = Promise.withResolvers<number>()
  const reload = { early: false, now: (): void => void (reload.early = true) }
  const undoStop = terminal.onStop(() => ended.resolve(exitCodes.done))
  const undoHangup = terminal.onHangup(() => reload.now())
  try {
    const { openServiceManager } = await import('../../node/service-manager.ts')
    const manager = openServiceManager(process.env)
    const tell = async (...lines: readonly string[]): Promise<void> => {
      const problem = await manager.tell(...lines)
      if (problem !== undefined) await terminal.err.write(`systemd was not told: ${problem}\n`)
    }
    const { start: startNode } = await import('../../node/start.ts')
    const node = await startNode({
      directory,
      onFatal: () => ended.resolve(exitCodes.failed),
    })
    reload.now = () => node.reload()
    if (reload.early) node.reload()
    const { site, socketPath, addresses } = node
    const text = `site ${site} is up at ${addresses.join(', ')}`
    await terminal.out.write(
      json
        ? `${JSON.stringify({ site, pid: process.pid, socket: socketPath, addresses })}\n`
        : `${text}\n`,
    )
    await tell('READY=1', `STATUS=${text}`)
    manager.watch(node.health)
    const code = await ended.promise
    manager.stop()
    await tell('STOPPING=1')
    await node.stop()
    return code
  } finally {
    undoStop()
    undoHangup()
  }
}

/** If another process starts the same site at the same time, one of them runs it, and both wait. */
async function startAndWait(context: Context): Promise<number> {
  const { directory, json, terminal } = context
  const { isLocked } = await import('../../node/site/lock.ts')
  const lastEpochMs = terminal.nowEpochMs() + waitMsMax
  let child: ChildProcess | undefined
  let info = await answering(context)
  while (!info) {
    if (!isLocked(directory)) {
      if (child && !isRunning(child)) {
        throw failure('not_started', 'the site did not start; the lines above say why')
      }
      child ??= inBackground(context)
    }
    if (terminal.nowEpochMs() > lastEpochMs) {
      throw failure(
        'timeout',
        `the site is not up after ${waitMsMax / 60_000} minutes; it ` +
          'goes on with its start, see its log',
      )
    }
    await terminal.sleep(askEachMs)
    info = await answering(context)
  }
  const { site, pid } = info
  await terminal.out.write(
    json ? `${JSON.stringify({ site, pid })}\n` : `site ${site} is up, process ${pid}\n`,
  )
  return exitCodes.done
}

function inBackground({ directory, terminal }: Context): ChildProcess {
  const words = ['--disable-warning=ExperimentalWarning', program, 'start', '--dir', directory]
  const child = spawn(process.execPath, words, {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit'],
    cwd: '/',
    env: { ...terminal.env },
  })
  child.unref()
  return child
}

const isRunning = ({ exitCode, signalCode }: ChildProcess): boolean =>
  exitCode === null && signalCode === null

async function answering(context: Context): Promise<NodeInfo | undefined> {
  try {
    return await context.client().get<NodeInfo>('/v1/info')
  } catch (error) {
    const isAway = error instanceof CommandFailure && error.exitCode === exitCodes.unreachable
    if (!isAway) throw error
    return undefined
  }
}
