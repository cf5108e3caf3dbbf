// Sends requests to the daemon of a data directory over its Unix socket. Commands are short-lived,
// so each request uses its own connection. Only small chunks and results, which may number in the
// thousands, reuse connections, and so does the agent.
//
// Every request has an idle timeout. Streams may be idle indefinitely once they have started; they
// end when the daemon closes the socket.

import { once } from 'node:events'
import type { Agent } from 'node:http'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import {
  ConnectionLost,
  idleMsMax,
  loadHttp,
  type Call,
  type Exchange,
  type Transport,
} from './exchange.ts'
import { CommandFailure, failure, isUnreachable, unreachable } from './failure.ts'
import { identification, type SignRequest } from './identify.ts'
import { hasConfig } from './site-selection.ts'
import { packagedDirectory } from './site-selection.ts'

/** The daemon limits the connections of all users together. */
const keptMsMax = 1_000

let pool: Agent | undefined
let isLongLived = false

/** From now on, every request of this process that may be repeated reuses a connection. */
export function reuseConnections(): void {
  isLongLived = true
}

function openPool(): Agent {
  return new (class extends loadHttp().Agent {
    override keepSocketAlive(socket: Socket): boolean {
      socket.setTimeout(keptMsMax).unref()
      return true
    }
  })({ keepAlive: true, maxFreeSockets: 16 })
}

interface SocketUser {
  /** Proves the user's login if the site requires it. */
  readonly prove?: (() => Promise<void>) | undefined
  /** The name recorded in the admin log. */
  readonly name?: string | undefined
  /** Identifies the user on a shared socket. */
  readonly sign?: SignRequest | undefined
}

interface Attempt<Result> {
  readonly call: Call
  readonly exchange: Exchange<Result>
  readonly agent?: Agent
  readonly user?: string | undefined
  readonly caller?: string | undefined
}

export function socketTransport(directory: string, { prove, name, sign }: SocketUser): Transport {
  let proven: Promise<void> | undefined
  const sendAsUser = async <Result>(attempt: Attempt<Result>): Promise<Result> => {
    const { call } = attempt
    const how = identification(directory, call)
    if (how === 'admin') {
      // A crash may have left admin.sock behind.
      return sendRequest(directory, 'admin.sock', attempt).catch((error: unknown) => {
        if (!isUnreachable(error)) throw error
        return sendRequest(directory, 'node.sock', attempt)
      })
    }
    const caller = how === 'signature' ? await sign?.(`${call.method} ${call.path}`) : undefined
    return sendRequest(directory, 'node.sock', { ...attempt, caller })
  }
  const send = async <Result>(attempt: Attempt<Result>): Promise<Result> => {
    try {
      return await sendAsUser({ ...attempt, user: name })
    } catch (refusal) {
      const code = refusal instanceof CommandFailure ? refusal.code : ''
      if (code !== 'not_admin' && code !== 'unproven') throw refusal
      // Any account that can open admin.sock is an administrator, regardless of its name.
      const adminRequest = sendRequest(directory, 'admin.sock', { ...attempt, user: name })
      return adminRequest.catch(async (error: unknown) => {
        if (!isUnreachable(error)) throw error
        if (code !== 'unproven' || !prove) throw refusal
        await (proven ??= prove())
        return sendAsUser(attempt)
      })
    }
  }
  return (call, exchange) => {
    const isPooled = call.isPooled ?? (isLongLived && call.isRepeatable && !call.isStream)
    if (!isPooled) return send({ call, exchange })
    pool ??= openPool()
    // The daemon may have just closed the connection.
    return send({ call, exchange, agent: pool }).catch((error: unknown) => {
      if (!isUnreachable(error) || call.signal?.aborted) throw error
      return send({ call, exchange })
    })
  }
}

export async function connectSocket(directory: string, socket: string): Promise<Socket> {
  const connection = process.getBuiltinModule('node:net').connect(join(directory, socket))
  try {
    await once(connection, 'connect')
    return connection
  } catch (cause) {
    throw await translateError(cause, directory, socket)
  }
}

async function sendRequest<Result>(
  directory: string,
  socket: string,
  { call, exchange, agent, user, caller }: Attempt<Result>,
): Promise<Result> {
  const idleMs = idleMsMax[call.method]
  const timeout = (): CommandFailure =>
    failure(
      'timeout',
      `the daemon of ${directory} did not respond to ${call.method} ${call.path} within ` +
        `${idleMs / 1000} s. The machine may be overloaded. Try again, or run 'gridnode ` +
        "version' to check whether the daemon responds.",
    )
  try {
    return await exchange(
      {
        prefix: '',
        headers: {
          ...(agent ? {} : { connection: 'close' }),
          ...(user ? { 'x-gridnode-user': user } : {}),
          ...(caller ? { 'x-gridnode-caller': caller } : {}),
        },
        options: { socketPath: join(directory, socket), agent: agent ?? false },
        connect: () => connectSocket(directory, socket),
        watch(outgoing) {
          outgoing.setTimeout(idleMs, () => outgoing.destroy(timeout()))
          if (call.isStream) outgoing.on('response', () => outgoing.setTimeout(0))
        },
      },
      call,
    )
  } catch (cause) {
    if (call.signal?.aborted) throw call.signal.reason
    throw await translateError(cause, directory, socket)
  }
}

async function translateError(cause: unknown, directory: string, socket: string): Promise<unknown> {
  if (cause instanceof CommandFailure) return cause
  const { code } = cause as NodeJS.ErrnoException
  if (code === 'ENOENT' || code === 'ECONNREFUSED' || code === 'ENOTDIR') {
    if (!hasConfig(directory)) {
      return unreachable(
        `no site found in ${directory}. Create one with 'gridnode init', or specify the data ` +
          "directory with --dir DIR or GRIDNODE_DIR. For a site on another machine, use 'gridnode " +
          "login HOST'.",
      )
    }
    const why = (await import('../../node/site/absent-daemon.ts')).whyAbsent(directory)
    if (why !== undefined) return unreachable(`the daemon of ${directory} ${why}`)
    if (directory === packagedDirectory()) {
      return unreachable(
        `the daemon of ${directory} is not running. Start it with 'systemctl start gridnode'.`,
      )
    }
    return unreachable(
      `the daemon of ${directory} is not running. Start it with 'gridnode start --dir ` +
        `${shellWord(directory)}' (runs in the foreground), or select another site with --dir ` +
        'DIR or GRIDNODE_DIR.',
    )
  }
  if (code === 'EACCES' || code === 'EPERM') {
    const { explainSocketDenial } = await import('./denied.ts')
    return unreachable(
      `cannot connect to the daemon of ${directory}: ${explainSocketDenial(join(directory, socket))}`,
    )
  }
  return code === 'ECONNRESET' || code === 'EPIPE' ? new ConnectionLost() : cause
}
