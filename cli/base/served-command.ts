// Connects a command that runs in the command server (cli/compat/server/) with its client, which has
// what the server cannot assume: the caller's descriptors, terminal and process group.

import { AsyncLocalStorage } from 'node:async_hooks'
import type { Terminal } from './terminal.ts'

export interface RealOutput {
  readonly code: number
  readonly out: Buffer
  readonly err: Buffer
}

export interface Listening {
  onOutput(chunk: Buffer): void
  readonly signal: AbortSignal
}

export interface CommandClient {
  /** Replaces `run` of real-command.ts. */
  run(
    place: Pick<Terminal, 'env' | 'cwd'>,
    path: string,
    args: readonly string[],
    output: 'inherit' | 'pipe' | Listening,
    input: Uint8Array | string | undefined,
  ): Promise<RealOutput>
  /** Makes the client execute a program once the command has succeeded. Returns false if it cannot. */
  endWith(place: Pick<Terminal, 'env' | 'cwd'>, path: string, args: readonly string[]): boolean
  /** Makes the client run the command in a process of its own, and throws. */
  decline(): never
}

/** Work that outlasts its command thus cannot reach the client of the next. */
const clients = new AsyncLocalStorage<CommandClient>()

export function forClient<Result>(client: CommandClient, work: () => Result): Result {
  return clients.run(client, work)
}

/** Returns undefined in a command's own process. */
export function commandClient(): CommandClient | undefined {
  return clients.getStore()
}

/** Call it before a command has any effect, if it is about to read input, send files or wait for a job. */
export function requireOwnProcess(): void {
  commandClient()?.decline()
}
