// Runs `gridnode job forward` for tests and benchmarks, and provides a server for the task.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { eventually, exitOf, type Context } from '../../harness.ts'

/**
 * A job script that listens on port `$1` of the address `$2`, by default 127.0.0.1. The first byte
 * of a connection selects the service: `e` echoes, `i` reads `bulkBytes` and responds with one byte,
 * `o` sends `bulkBytes`, `s` sends the site's name, and `q` ends the task. `c` reads to the end and
 * responds with the count. `w` responds and closes its direction before it reads, and `n` sends the
 * last count. `r` resets the connection.
 */
export const bulkBytes = 256 * 2 ** 20
export const serverScript = `#!/bin/sh
exec /usr/bin/python3 -c '
import os, socket, struct, sys, threading
counts = [0]
def serve(c):
    with c:
        c.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        service, left = c.recv(1), ${bulkBytes}
        if service == b"q": os._exit(0)
        if service == b"s": c.sendall(os.environ["GRIDNODE_SITE"].encode())
        if service == b"w": c.sendall(b"ready"); c.shutdown(socket.SHUT_WR)
        if service in (b"c", b"w"): counts.append(len(c.makefile("rb").read()))
        if service in (b"c", b"n"): c.sendall(b"%d" % counts[-1])
        if service == b"r": c.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        while service == b"e" and (data := c.recv(1 << 18)): c.sendall(data)
        while service == b"i" and left and (data := c.recv(1 << 20)): left -= len(data)
        if service == b"i": c.sendall(b".")
        for _ in range(left >> 20 if service == b"o" else 0): c.sendall(bytes(1 << 20))
family = socket.AF_INET6 if ":" in sys.argv[2] else socket.AF_INET
server = socket.create_server((sys.argv[2], int(sys.argv[1])), family=family)
while True: threading.Thread(target=serve, args=server.accept()[:1], daemon=True).start()
' "$1" "\${2:-127.0.0.1}"
`

export interface Forwarding {
  /** Waits for the first local port that the command prints. */
  port(): Promise<number>
  out(): string
  err(): string
  /** The exit code. */
  readonly ended: Promise<number | null>
  interrupt(): void
}

export function startForward(
  ctx: Context,
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
): Forwarding {
  const child = spawn(program, ['forward', ...args], { env: { ...process.env, ...env } })
  let [out, err] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text))
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve))
  ctx.after(async () => {
    child.kill('SIGKILL')
    await ended
  })
  const unless = (): string | undefined => exitOf(child)()?.concat(`: ${err}`)
  return {
    port: () =>
      eventually(() => Number(/127\.0\.0\.1:(\d+)/.exec(out)?.[1]) || undefined, {
        what: 'forward prints its address',
        unless,
      }),
    out: () => out,
    err: () => err,
    ended,
    interrupt: () => void child.kill('SIGINT'),
  }
}

export async function openService(port: number, service: string): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  await once(socket, 'connect')
  socket.on('error', () => undefined).write(service)
  return socket
}

/** Reads until `count` bytes have arrived or the connection closes. */
export function receive(socket: Socket, count = Infinity): Promise<Buffer> {
  return new Promise((resolve) => {
    const parts: Buffer[] = []
    let size = 0
    const finish = (): void => {
      socket.off('data', onData).off('close', finish)
      resolve(Buffer.concat(parts))
    }
    const onData = (part: Buffer): void => {
      parts.push(part)
      size += part.length
      if (size >= count) finish()
    }
    if (socket.destroyed) finish()
    else socket.on('data', onData).on('close', finish)
  })
}

/** Sends bytes on a connection to the echo service, and returns the response. */
export function echo(socket: Socket, bytes: Uint8Array): Promise<Buffer> {
  socket.write(bytes)
  return receive(socket, bytes.length)
}
