// Runs one client's command, for which this process assumes the caller's directory, umask and variables.
//
// Invariant: the server never submits a job itself, and sends nothing of a submission before the
// scheduler's command runs. Until then, closing the connection makes the client start over.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { statSync } from 'node:fs'
import type { Socket } from 'node:net'
import { constants } from 'node:os'
import { failure } from '../../base/failure.ts'
import { setUmask } from '../../base/file-modes.ts'
import { forClient, type CommandClient, type RealOutput } from '../../base/served-command.ts'
import { hasColors, sleep, widthOf, type Sink, type Terminal } from '../../base/terminal.ts'
import {
  encodeFields,
  encodeFrame,
  openFrameReader,
  parseCode,
  parseRequest,
  payloadBytesMax,
  type CommandRequest,
  type Frame,
} from './frames.ts'
import { isServed } from './served-commands.ts'

export interface Server {
  readonly site: string
  /** What the launcher would have added to the caller's variables. */
  readonly launcherEnv: Terminal['env']
  run(args: readonly string[], terminal: Terminal): Promise<number>
  /** Waits for a command that the client runs. */
  awaitClient(output: Promise<RealOutput>): Promise<RealOutput>
}

interface Connection {
  /** Resolves with undefined once the connection has ended. */
  next(): Promise<Frame | undefined>
  send(frame: Buffer): void
  close(): void
}

/** Returns the caller's session, or undefined if the command was declined at once. */
export async function serveCommand(socket: Socket, server: Server): Promise<number | undefined> {
  const connection = openConnection(socket)
  connection.send(encodeFrame('a'))
  const first = await connection.next()
  const request = first?.kind === 'q' ? parseRequest(first.payload) : undefined
  // A command that ends leaves its idle connections to a remote site open. Local ones are reused.
  const opened: Socket[] = []
  const onSocket = (message: unknown): void =>
    void opened.push((message as { socket: Socket }).socket)
  subscribe('net.client.socket', onSocket)
  try {
    if (!request || !isServed(request) || !enterDirectory(request)) return undefined
    await runRequest(request, connection, server)
    return request.session
  } finally {
    process.chdir('/')
    unsubscribe('net.client.socket', onSocket)
    for (const one of opened) if (one.remotePort !== undefined) one.destroy()
    // The rest of the output waits here for a slow reader, which thus delays no other command.
    socket.destroySoon()
  }
}

function openConnection(socket: Socket): Connection {
  const read = openFrameReader()
  const frames: Frame[] = []
  let wake = (): void => {}
  socket.on('close', () => wake())
  socket.on('data', (bytes: Buffer) => {
    const complete = read(bytes)
    if (!complete) socket.destroy()
    for (const frame of complete ?? []) frames.push(frame)
    wake()
  })
  return {
    async next() {
      while (frames.length === 0 && !socket.destroyed)
        await new Promise<void>((done) => (wake = done))
      return frames.shift()
    },
    send: (frame) => {
      if (socket.writable) socket.write(frame)
    },
    close: () => void socket.destroy(),
  }
}

function enterDirectory({ cwd, cwdId }: CommandRequest): boolean {
  try {
    process.chdir(cwd)
    const { dev, ino } = statSync('.', { bigint: true })
    return `${dev} ${ino}` === cwdId
  } catch {
    // The command's own process reports the error.
    return false
  }
}

async function runRequest(request: CommandRequest, connection: Connection, server: Server) {
  const { command, cwd, args, columns } = request
  const env = { ...server.launcherEnv, ...request.env }
  for (const name of Object.keys(process.env))
    if (!Object.hasOwn(env, name)) delete process.env[name]
  for (const [name, value] of Object.entries(env))
    if (process.env[name] !== value) process.env[name] = value
  setUmask(request.umask)

  const isSubmission = command.endsWith('/sbatch')
  let held: Buffer[] | undefined = isSubmission ? [] : undefined
  const release = (): void => {
    for (const frame of held ?? []) connection.send(frame)
    held = undefined
  }
  const sink = (kind: string, width: number | undefined): Sink => ({
    async write(data) {
      const bytes = Buffer.from(data)
      for (let at = 0; at < bytes.length; at += payloadBytesMax) {
        const frame = encodeFrame(kind, bytes.subarray(at, at + payloadBytesMax))
        if (held) held.push(frame)
        else connection.send(frame)
      }
    },
    tty: width !== undefined,
    columns: () => widthOf(width),
    colors: width !== undefined && hasColors(env),
  })
  // A signal ends the client, as it would end the command's own process.
  const unhandled = () => (): void => {}
  const terminal: Terminal = {
    out: sink('1', columns[0]),
    err: sink('2', columns[1]),
    env,
    cwd,
    nowEpochMs: () => Date.now(),
    sleep,
    onInterrupt: unhandled,
    onStop: unhandled,
    onHangup: unhandled,
  }

  let previous: Promise<unknown> = Promise.resolve()
  let last: Buffer | undefined
  const frameOf = (mode: string, ...[place, path, words]: Parameters<CommandClient['endWith']>) => {
    const variables = Object.entries(place.env).flatMap(([name, value]) =>
      value === undefined ? [] : `${name}=${value}`,
    )
    const start = [mode, place.cwd === cwd ? '' : place.cwd, String(words.length + 1)]
    const fields = [...start, path, ...words, '', ...variables]
    if (fields.some((field) => field.includes('\0'))) client.decline()
    return encodeFrame('r', encodeFields(fields))
  }
  const client: CommandClient = {
    endWith(place, path, words) {
      if (isSubmission || place.cwd !== cwd) return false
      last = frameOf('e', place, path, words)
      return true
    },
    decline() {
      connection.close()
      throw failure('not_run', 'the command needs its own process')
    },
    async run(place, path, words, output, input) {
      const mode = output === 'pipe' ? 'c' : output === 'inherit' ? 'i' : 's'
      // A translated job is submitted through a captured command, which the client would repeat.
      if (mode === 'c' ? isSubmission || input?.length !== 0 : input !== undefined) client.decline()
      release()
      const frame = frameOf(mode, place, path, words)
      const result = previous.then(() => {
        connection.send(frame)
        const onOutput = typeof output === 'string' ? undefined : output.onOutput
        return server.awaitClient(outputOf(connection, path, onOutput))
      })
      previous = result.catch(() => undefined)
      return result
    },
  }
  const line = ['compat', '--dir', server.site, '--as', command, '--', ...args]
  const code = await forClient(client, () => server.run(line, terminal))
  // Only Slurm rejects a job here. Any other failure could be that of the server.
  if (held) return connection.close()
  connection.send(last && code === 0 ? last : encodeFrame('x', encodeFields([String(code)])))
}

async function outputOf(
  connection: Connection,
  path: string,
  onOutput: ((chunk: Buffer) => void) | undefined,
): Promise<RealOutput> {
  const [out, err]: [Buffer[], Buffer[]] = [[], []]
  for (;;) {
    const { kind, payload } = (await connection.next()) ?? { kind: '', payload: Buffer.alloc(0) }
    if (kind === '1' && onOutput) onOutput(payload)
    else if (kind === '1' || kind === '2') (kind === '1' ? out : err).push(payload)
    else {
      const code = parseCode(payload)
      if (kind === 'x' && code !== undefined)
        return { code, out: Buffer.concat(out), err: Buffer.concat(err) }
      if (kind !== 'f') connection.close()
      const [error = 'EPIPE'] =
        Object.entries(constants.errno).find(([, one]) => one === code) ?? []
      throw failure('not_run', `cannot run ${path}: spawn ${path} ${error}`)
    }
  }
}
