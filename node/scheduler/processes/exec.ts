// Runs child processes for the entire program. `run` starts a command and collects its complete
// output. starter.ts does the same through a small helper process.
//
// Invariants: no shell is involved; argv is passed to the kernel unchanged. Every run has a timeout
// and an output limit. If a run exceeds either, its entire process group is terminated before the
// promise settles.

import { spawn, type ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import { Readable } from 'node:stream'
import { clock } from '../../system/clock.ts'
import { SchedulerFailure } from '../driver.ts'
import { sendSignal } from './process-table.ts'

export interface RunOptions<Input = string> {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Standard input. Default: empty. */
  readonly input?: Input
  /** Complete environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** Limit per stream. Default: 16 MiB. */
  readonly outputBytesMax?: number
  /** Called with the process ID, which is also the process group ID. */
  readonly onStarted?: (pid: number) => void
}

export type Streamable = string | AsyncIterable<Uint8Array>

export type Run = (argv: readonly string[], options: RunOptions) => Promise<RunResult>

export interface RunResult {
  /** 128 + the signal number if the command was killed. */
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export const outputBytesMaxDefault = 16 * 1024 * 1024
/** Delay between SIGTERM and SIGKILL for a command. */
const graceMs = 1_000

/**
 * Runs `argv` and resolves with its output, regardless of the exit code.
 *
 * @throws SchedulerFailure `missing` (the program does not exist or cannot be started), `timeout`,
 * `aborted`, `malformed` (output limit exceeded)
 */
export async function run(
  argv: readonly string[],
  options: RunOptions<Streamable>,
): Promise<RunResult> {
  const [program = '', ...rest] = argv
  if (options.signal?.aborted) {
    throw new SchedulerFailure('aborted', `${program} was not started`, options.signal.reason)
  }
  return await new Promise<RunResult>((resolve, reject) => {
    // Use a separate process group, so that Ctrl-C at the daemon's terminal does not interrupt a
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
      end(new SchedulerFailure('timeout', `${program} timed out after ${options.timeoutMs} ms`)),
    )
    const abort = (): void =>
      end(new SchedulerFailure('aborted', `${program} was aborted`, options.signal?.reason))
    options.signal?.addEventListener('abort', abort, { once: true })
    const onOverflow = (): void =>
      end(new SchedulerFailure('malformed', `output of ${program} exceeds ${outputBytesMax} bytes`))
    const stdout = collect(child.stdout, outputBytesMax, onOverflow)
    const stderr = collect(child.stderr, outputBytesMax, onOverflow)
    // A command may exit without reading its input. Its exit code reports the result.
    child.stdin.on('error', () => {})
    const { input = '' } = options
    if (typeof input === 'string') child.stdin.end(input)
    else {
      // The command must not take the end of a failed stream for that of its input.
      Readable.from(input)
        .on('error', (cause) =>
          end(new SchedulerFailure('aborted', `the input of ${program} failed`, cause)),
        )
        .pipe(child.stdin)
    }

    const settle = (): void => {
      timer.stop()
      killTimer?.stop()
      options.signal?.removeEventListener('abort', abort)
    }
    child.on('error', (cause) => {
      settle()
      const message = `cannot start ${program}: ${cause.message}; is it installed and in the PATH?`
      reject(failure ?? new SchedulerFailure('missing', message, cause))
    })
    child.on('close', (code, signal) => {
      settle()
      if (failure) reject(withOutput(failure, stderr()))
      else resolve({ code: exitCode(code, signal), stdout: stdout(), stderr: stderr() })
    })
  })
}

/**
 * Appends the command's stderr to a timeout error, because it may show what the command was waiting
 * for.
 */
function withOutput(failure: SchedulerFailure, stderr: string): SchedulerFailure {
  const tail = stderr.trim().slice(-500)
  if (failure.code !== 'timeout' || tail === '') return failure
  return new SchedulerFailure('timeout', `${failure.message}; stderr: ${tail}`)
}

export interface Piped {
  /** `onWritten` is called once the bytes have left the daemon's memory, or were discarded. */
  write(bytes: Uint8Array, onWritten?: () => void): void
  closeInput(): void
  /** `pause` and `resume` apply flow control to the output. */
  pause(): void
  resume(): void
  /** Kills the entire process group. */
  kill(): void
  /**
   * Sends SIGTERM before SIGKILL. srun cancels its step on SIGTERM, but leaves it running after
   * SIGKILL.
   */
  terminate(): void
}

/**
 * Starts `argv` and streams its output. Standard output and error are merged unless `onError` is
 * set.
 */
export function spawnPiped(
  argv: readonly string[],
  options: {
    readonly env: Readonly<Record<string, string>>
    readonly cwd: string
    readonly onOutput: (bytes: Uint8Array) => void
    /** Receives standard error separately. */
    readonly onError?: (bytes: Uint8Array) => void
    /** Called once. The code is 127 if the program could not be started. */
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
    write(bytes, onWritten) {
      if (!over && child.stdin.writable) child.stdin.write(bytes, onWritten)
      else onWritten?.()
    },
    closeInput: () => void child.stdin.end(),
    pause: () => both.forEach((stream) => stream.pause()),
    resume: () => both.forEach((stream) => stream.resume()),
    kill: () => killGroup(child, 'SIGKILL'),
    terminate() {
      const group = child.pid
      if (over || group === undefined) return
      killGroup(child, 'SIGTERM')
      // The group leader may exit before the rest of its group.
      clock.after(graceMs, () => void signalGroup(group, 'SIGKILL'))
    },
  }
}

function collect(
  stream: NodeJS.ReadableStream,
  bytesMax: number,
  onOverflow: () => void,
): () => string {
  const chunks: Buffer[] = []
  let bytes = 0
  stream.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > bytesMax) onOverflow()
    else chunks.push(chunk)
  })
  return () => Buffer.concat(chunks).toString('utf8')
}

function killGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  if (!signalGroup(child.pid, signal)) child.kill(signal)
}

/** Sends a signal to a process group. Returns false if the group does not exist. */
export function signalGroup(group: number, signal: NodeJS.Signals): boolean {
  return sendSignal(-group, signal)
}

export function exitCode(code: number | null, signal: NodeJS.Signals | null): number {
  if (code !== null) return code
  return signal === null ? 255 : 128 + constants.signals[signal]
}
