// `gridnode job forward`: forwards local TCP ports to ports of a running task [PORT-3], or a port of
// running tasks to this machine (jobs/reverse/).

import { once } from 'node:events'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { parseDurationSeconds } from '../../protocol/base/units.ts'
import { isOwnAccount } from '../base/bridge.ts'
import type { Command, Context } from '../base/command.ts'
import {
  exitCodes,
  failure,
  hasCode,
  messageOf,
  usageFailure,
  type CommandFailure,
} from '../base/failure.ts'
import { jsonText, printable } from '../base/output.ts'
import type { JobHome } from '../jobs/job-home.ts'
import { homeByUniqueName } from '../jobs/job-lookup.ts'
import { copyConnection } from '../jobs/port-connection.ts'
import { runReverse } from '../jobs/reverse/reverse-forward.ts'
import { selectTask } from '../jobs/select-task.ts'
import { noPort, openTaskPort, type TaskPort } from '../jobs/task-port.ts'

export const forward: Command = {
  usage: [
    '[options] JOB [LOCAL:]PORT...',
    '[options] -R PORT[:LOCAL] JOB [-- COMMAND...]',
    '[options] -R PORT[:LOCAL] --name PATTERN [-- COMMAND...]',
  ],
  about:
    'Forwards a port of this machine to a TCP port on which a running task listens, ' +
    'at any site. Waits until the task runs and listens, then prints the local address. ' +
    'Without LOCAL, the local port is PORT, or a free port if PORT is in use. ' +
    'With -R, as with ssh, 127.0.0.1:PORT in each running task leads to the port LOCAL of this ' +
    'machine instead. With COMMAND, this lasts until COMMAND exits, and returns its exit code.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
    timeout: {
      kind: 'value',
      value: 'DURATION',
      help: 'how long a running task may take to listen (default: 10m)',
    },
    reverse: {
      kind: 'list',
      short: 'R',
      value: 'PORT[:LOCAL]',
      help: 'forward PORT of the tasks to LOCAL (default: PORT)',
    },
    name: {
      kind: 'value',
      value: 'PATTERN',
      help: 'with -R: select your current and future jobs by name; * and ? are wildcards',
    },
    'worker-ports': {
      kind: 'value',
      value: 'FIRST-LAST',
      help: "with -R: a task's listener on these ports of A.B.C.D appears at 127.B.C.D",
    },
  },
  examples: [
    [
      'gridnode job forward $(gridnode submit -q -- jupyter lab --port 8888) 8888',
      'start a notebook and connect to it',
    ],
    ['gridnode job forward 3f2a 16006:6006', 'forward local port 16006 to port 6006'],
    [
      "gridnode job forward -R 24321 --name 'parsl.*' -- python run.py",
      'let the workers that a program submits connect to it',
    ],
  ],
  notes:
    'Only your own account can connect to the local port, and only a listener of the ' +
    'task itself is reached. The command continues when a daemon restarts or the task is ' +
    'rescheduled, and exits when the task finishes.\n\n' +
    'With -R, only processes of the selected tasks can connect, and only a listener of your own ' +
    'account is reached. The port opens shortly after a task starts, so the task must retry. ' +
    'The sites that run the tasks can use the port too; restrict them with --sites.',
  run: runForward,
}

interface Mapping {
  readonly local: number | undefined
  readonly port: number
}

const loopback = '127.0.0.1'
/** Each port keeps one of the task's sessions ready. */
const portsMax = 8
const connectionsMax = 64
const probeMs = 500
const connectMs = 60_000
/** The same note is printed at most once in this time. */
const repeatMs = 60_000
const notesMax = 4_096

async function runForward(context: Context): Promise<number> {
  const { args, terminal } = context
  const note = openNotes(context)
  if (args.list('reverse').length > 0) return runReverse(context, note)
  const misplaced = ['name', 'worker-ports'].find((name) => args.value(name) !== undefined)
  if (misplaced !== undefined) throw usageFailure(`--${misplaced} requires --reverse`)
  if (args.rest?.length) throw usageFailure('a command after -- requires --reverse')
  const [jobArg, ...words] = args.words
  const mappings = parseMappings(words)
  const timeoutSeconds = parseDurationSeconds(args.value('timeout') ?? '10m')
  if (timeoutSeconds === undefined) {
    throw usageFailure(`--timeout: expected a duration such as 30s, got '${args.value('timeout')}'`)
  }
  const home = await homeByUniqueName(context, jobArg)
  const task = selectTask(context, home)
  const ending = new AbortController()
  const { signal } = ending
  const removeStopListener = terminal.onStop(() => ending.abort('interrupted'))
  const onWaiting = (reason: string): void => note(`waiting: ${reason}`)
  const onEnd = (error: unknown): void => ending.abort(error)
  const targets = mappings.map((mapping) => ({
    ...mapping,
    remote: openTaskPort(context, { home, task, port: mapping.port, signal, onWaiting, onEnd }),
  }))
  try {
    for (const target of targets) {
      await waitForListener(context, target, { timeoutSeconds, signal, onWaiting })
    }
    // Listening any earlier could take the port from a task on this machine.
    const ports = []
    for (const target of targets) {
      const server = await listen(target, signal)
      server.on('connection', (socket) => void serve(socket, target.remote, { signal, note }))
      ports.push({ local: (server.address() as AddressInfo).port, port: target.port })
    }
    await announce(context, home, { task, ports })
    if (!signal.aborted) await once(signal, 'abort')
    if (!isFinished(signal.reason)) throw signal.reason
    note(signal.reason.message)
    return exitCodes.done
  } catch (error) {
    if (signal.reason === 'interrupted') return exitCodes.interrupted
    throw error
  } finally {
    removeStopListener()
    ending.abort()
  }
}

function isFinished(error: unknown): error is CommandFailure {
  return hasCode(error, 'task_finished')
}

function parseMappings(words: readonly string[]): Mapping[] {
  if (words.length === 0 || words.length > portsMax) {
    throw usageFailure(`expected a job and 1 to ${portsMax} ports, such as 3f2a 8888`)
  }
  return words.map((word) => {
    const [, local, port] = /^(?:([0-9]{1,5}):)?([0-9]{1,5})$/.exec(word) ?? []
    if (!(Number(port) >= 1 && Number(port) <= 65_535) || Number(local) > 65_535) {
      throw usageFailure(`expected PORT or LOCAL:PORT, with ports from 1 to 65535, got '${word}'`)
    }
    return { local: local === undefined ? undefined : Number(local), port: Number(port) }
  })
}

function openNotes({ terminal }: Context): (text: string) => void {
  const printed = new Map<string, number>()
  return (text) => {
    const epochMs = terminal.nowEpochMs()
    for (const [old, printedEpochMs] of printed) {
      if (epochMs - printedEpochMs < repeatMs && printed.size < notesMax) break
      printed.delete(old)
    }
    if (printed.has(text)) return
    printed.set(text, epochMs)
    void terminal.err.write(`${printable(text)}\n`)
  }
}

async function waitForListener(
  { terminal }: Context,
  { port, remote }: Mapping & { readonly remote: TaskPort },
  options: {
    readonly timeoutSeconds: number
    readonly signal: AbortSignal
    onWaiting(reason: string): void
  },
): Promise<void> {
  let reply = await remote.probe()
  const untilEpochMs = terminal.nowEpochMs() + options.timeoutSeconds * 1_000
  while (reply.state !== 'ok') {
    const missing = noPort(port, reply)
    if (reply.state === 'foreign' || terminal.nowEpochMs() >= untilEpochMs) throw missing
    options.onWaiting(missing.message)
    try {
      await terminal.sleep(probeMs, options.signal)
      reply = await remote.probe()
    } catch (error) {
      if (!isFinished(error)) throw error
      throw failure('no_port', `${error.message} without listening on port ${port}`)
    }
  }
}

async function listen({ local, port }: Mapping, signal: AbortSignal): Promise<Server> {
  const server = createServer({ noDelay: true, pauseOnConnect: true, allowHalfOpen: true })
  server.maxConnections = connectionsMax
  try {
    await once(server.listen({ host: loopback, port: local ?? port, signal }), 'listening', {
      signal,
    })
    return server
  } catch (error) {
    signal.throwIfAborted()
    if (local === undefined) return listen({ local: 0, port }, signal)
    const { code } = error as NodeJS.ErrnoException
    const why = code === 'EADDRINUSE' ? 'it is in use' : messageOf(error)
    throw failure('listen', `cannot listen on port ${local}: ${why}; choose another LOCAL port`)
  }
}

async function announce(
  { terminal, json }: Context,
  home: JobHome,
  { task, ports }: { readonly task: number; readonly ports: readonly Mapping[] },
): Promise<void> {
  const { job } = home
  const { taskRows } = await home.status(String(task)).catch(() => home.detail)
  const site = taskRows.find((row) => row.task === task)?.site ?? ''
  if (json) return terminal.out.write(jsonText({ job, task, site, address: loopback, ports }))
  const target = `${home.detail.tasks.total > 1 ? `task ${task} of ` : ''}${home.label}`
  const at = site && ` at ${printable(site)}`
  const lines = ports.map(
    ({ local, port }) => `Forwarding ${loopback}:${local} to port ${port} of ${target}${at}.`,
  )
  await terminal.out.write(`${lines.join('\n')} Press Ctrl-C to stop.\n`)
}

/** Serves one connection. Its failure affects no other. */
async function serve(
  socket: Socket,
  remote: TaskPort,
  { signal, note }: { readonly signal: AbortSignal; note(text: string): void },
): Promise<void> {
  const closing = new AbortController()
  const reset = (): void => {
    if (!socket.destroyed) socket.resetAndDestroy()
  }
  const timeout = setTimeout(() => {
    note('closed a connection: the task was unavailable for a minute')
    reset()
  }, connectMs)
  signal.addEventListener('abort', reset, { once: true })
  socket.on('error', () => undefined)
  socket.once('close', () => {
    clearTimeout(timeout)
    signal.removeEventListener('abort', reset)
    // After a regular close, the last of the input may still be on its way to the task.
    if (!socket.readableEnded || !socket.writableFinished) closing.abort()
  })
  try {
    if (!(await isOwnAccount(socket.remotePort ?? 0, socket.localPort ?? 0))) {
      throw failure('not_allowed', 'it came from another account')
    }
    const session = await remote.connect(closing.signal)
    clearTimeout(timeout)
    copyConnection(socket, session, { reset, note })
  } catch (error) {
    if (!closing.signal.aborted && !signal.aborted) note(`closed a connection: ${messageOf(error)}`)
    reset()
  }
}
