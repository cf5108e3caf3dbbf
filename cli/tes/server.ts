// Serves the five operations of GA4GH TES 1.1 on the loopback address.
//
// A request needs the token, which a web page does not have. It must also come from the user's own
// account, because another user could obtain the token by listening on the port between two runs.

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { pathToFileURL } from 'node:url'
import { abbreviate } from '../../protocol/base/clip.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { isOwnAccount } from '../base/bridge.ts'
import { CommandFailure, failure, messageOf } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import type { Terminal } from '../base/terminal.ts'
import { checkedTask } from './submit-task.ts'
import { documentBytesMax, readTask } from './task-document.ts'
import { parameterNames, withSupportedResources } from './task-options.ts'
import type { Settings, TaskStore } from './task-store.ts'
import { taskList, taskView } from './task-views.ts'

interface Service {
  readonly terminal: Terminal
  readonly store: TaskStore
  readonly settings: Settings
  readonly token: string
  readonly site: string
  readonly version: string
}

interface Serving extends Service {
  /** The warnings that have been printed. Most apply to every task of a workflow. */
  readonly printed: Set<string>
}

const statusCodes: Readonly<Record<string, number>> = {
  usage: 400,
  no_login: 401,
  not_found: 404,
  method_not_allowed: 405,
  too_large: 413,
  busy: 503,
}

/** Nextflow omits the start of the standard prefix. */
const route =
  /^(?:\/ga4gh\/tes)?(?:\/v1)?\/(?:(service-info)|tasks(?:\/([^/:]+?)((?::|%3[Aa])cancel)?)?)\/?$/
const connectionsMax = 256
const printedMax = 1_000
/** Longer than clients keep an idle connection, so that none is closed under a new request. */
const keepAliveMs = 600_000

/** @throws the errors of `listen` */
export async function openServer(
  service: Service,
  port: number,
): Promise<{ readonly port: number } & Disposable> {
  const serving = { ...service, printed: new Set<string>() }
  const isOwn = new WeakMap<Socket, Promise<boolean>>()
  const { createServer } = process.getBuiltinModule('node:http')
  const server = createServer({ keepAliveTimeout: keepAliveMs }, (request, response) => {
    void isOwn
      .get(request.socket)!
      .then((isAllowed) => (isAllowed ? respond(serving, request, response) : undefined))
  })
  server.on('connection', (socket: Socket) => {
    const check = isOwnAccount(socket.remotePort ?? 0, socket.localPort ?? 0).catch(() => false)
    isOwn.set(socket, check)
    // Other users must not occupy the connections.
    void check.then((isAllowed) => isAllowed || socket.destroy())
  })
  server.maxConnections = connectionsMax
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}

async function respond(
  serving: Serving,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  let body: object
  try {
    body = await handle(serving, request)
  } catch (error) {
    const status = (error instanceof CommandFailure && statusCodes[error.code]) || 500
    if (status === 401) response.setHeader('www-authenticate', 'Bearer')
    response.statusCode = status
    body = { status_code: status, message: messageOf(error) }
    await warn(serving, `rejected a request: ${messageOf(error)}`)
  }
  response.setHeader('content-type', 'application/json').end(JSON.stringify(body))
}

async function handle(serving: Serving, request: IncomingMessage): Promise<object> {
  const { store } = serving
  const { method, headers } = request
  // Comparing hashes reveals nothing about the token through timing.
  if (sha256Hex(tokenOf(headers.authorization)) !== sha256Hex(serving.token)) {
    throw failure('no_login', "expected the token of 'gridnode tes' as a bearer token or password")
  }
  const url = URL.parse(`http://127.0.0.1${request.url}`)
  const [match, info, id, cancel] = route.exec(url?.pathname ?? '') ?? []
  if (!url || !match) throw failure('not_found', 'unknown path; tasks are at /ga4gh/tes/v1/tasks')
  if (method === 'POST' && !info && !id) return createTask(serving, await readBody(request))
  if (method !== (cancel ? 'POST' : 'GET')) {
    throw failure('method_not_allowed', `${method} is not allowed for ${abbreviate(match)}`)
  }
  if (info) return serviceInfo(serving)
  const view = { query: url.searchParams, userAgent: headers['user-agent'] ?? '' }
  if (!id) return taskList(store, view)
  const status = store.all.get(id)
  if (!status) throw failure('not_found', `task ${abbreviate(id)} not found`)
  if (!cancel) return taskView(store, status, view)
  if (store.unfinished.has(id)) store.update(id, { isCancelRequested: true })
  return {}
}

function tokenOf(authorization = ''): string {
  const [, scheme = '', value = ''] = /^(bearer|basic) +(\S+)$/i.exec(authorization) ?? []
  if (scheme.toLowerCase() === 'bearer') return value
  return Buffer.from(value, 'base64')
    .toString()
    .replace(/^[^:]*:/, '')
}

/** Reads an oversized body to its end, so that the client receives the error. */
async function readBody(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes <= documentBytesMax) chunks.push(chunk)
  }
  if (bytes <= documentBytesMax) return Buffer.concat(chunks).toString()
  throw failure(
    'too_large',
    `the task exceeds ${formatBytes(documentBytesMax)}; pass inputs by url`,
  )
}

async function createTask(serving: Serving, body: string): Promise<object> {
  const { store, settings } = serving
  const { task, warnings } = withSupportedResources(readTask(body))
  const id = store.create({ ...settings, task: checkedTask({ ...settings, task }) })
  if (warnings.length > 0) store.extendLog(id, { system_logs: warnings })
  for (const text of warnings) await warn(serving, text)
  return { id }
}

function serviceInfo({ site, version, settings }: Service): object {
  return {
    id: [...site.split('.').reverse(), 'gridnode', 'tes'].join('.'),
    name: 'gridnode',
    type: { group: 'org.ga4gh', artifact: 'tes', version: '1.1.0' },
    description: `Runs tasks in the federation of ${site}`,
    organization: { name: site, url: `https://${site}` },
    version,
    storage: settings.directories.map((path) => pathToFileURL(path).href),
    tesResources_backend_parameters: parameterNames,
  }
}

async function warn({ terminal, printed }: Serving, text: string): Promise<void> {
  if (printed.has(text)) return
  if (printed.size >= printedMax) printed.clear()
  printed.add(text)
  await terminal.err.write(`warning: ${printable(text)}\n`)
}
