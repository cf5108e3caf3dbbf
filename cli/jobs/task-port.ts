// Opens connections to a TCP port of a running task, each in its own session [PORT-1].
//
// Invariants: one session is kept ready, because a scheduler may be slow to start one. That session
// ends with the task, so the job's status is polled only while there is none. A session that cannot
// be opened is retried until the task has finished, wherever it runs by then [PORT-3].

import { reverseWord } from '../../node/web/channel-frames.ts'
import { parsePortReply, type PortCommand, type PortReply } from '../../node/web/session.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure } from '../base/failure.ts'
import { freshNonce } from '../base/user-key.ts'
import type { JobHome } from './job-home.ts'
import { openSession, type Session } from './session.ts'

interface PortTarget {
  readonly home: Pick<JobHome, 'job' | 'site' | 'status'>
  readonly task: number
  readonly port: number
  /** The session listens on the port instead of connecting to it [PORT-4]. */
  readonly isReverse?: boolean
  /** Reports why a session is delayed. */
  onWaiting(reason: string): void
}

interface TaskPortOptions extends PortTarget {
  /** Closes all sessions. */
  readonly signal: AbortSignal
  /** Reports that no further session can be opened. The code is `task_finished` in the usual case. */
  onEnd(error: unknown): void
}

export interface TaskPort {
  /** Waits until the task runs, and checks the port without connecting to it. */
  probe(): Promise<PortReply>
  /** Aborting `signal` closes the connection. @throws CommandFailure `no_port` */
  connect(signal: AbortSignal): Promise<Session>
}

/** A session that is open or being opened. */
interface Attempt {
  readonly session: Promise<Session>
  close(): void
}

/** Failures that end when a daemon has restarted, or when the task has started again. */
const temporaryCodes = ['unreachable', 'peer_down', 'not_running', 'busy', 'stopping', 'timeout']
const finishedStates = ['done', 'failed', 'cancelled']
/** The exit codes of a shell that cannot find or execute a program. */
const notExecutableCodes = [126, 127]
const retryFirstMs = 100
const retryMaxMs = 2_000
const replyMs = 60_000
const replyBytesMax = 64 * 1024

export function openTaskPort(context: Context, options: TaskPortOptions): TaskPort {
  function prepare(delayMs = 0): Attempt {
    const closing = new AbortController()
    const signal = AbortSignal.any([options.signal, closing.signal])
    const attempt: Attempt = {
      session: context.terminal
        .sleep(delayMs, signal)
        .then(() => openWhenRunning(context, options, signal)),
      close: () => closing.abort(),
    }
    attempt.session.then(
      ({ stream }) => {
        const replace = (): void => {
          if (ready !== attempt || signal.aborted) return
          attempt.close()
          ready = prepare(retryFirstMs)
        }
        if (stream.destroyed) replace()
        else stream.once('close', replace)
      },
      (error: unknown) => {
        if (!signal.aborted) options.onEnd(error)
      },
    )
    return attempt
  }
  let ready = prepare()

  return {
    async probe() {
      for (;;) {
        const reply = await send(await ready.session, 'probe').catch(ignoreTemporary)
        if (reply) return reply
        await context.terminal.sleep(retryFirstMs, options.signal)
      }
    },
    async connect(signal) {
      for (;;) {
        signal.throwIfAborted()
        const taken = ready
        ready = prepare()
        signal.addEventListener('abort', () => taken.close(), { once: true })
        const session = await taken.session
        // None of the connection's bytes have been sent, so another session can take over.
        const reply = await send(session, 'connect').catch(ignoreTemporary)
        if (reply?.state === 'ok') return session
        taken.close()
        if (reply) throw noPort(options.port, reply)
      }
    },
  }
}

export function noPort(port: number, { state, listening }: PortReply): CommandFailure {
  const problem =
    state === 'foreign'
      ? `port ${port} on the task's node belongs to another account or task`
      : listening.includes(port)
        ? `the task listens on port ${port}, but not at an address that can be reached; use 127.0.0.1`
        : `nothing in this task listens on port ${port}`
  const ports = listening.filter((one) => one !== port)
  const others = ports.length > 0 ? `; the task listens on ${ports.join(', ')}` : ''
  return failure('no_port', problem + others)
}

export function ignoreTemporary(error: unknown): undefined {
  if (error instanceof CommandFailure && temporaryCodes.includes(error.code)) return undefined
  throw error
}

/** Returns a session whose process has responded. */
export async function openWhenRunning(
  context: Context,
  options: PortTarget,
  signal: AbortSignal,
): Promise<Session> {
  const { home, task, port, isReverse } = options
  for (let delayMs = retryFirstMs; ; delayMs = Math.min(2 * delayMs, retryMaxMs)) {
    const start = {
      session: freshNonce(),
      task,
      port,
      command: isReverse ? [reverseWord] : [],
      terminal: 0,
      rows: 0,
      columns: 0,
    }
    let reason: string
    try {
      const session = await openSession(context, home, start, signal)
      // The last of it is also in the exit frame.
      session.errors.resume()
      await send(session, 'probe')
      return session
    } catch (error) {
      ignoreTemporary(error)
      reason = (error as CommandFailure).message
    }
    const detail = await home.status(String(task)).catch(ignoreTemporary)
    const state = detail?.taskRows.find((row) => row.task === task)?.state ?? ''
    if (finishedStates.includes(state) || detail?.endedEpochMs !== undefined) {
      const how = finishedStates.includes(state) ? state : detail!.state
      throw failure('task_finished', `task ${task} of job ${home.job} has finished (${how})`)
    }
    // The first failure is usually the end of the task, which the home has yet to learn.
    if (delayMs > 4 * retryFirstMs) options.onWaiting(reason)
    await context.terminal.sleep(delayMs, signal)
  }
}

/** Sends a command and returns the reply. Later bytes stay in the stream. A failure closes it. */
function send(session: Session, command: PortCommand): Promise<PortReply> {
  const { stream } = session
  const { promise, resolve, reject } = Promise.withResolvers<PortReply>()
  let text = Buffer.alloc(0)
  const onReadable = (): void => {
    // Each call returns only one chunk.
    for (let chunk; (chunk = stream.read() as Buffer | null);) text = Buffer.concat([text, chunk])
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n')) {
      const reply = parsePortReply(text.toString('latin1', 0, end))
      text = text.subarray(end + 1)
      if (!reply) continue
      stop()
      if (text.length > 0) stream.unshift(text)
      // An idle session must be read, or its end would go unnoticed.
      if (command === 'probe') stream.resume()
      return resolve(reply)
    }
    if (text.length > replyBytesMax) stream.destroy(failure('malformed', 'invalid port reply'))
  }
  const onClose = (): void => {
    stop()
    const { code = 0, detail = '' } = session.exit() ?? {}
    const message = `the process that forwards the port exited with code ${code}${detail && `: ${detail}`}`
    reject(
      stream.errored ?? failure(notExecutableCodes.includes(code) ? 'no_bash' : 'busy', message),
    )
  }
  const timeout = setTimeout(
    () => stream.destroy(failure('timeout', 'the task did not respond within a minute')),
    replyMs,
  )
  const stop = (): void => {
    clearTimeout(timeout)
    stream.off('readable', onReadable).off('close', onClose)
  }
  if (stream.destroyed) onClose()
  else stream.on('readable', onReadable).on('close', onClose).write(`${command}\n`)
  return promise
}
