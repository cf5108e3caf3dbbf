// Manages the browser's key and the session that authenticates every request to the daemon.
//
// Invariants: the private key is not extractable. The session token is only in this page's memory.
// The login code is removed from the address bar before anything else happens.

import type { LoginInfoResponse, SessionResponse } from '../../../../protocol/api/console.ts'
import type { Value } from '../../../../protocol/api/drafts.ts'
import type { ApiError } from '../../../../protocol/api/jobs.ts'
import {
  requestFor,
  type AnyArgs,
  type ArgsList,
  type BytesRoute,
  type LineOf,
  type LinesRoute,
  type ResponseOf,
  type Abortable,
  type Route,
  type RouteRequest,
  type WebSocketRoute,
} from '../../../../protocol/api/route-request.ts'
import { sessionText } from '../../../../protocol/rules/jobs/users/session-text.ts'
import { idleSeconds } from './idle.ts'
import { signedNote, type BrowserKey } from './notes.ts'
import { saveUrl } from './save.ts'

export class Refused extends Error {
  override readonly name = 'Refused'
  readonly code: string
  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/** The routes that a page can request. It cannot open a WebSocket. */
export type ApiRoute = Exclude<Route, WebSocketRoute>
export type CallArgs<R extends ApiRoute> = ArgsList<R, Abortable, Blob>
/** A response of JSON Lines is read completely. */
export type Received<R extends ApiRoute> = R extends LinesRoute
  ? readonly LineOf<R>[]
  : ResponseOf<R>
export type Download = RouteRequest<BytesRoute>

const loggedOutName = 'gridnode logged out'

let siteInfo: LoginInfoResponse | undefined
let session: SessionResponse | undefined
let opening: Promise<SessionResponse> | undefined
let ownKeyNow: BrowserKey | undefined
/** How far the site's clock is ahead of this machine's. */
let aheadMs = 0

export const currentSiteInfo = (): LoginInfoResponse | undefined => siteInfo

/** Returns the current session, if logged in. */
export const currentSession = (): SessionResponse | undefined => session

/** Returns the identity and key with which this page signs jobs and job requests. */
export function currentSigner(): {
  readonly site: string
  readonly user: string
  readonly key: BrowserKey
  readonly at: number
} {
  if (!siteInfo || !session || !ownKeyNow)
    throw new Refused('no_login', 'Log in first: gridnode open')
  return { site: siteInfo.site, user: session.user, key: ownKeyNow, at: Date.now() + aheadMs }
}

/** Removes the login code from the address bar and returns it, or '' if there is none. */
export function takeCode(): string {
  const params = new URLSearchParams(location.hash.slice(1))
  const code = params.get('in')
  if (code === null) return ''
  history.replaceState(null, '', `#/${(params.get('to') ?? '').replace(/^\/+/, '')}`)
  return code
}

/** @throws Refused if the site does not recognize this browser */
export async function logIn(code = ''): Promise<SessionResponse> {
  opening ??= openAsAnyone(code).finally(() => (opening = undefined))
  return opening
}

/**
 * Logs in. If the stored key belongs to another user, generates a new key for the user of the login
 * link.
 */
async function openAsAnyone(code: string): Promise<SessionResponse> {
  try {
    return await open(code)
  } catch (error) {
    if (code === '' || !(error instanceof Refused) || error.code !== 'other_person') throw error
    await deleteKey()
    return open(code)
  }
}

/** Ends this browser's login in all of its tabs, and discards what this tab has stored. */
export async function logOut(): Promise<void> {
  await call('POST /v1/session/end', { body: {} }).catch((error: unknown) => {
    if (!(error instanceof Refused) || error.code !== 'no_login') throw error
  })
  localStorage.setItem(loggedOutName, '1')
  sessionStorage.clear()
  history.replaceState(null, '', '#/')
  location.reload()
}

/** Returns whether the user logged out, and has not logged in since. */
export const hasLoggedOut = (): boolean => localStorage.getItem(loggedOutName) !== null

export async function loadSiteInfo(): Promise<LoginInfoResponse> {
  return (siteInfo = await send('GET /v1/view/door'))
}

async function open(code: string): Promise<SessionResponse> {
  if (code !== '') localStorage.removeItem(loggedOutName)
  // Loads the key while the request is in flight.
  const finding = isSecureContext ? ownKey(code !== '') : undefined
  finding?.catch(() => {})
  const { site, nowEpochMs, isOffline } = await loadSiteInfo()
  if (isOffline) throw new Refused('offline', '')
  if (!isSecureContext) {
    throw new Refused(
      'no_https',
      'Browsers store keys only for pages served over HTTPS or from localhost.',
    )
  }
  aheadMs = nowEpochMs - Date.now()
  const pair = await finding
  if (!pair) throw new Refused('no_login', '')
  const key = new Uint8Array(await crypto.subtle.exportKey('raw', pair.publicKey)).toHex()
  const sign = (bytes: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer> =>
    crypto.subtle.sign('Ed25519', pair.privateKey, bytes)
  ownKeyNow = { publicKey: key, sign }
  // A random offset makes two tabs that log in simultaneously sign different timestamps.
  const at = nowEpochMs + crypto.getRandomValues(new Uint8Array(1))[0]!
  const login = { site, key, at, code, about: browserName() }
  const text = new TextEncoder().encode(sessionText(login))
  const signature = new Uint8Array(await sign(text)).toHex()
  const { site: _, ...body } = login
  session = await send('POST /v1/session', { body: { ...body, signature } })
  // The next session tries again, and `exec` explains a missing note.
  sendVouches(session).catch(() => {})
  return session
}

/** [LOGIN-4] Lets the user's commands enter the tasks of this browser's jobs at other sites. */
async function sendVouches({ missingVouches = [] }: SessionResponse): Promise<void> {
  if (missingVouches.length === 0) return
  const { site, user, key } = currentSigner()
  const own = { user, home: site, from: key.publicKey }
  const signed = missingVouches.map((one) => signedNote('vouch', { ...own, ...one }, { user, key }))
  const notes = (await Promise.all(signed)).map(({ note }) => note)
  await send('POST /v1/view/tokens', { body: await signedKeyRequest({ kind: 'vouch', notes }) })
}

export async function signedKeyRequest(action: Value): Promise<string> {
  const { site, user, key, at } = currentSigner()
  const request = { user, key: key.publicKey, site, at, action }
  return (await signedNote('keys', request, { user, key })).note
}

/** Sends a request to the daemon. An expired session is renewed with the browser's key. */
export function call<R extends ApiRoute>(route: R, ...args: CallArgs<R>): Promise<Received<R>>
export function call(route: ApiRoute, args?: AnyArgs & Abortable): Promise<unknown> {
  return callAny(route, args)
}

/** For `call` and `useResponse`, whose signatures check the arguments and type the response. */
export async function callAny(route: ApiRoute, args?: AnyArgs & Abortable): Promise<unknown> {
  if (!session) await logIn()
  try {
    return await sendAny(route, args)
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== 'no_login') throw error
    await logIn()
    return sendAny(route, args)
  }
}

/** Builds the request for a download. */
export const downloadOf: <R extends BytesRoute>(route: R, ...args: ArgsList<R>) => RouteRequest<R> =
  withoutEmpty

/** Builds a request without its empty query parameters, which pages use for defaults. */
export function withoutEmpty<R extends ApiRoute>(route: R, args: AnyArgs = {}): RouteRequest<R> {
  const query = Object.entries(args.query ?? {}).filter(([, value]) => value !== '')
  return requestFor(route, { ...args, query: Object.fromEntries(query) })
}

/** Downloads at most the first `bytesMax` bytes of a file. */
export async function requestBytes(
  { path }: Download,
  bytesMax: number,
  signal: AbortSignal,
): Promise<Uint8Array<ArrayBuffer>> {
  const { ticket } = await call('POST /v1/ticket', { body: { path }, signal })
  const response = await fetch(`d/${ticket}/part`, { signal })
  if (!response.ok || !response.body) {
    const { code, message } = ((await response.json()) as ApiError).error
    throw new Refused(code, message)
  }
  const reader = response.body.getReader()
  const bytes = new Uint8Array(bytesMax)
  let length = 0
  while (length < bytesMax) {
    const { done, value } = await reader.read()
    if (done) break
    const part = value.subarray(0, bytesMax - length)
    bytes.set(part, length)
    length += part.length
  }
  void reader.cancel()
  return bytes.slice(0, length)
}

/** Streams a response from the daemon to a downloaded file. */
export async function download({ path }: Download, name: string): Promise<void> {
  const { ticket } = await call('POST /v1/ticket', { body: { path } })
  saveUrl(`d/${ticket}/${encodeURIComponent(name)}`, name)
}

/** Sends a request without logging in first. */
export function send<R extends ApiRoute>(route: R, ...args: CallArgs<R>): Promise<Received<R>>
export function send(route: ApiRoute, args?: AnyArgs & Abortable): Promise<unknown> {
  return sendAny(route, args)
}

async function sendAny(route: ApiRoute, args?: AnyArgs & Abortable): Promise<unknown> {
  const { method, path, body } = withoutEmpty(route, args)
  const isJson = typeof body === 'object' && !(body instanceof Blob)
  // The path is relative, because a reverse proxy may serve the console below a prefix.
  const response = await fetch(path.slice(1), {
    method,
    headers: {
      ...(session && {
        'x-gridnode-session': session.session,
        'x-gridnode-idle': String(idleSeconds()),
      }),
      ...(isJson && { 'content-type': 'application/json' }),
    },
    ...(body !== undefined && { body: isJson ? JSON.stringify(body) : body }),
    ...(args?.signal && { signal: args.signal }),
  })
  const result = await contentOf(response)
  if (response.ok) return result
  if (result === undefined || result instanceof Uint8Array) throw refusedByProxy(response.status)
  const { code, message } = (result as ApiError).error
  throw new Refused(code, message)
}

/** Creates the error for a non-JSON error response, which must come from a reverse proxy. */
function refusedByProxy(status: number): Refused {
  return new Refused(
    'proxy',
    status === 413
      ? "The site's reverse proxy rejects files of this size. The administrator must raise " +
          'client_max_body_size or its equivalent.'
      : `The site's reverse proxy returned status ${status}. Contact the administrator.`,
  )
}

/** Returns the parsed JSON or JSON Lines, or the raw bytes of any other content type. */
async function contentOf(response: Response): Promise<unknown> {
  if (response.status === 204) return undefined
  const type = response.headers.get('content-type') ?? ''
  if (type.startsWith('application/json')) return response.json()
  if (!type.startsWith('application/x-ndjson')) return new Uint8Array(await response.arrayBuffer())
  const lines = (await response.text()).split('\n').filter((line) => line !== '')
  return lines.map((line): unknown => JSON.parse(line))
}

/** Returns this browser's key for this origin. It is generated only at login with a code. */
async function ownKey(create: boolean): Promise<CryptoKeyPair | undefined> {
  const request = indexedDB.open('gridnode', 1)
  request.onupgradeneeded = () => request.result.createObjectStore('keys')
  const store = await opened(request)
  const lookup: IDBRequest<unknown> = store.transaction('keys').objectStore('keys').get('own')
  const known = (await opened(lookup)) as CryptoKeyPair | undefined
  if (known || !create) return known
  const created = (await crypto.subtle
    .generateKey('Ed25519', false, ['sign', 'verify'])
    .catch(() => {
      throw new Refused(
        'old_browser',
        'This browser cannot generate Ed25519 keys. Use Chrome 140, Firefox 140, Safari 18.2 or later.',
      )
    })) as CryptoKeyPair
  await opened(store.transaction('keys', 'readwrite').objectStore('keys').put(created, 'own'))
  return created
}

async function deleteKey(): Promise<void> {
  const store = await opened(indexedDB.open('gridnode', 1))
  await opened(store.transaction('keys', 'readwrite').objectStore('keys').delete('own'))
}

function opened<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error ?? new Error('the browser cannot store keys'))
  })
}

/** Describes the browser, such as `Firefox on Linux`. */
function browserName(): string {
  const userAgent = navigator.userAgent
  const browser = ['Firefox', 'Edg', 'Chrome', 'Safari'].find((name) => userAgent.includes(name))
  const system = ['Android', 'iPhone', 'iPad', 'Linux', 'Windows', 'Mac'].find((name) =>
    userAgent.includes(name),
  )
  return `${browser === 'Edg' ? 'Edge' : (browser ?? 'a browser')} on ${system ?? 'an unknown system'}`
}

/** Any error other than a refusal means that the request did not reach the daemon. */
export function asRefused(cause: unknown): Refused {
  return cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.')
}
