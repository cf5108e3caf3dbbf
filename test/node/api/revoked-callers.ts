// The site of revocation.test.ts: a real daemon in the test's process, each kind of caller that can
// have a key, and the commands that revoke one.

import { writeFileSync } from 'node:fs'
import { request as plainRequest, type IncomingMessage, type RequestOptions } from 'node:http'
import { request as tlsRequest } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { configFileName } from '../../../node/config/config.ts'
import { secretPath } from '../../../node/console/sign-on/secret.ts'
import { init } from '../../../node/site/enroll.ts'
import { start } from '../../../node/start.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { SignOnFinish, SignOnStart } from '../../../protocol/api/sign-on.ts'
import { keyPairFromSeed, sha256Hex, sign, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { signJob, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { signRequest, type JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { signCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import { signKeyRequest, type KeyAction } from '../../../protocol/rules/jobs/users/key-request.ts'
import { signLogin } from '../../../protocol/rules/jobs/users/login.ts'
import { sessionText } from '../../../protocol/rules/jobs/users/session-text.ts'
import { encodeLoginKey, encodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { identityOf, type Identity } from '../../e2e/remote/callers.ts'
import { remoteConfig, remoteSiteAt } from '../../e2e/remote/switch.ts'
import { setKey } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { randomBytes } from '../../seed.ts'
import { jobWith } from '../../sim/actors/users.ts'

/** Returns the options of a request that reaches one listener with a caller's credentials. */
export type Via = (method: string, path: string) => RequestOptions

export interface Client extends Identity {
  readonly via: Via
}

export type Site = Awaited<ReturnType<typeof openSite>>

export const siteName = 'a.example' as SiteName

export function newIdentity(user: string, seed = randomBytes(32)): Identity {
  return identityOf(user, keyPairFromSeed(seed))
}

export function send(via: Via, route: string, body?: object | string): Promise<IncomingMessage> {
  const [method = '', path = ''] = route.split(' ')
  const options = { ...via(method, path), method, path, agent: false }
  return new Promise((resolve, reject) => {
    ;(options.socketPath ? plainRequest : tlsRequest)(options, resolve)
      .on('error', reject)
      .end(typeof body === 'object' ? JSON.stringify(body) : body)
  })
}

/** @throws the error of the response, as `code: message` */
export async function call<T>(via: Via, route: string, body?: object | string): Promise<T> {
  const response = await send(via, route, body)
  const parsed = JSON.parse((await text(response)) || '{}') as T & {
    error?: { code: string; message: string }
  }
  if (parsed.error) throw new Error(`${parsed.error.code}: ${parsed.error.message}`)
  return parsed
}

export async function openSite(ctx: Context, set: Readonly<Record<string, string>>) {
  const directory = join(ctx.tmp(), 'a')
  const port = await freePort()
  await init({
    directory,
    site: siteName,
    found: 'testers',
    scheduler: 'none',
    listen: [`/ip4/127.0.0.1/tcp/${port}`],
    set: { ...remoteConfig(directory), 'api.socket_mode': '"0660"', ...set },
  })
  const secret = toHex(randomBytes(32))
  writeFileSync(secretPath(directory), secret, { mode: 0o600 })
  const sink = process.stderr
  const logger = createLogger({ sink, level: 'error', readable: true, linesPerSecondMax: 10 })
  const daemon = await start({ directory, logger })
  ctx.after(() => daemon.stop())
  const remote = remoteSiteAt(directory)

  const socket = (name: string, headers = {}) => ({ socketPath: join(directory, name), headers })
  const listeners = {
    gateway: (headers = {}) => ({ host: '127.0.0.1', port, rejectUnauthorized: false, headers }),
    proxy: (headers = {}) => socket('console.sock', headers),
    socket: (headers = {}) => socket('node.sock', headers),
  }
  const admin: Via = () => socket('admin.sock')
  const anonymous: Via = () => listeners.proxy()
  const signing = (identity: Identity, listener: keyof typeof listeners): Client => ({
    ...identity,
    via(method, path) {
      const target = `${listener === 'socket' ? '' : `${remote.key} `}${method} ${path}`
      const header = signCaller(identity.user, identity.signer.key, { target, nowMs: Date.now() })
      return listeners[listener]({ 'x-gridnode-caller': header })
    },
  })
  const loginKey = ({ signer }: Identity): string =>
    encodeLoginKey(signer.key, { machine: 'laptop', siteKey: remote.key })
  const keys = <T>({ user, key, signer, via }: Client, action: KeyAction): Promise<T> => {
    const note = signKeyRequest({ user, key, site: siteName, at: Date.now(), action }, signer)
    return call<T>(via, 'POST /v1/keys', note)
  }
  const ask = ({ user, key, signer, via }: Client, fields: Partial<JobRequest>) => {
    const common = { user, key, home: siteName, via: siteName, nonce: toHex(randomBytes(16)) }
    const request = { verb: 'account', job: '', at: Date.now(), ...common, ...fields } as const
    return call(via, 'POST /v1/ask', {
      site: siteName,
      note: signRequest(request, signer),
      args: {},
    })
  }
  let sessionAt = 0

  /** Opens a session in a browser, with the code of a link or with its key alone. */
  const openBrowser = async (identity: Identity, code: string): Promise<Client> => {
    sessionAt = Math.max(sessionAt + 1, Date.now())
    const fields = { key: identity.key, at: sessionAt, code, about: 'test' }
    const signed = Buffer.from(sessionText({ site: siteName, ...fields }))
    const signature = toHex(sign(identity.signer.key, signed))
    const { session } = await call<{ session: string }>(anonymous, 'POST /v1/session', {
      ...fields,
      signature,
    })
    return { ...identity, via: () => listeners.proxy({ 'x-gridnode-session': session }) }
  }

  return {
    admin,
    anonymous,
    signing,
    keys,
    ask,
    loginKey,
    openBrowser,
    async reload(changes: Readonly<Record<string, string>>): Promise<void> {
      for (const [path, value] of Object.entries(changes)) {
        setKey(join(directory, configFileName), path, value)
      }
      await call(admin, 'POST /v1/reload', {})
    },
    /** Returns the login code for a name that the reverse proxy has authenticated. */
    async signOn(name: string): Promise<string> {
      const { attempt, url } = await call<SignOnStart>(anonymous, 'POST /v1/sign-on/start', {})
      const proxy: Via = () => listeners.proxy({ 'x-gridnode-sign-on': `${secret} ${name}` })
      const { headers } = (await send(proxy, `GET /sign-on${new URL(url).search}`)).resume()
      const finish = { attempt, response: headers.location!.split('#')[1] }
      return (await call<SignOnFinish>(anonymous, 'POST /v1/sign-on/finish', finish)).code
    },
    /** Submits a job with a job hold, and returns its id. */
    async submit(client: Client, fields: Partial<JobDocument>, secrets: object[] = []) {
      const { user, key, signer, via } = client
      const { document } = jobWith({ inputs: '', inputs_bytes: 0, hold: 1 })
      const nonce = toHex(randomBytes(16))
      const { note } = signJob({ ...document, user, key, nonce, ...fields }, signer)
      return (await call<{ job: string }>(via, 'POST /v1/jobs', { job: note, secrets })).job
    },
    /** Registers a key that a user has on the daemon's machine. */
    async local(identity: Identity): Promise<Client> {
      await call(admin, 'POST /v1/people/bind', { user: identity.user, key: identity.key })
      return signing(identity, 'socket')
    },
    async login(by: Client, action: { admin?: 1 } = {}): Promise<Identity> {
      const identity = newIdentity(by.user)
      await keys(by, { kind: 'add_login', login_key: loginKey(identity), ...action })
      return identity
    },
    /** Returns the token with the header `Authorization`. Its name is `portal`. */
    async token(by: Client, listener: keyof typeof listeners): Promise<Client> {
      const seed = randomBytes(32)
      const identity = newIdentity(by.user, seed)
      const limits = { scope: 'all', budget: 1n as never, seconds: 600, notes: [] } as const
      await keys(by, {
        kind: 'add_token',
        login_key: loginKey(identity),
        name: 'portal',
        ...limits,
      })
      const authorization = `Bearer ${encodeToken({ ...remote, site: siteName, user: by.user, seed })}`
      return { ...identity, via: () => listeners[listener]({ authorization }) }
    },
    renewToken(by: Client) {
      const login_key = loginKey(newIdentity(by.user))
      return keys(by, { kind: 'renew_token', login_key, name: 'portal', notes: [] })
    },
    /** Returns the code of the link that `gridnode open` prints. */
    async link({ user, key, signer, via }: Client, role: object = {}): Promise<string> {
      const code = toHex(randomBytes(16))
      const login = { user, key, site: siteName, code: sha256Hex(code), admin: 0, at: Date.now() }
      assert.ok(await call(via, 'POST /v1/logins', signLogin({ ...login, ...role }, signer)))
      return code
    },
  }
}
