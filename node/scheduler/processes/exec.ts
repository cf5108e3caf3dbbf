// Runs child processes for the whole program. `run` starts a command and reads its whole output.
// starter.ts does the same by a small process of its own.
//
// Invariants: there is no shell on our side; argv goes to the kernel as it is. Every run has a time
// limit and an output limit. A run that passes a limit is ended with its whole process group before
// the promise settles.

import { spawn, type ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import { clock } from '../../system/clock.ts'
import { SchedulerFailure } from '../driver.ts'

export interface RunOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** The command's standard input; empty when left out. */
  readonly input?: string
  /** The whole environment; ours when left out. */
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** For each stream; 16 MiB when left out. */
  readonly outputBytesMax?: number
  /** Gets its process id, which is also that of its group. */
  readonly onStarted?: (pid: number) => void
}

export interface RunResult {
  /** 128 + signal when a signal ended it. */
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export const outputBytesMaxDefault = 16 * 1024 * 1024
/** The time between SIGTERM and SIGKILL for a command. */
const graceMs = 1_000

/**
 * Runs `argv` and resolves with its output, whatever its exit code.
 *
 * @throws SchedulerFailure `missing` (no such program, or it cannot be started), `timeout`,
 * `aborted`, `malformed` (more output than allowed)
 */
export async function run(argv: readonly string[], options: RunOptions): Promise<RunResult> {
  const [program = '', ...rest] = argv
  if (options.signal?.aborted) {
    throw new SchedulerFailure('aborted', `${program} was not started`, options.signal.reason)
  }
  return await new Promise<RunResult>((resolve, reject) => {
    // A process group of its own, so that Ctrl-C at the node's terminal does not interrupt a
    // submission.
    const child = spawn(program, rest, {
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe'],
      ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
      ...(options.env === undefined ? {} : { env: options.env }),
    })
    if (child.pid !== undefined) options.onStarted?.(child.pid)
    const outputBytesMax = options.outputBytesMax ?? outputBytesMaxDefault
    let failure: SchedulerFailure | undefined
    let killTimer: { stop(): void } | undefined
    const end = (reason: SchedulerFailure): void => {
      if (failure) return
      failure = reason
      killGroup(child, 'SIGTERM')
      killTimer = clock.after(graceMs, () => {
        killGroup(child, 'SIGKILL')
        // A grandchild outside the group may hold the pipes open. Its output is no longer needed.
        child.stdout.destroy()
        child.stderr.destroy()
      })
    }
    const timer = clock.after(options.timeoutMs, () =>
      end(new SchedulerFailure('timeout', `${program} gave no answer in ${options.timeoutMs} ms`)),
    )
    const abort = (): void =>
      end(new SchedulerFailure('aborted', `${program} was stopped`, options.signal?.reason))
    options.signal?.addEventListener('abort', abort, { once: true })
    const tooMuch = (): void =>
      end(new SchedulerFailure('malformed', `${program} printed over ${outputBytesMax} bytes`))
    const stdout = collect(child.stdout, outputBytesMax, tooMuch)
    const stderr = collect(child.stderr, outputBytesMax, tooMuch)
    // A command may end without reading its input. Its exit code has the result.
    child.stdin.on('error', () => {})
    child.stdin.end(options.input ?? '')

    const settle = (): void => {
      timer.stop()
      killTimer?.stop()
      options.signal?.removeEventListener('abort', abort)
    }
    child.on('error', (cause) => {
      settle()
      const words = `cannot start ${program}: ${cause.message}; is it installed and in the PATH?`
      reject(failure ?? new SchedulerFailure('missing', words, cause))
    })
    child.on('close', (code, signal) => {
      settle()
      if (failure) reject(withOutput(failure, stderr()))
      else resolve({ code: exitCode(code, signal), stdout: stdout(), stderr: stderr() })
    })
  })
}

/** Adds the command's messages to a timeout: they may say what it waited for. */
function withOutput(failure: SchedulerFailure, stderr: string): SchedulerFailure {
  const said = stderr.trim().slice(-500)
  if (failure.code !== 'timeout' || said === '') return failure
  return new SchedulerFailure('timeout', `${failure.message}; it said: ${said}`)
}

export interface Piped {
  write(bytes: Uint8Array): void
  /** How much of the input it has not read yet. */
  unreadBytes(): number
  closeInput(): void
  /** Stops or continues reading its output. */
  pause(): void
  resume(): void
  /** Kills its whole process group. */
  kill(): void
  /** Sends SIGTERM first: srun cancels its step then, and leaves it running after SIGKILL. */
  terminate(): void
}

/**
 * Starts `argv` and passes its output on as it comes. Both streams are one, unless `onError` is
 * given.
 */
export function spawnPiped(
  argv: readonly string[],
  options: {
    readonly env: Readonly<Record<string, string>>
    readonly cwd: string
    readonly onOutput: (bytes: Uint8Array) => void
    /** Gets standard error separately. */
    readonly onError?: (bytes: Uint8Array) => void
    /** Called once; with 127 if it could not be started. */
    readonly onExit: (code: number) => void
  },
): Piped {
  const [program = '', ...rest] = argv
  const { env, cwd, onOutput, onError = onOutput, onExit } = options
  const child = spawn(program, rest, { detached: true, stdio: ['pipe', 'pipe', 'pipe'], env, cwd })
  let over = false
  const end = (code: number): void => {
    if (over) return
    over = true
    onExit(code)
  }
  const both = [child.stdout, child.stderr]
  child.stdout.on('data', onOutput)
  child.stderr.on('data', onError)
  child.stdin.on('error', () => {})
  child.on('error', () => end(127))
  child.on('close', (code, signal) => end(exitCode(code, signal)))
  return {
    write(bytes) {
      if (!over && child.stdin.writable) child.stdin.write(bytes)
    },
    unreadBytes: () => child.stdin.writableLength,
    closeInput: () => void child.stdin.end(),
    pause: () => both.forEach((stream) => stream.pause()),
    resume: () => both.forEach((stream) => stream.resume()),
    kill: () => killGroup(child, 'SIGKILL'),
    terminate() {
      const group = child.pid
      if (over || group === undefined) return
      killGroup(child, 'SIGTERM')
      // The leader may have ended by then, and the rest of its group not.
      clock.after(graceMs, () => void signalGroup(group, 'SIGKILL'))
    },
  }
}

function collect(
  stream: NodeJS.ReadableStream,
  bytesMax: number,
  tooMuch: () => void,
): () => string {
  const chunks: Buffer[] = []
  let bytes = 0
  stream.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > bytesMax) tooMuch()
    else chunks.push(chunk)
  })
  return () => Buffer.concat(chunks).toString('utf8')
}

function killGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  if (!signalGroup(child.pid, signal)) child.kill(signal)
}

/** False when there is no such group. */
export function signalGroup(group: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(-group, signal)
  } catch {
    return false
  }
}

export function exitCode(code: number | null, signal: NodeJS.Signals | null): number {
  if (code !== null) return code
  return signal === null ? 255 : 128 + constants.signals[signal]
}
