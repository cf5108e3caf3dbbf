// Makes servers of the test reachable at a campus site, on the same loopback ports. A process in the
// site's network namespace forwards each connection through a Unix socket to the test.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type NetConnectOpts, type Server } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import type { Context } from '../harness.ts'

function forwarder(target: NetConnectOpts): Server {
  return createServer({ allowHalfOpen: true }, (client) => {
    pipeline(client, connect({ ...target, allowHalfOpen: true }), client, () => undefined)
  })
}

/** @param within the arguments that run a program in the site's network namespace */
export async function relayPorts(
  ctx: Context,
  within: readonly string[],
  ports: readonly string[],
): Promise<void> {
  const directory = ctx.tmp()
  for (const port of ports) {
    const server = forwarder({ host: '127.0.0.1', port: Number(port) })
    await once(server.listen(join(directory, port)), 'listening')
    ctx.after(() => void server.close())
  }
  const [command, ...args] = [...within, process.execPath, import.meta.filename, directory]
  const relay = spawn(command, [...args, ...ports], { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(relay, 'exit')
  ctx.after(async () => {
    relay.kill('SIGKILL')
    await exited
  })
  await Promise.race([once(relay.stdout, 'data'), exited])
}

if (import.meta.main) {
  const [directory = '', ...ports] = process.argv.slice(2)
  for (const port of ports) {
    const server = forwarder({ path: join(directory, port) })
    await once(server.listen(Number(port), '127.0.0.1'), 'listening')
  }
  process.stdout.write('ready\n')
}
