// Tests both ends of a reverse forwarding, with real sockets and without a daemon.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import { duplexOf } from '../../../cli/commands/remote/connect/duplex.ts'
import { serveReverse, type ReversePorts } from '../../../cli/jobs/reverse/reverse-session.ts'
import { reverseCommand } from '../../../node/host/sessions/reverse-program.ts'
import { encodeChannelFrame, parseListeners } from '../../../node/web/channel-frames.ts'
import { echo, receive } from '../../e2e/remote/forwarding.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'

const t = suite('reverse forwarding from a task')

function startIn(ctx: Context, task: number, [program, ...args]: readonly string[], uid?: number) {
  const env = { GRIDNODE_TRANCHE: `${process.pid}`, GRIDNODE_TASK_ID: `${task}` }
  const child = spawn(program!, args, { env, uid, cwd: '/', stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'exit')
  const kill = async (): Promise<void> => {
    if (child.kill('SIGKILL')) await closed
  }
  ctx.after(kill)
  return { child, kill }
}

/** `line` lets the program continue past an `input()`, and returns the line that it prints next. */
function python(ctx: Context, task: number, code: string, uid?: number) {
  const argv = ['/usr/bin/python3', '-uc', `from socket import *\ninput()\n${code}\ninput()`]
  const { child } = startIn(ctx, task, argv, uid)
  let [out, count] = ['', 0]
  child.stdout.on('data', (bytes: Buffer) => (out += bytes.toString()))
  return {
    line(): Promise<string> {
      const index = count++
      child.stdin.write('\n')
      return eventually(() => out.split('\n').slice(0, -1)[index], { unless: exitOf(child) })
    },
  }
}

async function forward(ctx: Context, task: number, ports: ReversePorts, first = 'is forwarded') {
  const { child, kill } = startIn(ctx, task, reverseCommand(ports.port, undefined))
  const stream = duplexOf({ readable: child.stdout, writable: child.stdin })
  stream.on('error', () => undefined).write('probe\n')
  await once(stream, 'data')
  let notes = ''
  void serveReverse(stream, ports, (text) => (notes += `${text}\n`))
  const noted = (text: string) =>
    eventually(() => notes.includes(text), { what: text, unless: exitOf(child) })
  await noted(first)
  return { kill, noted }
}

/** Starts the user's server, by default an echo service. */
async function serve(
  ctx: Context,
  onConnection = (socket: Socket): unknown => socket.pipe(socket),
): Promise<ReversePorts> {
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    onConnection(socket.on('error', () => undefined)),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => void server.close())
  const local = (server.address() as AddressInfo).port
  return { port: await freePort(), local, workerPorts: undefined, secret: 'secret' }
}

const dial = ({ port }: ReversePorts): string => `create_connection(("127.0.0.1", ${port}))`
const exchange = (ports: ReversePorts): string => `
try:
    s = ${dial(ports)}
    while True: s.send(b"echo"); print(s.recv(9).decode() or "end"); input()
except ConnectionError: print("reset")`

t(
  '[PORT-4] a connection carries many windows and a half-close, beside a stalled one',
  async (ctx) => {
    const ports = await serve(ctx)
    await forward(ctx, 1, ports)
    const code = `import threading
stalled, s, data = ${dial(ports)}, ${dial(ports)}, bytes(range(251)) * 40000
threading.Thread(target=stalled.sendall, args=[data * 9], daemon=True).start()
threading.Thread(target=lambda: (s.sendall(data), s.shutdown(SHUT_WR))).start()
print(s.makefile("rb").read() == data)`
    assert.equal(await python(ctx, 1, code).line(), 'True')
  },
)

t('[PORT-5] tasks share the port, and each connection ends only with its own task', async (ctx) => {
  const ports = await serve(ctx)
  const leader = await forward(ctx, 1, ports)
  const first = python(ctx, 1, exchange(ports))
  const early = `s = ${dial(ports)}; print("connected")
while True: input(); s.send(b"echo"); print(s.recv(9).decode())`
  const second = python(ctx, 2, early)
  await second.line()
  await forward(ctx, 2, ports)
  assert.equal([await first.line(), await second.line()], ['echo', 'echo'])
  await leader.kill()
  assert.equal([await first.line(), await second.line()], ['reset', 'echo'])
  await eventually(async () => (await python(ctx, 2, exchange(ports)).line()) === 'echo')
})

t(
  '[PORT-5] another task of the same account can neither connect nor share the port',
  async (ctx) => {
    let connections = 0
    const ports = await serve(ctx, (socket) => socket.end(`${++connections}`))
    const own = await forward(ctx, 1, ports)
    const other = await forward(ctx, 2, { ...ports, secret: 'other' }, 'is in use')
    const intruder = python(ctx, 2, `s = ${dial(ports)}; print("connected")`)
    await intruder.line()
    assert.equal(await python(ctx, 1, exchange(ports)).line(), '1')
    await own.kill()
    await other.noted('is forwarded')
    assert.equal(connections, 1)
  },
)

t('[PORT-5] another account can be neither the client nor the server', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
  const ports = { ...(await serve(ctx)), local: await freePort() }
  const { noted } = await forward(ctx, 1, ports)
  assert.equal(await python(ctx, 1, exchange(ports), 65_534).line(), 'reset')
  await noted('no process of a selected task holds it')
  const server = `s = create_server(("127.0.0.1", ${ports.local})); print("up")`
  await python(ctx, 9, server, 65_534).line()
  assert.equal(await python(ctx, 1, exchange(ports)).line(), 'reset')
  await noted('no process of your account listens')
})

t('[PORT-6] the task lists and connects to only its own listeners in the range', async (ctx) => {
  const [own, foreign] = [await freePort(), await freePort()]
  const listen = (port: number): string =>
    `s = create_server(("127.0.0.1", ${port})); print("up"); c = s.accept()[0]; c.send(b"at ${port}")`
  await Promise.all([python(ctx, 1, listen(own)).line(), python(ctx, 2, listen(foreign)).line()])
  const { child } = startIn(ctx, 1, reverseCommand(await freePort(), undefined))
  const frame = (
    kind: 'start' | 'open' | 'listeners' | 'reset' | 'data',
    channel: number,
    text = '',
  ) => encodeChannelFrame({ kind, channel, body: Buffer.from(text) })
  let output = Buffer.alloc(0)
  child.stdout.on('data', (bytes: Buffer) => (output = Buffer.concat([output, bytes])))
  child.stdin.write('probe\n')
  for (const [request, response] of [
    [frame('start', 0, 'secret 1 65535'), frame('listeners', 0, `127.0.0.1:${own}`)],
    [frame('open', 2, `127.0.0.1:${foreign}`), frame('reset', 2)],
    [frame('open', 4, `127.0.0.1:${own}`), frame('data', 4, `at ${own}`)],
  ] as const) {
    child.stdin.write(request)
    await eventually(() => output.includes(response), { unless: exitOf(child) })
  }
})

t('[PORT-6] a host selects neither the target nor a port outside the range', async (ctx) => {
  const port = await freePort()
  const workerPorts = { first: port, last: port }
  const listeners = `192.0.2.7:${port} 192.0.2.7:${port + 1} 300.0.2.7:${port}`
  assert.equal(parseListeners(listeners, workerPorts), [{ address: '192.0.2.7', port }])
  const named = await serve(ctx, (socket) => socket.end('the named port'))
  const [host, user] = duplexPair()
  const served = serveReverse(user, { ...named, workerPorts }, () => undefined)
  let received = ''
  host.on('data', (bytes: Buffer) => (received += bytes.toString()))
  const send = (kind: 'open' | 'listeners' | 'data', channel: number, text: string): boolean =>
    host.write(encodeChannelFrame({ kind, channel, body: Buffer.from(text) }))
  send('listeners', 0, listeners)
  send('open', 1, `127.0.0.1:${(await serve(ctx)).local}`)
  await eventually(() => received.includes('the named port'))
  const socket = connect({ host: '127.0.2.7', port }).on('error', () => undefined)
  const response = echo(socket, Buffer.from('ping'))
  await eventually(() => received.includes(`192.0.2.7:${port}`) && received.includes('ping'))
  send('data', 2, 'pong')
  assert.equal(String(await response), 'pong')
  host.write(Buffer.from([99, 0, 0, 0, 0]))
  await Promise.all([served, receive(socket)])
  assert.equal((socket.errored as NodeJS.ErrnoException | null)?.code, 'ECONNRESET')
})
