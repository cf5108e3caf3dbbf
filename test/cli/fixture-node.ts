// Provides a small HTTP server on a Unix socket that responds with fixtures of the API's types, and
// a terminal that records its output. The command tests run against them. With
// GRIDNODE_TEST_REMOTE=1 the server uses TLS, and its directory is a remote site.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { Keyboard, Sink, Terminal } from '../../cli/base/terminal.ts'
import { runGridnode } from '../../cli/main.ts'
import { certificateOf } from '../../node/http/certificate.ts'
import { version } from '../../node/system/version.ts'
import { decodeBundle } from '../../protocol/api/chunk-bundle.ts'
import { versionHeader } from '../../protocol/api/route-request.ts'
import { keyPairFromSeed, toHex } from '../../protocol/base/crypto.ts'
import { formatRemoteSite, remoteSiteFile } from '../../protocol/rules/jobs/users/remote-site.ts'
import { siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import { isRemoteRun } from '../e2e/remote/switch.ts'
import type { Context } from '../harness.ts'

export interface Asked {
  readonly method: string
  readonly path: string
  readonly query: Readonly<Record<string, string>>
  readonly body: Buffer
  readonly text: string
}

export type Answer =
  | { readonly status?: number; readonly json: unknown }
  | { readonly status?: number; readonly bytes: Uint8Array | string }
  /** Writes the response directly, and must end or destroy it. */
  | { readonly write: (response: ServerResponse) => void }

export type Routes = Readonly<Record<string, Answer | ((asked: Asked) => Answer)>>

export interface FixtureNode {
  readonly directory: string
  readonly asked: Asked[]
  readonly chunks: Map<string, Buffer>
  stop(): Promise<void>
}

/**
 * Routes have names such as `GET /v1/jobs`. Preflights, chunk requests and unknown paths are handled
 * without a route.
 */
export async function fixtureNode(
  ctx: Context,
  routes: Routes,
  where?: string,
): Promise<FixtureNode> {
  const directory = where ?? ctx.tmp()
  const asked: Asked[] = []
  const chunks = new Map<string, Buffer>()
  const listener: Listener = (request, response) =>
    void answer(request, asDaemon(response), { routes, asked, chunks })
  const server = isRemoteRun
    ? await listenRemotely(directory, listener, routes['GET /v1/info'] !== undefined)
    : await listenLocally(directory, listener)
  const stop = async (): Promise<void> => {
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
  ctx.after(stop)
  return { directory, asked, chunks, stop }
}

/** States this version, without which commands reject a response. */
export function asDaemon(response: ServerResponse): ServerResponse {
  return response.setHeader(versionHeader, version)
}

type Listener = (request: IncomingMessage, response: ServerResponse) => void

async function listenLocally(directory: string, listener: Listener): Promise<Server> {
  const server = createServer(listener)
  await new Promise<void>((resolve) => server.listen(join(directory, 'node.sock'), resolve))
  return server
}

/** Also serves what a local command learns from the directory: the defaults, and who shares it. */
async function listenRemotely(
  directory: string,
  listener: Listener,
  hasInfo: boolean,
): Promise<Server> {
  const [site, key] = ['a.example', keyPairFromSeed(new Uint8Array(32).fill(7))]
  const defaults = join(directory, siteDefaultsFile)
  const server = createTlsServer(await certificateOf(site, key), (request, response) => {
    asDaemon(response)
    if (request.url === '/v1/info' && !hasInfo) return void response.end('{"showsAllJobs":true}')
    if (request.url !== '/v1/defaults') return listener(request, response)
    const text = existsSync(defaults) ? readFileSync(defaults, 'utf8') : ''
    response.end(JSON.stringify({ text }))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const addresses = [`127.0.0.1:${(server.address() as AddressInfo).port}`]
  const remote = { site, key: toHex(key.publicKey), addresses }
  writeFileSync(join(directory, remoteSiteFile), formatRemoteSite(remote))
  return server
}

/** Lets the fixture of a log respond in the resumable form that commands request. */
function asLogLines(request: IncomingMessage, response: ServerResponse): void {
  request.url = request.url!.replace('/log/lines', '/log')
  const [write, end] = [response.write.bind(response), response.end.bind(response)]
  const line = (part: string | Uint8Array = ''): string => {
    const bytes = Buffer.from(part).toString('base64')
    return `${JSON.stringify({ kind: 'data', tranche: '', next: 0, bytes })}\n`
  }
  Object.assign(response, {
    write: (part: string | Uint8Array, done?: () => void) => write(line(part), done),
    end: (part?: string | Uint8Array) =>
      end(response.statusCode === 200 ? `${line(part)}{"kind":"end"}\n` : part),
  })
}

interface Serving {
  readonly routes: Routes
  readonly asked: Asked[]
  readonly chunks: Map<string, Buffer>
}

async function answer(
  request: IncomingMessage,
  response: ServerResponse,
  serving: Serving,
): Promise<void> {
  if (request.url?.includes('/log/lines')) asLogLines(request, response)
  const parts: Buffer[] = []
  for await (const part of request) parts.push(part as Buffer)
  const url = new URL(request.url ?? '/', 'http://node')
  const body = Buffer.concat(parts)
  const asked: Asked = {
    method: request.method ?? '',
    path: url.pathname,
    query: Object.fromEntries(url.searchParams),
    body,
    text: body.toString(),
  }
  serving.asked.push(asked)
  const route = serving.routes[`${asked.method} ${asked.path}`]
  const found = route ?? defaultAnswer(asked) ?? chunkAnswer(asked, serving.chunks)
  const given = typeof found === 'function' ? found(asked) : found
  if ('write' in given) return given.write(response)
  const bytes = 'json' in given ? JSON.stringify(given.json) : given.bytes
  response.writeHead(given.status ?? 200)
  response.end(bytes)
}

/** Describes a site without roots, queues, rentals or notes. */
function defaultAnswer({ path, text }: Asked): Answer | undefined {
  if (path === '/v1/preflight/mail' || path === '/v1/assignments') return { json: [] }
  if (path === '/v1/preflight') {
    const { job } = JSON.parse(text) as { job: { budget: string } }
    return { json: { budget: job.budget, notes: [] } }
  }
  if (path !== '/v1/preflight/share') return undefined
  const site = { site: '', scheduler: 'none', homeAccess: 'none', account: '', isOffered: false }
  return { json: { ...site, noExport: [], exportedSoftware: [] } }
}

/** Like the real daemon, store a chunk only under its own hash. */
function chunkAnswer(asked: Asked, chunks: Map<string, Buffer>): Answer {
  if (asked.method === 'POST' && asked.path === '/v1/chunks/missing') {
    const { hashes } = JSON.parse(asked.text) as { hashes: string[] }
    return { json: { missing: hashes.filter((hash) => !chunks.has(hash)) } }
  }
  if (asked.method === 'PUT' && asked.path === '/v1/chunks') {
    for (const chunk of decodeBundle(asked.body) ?? []) {
      chunks.set(createHash('sha256').update(chunk).digest('hex'), Buffer.from(chunk))
    }
    return { status: 204, bytes: '' }
  }
  const hash = /^\/v1\/chunks\/([0-9a-f]{64})$/.exec(asked.path)?.[1]
  if (asked.method === 'PUT' && hash !== undefined) {
    const real = createHash('sha256').update(asked.body).digest('hex')
    if (real !== hash) return refused(400, 'malformed', `expected ${hash}, got bytes of ${real}`)
    chunks.set(hash, asked.body)
    return { status: 204, bytes: '' }
  }
  return refused(404, 'not_found', `nothing is at ${asked.method} ${asked.path}`)
}

export function refused(status: number, code: string, message: string): Answer {
  return { status, json: { error: { code, message } } }
}

/** Returns a finite response of JSON lines. */
export function lines(...values: readonly unknown[]): Answer {
  return { bytes: values.map((value) => `${JSON.stringify(value)}\n`).join('') }
}

export interface Ran {
  readonly code: number
  readonly out: string
  readonly err: string
}

export interface RunOptions {
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string | undefined>>
  /** The terminal width. If omitted, output goes to a pipe. */
  readonly columns?: number
  readonly colours?: boolean
  readonly nowEpochMs?: number
  /** What is typed at the terminal, with its line ends. */
  readonly typed?: string
  /**
   * Called with a function that interrupts the running command, once the command handles
   * interrupts.
   */
  readonly interrupt?: (press: () => void) => void
  /** The same for a command that also handles SIGTERM. */
  readonly stop?: (press: () => void) => void
}

function keyboardWith(typed: string): Keyboard {
  return {
    tty: true,
    rows: () => 24,
    columns: () => 80,
    raw: () => undefined,
    onBytes(listener, onEnd) {
      setImmediate(() => {
        void listener(Buffer.from(typed))
        onEnd()
      })
      return () => undefined
    },
  }
}

/** The reference time of all fixtures: 2026-03-01 12:00:00 UTC. */
export const fixtureEpochMs = Date.UTC(2026, 2, 1, 12, 0, 0)

/** Runs a command line in this process. Colors are stripped unless requested. */
export async function run(
  ctx: Context,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Ran> {
  const out: string[] = []
  const err: string[] = []
  const columns = options.columns
  const sink = (into: string[]): Sink => ({
    write(data) {
      into.push(typeof data === 'string' ? data : Buffer.from(data).toString())
      return Promise.resolve()
    },
    tty: columns !== undefined,
    columns: () => columns ?? Infinity,
    colors: options.colours ?? false,
  })
  const home = ctx.tmp()
  const { typed } = options
  const terminal: Terminal = {
    ...(typed !== undefined && { keyboard: keyboardWith(typed) }),
    out: sink(out),
    err: sink(err),
    env: { HOME: home, GRIDNODE_USER: 'alice', ...options.env },
    cwd: options.cwd ?? home,
    nowEpochMs: () => options.nowEpochMs ?? fixtureEpochMs,
    sleep: (_, signal) =>
      new Promise((resolve, reject) => {
        signal?.addEventListener('abort', () => reject(signal.reason as Error))
        setImmediate(resolve)
      }),
    onInterrupt(listener) {
      options.interrupt?.(listener)
      return () => undefined
    },
    onStop(listener) {
      options.stop?.(listener)
      return () => undefined
    },
    onHangup: () => () => undefined,
  }
  const code = await runGridnode(args, terminal)
  const clean = (parts: string[]): string =>
    options.colours ? parts.join('') : stripVTControlCharacters(parts.join(''))
  return { code, out: clean(out), err: clean(err) }
}
