// Starts and stops the demo's child processes. The identity of each is recorded when it starts, so
// that cleanup stops all of them and their descendants, and never signals an unrelated process.

import { spawn, type ChildProcess } from 'node:child_process'
import { closeSync, openSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import {
  identify,
  isAlive,
  signalProcess,
  taskProcesses,
  type ProcessIdentity,
} from './process-identity.ts'
import { writeState } from './state-file.ts'
import { pollUntil, withTimeout } from './waiting.ts'

/** The gridnode executable. */
export const program = fileURLToPath(new URL('../gridnode', import.meta.url))

type Environment = Readonly<Record<string, string | undefined>>

interface BackgroundProcess {
  readonly logPath: string
  /** Describes how the process exited; undefined while it is running. */
  exitStatus(): string | undefined
}

export interface Daemon extends BackgroundProcess {
  readonly site: string
  readonly identity: ProcessIdentity
}

interface CommandResult {
  readonly code: number
  readonly out: string
  readonly err: string
}

export interface Processes {
  readonly daemons: readonly Daemon[]
  /** Returns all processes started so far, in order. */
  started(): readonly ProcessIdentity[]
  startDaemon(site: string): void
  /** Starts a command that may outlive the demo. Its output goes to `NAME.log`. */
  startBackground(name: string, args: readonly string[], extraEnv: Environment): BackgroundProcess
  /** Runs a command to completion with `stdin` as its input. */
  run(
    args: readonly string[],
    options: {
      readonly stdin: string
      readonly signal: AbortSignal
    },
  ): Promise<CommandResult>
  /** Sends SIGTERM to the daemons and waits for them to exit. */
  stopDaemons(): Promise<void>
  /** Lets the daemons keep running after the demo exits. */
  leaveRunning(): void
}

interface ProcessOptions {
  readonly directory: string
  readonly env: Environment
  /** Called when a daemon exits although the demo did not stop it. */
  readonly onUnexpectedExit: (error: Error) => void
}

interface Spawned {
  readonly child: ChildProcess
  readonly identity: ProcessIdentity | undefined
  readonly closed: Promise<void>
  readonly exitStatus: () => string | undefined
}

const commandSeconds = 600
const graceSeconds = 30
const killSeconds = 120

export function openProcesses({ directory, env, onUnexpectedExit }: ProcessOptions): Processes {
  const started: ProcessIdentity[] = []
  const daemons: (Daemon & { readonly child: ChildProcess })[] = []
  const owner = identify(process.pid)!
  let exitExpected = false
  let kept = false
  const saveState = (): void =>
    writeState(directory, { demo: 'gridnode', owner, kept, processes: started })
  saveState()
  const launch = (
    args: readonly string[],
    stdio: ('pipe' | 'ignore' | number)[],
    extraEnv: Environment = {},
  ): Spawned => {
    // Each child gets its own session, so that Ctrl-C reaches only the demo, which then stops the
    // children in order.
    const child = spawn(program, args, {
      cwd: directory,
      env: { ...env, ...extraEnv },
      stdio,
      detached: true,
    })
    let status: string | undefined
    const closed = new Promise<void>((resolve, reject) => {
      child.once('error', (cause) => {
        status = cause.message
        reject(new Error(`cannot run ${program}: ${cause.message}`, { cause }))
      })
      child.once('exit', (code, signal) => {
        status = signal === null ? `exit code ${code}` : `signal ${signal}`
      })
      child.once('close', () => resolve())
    })
    closed.catch(() => undefined)
    const identity = child.pid === undefined ? undefined : identify(child.pid)
    if (identity) {
      started.push(identity)
      saveState()
    }
    return { child, identity, closed, exitStatus: () => status }
  }
  const launchWithLog = (
    name: string,
    args: readonly string[],
    extraEnv: Environment = {},
  ): Spawned & BackgroundProcess => {
    const logPath = join(directory, `${name}.log`)
    const log = openSync(logPath, 'a', 0o600)
    try {
      return { ...launch(args, ['ignore', log, log], extraEnv), logPath }
    } finally {
      closeSync(log)
    }
  }
  return {
    daemons,
    started: () => started,
    startDaemon(site) {
      const { child, identity, exitStatus, logPath } = launchWithLog(site, ['start', '--dir', site])
      if (!identity) throw new Error(`the daemon of ${site} exited immediately`)
      daemons.push({ site, logPath, identity, exitStatus, child })
      child.once('exit', () => {
        if (exitExpected) return
        onUnexpectedExit(new Error(`the daemon of ${site} exited unexpectedly: ${exitStatus()}`))
      })
    },
    startBackground(name, args, extraEnv) {
      const background = launchWithLog(name, args, extraEnv)
      background.child.unref()
      return background
    },
    async run(args, { stdin, signal }) {
      const { child, closed } = launch(args, ['pipe', 'pipe', 'pipe'])
      child.stdin!.on('error', () => undefined)
      child.stdin!.end(stdin)
      const output = Promise.all([text(child.stdout!), text(child.stderr!), closed])
      const what = `gridnode ${args[0] ?? ''}`
      const [out, err] = await withTimeout({ what, seconds: commandSeconds, signal }, output)
      return { code: child.exitCode ?? 1, out, err }
    },
    async stopDaemons() {
      exitExpected = true
      for (const { identity } of daemons) signalProcess(identity, 'SIGTERM')
      await waitForExit(
        daemons.map(({ identity }) => identity),
        graceSeconds,
      )
    },
    leaveRunning() {
      exitExpected = true
      kept = true
      saveState()
      for (const { child } of daemons) child.unref()
    },
  }
}

/**
 * Stops these processes and the tasks of the sites in `directory`, then deletes the directory.
 * Processes that ignore SIGTERM are killed after a grace period.
 */
export async function stopAndRemove(
  directory: string,
  processes: readonly ProcessIdentity[],
): Promise<void> {
  signalAll(processes, 'SIGTERM')
  await waitOrKill(() => processes)
  signalAll(taskProcesses(directory).supervisors, 'SIGTERM')
  const seen: ProcessIdentity[] = []
  await waitOrKill(() => {
    // A session can outlive its supervisor, so processes found earlier stay on the list.
    seen.push(...taskProcesses(directory).all)
    return seen
  })
  rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 })
}

/** Like `stopAndRemove`, but synchronous and with SIGKILL, for use in an exit handler. */
export function killAndRemove(directory: string, processes: readonly ProcessIdentity[]): void {
  signalAll(processes, 'SIGKILL')
  signalAll(taskProcesses(directory).all, 'SIGKILL')
  rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 })
}

function signalAll(processes: readonly ProcessIdentity[], signal: NodeJS.Signals): void {
  for (const identity of processes) signalProcess(identity, signal)
}

async function waitOrKill(processes: () => readonly ProcessIdentity[]): Promise<void> {
  try {
    const what = 'processes to exit'
    await pollUntil({ what, seconds: graceSeconds }, () => allExited(processes()))
  } catch {
    signalAll(processes(), 'SIGKILL')
    await waitForExit(processes(), killSeconds)
  }
}

function waitForExit(processes: readonly ProcessIdentity[], seconds: number): Promise<true> {
  const what = `processes ${processes.map(({ pid }) => pid).join(', ')} to exit`
  return pollUntil({ what, seconds }, () => allExited(processes))
}

function allExited(processes: readonly ProcessIdentity[]): true | undefined {
  return processes.some(isAlive) ? undefined : true
}
