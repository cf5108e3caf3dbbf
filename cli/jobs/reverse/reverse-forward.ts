// `gridnode job forward --reverse`: keeps one session in each selected task, through which the task
// reaches one port of this machine [PORT-4].
//
// Invariants: the failure of one task is reported at once, and affects no other. The forwarding ends
// with this process.

import { spawn } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { constants } from 'node:os'
import type { PortRange } from '../../../node/web/channel-frames.ts'
import { formatRanges, rangesOf } from '../../../protocol/base/ranges.ts'
import { taskIndex } from '../../base/argument-values.ts'
import { isOwnListener } from '../../base/bridge.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure, hasCode, messageOf, usageFailure } from '../../base/failure.ts'
import { jsonText, printable } from '../../base/output.ts'
import { freshNonce, userName } from '../../base/user-key.ts'
import { homeByUniqueName } from '../job-lookup.ts'
import { assignedMachines } from '../select-task.ts'
import { ignoreTemporary, openWhenRunning } from '../task-port.ts'
import { noListenerText, serveReverse, type ReversePorts } from './reverse-session.ts'
import { tasksByName, tasksOfJob, type FindTasks, type RunningTask } from './running-tasks.ts'

interface Forwarding {
  readonly ports: ReversePorts
  readonly find: FindTasks
  readonly signal: AbortSignal
  readonly note: (text: string) => void
}

const pollMs = 1_000
/** A user's share of the streams of an idle site [STREAM-2]. */
const tasksMax = 512

export async function runReverse(context: Context, note: Forwarding['note']): Promise<number> {
  const { args, terminal, json } = context
  const ports = portsOf(context)
  const { find, selection, title } = await selectTasks(context, note)
  // An invalid selection or login fails before the command starts.
  if (!(await find())) throw failure('task_finished', `${title} has finished`)
  const { port, local, workerPorts } = ports
  await (args.rest ? terminal.err : terminal.out).write(
    json
      ? jsonText({ ...selection, address: '127.0.0.1', reverse: { port, local }, workerPorts })
      : `Forwarding port ${port} of ${printable(title)} to 127.0.0.1:${local}.\n`,
  )
  const ending = new AbortController()
  const { signal } = ending
  setMaxListeners(0, signal)
  const forwarding = forwardAll(context, { ports, find, signal, note })
  const removeStopListener = args.rest ? undefined : terminal.onStop(() => ending.abort())
  try {
    if (!args.rest) return await forwarding
    // The command may have results to save, so it outlives a failure.
    forwarding.catch((error: unknown) => {
      if (!signal.aborted) note(`forwarding has ended: ${messageOf(error)}`)
      ending.abort()
    })
    return await runCommand(context, args.rest)
  } catch (error) {
    if (signal.aborted) return exitCodes.interrupted
    throw error
  } finally {
    removeStopListener?.()
    ending.abort()
  }
}

function portsOf({ args }: Context): ReversePorts {
  const [mapping = '', ...more] = args.list('reverse')
  if (more.length > 0) throw usageFailure('--reverse takes one port; run one command for each')
  const { first: port, last: local } = parsePair(mapping, ':') ?? {}
  if (port === undefined || local === undefined || port < 1_024) {
    throw usageFailure(
      `--reverse: expected PORT or PORT:LOCAL, with a PORT from 1024 to 65535, got '${mapping}'`,
    )
  }
  const range = args.value('worker-ports')
  const workerPorts = range === undefined ? undefined : parsePair(range, '-')
  if (range !== undefined && (!workerPorts || workerPorts.first > workerPorts.last)) {
    throw usageFailure(`--worker-ports: expected a range such as 9000-9099, got '${range}'`)
  }
  if (
    workerPorts &&
    [port, local].some((one) => one >= workerPorts.first && one <= workerPorts.last)
  ) {
    throw usageFailure('--worker-ports must not include the port of --reverse')
  }
  return { port, local, workerPorts, secret: freshNonce() }
}

/** A single port is both the first and the last. */
function parsePair(text: string, separator: string): PortRange | undefined {
  const words = text.split(separator)
  const isPort = (word: string): boolean => /^[1-9][0-9]*$/.test(word) && Number(word) <= 65_535
  if (words.length > 2 || !words.every(isPort)) return undefined
  return { first: Number(words[0]), last: Number(words.at(-1)) }
}

async function selectTasks(
  context: Context,
  note: Forwarding['note'],
): Promise<{ readonly find: FindTasks; readonly selection: object; readonly title: string }> {
  const { args } = context
  const [name, task] = [args.value('name'), taskIndex(args.value('task'))]
  if (name === '' || args.words.length !== (name === undefined ? 1 : 0)) {
    throw usageFailure('with --reverse, expected either one job or --name PATTERN')
  }
  if (args.rest?.length === 0) throw usageFailure('expected a command after --')
  if (args.value('timeout') !== undefined) throw usageFailure('--timeout conflicts with --reverse')
  if (name !== undefined) {
    if (task !== undefined) throw usageFailure('--task conflicts with --name')
    const find = tasksByName(context, name, note)
    return { find, selection: { name }, title: `your jobs named ${name}` }
  }
  const home = await homeByUniqueName(context, args.words[0])
  const assigned = formatRanges(rangesOf(assignedMachines(context.terminal, home.detail)))
  // A session would be refused only once the task runs and the user's server listens.
  if (home.detail.isOthers && home.detail.user !== userName(context.terminal) && assigned === '') {
    throw failure('not_found', `job ${home.label} not found, or not accessible to you`)
  }
  const find = tasksOfJob(home, task?.toString() ?? home.name.tasks ?? (assigned || undefined))
  return { find, selection: { job: home.job }, title: `job ${home.label}` }
}

/** Returns when the job has finished. Throws if one job is selected and all its tasks are refused. */
async function forwardAll(context: Context, forwarding: Forwarding): Promise<number> {
  const { ports, find, signal, note } = forwarding
  const served = new Set<string>()
  /** A refused task is tried again only at another host. */
  let refusals = new Map<string, unknown>()
  let code: number = exitCodes.done
  const nameOf = ({ home, task }: RunningTask): string => `${home.job}[${task}]`
  const placeOf = (one: RunningTask): string => `${nameOf(one)} at ${one.host}`
  const serve = async (one: RunningTask): Promise<void> => {
    served.add(nameOf(one))
    try {
      await serveTask(context, one, {
        ...forwarding,
        note: (text) => note(`${nameOf(one)}: ${text}`),
      })
    } catch (error) {
      if (signal.aborted || hasCode(error, 'task_finished')) return
      note(`${placeOf(one)}: not forwarded: ${messageOf(error)}`)
      refusals.set(placeOf(one), error)
      code = exitCodes.failed
    } finally {
      served.delete(nameOf(one))
    }
  }
  for (;;) {
    const running = await find().catch((error: unknown) => {
      ignoreTemporary(error)
      note(`waiting: ${messageOf(error)}`)
      return []
    })
    if (!running) return code
    const places = new Set(running.map(placeOf))
    refusals = new Map([...refusals].filter(([place]) => places.has(place)))
    const isAllRefused = places.size > 0 && refusals.size === places.size
    if (isAllRefused && context.args.words.length > 0) throw [...refusals.values()][0]
    const fresh = running.filter((one) => !served.has(nameOf(one)) && !refusals.has(placeOf(one)))
    // Starting any earlier, a task on this machine could take the port from the server.
    if (fresh.length > 0 && !(await isOwnListener(ports.local))) {
      note(`waiting: ${noListenerText(ports.local)}`)
    } else {
      const free = tasksMax - served.size
      if (fresh.length > free) note(`waiting: at most ${tasksMax} tasks are forwarded at one time`)
      for (const one of fresh.slice(0, free)) void serve(one)
    }
    await context.terminal.sleep(pollMs, signal)
  }
}

/** @throws CommandFailure `task_finished` in the usual case */
async function serveTask(
  context: Context,
  { home, task }: RunningTask,
  { ports, signal, note }: Forwarding,
): Promise<never> {
  const onWaiting = (reason: string): void => note(`waiting: ${reason}`)
  const target = { home, task, port: ports.port, isReverse: true, onWaiting }
  for (;;) {
    const session = await openWhenRunning(context, target, signal)
    await serveReverse(session.stream, ports, note)
    signal.throwIfAborted()
    const { code, detail } = session.exit() ?? {}
    // At the end of the task, the program is killed by a signal.
    const problem = code === 1 ? detail : session.stream.errored?.message
    if (problem) note(`closed all connections: ${problem}`)
    await context.terminal.sleep(pollMs, signal)
  }
}

/** The terminal sends Ctrl-C to the command too, which needs its connections to stop its workers. */
async function runCommand(
  { terminal }: Context,
  [program = '', ...args]: readonly string[],
): Promise<number> {
  const child = spawn(program, args, { stdio: 'inherit', env: terminal.env, cwd: terminal.cwd })
  const terminate = (): void => void child.kill()
  const removeInterruptListener = terminal.onInterrupt(() => undefined)
  process.on('SIGTERM', terminate)
  try {
    await once(child, 'exit')
    return child.exitCode ?? 128 + constants.signals[child.signalCode!]
  } catch (error) {
    throw failure('not_found', `cannot run ${program}: ${messageOf(error)}`)
  } finally {
    removeInterruptListener()
    process.off('SIGTERM', terminate)
  }
}
