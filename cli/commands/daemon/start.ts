// `gridnode start`: runs the daemon in the foreground or, with --wait, in the background. No other
// command loads the daemon's code.

import { spawn, type ChildProcess } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { rejectWords } from '../../base/arguments.ts'
import { infoIfRunning } from '../../base/client.ts'
import type { Command, Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { outliveOutput } from '../../base/terminal.ts'

export const start: Command = {
  usage: ['[options]'],
  about:
    "Runs the daemon for the data directory until 'gridnode stop', SIGTERM or Ctrl-C, and then " +
    'shuts down gracefully. Running jobs continue and are recovered at the next start. SIGHUP ' +
    'reloads the configuration. The log is written to standard error, as JSON lines unless ' +
    'that is a terminal. When the site is up, the daemon prints one line to standard output ' +
    'and notifies systemd (Type=notify). If failover.timeout is set and another daemon leads ' +
    'the site, this one waits as its standby and takes over when the leader stops or is silent.',
  options: {
    wait: {
      kind: 'flag',
      help: 'start in the background unless already running, and exit when the site is up',
    },
    attached: {
      kind: 'flag',
      help: "run until standard input closes; used by 'gridnode sites connect'",
    },
  },
  examples: [
    ['gridnode start', 'start the site in ~/.gridnode'],
    ['gridnode start --dir /srv/grid 2>> /var/log/gridnode.log', 'write the log to a file'],
    [
      'gridnode start --wait 2>> daemon.log && gridnode admin invite > token',
      'start the daemon from a script',
    ],
  ],
  notes:
    'Exit codes: 0 clean shutdown (with --wait: the site or its standby is up), 1 startup ' +
    'failed or a fatal error occurred.',
  run: runStart,
}

interface Standby {
  readonly site: string
  /** The leader's machine. */
  readonly leader: string
}

const program = fileURLToPath(new URL('../../main.ts', import.meta.url))
const waitMsMax = 600_000
const pollIntervalMs = 200
/** Leaves time for the response to `admin clock --confirm`. */
const restartDelayMs = 500

async function runStart(context: Context): Promise<number> {
  const { args } = context
  rejectWords(args)
  outliveOutput()
  await warnOfDirectoryOverride(context)
  if (args.flag('attached'))
    return (await import('../remote/connect/attached.ts')).runAttached(context)
  if (args.flag('wait')) return startAndWait(context)
  // The first run removes the variables of systemd from the environment.
  const env = { ...process.env }
  let outcome = await runSite(context, process.env)
  // Callers expect the announcement once, and may have closed the pipe since.
  const out = { ...context.terminal.out, write: async () => undefined }
  while (outcome === 'restart') {
    outcome = await runSite({ ...context, terminal: { ...context.terminal, out } }, { ...env })
  }
  return outcome
}

/**
 * Reports which directory is used if --dir and $GRIDNODE_DIR differ. A second daemon for the same
 * site would sign conflicting statements with the same sequence numbers.
 */
async function warnOfDirectoryOverride({ args, directory, terminal }: Context): Promise<void> {
  const other = terminal.env['GRIDNODE_DIR']
  if (args.value('dir') === undefined || !other) return
  if (resolve(terminal.cwd, other) === directory) return
  await terminal.err.write(`note: --dir ${directory} overrides GRIDNODE_DIR (${other})\n`)
}

async function runSite(
  { directory, json, terminal }: Context,
  env: NodeJS.ProcessEnv,
): Promise<number | 'restart'> {
  const ended = Promise.withResolvers<number | 'restart'>()
  const reload = { early: false, now: (): void => void (reload.early = true) }
  const stopping = new AbortController()
  const undoStop = terminal.onStop(() => {
    stopping.abort()
    ended.resolve(exitCodes.done)
  })
  // A second `gridnode stop` must not abort the shutdown. A second Ctrl-C still does.
  const ignore = (): void => undefined
  process.on('SIGTERM', ignore)
  const undoHangup = terminal.onHangup(() => reload.now())
  try {
    const { openServiceManager } = await import('../../../node/service-manager.ts')
    const manager = openServiceManager(env)
    const notify = async (...lines: readonly string[]): Promise<void> => {
      const problem = await manager.notify(...lines)
      if (problem !== undefined) await terminal.err.write(`cannot notify systemd: ${problem}\n`)
    }
    const { start: startNode } = await import('../../../node/start.ts')
    const announceStandby = async ({ site, leader }: Standby): Promise<void> => {
      const text = standbyText({ site, leader })
      manager.watchStandby()
      await terminal.out.write(
        json ? `${JSON.stringify({ site, pid: process.pid, leader })}\n` : `${text}\n`,
      )
      await notify('READY=1', `STATUS=${text}`)
    }
    let announced: Promise<void> | undefined
    const node = await startNode({
      directory,
      signal: stopping.signal,
      onStandby: (standby) => void (announced = announceStandby(standby)),
      onClockSetBack: () => void setTimeout(ended.resolve, restartDelayMs, 'restart').unref(),
      onRestartNeeded: () => ended.resolve('restart'),
      onProgress: (text) =>
        void notify('EXTEND_TIMEOUT_USEC=600000000', 'WATCHDOG=1', `STATUS=${text}`),
      onFatal: () => ended.resolve(exitCodes.failed),
    })
      .catch((error: unknown) => {
        if (!stopping.signal.aborted || error !== stopping.signal.reason) throw error
      })
      .finally(() => manager.stop())
    await announced
    if (!node) {
      await notify('STOPPING=1')
      return exitCodes.done
    }
    reload.now = () => node.reload()
    if (reload.early) node.reload()
    const { site, socketPath, addresses } = node
    const text =
      addresses.length === 0
        ? `site ${site} is up without a listening port`
        : `site ${site} is up at ${addresses.join(', ')}`
    await terminal.out.write(
      json
        ? `${JSON.stringify({ site, pid: process.pid, socket: socketPath, addresses })}\n`
        : `${text}\n`,
    )
    await notify('READY=1', `STATUS=${text}`)
    manager.watch(node.health)
    const code = await ended.promise
    manager.stop()
    await notify(code === 'restart' ? 'WATCHDOG=1' : 'STOPPING=1')
    await node.stop()
    return code === 'restart' && stopping.signal.aborted ? exitCodes.done : code
  } finally {
    undoStop()
    undoHangup()
    process.off('SIGTERM', ignore)
  }
}

function standbyText({ site, leader }: Standby): string {
  return `site ${site} is led by ${leader}; this is its standby`
}

/**
 * If two processes start the same site concurrently, one daemon runs and both processes wait for
 * it.
 */
async function startAndWait(context: Context): Promise<number> {
  const { directory, json, terminal } = context
  const { isLocked } = await import('../../../node/site/lock.ts')
  const deadlineEpochMs = terminal.nowEpochMs() + waitMsMax
  let child: ChildProcess | undefined
  const { localRole, siteNameOf } = await import('../../../node/site/failover/local-role.ts')
  for (;;) {
    const role = localRole(directory)
    if (role.kind === 'standby') {
      const { pid, leader } = role
      const site = await siteNameOf(directory)
      await terminal.out.write(
        json
          ? `${JSON.stringify({ site, pid, leader })}\n`
          : `${standbyText({ site, leader })}, process ${pid}\n`,
      )
      return exitCodes.done
    }
    // A leader on another machine may respond, but that does not start a daemon here.
    const info = role.kind === 'none' ? undefined : await infoIfRunning(context.client())
    if (info) {
      const { site, pid } = info
      await terminal.out.write(
        json ? `${JSON.stringify({ site, pid })}\n` : `site ${site} is up, process ${pid}\n`,
      )
      return exitCodes.done
    }
    if (role.kind !== 'leader' && !isLocked(directory)) {
      if (child && !isRunning(child)) {
        throw failure('not_started', 'the daemon failed to start; see the messages above')
      }
      child ??= inBackground(context)
    }
    if (terminal.nowEpochMs() > deadlineEpochMs) {
      throw failure(
        'timeout',
        `the daemon is still starting after ${waitMsMax / 60_000} minutes; see its log`,
      )
    }
    await terminal.sleep(pollIntervalMs)
  }
}

function inBackground({ directory, terminal }: Context): ChildProcess {
  const argv = ['--disable-warning=ExperimentalWarning', program, 'start', '--dir', directory]
  const child = spawn(process.execPath, argv, {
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
