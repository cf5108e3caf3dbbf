// Manages one real site of a test: its data directory, its process and its API. It can be killed at
// any moment and restarted on the same directory.
//
// Invariant: when the test ends, every process that was started is killed by its pid. So are the
// tasks of the embedded executor, which would otherwise outlive the daemon.

import { spawn, type ChildProcess } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { configFileName } from '../../node/config/config.ts'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import type { ReloadResponse } from '../../protocol/api/site.ts'
import { assert, eventually, exitOf, type Context } from '../harness.ts'
import { checkingResponses } from '../node/http/openapi/conformance.ts'
import { openRawClient, openRawClientOf, type RawClient } from '../raw-client.ts'

export interface Site {
  readonly name: string
  readonly directory: string
  /** The program that starts the daemon and runs the users' commands. */
  readonly program: string
  readonly client: RawClient
  /** Everything that the site's processes have logged so far. */
  log(): string
  running(): boolean
  /** For `unless` of a wait: describes an exit that neither `kill` nor `stop` has caused. */
  readonly crash: () => string | undefined
  /** Resolves when the API responds. */
  start(): Promise<void>
  /** Sends SIGKILL, and resolves when the process has exited. */
  kill(): Promise<void>
  /** Sends SIGTERM, and resolves with the exit code. */
  stop(): Promise<number | null>
  /** The id of the current process. */
  pid(): number
  /**
   * Overrides config keys, such as `market.window`, until the test ends. The new values take effect
   * when the site is next brought up.
   */
  configure(ctx: Context, set: Readonly<Record<string, string>>): void
  /**
   * Ensures that the daemon runs with the current config, and starts or restarts it if necessary.
   */
  bringUp(): Promise<void>
  /** Starts a process on the directory without waiting for anything. */
  launch(): Launched
}

export interface Launched {
  readonly child: ChildProcess
  output(): string
  readonly ended: Promise<number | null>
}

/**
 * Execs the daemon, so that its pid is the daemon's. The test runner supplies a compiled program.
 */
export const program =
  process.env['GRIDNODE_TEST_PROGRAM'] ?? join(import.meta.dirname, '..', '..', 'cli', 'gridnode')

/**
 * @param within a wrapper for the command that starts the daemon; it must exec the daemon
 * @param own another version of the program
 */
export function siteAt(
  ctx: Context,
  name: string,
  directory: string,
  within: readonly string[] = [],
  own = program,
): Site {
  const [command, ...words] = [...within, own, 'start', '--dir', directory]
  const violations = new Set<string>()
  const client =
    own === program
      ? checkingResponses(openRawClient(directory), (one) => violations.add(one))
      : openRawClientOf(own, directory)
  ctx.after(() => assert.equal([...violations], [], 'responses that do not match their schema'))
  let current: Launched | undefined
  let log = ''
  const launch = (): Launched => {
    const child = spawn(command, words, { stdio: ['ignore', 'ignore', 'pipe'] })
    let own = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      own += text
      log += text
    })
    const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
    return { child, output: () => own, ended }
  }
  const end = async (signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> => {
    const { child, ended } = current ?? {}
    if (!child || !ended) return null
    child.kill(signal)
    const code = await ended
    current = undefined
    return code
  }
  ctx.after(async () => {
    await end('SIGKILL')
    endTasks(directory)
  })
  const start = async (): Promise<void> => {
    const launched = (current = launch())
    let code: number | null | undefined
    void launched.ended.then((value) => (code = value ?? -1))
    await eventually(
      async () => {
        if (code !== undefined) return true
        const info = await client.get<DaemonInfo>('/v1/info')
        return info.pid === launched.child.pid
      },
      { what: `${name} answers` },
    )
    if (code !== undefined) throw new Error(`${name} ended with ${code}: ${launched.output()}`)
  }
  const running = (): boolean =>
    current?.child.exitCode === null && current.child.signalCode === null
  return {
    name,
    directory,
    program: own,
    client,
    log: () => log,
    running,
    crash: () => current && exitOf(current.child)(),
    pid: () => current?.child.pid ?? 0,
    configure(ctx, set) {
      const file = join(directory, configFileName)
      const before = readFileSync(file)
      ctx.after(() => writeFileSync(file, before))
      for (const [path, value] of Object.entries(set)) setKey(file, path, value)
    },
    async bringUp() {
      if (running()) {
        const { restart } = await client.post<ReloadResponse>('/v1/reload', {})
        if (restart.length === 0) return
        await end('SIGKILL')
      }
      await start()
    },
    launch,
    start,
    kill: async () => {
      await end('SIGKILL')
    },
    stop: () => end('SIGTERM'),
  }
}

/** Sets `section.key` in a config file that `init` wrote. */
export function setKey(file: string, path: string, value: string): void {
  const [section = '', key = ''] = path.split(/\.(?=[^.]*$)/)
  const lines = readFileSync(file, 'utf8').split('\n')
  let start = lines.findIndex((line) => line === `[${section}]`)
  if (start < 0) start = lines.push(`[${section}]`, '') - 2
  const keyOrEnd = new RegExp(`^(\\[|${key} = )`)
  const at = lines.findIndex((line, index) => index > start && keyOrEnd.test(line))
  if (at >= 0 && !lines[at]!.startsWith('[')) lines.splice(at, 1)
  lines.splice(start + 1, 0, `${key} = ${value}`)
  writeFileSync(file, lines.join('\n'))
}

/** Kills the tasks that the embedded executor of a stopped site has left running. */
export function endTasks(directory: string): void {
  const records = join(directory, 'embedded', 'records')
  if (!existsSync(records)) return
  for (const name of readdirSync(records)) {
    const isOver = existsSync(join(records, name.replace(/start$/, 'end')))
    if (!name.endsWith('.start') || isOver) continue
    const pid = Number(/^start (\d+) /.exec(readFileSync(join(records, name), 'utf8'))?.[1])
    const sameTask = pid > 1 && commandLine(pid).includes(join(records, name.slice(0, -6)))
    if (sameTask) endProcess(pid, 'SIGTERM')
  }
}

/** The process may have just exited. */
export function endProcess(pid: number, signal: 'SIGKILL' | 'SIGTERM'): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

function commandLine(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8')
  } catch {
    return ''
  }
}
