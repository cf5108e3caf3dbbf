// `gridnode job exec` and `gridnode job shell`: start a process in the environment of a running task.

import type { Readable } from 'node:stream'
import type { Exec } from '../../protocol/rules/jobs/request.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import type { Sink } from '../base/terminal.ts'
import { freshNonce } from '../base/user-key.ts'
import { type JobHome } from '../jobs/job-home.ts'
import { homeByUniqueName } from '../jobs/job-lookup.ts'
import { selectRunningTask } from '../jobs/select-task.ts'
import { openSession, type Session } from '../jobs/session.ts'

const task: OptionTable = {
  task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
}

export const exec: Command = {
  usage: ['[options] JOB [--] COMMAND [ARG...]'],
  about:
    'Runs a command in the working directory, environment and resource allocation of a running ' +
    'task. Its standard output, standard error and exit code become those of gridnode.',
  options: {
    ...task,
    input: { kind: 'flag', short: 'i', shownAs: 'stdin', help: 'forward standard input' },
  },
  examples: [
    ['gridnode job exec 3f2a -- ps ax', "list the task's processes"],
    ['gridnode job exec 3f2a --task 7 -- kill -USR1 42', 'signal a process of task 7'],
    ['gridnode job exec 3f2a -- tar cf - out | tar xf -', 'copy a directory from the task'],
  ],
  notes:
    'The command is terminated when the task finishes, when you press Ctrl-C, or when the ' +
    'connection is lost, as when a daemon restarts. Only the owner of the job, or the user to ' +
    'whom a rented machine is assigned, can run commands. With ' +
    'some schedulers, startup takes about a second.',
  stopAtWord: 2,
  run: runExec,
}

export const shell: Command = {
  usage: ['[options] JOB [COMMAND...]'],
  about:
    'Opens an interactive shell in the environment of a running task. The session lasts until ' +
    'you exit the shell or the task finishes. All keys, including Ctrl-C, are sent to the ' +
    'shell. As with ssh, the shell runs COMMAND instead if one is given, without a terminal.',
  options: task,
  examples: [
    ['gridnode job shell 3f2a', "open a shell in the job's running task"],
    ["rsync -a -e 'gridnode job shell' 3f2a:out .", 'update a copy of a directory of the task'],
  ],
  stopAtWord: 2,
  run: runShell,
}

async function runExec(context: Context): Promise<number> {
  const { words, rest = [] } = context.args
  const [jobArg, ...more] = words
  const command = [...more, ...rest]
  if (command.length === 0) {
    throw usageFailure('expected a job and a command, such as 3f2a -- ps ax')
  }
  const home = await homeByUniqueName(context, jobArg)
  const number = await selectRunningTask(context, home)
  const forwardsInput = context.args.flag('input')
  return runSession(context, home, { task: number, command, terminal: 0, forwardsInput })
}

async function runShell(context: Context): Promise<number> {
  const { args, terminal } = context
  const [jobArg, ...more] = args.words
  const home = await homeByUniqueName(context, jobArg)
  const number = await selectRunningTask(context, home)
  const line = [...more, ...(args.rest ?? [])].join(' ')
  if (line !== '') {
    const command = ['/bin/sh', '-c', line]
    return runSession(context, home, { task: number, command, terminal: 0, forwardsInput: true })
  }
  const isTyped = terminal.keyboard?.tty === true
  terminal.keyboard?.raw(isTyped)
  try {
    return await runSession(context, home, {
      task: number,
      command: ['/bin/sh', '-i'],
      terminal: 1,
      forwardsInput: true,
    })
  } finally {
    terminal.keyboard?.raw(false)
  }
}

interface SessionOptions {
  readonly task: number
  readonly command: readonly string[]
  readonly terminal: 0 | 1
  readonly forwardsInput: boolean
}

/** Ctrl-D. */
const endOfInput = Buffer.from([4])

async function runSession(
  context: Context,
  home: JobHome,
  options: SessionOptions,
): Promise<number> {
  const keyboard = options.forwardsInput ? context.terminal.keyboard : undefined
  const start: Exec = {
    session: freshNonce(),
    task: options.task,
    command: [...options.command],
    terminal: options.terminal,
    rows: keyboard?.rows() ?? 0,
    columns: keyboard?.columns() ?? 0,
  }
  const stopping = new AbortController()
  const removeStopListener = context.terminal.onStop(() => stopping.abort())
  try {
    const session = await openSession(context, home, start, stopping.signal)
    return await copyStreams(context, session, options)
  } catch (error) {
    if (stopping.signal.aborted) return exitCodes.interrupted
    throw error
  } finally {
    removeStopListener()
  }
}

async function copy(from: Readable, to: Sink): Promise<void> {
  for await (const bytes of from) await to.write(bytes as Uint8Array)
}

async function copyStreams(
  { terminal }: Context,
  session: Session,
  options: SessionOptions,
): Promise<number> {
  const { stream } = session
  const keyboard = options.forwardsInput ? terminal.keyboard : undefined
  const stopReading = keyboard?.onBytes(
    (bytes) =>
      stream.write(bytes) ? undefined : new Promise((resolve) => stream.once('drain', resolve)),
    () => {
      if (options.terminal === 1) stream.write(endOfInput)
      else stream.end()
    },
  )
  const stopResizing = keyboard?.onResize?.(() =>
    session.resize({ rows: keyboard.rows(), columns: keyboard.columns() }),
  )
  if (!keyboard) stream.end()
  try {
    await Promise.all([copy(stream, terminal.out), copy(session.errors, terminal.err)])
    return session.exit()?.code ?? exitCodes.failed
  } finally {
    stopReading?.()
    stopResizing?.()
    stream.destroy()
  }
}
