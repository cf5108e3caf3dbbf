// Runs gridnode commands in this process on behalf of the demo user. Each command gets the demo
// screen as its terminal, a temporary user key, and a site's data directory in its environment.

import { join } from 'node:path'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import { openClient, type Client } from '../base/client.ts'
import { exitCodes } from '../base/failure.ts'
import type { Terminal } from '../base/terminal.ts'
import type { Screen } from './screen.ts'

/** The entry point of the command line: `runGridnode` in cli/main.ts. */
export type CommandLine = (args: readonly string[], terminal: Terminal) => Promise<number>

export interface DemoUser {
  readonly env: Readonly<Record<string, string | undefined>>
  /**
   * Runs a command and returns its output. With `--verbose`, also prints both.
   * @throws if the exit code is not `expectedCode`
   */
  run(site: string, args: readonly string[], expectedCode?: number): Promise<string>
  /** Runs a command silently with `--json` and returns the parsed output. */
  json<Result>(site: string, args: readonly string[], expectedCode?: number): Promise<Result>
  /** Returns the ID of the most recently submitted job. */
  latestJob(site: string): Promise<string>
  /** Returns an API client for the site, for polling and event streams. */
  client(site: string): Client
}

export function createDemoUser(options: {
  readonly commandLine: CommandLine
  readonly terminal: Terminal
  readonly screen: Screen
  readonly directory: string
  readonly signal: AbortSignal
}): DemoUser {
  const { commandLine, terminal, screen, directory, signal } = options
  const env = { ...terminal.env, ...userVariables(directory) }
  const execute = async (
    site: string,
    args: readonly string[],
    expectedCode: number,
    echo: boolean,
  ): Promise<string> => {
    signal.throwIfAborted()
    const stdout: string[] = []
    const stderr: string[] = []
    const sink = (captured: string[]): Terminal['out'] => ({
      tty: echo && screen.sink.tty,
      colors: echo && screen.sink.colors,
      columns: screen.sink.columns,
      async write(data) {
        // An interrupted command explains how to reattach to its job, but the job ends with the
        // demo.
        if (signal.aborted) return
        captured.push(typeof data === 'string' ? data : Buffer.from(data).toString())
        if (echo) await screen.sink.write(data)
      },
    })
    const code = await commandLine(args, {
      ...terminal,
      out: sink(stdout),
      err: sink(stderr),
      env: { ...env, GRIDNODE_DIR: join(directory, site) },
      cwd: directory,
      onInterrupt(listener) {
        signal.addEventListener('abort', listener)
        return () => signal.removeEventListener('abort', listener)
      },
    })
    signal.throwIfAborted()
    if (code === expectedCode) return stdout.join('')
    const output = echo ? '' : `:\n${[...stdout, ...stderr].join('').trim()}`
    throw new Error(
      `gridnode ${args.join(' ')} exited with code ${code}, expected ${expectedCode}${output}`,
    )
  }
  const json = async <Result>(
    site: string,
    args: readonly string[],
    expectedCode: number = exitCodes.done,
  ): Promise<Result> => {
    const [command = '', ...rest] = args
    const output = await execute(site, [command, '--json', ...rest], expectedCode, false)
    return JSON.parse(output) as Result
  }
  return {
    env,
    json,
    async run(site, args, expectedCode = exitCodes.done) {
      await screen.detail.command(args)
      return execute(site, args, expectedCode, screen.verbose)
    },
    async latestJob(site) {
      const [latest] = await json<readonly JobSummary[]>(site, ['status', '--limit', '1'])
      if (!latest) throw new Error(`${site} has no jobs`)
      return latest.job
    },
    client: (site) => openClient(join(directory, site)),
  }
}

/** Returns the variables that select the demo user, so that the real user's key is never used. */
export function userVariables(directory: string): Record<string, string> {
  return { GRIDNODE_USER: 'visitor', GRIDNODE_USER_KEY: join(directory, 'user.key') }
}
