// The callers of the access tests: logins, tokens and browsers of one site, and their requests through
// its gateway.

import { execFileSync } from 'node:child_process'
import { request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { openKey } from '../../../cli/base/user-key.ts'
import {
  keyPairFromSeed,
  sha256,
  sha256Hex,
  sign,
  toHex,
  type KeyPair,
} from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Signer } from '../../../protocol/base/note.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import { signLogin } from '../../../protocol/rules/jobs/users/login.ts'
import { parseRemoteAddress } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { sessionText } from '../../../protocol/rules/jobs/users/session-text.ts'
import { decodeToken, encodeLoginKey } from '../../../protocol/rules/jobs/users/token.ts'
import { assert, type Context } from '../../harness.ts'
import type { Site } from '../site.ts'
import { remoteSiteAt } from './switch.ts'

export interface Call {
  readonly method: string
  readonly url: string
  readonly body?: string | Uint8Array
}

export interface Response {
  readonly status: number
  readonly text: string
  /** The error's code, or '' if the request succeeded. */
  readonly code: string
}

export interface Identity {
  readonly user: string
  readonly key: string
  readonly signer: Signer
}

export interface Caller extends Identity {
  headers(call: Call): Record<string, string>
  /** Stops reading a stream after its first data. */
  send(call: Call, isEndless?: boolean): Promise<Response>
}

export function identityOf(user: string, key: KeyPair): Identity {
  return { user, key: toHex(key.publicKey), signer: { name: userSignerName(user), key } }
}

export function openCallers(ctx: Context, site: Site) {
  const folder = ctx.tmp()
  const remote = remoteSiteAt(site.directory)
  const address = parseRemoteAddress(remote.addresses[0]!)
  assert.ok(address?.kind === 'tls' && address.host === '127.0.0.1')
  const { port } = address
  let count = 0

  const withHeaders = (identity: Identity, headers: Caller['headers']): Caller => {
    // The gateway limits the rate of unauthenticated requests from each address.
    const localAddress = `127.0.0.${++count}`
    const agent = new Agent({ keepAlive: true, rejectUnauthorized: false, localAddress })
    ctx.after(() => agent.destroy())
    const options = { host: '127.0.0.1', port, agent }
    return {
      ...identity,
      headers,
      send: (call, isEndless) =>
        exchange(request, { ...options, headers: headers(call) }, call, isEndless),
    }
  }
  const signed = (identity: Identity, siteKey = remote.key): Caller =>
    withHeaders(identity, ({ method, url }) => ({
      'x-gridnode-caller': signCaller(identity.user, identity.signer.key, {
        target: `${siteKey} ${method} ${url}`.trimStart(),
        nowMs: Date.now(),
      }),
    }))
  const newKey = (name: string): KeyPair => keyPairFromSeed(sha256(Buffer.from(name)))
  /** Returns the identity with which the user works on the daemon's machine. */
  const local = (user: string): Identity => identityOf(user, openKey(join(folder, user)))
  const gridnode = (user: string, [verb = '', ...words]: readonly string[], cwd = folder): string =>
    execFileSync(site.program, [verb, '--dir', site.directory, ...words], {
      cwd,
      encoding: 'utf8',
      stdio: 'pipe',
      env: { ...process.env, GRIDNODE_USER: user, GRIDNODE_USER_KEY: join(folder, user) },
    }).trim()

  /** Logs a browser in. `openSession` presents its key again, without the link. */
  const openBrowser = async (user: string, role: 'user' | 'auditor' = 'user') => {
    const [code, owner] = [`code of ${role}`, local(user)]
    const name = remote.site as SiteName
    const audit = role === 'auditor' && { audit_s: 3_600 }
    const login = {
      user,
      key: owner.key,
      site: name,
      code: sha256Hex(code),
      admin: 0,
      at: Date.now(),
    }
    await site.client.post('/v1/logins', signLogin({ ...login, ...audit }, owner.signer))
    const identity = identityOf(user, newKey(code))
    const openSession = async (linkCode = ''): Promise<string> => {
      const fields = { key: identity.key, at: Date.now(), code: linkCode, about: 'test' }
      const signature = sign(
        identity.signer.key,
        Buffer.from(sessionText({ site: name, ...fields })),
      )
      const { text } = await exchange(
        httpRequest,
        { socketPath: join(site.directory, 'console.sock'), agent: false },
        {
          method: 'POST',
          url: '/v1/session',
          body: JSON.stringify({ ...fields, signature: toHex(signature) }),
        },
      )
      const { session } = JSON.parse(text) as { session: string }
      assert.ok(session, text)
      return session
    }
    return { identity, session: await openSession(code), openSession }
  }

  return {
    port,
    openBrowser,
    newKey,
    local,
    signed,
    withHeaders,
    gridnode,
    login(user: string, name: string, ...options: string[]): Caller {
      const key = newKey(name)
      const word = encodeLoginKey(key, { machine: name, siteKey: remote.key })
      gridnode(user, ['account', 'keys', 'add', word, ...options])
      return signed(identityOf(user, key))
    },
    /** Returns the token as a program sends it, and as a command uses it. */
    token(user: string, name: string, ...options: string[]): readonly [Caller, Caller] {
      const word = gridnode(user, ['token', 'add', name, ...options])
      const identity = identityOf(user, keyPairFromSeed(assert.accepted(decodeToken(word)).seed))
      return [withHeaders(identity, () => ({ authorization: `Bearer ${word}` })), signed(identity)]
    },
    /** Returns the browser's session and its key, both presented to the gateway. */
    async browser(user: string, role: 'user' | 'auditor'): Promise<readonly [Caller, Caller]> {
      const { identity, session } = await openBrowser(user, role)
      return [withHeaders(identity, () => ({ 'x-gridnode-session': session })), signed(identity)]
    },
  }
}

async function exchange(
  send: typeof httpRequest,
  options: RequestOptions,
  { method, url, body }: Call,
  isEndless = false,
): Promise<Response> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    send({ ...options, method, path: url }, resolve)
      .on('error', reject)
      .end(body)
  })
  const status = response.statusCode ?? 0
  let text = ''
  for await (const part of response) {
    text += (part as Buffer).toString()
    if (isEndless && status < 400) break
  }
  const code = status < 400 ? '' : (JSON.parse(text) as { error: { code: string } }).error.code
  return { status, text, code }
}
