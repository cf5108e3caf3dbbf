// Wraps the process's output, environment, clock and signals in a `Terminal`, which tests can
// replace. Results go to `out`; progress and notes go to `err`.

import { setTimeout as delay } from 'node:timers/promises'
import type { ClientPhase } from '../../protocol/rules/jobs/data/progress-report.ts'

export interface Sink {
  /** Resolves when the stream can accept more data. */
  write(data: string | Uint8Array): Promise<void>
  readonly tty: boolean
  /** Infinity if the output is not a terminal, so that piped text is never truncated. */
  readonly columns: () => number
  readonly colors: boolean
}

/** Standard input, from a terminal or a pipe. */
export interface Keyboard {
  readonly tty: boolean
  readonly rows: () => number
  readonly columns: () => number
  /** Sets raw mode, which delivers every key immediately, including Ctrl-C. It is reset on exit. */
  raw(on: boolean): void
  /** If the listener returns a promise, nothing more is read until it resolves. */
  onBytes(listener: (bytes: Uint8Array) => Promise<void> | void, onEnd: () => void): () => void
  /** Calls `listener` when the window size changes. Returns a function that removes it. */
  onResize?(listener: () => void): () => void
}

/** The caller's soft limit, which Node has raised since. The launcher's variable is not passed on. */
export const callersOpenFiles = process.env['GRIDNODE_OPEN_FILES']
delete process.env['GRIDNODE_OPEN_FILES']

export interface Terminal {
  /** Keyboard input. Absent in tests. */
  readonly keyboard?: Keyboard
  readonly out: Sink
  readonly err: Sink
  readonly env: Readonly<Record<string, string | undefined>>
  /** '' if the directory has been deleted. See `requireDirectory`. */
  readonly cwd: string
  /** Receives the progress of the work on a job that the daemon already has. */
  readonly onTransfer?: (phase: ClientPhase, bytesDone: number, bytesTotal: number) => void
  nowEpochMs(): number
  /** Rejects with the signal's reason. */
  sleep(milliseconds: number, signal?: AbortSignal): Promise<void>
  /**
   * Calls `listener` on Ctrl-C instead of exiting. Returns a function that removes the listener.
   */
  onInterrupt(listener: () => void): () => void
  /** Calls `listener` on the first SIGTERM or Ctrl-C. A second signal terminates the process. */
  onStop(listener: () => void): () => void
  /**
   * Calls `listener` on each SIGHUP instead of exiting. Returns a function that removes the
   * listener.
   */
  onHangup(listener: () => void): () => void
}

/** @param columns undefined unless the stream is a terminal */
export function widthOf(columns: number | undefined): number {
  return columns === undefined ? Infinity : Math.max(40, columns)
}

export function hasColors(env: Terminal['env']): boolean {
  return !env['NO_COLOR'] && env['TERM'] !== 'dumb'
}

function sinkOf(stream: NodeJS.WriteStream): Sink {
  const tty = stream.isTTY === true
  // Node would warn of a listener for each write.
  let drained: Promise<void> | undefined
  return {
    write(data) {
      if (stream.write(data)) return Promise.resolve()
      return (drained ??= new Promise((resolve) => {
        const done = (): void => {
          stream.off('drain', done).off('error', done)
          resolve((drained = undefined))
        }
        stream.on('drain', done).on('error', done)
      }))
    },
    tty,
    columns: () => widthOf(tty ? stream.columns : undefined),
    colors: tty && hasColors(process.env),
  }
}

// Creates the stream on first use. Creating it at startup would make a synchronous read from a pipe
// fail until data arrives (`gridnode admin invite | gridnode join -`).
function keyboardOf(standardInput: () => NodeJS.ReadStream): Keyboard {
  return {
    get tty() {
      return standardInput().isTTY === true
    },
    rows: () => process.stdout.rows ?? 0,
    columns: () => process.stdout.columns ?? 0,
    raw(on) {
      const stream = standardInput()
      if (stream.isTTY === true) stream.setRawMode(on)
    },
    onResize(listener) {
      process.stdout.on('resize', listener)
      return () => void process.stdout.off('resize', listener)
    },
    onBytes(listener, onEnd) {
      const stream = standardInput()
      const onData = (data: Buffer | string): void => {
        const taken = listener(typeof data === 'string' ? Buffer.from(data) : data)
        if (!taken) return
        stream.pause()
        void taken.then(() => stream.listeners('data').includes(onData) && stream.resume())
      }
      stream.on('data', onData)
      stream.on('end', onEnd)
      // An earlier reader, such as a previous prompt, leaves the stream paused and unreferenced.
      stream.ref?.()
      stream.resume()
      return () => {
        stream.off('data', onData)
        stream.off('end', onEnd)
        stream.pause()
        stream.unref?.()
      }
    },
  }
}

let submission: { readonly name: string; hasWarned: boolean } | undefined

/** From now on, a failed write only warns, because a caller that sees a failure submits the job again. */
export function keepExitCodeOf(name: string): void {
  submission = { name, hasWarned: false }
}

let isService = false

/** From now on, a failed write is ignored, because the process has other work than its output. */
export function outliveOutput(): void {
  isService = true
}

function currentDirectory(): string {
  try {
    return process.cwd()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  }
}

export function processTerminal(): Terminal {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      // EIO means that the terminal was closed.
      if (isService || error.code === 'EIO') return
      // The reader has closed the pipe (`| head`), which is not an error.
      if (!submission && error.code === 'EPIPE') process.exit(0)
      if (!submission) throw error
      if (stream !== process.stdout || submission.hasWarned) return
      submission.hasWarned = true
      process.stderr.write(`${submission.name}: warning: cannot write the output\n`)
    })
  }
  return {
    keyboard: keyboardOf(() => process.stdin),
    out: sinkOf(process.stdout),
    err: sinkOf(process.stderr),
    env: process.env,
    cwd: currentDirectory(),
    nowEpochMs: () => Date.now(),
    sleep,
    onInterrupt(listener) {
      process.on('SIGINT', listener)
      return () => void process.off('SIGINT', listener)
    },
    onHangup(listener) {
      process.on('SIGHUP', listener)
      return () => void process.off('SIGHUP', listener)
    },
    onStop(listener) {
      const undo = (): void => {
        process.off('SIGINT', once)
        process.off('SIGTERM', once)
      }
      const once = (): void => {
        undo()
        listener()
      }
      process.on('SIGINT', once)
      process.on('SIGTERM', once)
      return undo
    },
  }
}

/** Rejects with the signal's reason if it aborts. */
export async function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted()
  try {
    await delay(milliseconds, undefined, signal ? { signal } : {})
  } catch (cause) {
    throw signal?.reason ?? cause
  }
}

/** Returns a signal that Ctrl-C aborts. Disposing of the result removes the listener. */
export function openInterrupt(terminal: Terminal): { readonly signal: AbortSignal } & Disposable {
  const stop = new AbortController()
  const undo = terminal.onInterrupt(() => stop.abort(new Error('interrupted')))
  return { signal: stop.signal, [Symbol.dispose]: undo }
}
