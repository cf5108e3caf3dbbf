// `gridnode pipe`: connects the standard streams to the default site, for commands that arrive by
// ssh [LOGIN-3]. It adds no credentials: each request carries the signature of its sender.

import type { Socket } from 'node:net'
import { openClient } from '../../base/client.ts'
import type { Command, Context } from '../../base/command.ts'
import { CommandFailure, exitCodes, isUnreachable, usageFailure } from '../../base/failure.ts'
import { formatGreeting, type Greeting } from '../../base/remote/greeting.ts'
import { connectSocket } from '../../base/socket-transport.ts'

export const pipe: Command = {
  usage: ['[options]'],
  about:
    "Connects standard input and output to the site's API. After 'gridnode login ssh://HOST', " +
    "commands run 'ssh HOST gridnode pipe' to reach the site that is the default on HOST.",
  options: {},
  examples: [['gridnode pipe </dev/null', 'show which site ssh logins to this account reach']],
  run: runPipe,
}

async function runPipe(context: Context): Promise<number> {
  const { terminal, args } = context
  if (args.words.length > 0) throw usageFailure('pipe takes no arguments')
  let opened: Greeting & { readonly socket: Socket }
  try {
    opened = await connect(context)
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error
    await terminal.out.write(
      formatGreeting({ error: { code: error.code, message: error.message } }),
    )
    return error.exitCode
  }
  const { socket, site, key, isSocket, host, prefix } = opened
  const closed = new Promise((resolve) => socket.on('error', resolve).on('close', resolve))
  await terminal.out.write(formatGreeting({ site, key, isSocket, host, prefix }))
  process.stdin.pipe(socket).pipe(process.stdout)
  await closed
  process.stdin.destroy()
  return exitCodes.done
}

async function connect(context: Context): Promise<Greeting & { readonly socket: Socket }> {
  const { directory, terminal } = context
  const { remote } = context.client()
  try {
    const { site, key } = await openClient(directory).call('GET /v1/gateway', {
      acceptsAnyVersion: true,
    })
    const socket = await connectSocket(directory, 'node.sock')
    return { site, key, socket, isSocket: true, host: 'localhost', prefix: '' }
  } catch (error) {
    if (!remote || !isUnreachable(error)) throw error
  }
  // An ssh address could lead back to this account.
  const addresses = remote.addresses.filter((one) => !one.startsWith('ssh:'))
  const { connectToAny } = await import('../../base/remote/connection.ts')
  return { ...(await connectToAny(addresses, { terminal, key: remote.key })), site: remote.site }
}
