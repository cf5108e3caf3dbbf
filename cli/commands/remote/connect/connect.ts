// `gridnode sites connect`: runs a user's personal sites through ssh and connects them with each
// other [CONNECT-1]. It stores nothing, so it can move to any machine that reaches the clusters.

import { setTimeout as delay } from 'node:timers/promises'
import { formatDuration } from '../../../../protocol/base/units.ts'
import type { Command, Context } from '../../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../../base/failure.ts'
import { printable } from '../../../base/output.ts'
import { greetingBytesMax } from '../../../base/remote/greeting.ts'
import { connectMs, openSsh, sshFailure } from '../../../base/remote/ssh.ts'
import { openSwitchboard, type Switchboard } from './switchboard.ts'
import { marker, openWire, type Message, type Wire } from './wire.ts'

export const connect: Command = {
  usage: ['[options] HOST...'],
  about:
    "Starts your personal site ('gridnode init --personal') on each ssh HOST, and carries the " +
    'traffic between these sites, so the clusters need no open ports. A new site joins the ' +
    'others, and a daemon that is killed or disconnected is started again. The daemons stop ' +
    'with this command; tasks that their schedulers have accepted continue.',
  options: {},
  examples: [['gridnode sites connect alpha ada@login1.beta.example', 'connect two clusters']],
  notes: [
    '~/.ssh/config applies, except for the Control options. With --json, each change is one line ' +
      'with the keys host, state (up, waiting or down), message and sitesUp.',
    'Exit codes: 0 stopped by Ctrl-C or SIGTERM, 1 a host is not set up.',
  ].join('\n\n'),
  run: runConnect,
}

interface Session {
  readonly context: Context
  readonly board: Switchboard
  readonly signal: AbortSignal
  /** Resolves when the logins that have been requested so far are over. */
  logins: Promise<void>
}

interface Ending {
  readonly why: string
  /** `ssh`: the login failed. `final`: another attempt would fail too. */
  readonly kind: 'lost' | 'ssh' | 'final'
}

/** Centers lock an account after a few failed logins in a row, so these are repeated slowly. */
const retrySeconds = { lost: { min: 1, max: 60 }, ssh: { min: 30, max: 900 } }
const steadyMs = 60_000
const stopMs = 30_000

async function runConnect(context: Context): Promise<number> {
  const hosts = [...new Set(context.args.words)]
  if (hosts.length === 0) throw usageFailure('expected the ssh hosts of your clusters')
  const stopping = new AbortController()
  const undoStop = context.terminal.onStop(() => stopping.abort())
  const { signal } = stopping
  const session = { context, board: openSwitchboard(), signal, logins: Promise.resolve() }
  let fault: string | undefined
  await Promise.all(
    hosts.map(async (host) => {
      const why = await keepConnected(session, host)
      fault ??= why
      stopping.abort()
    }),
  )
  undoStop()
  if (fault !== undefined) throw failure('not_set_up', fault)
  return exitCodes.done
}

/** Returns why the host is not set up, or undefined once the command is stopped. */
async function keepConnected(session: Session, host: string): Promise<string | undefined> {
  const { context, signal } = session
  let seconds = 0
  let wasUp = false
  while (!signal.aborted) {
    const onLogin = await turnToLogIn(session)
    if (signal.aborted) break
    const startedEpochMs = context.terminal.nowEpochMs()
    const { why, kind } = await connectOnce(session, host, { onLogin, onUp: () => (wasUp = true) })
    if (signal.aborted) break
    // A site that has worked may be in maintenance, which must not stop the others.
    if (kind === 'final' && !wasUp) return `${host}: ${why}`
    onLogin()
    const { min, max } = retrySeconds[kind === 'ssh' ? 'ssh' : 'lost']
    const wasSteady = kind === 'lost' && context.terminal.nowEpochMs() - startedEpochMs > steadyMs
    seconds = wasSteady ? min : Math.min(max, Math.max(min, 2 * seconds))
    report(session, host, 'down', `${why}; trying again in ${formatDuration(seconds)}`)
    await delay(seconds * 1000, undefined, { signal }).catch(() => undefined)
  }
  return undefined
}

/**
 * One host logs in at a time, so that a password cannot go to the prompt of another cluster.
 * Returns the function that ends the turn. Stopping the command ends it too.
 */
async function turnToLogIn(session: Session): Promise<() => void> {
  const { signal, logins: earlier } = session
  const { promise, resolve } = Promise.withResolvers<void>()
  const end = (): void => {
    signal.removeEventListener('abort', end)
    resolve()
  }
  signal.addEventListener('abort', end)
  session.logins = promise
  await earlier
  return end
}

/** Resolves when ssh has exited. */
async function connectOnce(
  session: Session,
  host: string,
  { onLogin, onUp }: Record<'onLogin' | 'onUp', () => void>,
): Promise<Ending> {
  const { context, board, signal } = session
  const address = { destination: host }
  const { child, socket } = openSsh(address, context.terminal, ['start', '--attached'])
  let wire: Wire | undefined
  let site: string | undefined
  let ending: Ending | undefined
  let deadline = setTimeout(() => end('ssh', 'ssh did not log in'), connectMs)

  function end(kind: Ending['kind'], why: string): void {
    if (ending) return
    ending = { kind, why }
    if (site !== undefined) board.remove(site)
    clearTimeout(deadline)
    deadline = setTimeout(() => child.kill(), wire ? stopMs : 0)
    wire?.stop()
    // The end of its input stops the daemon, and then ssh.
    socket.resume().end()
  }

  function onMessage(message: Message): void {
    if (message.kind === 'error') return end(message.isFinal ? 'final' : 'lost', message.message)
    if (message.kind === 'hello' && site === undefined) {
      const why = board.add(message, wire!)
      if (why !== undefined) return end('final', why)
      site = message.site
      if (message.federation === undefined && board.sitesUp().length === 0)
        report(session, host, 'waiting', `${site} joins as soon as ${message.ownSites[0]} is up`)
    }
    if (site === undefined) return
    board.receive(site, message)
    if (message.kind !== 'up') return
    onUp()
    report(session, host, 'up', `${site} is up; connected: ${board.sitesUp().join(', ')}`)
  }

  let text = ''
  socket.on('data', function readMarker(bytes: Buffer) {
    // The shell's startup files may print something first.
    text = (text + bytes.toString('latin1')).slice(-greetingBytesMax)
    if (ending || !text.includes(marker)) return
    socket.off('data', readMarker)
    clearTimeout(deadline)
    onLogin()
    wire = openWire(socket, {
      onMessage,
      onChannel: (to, frame) => site !== undefined && board.forward(site, to, frame),
      onClose: (why) => end('lost', why),
    })
    wire.send({ kind: 'ping' })
  })
  const onAbort = (): void => end('lost', 'stopped')
  signal.addEventListener('abort', onAbort)
  // A shared ssh connection keeps standard error open, so `close` may never be emitted.
  const status = await new Promise<number | null>((resolve) =>
    child.once('exit', resolve).once('error', () => resolve(null)),
  )
  if (wire && !socket.readableEnded && !ending) await readToEnd(socket)
  const { code, message } = sshFailure(address, status)
  end(code === 'ssh' ? 'ssh' : 'final', message)
  signal.removeEventListener('abort', onAbort)
  clearTimeout(deadline)
  socket.destroy()
  child.stderr?.destroy()
  return ending!
}

/** The site's last message may be unread when ssh exits. The wire ends a socket that stays open. */
function readToEnd(socket: NodeJS.EventEmitter): Promise<unknown> {
  return new Promise((resolve) => {
    for (const event of ['end', 'close', 'finish']) socket.once(event, resolve)
  })
}

function report(
  { context: { terminal, json }, board }: Session,
  host: string,
  state: 'up' | 'waiting' | 'down',
  message: string,
): void {
  const time = new Date(terminal.nowEpochMs()).toTimeString().slice(0, 8)
  void terminal.out.write(
    json
      ? `${JSON.stringify({ host, state, message, sitesUp: board.sitesUp() })}\n`
      : `${time} ${host}: ${printable(message)}\n`,
  )
}
