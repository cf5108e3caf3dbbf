// Runs one test process: starts it, bounds its captured output, kills it if it hangs, kills its
// leftover processes, and parses the harness's result line.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { FileResult } from '../harness.ts'
import { watchDescendants } from './cpu-time.ts'
import { endGroup, endStrays, groupMembers } from './leftovers.ts'
import type { Batch } from './plan.ts'
import { statOf } from './process-stat.ts'

/**
 * The delay between SIGTERM, on which the harness runs its cleanups, and SIGKILL for the process
 * group.
 */
const graceSeconds = 330
const leftoverSeconds = Number(process.env['GRIDNODE_TEST_OPEN_SECONDS'] ?? 60)
/** How long to wait for remaining output. A process that left the group may hold the pipe open. */
const outputSeconds = 5
/**
 * Timeouts are counted in pauses of this length, so that a stalled machine does not trigger them.
 */
const stepMs = 50
const describedProcessesMax = 10
const outputHeadMax = 64 * 1_024
const outputTailMax = 512 * 1_024

const running = new Map<ChildProcess, { readonly name: string; readonly folder: string }>()

export interface Report {
  readonly name: string
  readonly batch: Batch
  readonly result: FileResult
  readonly output: string
  readonly seconds: number
  /** Includes all descendants of the process. */
  readonly cpuSeconds: number
  /** The failed run that this one repeats. */
  readonly firstAttempt?: Report
}

export interface Place {
  readonly root: string
  /** A new directory for the exclusive use of this process. */
  readonly folder: string
  readonly env: Readonly<Record<string, string>>
  /** The prefix of the command. */
  readonly within: readonly string[]
  /** Selects the tests whose name contains this text. */
  readonly name: string
}

export async function runBatch(batch: Batch, place: Place): Promise<Report> {
  const { root, folder, env, within, name } = place
  const begin = performance.now()
  // Discards the time of the runner's own commands.
  if (running.size === 0) newlyReaped()
  mkdirSync(folder)
  const progress = join(folder, 'progress')
  const temporary = join(folder, 't')
  mkdirSync(temporary)
  const { paths } = batch
  const harness = join(import.meta.dirname, '..', 'harness.ts')
  const words = paths.length === 1 && name === '' ? paths : [harness, `--name=${name}`, ...paths]
  const [command = '', ...args] = [...within, process.execPath, ...words]
  const child = spawn(command, args, {
    cwd: root,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {
      ...process.env,
      ...emptyHome(folder),
      ...env,
      TMPDIR: temporary,
      GRIDNODE_TEST_PROGRESS: progress,
    },
  })
  running.set(child, { name: batch.name, folder })
  const output = collect(child)
  const withDescendants = child.pid ? watchDescendants(child.pid, folder) : undefined
  let timedOut = false
  const soft = setTimeout(() => {
    timedOut = true
    child.kill('SIGTERM')
  }, batch.limitSeconds * 1_000)
  const hard = setTimeout(() => endGroup(child.pid), (batch.limitSeconds + graceSeconds) * 1_000)
  const { how, cpuSeconds: ownSeconds } = await ending(child)
  const cpuSeconds = withDescendants?.(ownSeconds) ?? ownSeconds
  clearTimeout(soft)
  clearTimeout(hard)
  const leftovers = await leftoversOf(child.pid)
  endGroup(child.pid)
  endStrays(folder)
  for (let left = (outputSeconds * 1_000) / stepMs; left > 0 && !output.isClosed(); left--) {
    await pause(stepMs)
  }
  running.delete(child)
  const text = output.text()
  const result = readResult(text) ?? {
    passed: 0,
    failures: [],
    causes: {},
    skipped: [],
    warnings: [],
    complete: false,
    files: [],
  }
  if (timedOut) result.failures.push(`${batch.limitSeconds} s were over, in: ${readText(progress)}`)
  if (!timedOut && !result.complete && result.failures.length === 0) {
    result.failures.push(`no result, ${how}, in: ${readText(progress)}`)
  }
  if (result.failures.length === 0 && how !== 'exit code 0') result.failures.push(how)
  if (leftovers.length > 0) result.failures.push(`left running: ${leftovers.join(', ')}`)
  // If a process is still writing there, the directory is removed at the end of the run.
  await rm(folder, { recursive: true, force: true, maxRetries: 10 }).catch(() => {})
  return {
    name: batch.name,
    batch,
    result,
    output: text.replace(/^#test-result .*\n?/m, '').trimEnd(),
    seconds: (performance.now() - begin) / 1_000,
    cpuSeconds,
  }
}

/**
 * Every daemon runs a login shell, which must not read the developer's profile: a profile that
 * takes a lock, as pyenv's does, blocks all later logins once a test has killed its holder.
 */
function emptyHome(folder: string): Record<string, string> {
  const home = join(folder, 'home')
  mkdirSync(home)
  return {
    HOME: home,
    npm_config_userconfig: process.env['npm_config_userconfig'] ?? join(homedir(), '.npmrc'),
    npm_config_cache: process.env['npm_config_cache'] ?? join(homedir(), '.npm'),
    MAMBA_ROOT_PREFIX: process.env['MAMBA_ROOT_PREFIX'] ?? join(homedir(), '.local/share/mamba'),
    GIT_CONFIG_GLOBAL: process.env['GIT_CONFIG_GLOBAL'] ?? join(homedir(), '.gitconfig'),
  }
}

/** One line for each running file: its current test, its long waits and its processes. */
export function describeRunning(): string[] {
  return [...running].map(([{ pid }, { name, folder }]) => {
    const members = pid === undefined ? [] : groupMembers(pid).slice(0, describedProcessesMax)
    return `${name}: ${readText(join(folder, 'progress'))}; processes: ${members.join(', ')}`
  })
}

/** Kills all running processes when a run is stopped. */
export function endAll(): void {
  for (const [child, { folder }] of running) {
    endGroup(child.pid)
    endStrays(folder)
  }
}

function collect(child: ChildProcess): { text(): string; isClosed(): boolean } {
  let head = ''
  let tail = ''
  let cut = 0
  const take = (chunk: string): void => {
    const room = outputHeadMax - head.length
    head += chunk.slice(0, room)
    tail += chunk.slice(room)
    cut += Math.max(0, tail.length - outputTailMax)
    tail = tail.slice(-outputTailMax)
  }
  const streams = [child.stdout, child.stderr].filter((stream) => stream !== null)
  for (const stream of streams) stream.setEncoding('utf8').on('data', take)
  return {
    text: () => head + (cut > 0 ? `\n[${cut} characters left out]\n` : '') + tail,
    isClosed: () => streams.every((stream) => stream.closed),
  }
}

interface Ending {
  readonly how: string
  readonly cpuSeconds: number
}

function ending(child: ChildProcess): Promise<Ending> {
  return new Promise((resolve) => {
    const end = (how: string): void => resolve({ how, cpuSeconds: newlyReaped() })
    child.once('error', (error) => end(`could not be started: ${error.message}`))
    child.once('exit', (code, signal) => {
      end(signal === null ? `exit code ${code}` : `ended by ${signal}`)
    })
  })
}

let reapedSeconds = 0

/**
 * CPU seconds of the children that have ended since the last call. The kernel adds a child's
 * time to its parent's when the child is waited for, which happens just before its exit event.
 */
function newlyReaped(): number {
  const before = reapedSeconds
  reapedSeconds = statOf('self')?.reapedSeconds ?? 0
  return reapedSeconds - before
}

function readResult(text: string): FileResult | undefined {
  const line = [...text.matchAll(/^#test-result (\{.*\})$/gm)].at(-1)?.[1]
  return line === undefined ? undefined : (JSON.parse(line) as FileResult)
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return '(no test had begun)'
  }
}

/**
 * Returns the processes that remain in a finished file's process group after a short grace period.
 */
async function leftoversOf(group: number | undefined): Promise<string[]> {
  for (let left = (leftoverSeconds * 1_000) / stepMs; ; left--) {
    const members = group === undefined ? [] : groupMembers(group)
    if (members.length === 0 || left <= 0) return members
    await pause(stepMs)
  }
}
