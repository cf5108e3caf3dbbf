// Runs programs under strace, so that the nth system call on given files fails or kills the
// process.

import { spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import type { Context } from '../harness.ts'

export type Fault =
  | { readonly kind: 'none' }
  | { readonly kind: 'error'; readonly call: string; readonly error: string; readonly at: number }
  /** The process is killed on entry to the call, which is not executed. */
  | { readonly kind: 'kill'; readonly call: string; readonly at: number }

export interface Ran {
  readonly code: number | null
  readonly signal: string | null
  readonly output: string
  readonly errors: string
}

/** Skips the test if tracing is unavailable. */
export function requireStrace(ctx: Context): void {
  const probe = spawnSync('strace', ['-f', '-o', '/dev/null', 'true'], { encoding: 'utf8' })
  if (probe.status === 0) return
  ctx.skip(`strace does not work here: ${probe.error?.message ?? probe.stderr.slice(0, 200)}`)
}

/**
 * The paths that a data directory may contain. Only calls on these are counted and made to fail.
 */
export function filesUnder(directory: string): readonly string[] {
  const database = join(directory, 'db')
  const numbered = Array.from({ length: 16 }, (_, at) => String(at + 1).padStart(6, '0'))
  const kept = ['', '.partial', '.old'].map((end) => `${database}.opening${end}`)
  return [
    directory,
    ...['db.commits', 'ledger.mark', 'ledger.mark.new'].map((name) => join(directory, name)),
    ...[database, ...kept].flatMap((folder) => [
      folder,
      join(folder, 'CURRENT'),
      ...numbered.flatMap((number) =>
        [`${number}.log`, `${number}.ldb`, `${number}.dbtmp`, `MANIFEST-${number}`].map((name) =>
          join(folder, name),
        ),
      ),
    ]),
  ]
}

export function faultText(fault: Fault): string {
  if (fault.kind === 'none') return 'no fault'
  const what = fault.kind === 'kill' ? 'SIGKILL' : fault.error
  return `${what} at ${fault.call} ${fault.at}`
}

/**
 * Runs Node.js on `program`, which prints `ready` and waits for a byte on standard input. The fault
 * applies only after that, because tracing the startup would double the cost. One thread does all
 * database work, so that the counts, which strace keeps per thread, are reproducible.
 */
export async function runTraced(
  program: string,
  args: readonly string[],
  {
    directory,
    calls,
    fault,
    trace,
  }: {
    readonly directory: string
    readonly calls: readonly string[]
    readonly fault: Fault
    readonly trace: string
  },
): Promise<Ran> {
  const child = spawn(process.execPath, [program, ...args], {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, UV_THREADPOOL_SIZE: '1' },
  })
  const ran = { output: '', errors: '' }
  const ready = Promise.withResolvers<void>()
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    ran.output += text
    ready.resolve()
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => void (ran.errors += text))
  const over = new Promise<Ran>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code, signal) => resolve({ code, signal, ...ran }))
  })
  await Promise.race([ready.promise, over])
  const inject =
    fault.kind === 'none'
      ? []
      : [
          '-e',
          `inject=${fault.call}:` +
            `${fault.kind === 'kill' ? 'signal=KILL' : `error=${fault.error}`}:when=${fault.at}`,
        ]
  const traced = await attach(child.pid, [
    '-o',
    trace,
    '-e',
    `trace=${calls.join(',')}`,
    ...inject,
    ...filesUnder(directory).flatMap((path) => ['-P', path]),
  ])
  child.stdin.end('.')
  const ended = await over
  await traced.over
  return ended
}

/**
 * Traces all threads of a process from now on. `over` resolves when the process or strace has
 * exited.
 */
export async function attach(
  pid: number | undefined,
  args: readonly string[],
): Promise<{ readonly over: Promise<unknown>; stop(): void }> {
  const strace = spawn('strace', ['-f', ...args, '-p', String(pid)], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let said = ''
  const over = new Promise((resolve) => strace.once('close', resolve))
  await new Promise<void>((resolve, reject) => {
    strace.once('error', reject)
    strace.once('close', () => reject(new Error(`strace has ended: ${said}`)))
    strace.stderr.setEncoding('utf8').on('data', (text: string) => {
      said = `${said}${text}`.slice(0, 2_000)
      if (/attached/.test(said)) resolve()
    })
  })
  return { over, stop: () => void strace.kill('SIGTERM') }
}

/** Counts the calls in a trace as strace does: per thread, starting at 1. */
export function countsOf(trace: string): Map<string, number> {
  const threads = new Map<string, number>()
  const counts = new Map<string, number>()
  for (const [, thread, call] of trace.matchAll(/^(\d+) +(\w+)\(/gm)) {
    const key = `${thread} ${call}`
    const count = (threads.get(key) ?? 0) + 1
    threads.set(key, count)
    counts.set(call as string, Math.max(counts.get(call as string) ?? 0, count))
  }
  return counts
}
