// The browser's own key, and what it opens: a session that each question to the node goes with.
//
// Invariants: the private key cannot be taken out of the browser. The session is in this page's
// memory alone. The code of a link leaves the address bar before anything else happens.

import { sessionText } from '../../../../protocol/rules/jobs/users/session-text.ts'
import type { DoorResponse, SessionResponse, TicketResponse } from '../../../http/api/console.ts'
import type { ApiError } from '../../../http/api/jobs.ts'
import { idleSeconds } from './idle.ts'
import { hex, type BrowserKey } from './notes.ts'

export class Refused extends Error {
  override readonly name = 'Refused'
  readonly code: string
  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

let door: DoorResponse | undefined
let session: SessionResponse | undefined
let opening: Promise<SessionResponse> | undefined
let ownKeyNow: BrowserKey | undefined
/** Of the site's clock before that of this machine. */
let aheadMs = 0

export const doorNow = (): DoorResponse | undefined => door

/** Who is logged in. */
export const whoNow = (): SessionResponse | undefined => session

/** What signs in this page: jobs, and requests about them. */
export function signerNow(): {
  readonly site: string
  readonly user: string
  readonly key: BrowserKey
  readonly at: number
} {
  if (!door || !session || !ownKeyNow) throw new Refused('no_login', 'Log in first: gridnode open')
  return { site: door.site, user: session.user, key: ownKeyNow, at: Date.now() + aheadMs }
}

/** Takes the code of a link out of the address bar; '' without one. */
export function takeCode(): string {
  const asked = new URLSearchParams(location.hash.slice(1))
  const code = asked.get('in')
  if (code === null) return ''
  history.replaceState(null, '', `#/${(asked.get('to') ?? '').replace(/^\/+/, '')}`)
  return code
}

/** @throws Refused when the site does not know this browser */
export async function logIn(code = ''): Promise<SessionResponse> {
  opening ??= openAsAnyone(code).finally(() => (opening = undefined))
  return opening
}

/** A browser that another person used here gets a key for the one who brings a link. */
async function openAsAnyone(code: string): Promise<SessionResponse> {
  try {
    return await open(code)
  } catch (error) {
    if (code === '' || !(error instanceof Refused) || error.code !== 'other_person') throw error
    await forgetKey()
    return open(code)
  }
}

async function open(code: string): Promise<SessionResponse> {
  // Its key is looked for while the site answers.
  const finding = isSecureContext ? ownKey(code !== '') : undefined
  finding?.catch(() => {})
  door = await send<DoorResponse>('v1/view/door')
  if (door.isOffline) throw new Refused('offline', '')
  if (!isSecureContext) {
    throw new Refused(
      'no_https',
      'Browsers keep keys only for pages that come over https, or ' + 'from this very machine.',
    )
  }
  const { site, nowEpochMs } = door
  aheadMs = nowEpochMs - Date.now()
  const pair = await finding
  if (!pair) throw new Refused('no_login', '')
  const key = hex(new Uint8Array(await crypto.subtle.exportKey('raw', pair.publicKey)))
  const sign = (bytes: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer> =>
    crypto.subtle.sign('Ed25519', pair.privateKey, bytes)
  ownKeyNow = { publicKey: key, sign }
  // Two tabs that open at once sign two moments.
  const at = nowEpochMs + crypto.getRandomValues(new Uint8Array(1))[0]!
  const asked = { site, key, at, code, about: browserName() }
  const text = new TextEncoder().encode(sessionText(asked))
  const signature = hex(new Uint8Array(await sign(text)))
  const { site: _, ...body } = asked
  session = await send<SessionResponse>('v1/session', { body: { ...body, signature } })
  return session
}

/** Asks the node; a session that has ended is opened again by the key. */
export async function ask<Answer>(path: string, options: Sent = {}): Promise<Answer> {
  if (!session) await logIn()
  try {
    return await send<Answer>(path, options)
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== 'no_login') throw error
    await logIn()
    return send<Answer>(path, options)
  }
}

/** The first bytes of an answer that is a file; the rest is not sent. */
export async function askBytes(
  path: string,
  bytesMax: number,
  signal: AbortSignal,
): Promise<Uint8Array<ArrayBuffer>> {
  const { ticket } = await ask<TicketResponse>('v1/ticket', { body: { path }, signal })
  const answer = await fetch(`d/${ticket}/part`, { signal })
  if (!answer.ok || !answer.body) {
    const { code, message } = ((await answer.json()) as ApiError).error
    throw new Refused(code, message)
  }
  const reader = answer.body.getReader()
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

/** At most one of them: a body of JSON, a text, or bytes to be kept. */
interface Sent {
  readonly body?: object
  readonly text?: string
  readonly bytes?: Blob
  readonly signal?: AbortSignal
}

/** Saves an answer of the node as a file, as it comes. */
export async function download(path: string, name: string): Promise<void> {
  const { ticket } = await ask<TicketResponse>('v1/ticket', { body: { path } })
  const link = document.createElement('a')
  link.href = `d/${ticket}/${encodeURIComponent(name)}`
  link.download = name
  link.click()
}

async function send<Answer>(
  path: string,
  { body, text, bytes, signal }: Sent = {},
): Promise<Answer> {
  const content = body ? JSON.stringify(body) : (text ?? bytes)
  const answer = await fetch(path, {
    method: bytes ? 'PUT' : content === undefined ? 'GET' : 'POST',
    headers: {
      ...(session && {
        'x-gridnode-session': session.session,
        'x-gridnode-idle': String(idleSeconds()),
      }),
      ...(body && { 'content-type': 'application/json' }),
    },
    ...(content !== undefined && { body: content }),
    ...(signal && { signal }),
  })
  const said = await contentOf(answer)
  if (answer.ok) return said as Answer
  if (said === undefined || said instanceof Uint8Array) throw refusedByProxy(answer.status)
  const { code, message } = (said as ApiError).error
  throw new Refused(code, message)
}

/** The node's refusals are JSON: this one comes from a web server before it. */
function refusedByProxy(status: number): Refused {
  return new Refused(
    'proxy',
    status === 413
      ? 'The web server before this site takes no files of that size. Its administrator sets ' +
          'client_max_body_size, or what it is called there.'
      : `The web server before this site answered ${status}. Its administrator has to look there.`,
  )
}

/** What is no JSON comes as bytes. */
async function contentOf(answer: Response): Promise<unknown> {
  if (answer.status === 204) return undefined
  const isJson = answer.headers.get('content-type')?.startsWith('application/json')
  return isJson ? answer.json() : new Uint8Array(await answer.arrayBuffer())
}

/** Of this browser at this address; made when a link lets it in. */
async function ownKey(make: boolean): Promise<CryptoKeyPair | undefined> {
  const request = indexedDB.open('gridnode', 1)
  request.onupgradeneeded = () => request.result.createObjectStore('keys')
  const store = await opened(request)
  const asked: IDBRequest<unknown> = store.transaction('keys').objectStore('keys').get('own')
  const known = (await opened(asked)) as CryptoKeyPair | undefined
  if (known || !make) return known
  const made = (await crypto.subtle.generateKey('Ed25519', false, ['sign', 'verify']).catch(() => {
    throw new Refused(
      'old_browser',
      'This browser cannot make an Ed25519 key. Chrome 137, ' +
        'Firefox 129 and Safari 17 can, and later ones.',
    )
  })) as CryptoKeyPair
  await opened(store.transaction('keys', 'readwrite').objectStore('keys').put(made, 'own'))
  return made
}

async function forgetKey(): Promise<void> {
  const store = await opened(indexedDB.open('gridnode', 1))
  await opened(store.transaction('keys', 'readwrite').objectStore('keys').delete('own'))
}

function opened<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error ?? new Error('the browser keeps no keys'))
  })
}

/** `Firefox on Linux` */
function browserName(): string {
  const said = navigator.userAgent
  const browser = ['Firefox', 'Edg', 'Chrome', 'Safari'].find((name) => said.includes(name))
  const system = ['Android', 'iPhone', 'iPad', 'Linux', 'Windows', 'Mac'].find((name) =>
    said.includes(name),
  )
  return `${browser === 'Edg' ? 'Edge' : (browser ?? 'a browser')} on ${system ?? 'its machine'}`
}
