// `gridnode exec` and `gridnode shell`: start a process in the environment of a running task.

import { fromBase64, toBase64 } from '../../protocol/base/crypto.ts'
import type { Exec } from '../../protocol/rules/jobs/request.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { freshNonce } from '../base/user-key.ts'
import { homeOf, requestFromTask, type JobHome } from '../jobs/job-home.ts'
import { selectTask } from '../jobs/select-task.ts'

const task: OptionTable = {
  task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
}

export const exec: Command = {
  usage: ['[options] JOB -- COMMAND [ARG...]'],
  about:
    'Runs a command in the working directory, environment and resource allocation of a running ' +
    'task. Standard output and standard error are merged. The exit code is that of the command.',
  options: {
    ...task,
    input: { kind: 'flag', short: 'i', shownAs: 'stdin', help: 'forward standard input' },
  },
  examples: [
    ['gridnode exec 3f2a -- ps ax', "list the task's processes"],
    ['gridnode exec 3f2a --task 7 -- kill -USR1 42', 'signal a process of task 7'],
  ],
  notes:
    'The command is terminated when the task finishes, when you press Ctrl-C, or when its ' +
    'output has not been read for a minute. Only the owner of the job can run commands. With ' +
    'some schedulers, startup takes about a second.',
  run: runExec,
}

export const shell: Command = {
  usage: ['[options] JOB'],
  about:
    'Opens an interactive shell in the environment of a running task. The session lasts until ' +
    'you exit the shell or the task finishes. All keys, including Ctrl-C, are sent to the ' +
    'shell.',
  options: task,
  examples: [['gridnode shell 3f2a', "open a shell in the job's running task"]],
  run: runShell,
}

async function runExec(context: Context): Promise<number> {
  const { words, rest = [] } = context.args
  const [jobArg, ...more] = words
  if (more.length > 0 || rest.length === 0) {
    throw usageFailure("expected a job, '--' and a command, such as 3f2a -- ps ax")
  }
  const home = await homeOf(context, jobArg)
  const number = selectTask(home, context.args.value('task'))
  const forwardsInput = context.args.flag('input')
  return exchangeStreams(context, home, { task: number, command: rest, terminal: 0, forwardsInput })
}

async function runShell(context: Context): Promise<number> {
  const { args, terminal } = context
  const [jobArg, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected one job, got ${args.words.length} arguments`)
  const home = await homeOf(context, jobArg)
  const number = selectTask(home, args.value('task'))
  const isTyped = terminal.keyboard?.tty === true
  terminal.keyboard?.raw(isTyped)
  try {
    return await exchangeStreams(context, home, {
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

interface ExecResponse {
  readonly bytes: string
  /** Number of input bytes received. */
  readonly taken: number
  readonly over: number
  readonly code: number
}

const inputBytesMax = 48 * 1024
/** Ctrl-D. */
const endOfInput = Buffer.from([4])

/**
 * Polls until the process exits. Each request carries the input since the previous one and waits
 * briefly for output. With a terminal, the wait is too short to notice.
 */
async function exchangeStreams(
  context: Context,
  home: JobHome,
  options: SessionOptions,
): Promise<number> {
  const { terminal } = context
  const session = freshNonce()
  const keyboard = options.forwardsInput ? terminal.keyboard : undefined
  let typed = Buffer.alloc(0)
  let isEnd = keyboard === undefined
  const undo = keyboard?.onBytes(
    (bytes) => {
      typed = Buffer.concat([typed, bytes])
    },
    () => {
      // A terminal signals end of input with Ctrl-D, so the shell first reads the pending input.
      if (options.terminal === 1) typed = Buffer.concat([typed, endOfInput])
      else isEnd = true
    },
  )
  let [offset, before, isFirst] = [0, 0, true]
  const send = (input: Uint8Array, at: number, leave?: 1): Promise<ExecResponse> => {
    const request: Exec = {
      session,
      task: options.task,
      command: isFirst ? [...options.command] : [],
      terminal: options.terminal,
      rows: keyboard?.rows() ?? 0,
      columns: keyboard?.columns() ?? 0,
      input: toBase64(input),
      before,
      end: isEnd && input.length === typed.length ? 1 : 0,
      ...(leave && { leave }),
    }
    const args = { offset: at }
    return requestFromTask<ExecResponse>(context, home, {
      verb: 'exec',
      params: { exec: request },
      args,
    })
  }
  let isInterrupted = false
  const removeStopListener = terminal.onStop(() => (isInterrupted = true))
  try {
    for (;;) {
      if (isInterrupted && !isFirst) {
        await send(new Uint8Array(), offset, 1).catch(() => undefined)
        return exitCodes.interrupted
      }
      const input = typed.subarray(0, inputBytesMax)
      const response = await send(input, offset)
      isFirst = false
      const taken = Math.max(0, response.taken - before)
      before += taken
      typed = typed.subarray(taken)
      const bytes = fromBase64(response.bytes) ?? new Uint8Array()
      offset += bytes.length
      if (bytes.length > 0) await terminal.out.write(bytes)
      if (response.over === 1) return response.code === 0 ? exitCodes.done : response.code
    }
  } finally {
    removeStopListener()
    undo?.()
  }
}
