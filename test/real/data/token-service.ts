// Starts a token service for the real registry. It signs JSON Web Tokens that allow anyone to pull
// from `public/`, and one user to pull from all repositories.

import { createPrivateKey, sign, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { runProgram, type Scope } from './service.ts'

export interface TokenService {
  readonly origin: string
  /** The registry's section `auth.token`. */
  readonly config: Readonly<Record<string, string>>
  readonly issued: readonly { readonly user: string; readonly token: string }[]
  /** The OAuth 2 refresh token of the user. */
  readonly identityToken: string
  pushToken(repository: string): string
}

const identityToken = 'identity+token/6e0d'
const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')

export async function startTokenService(
  scope: Scope,
  login: { readonly username: string; readonly password: string },
): Promise<TokenService> {
  const directory = scope.tmp()
  const [keyPath, certificate] = [join(directory, 'key.pem'), join(directory, 'certificate.pem')]
  const create = 'req -x509 -nodes -days 2 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1'
  const files = ['-subj', '/CN=tokens', '-keyout', keyPath, '-out', certificate]
  runProgram(scope, 'openssl', [...create.split(' '), ...files])
  const key = createPrivateKey(readFileSync(keyPath))
  const x5c = [new X509Certificate(readFileSync(certificate)).raw.toString('base64')]
  let serial = 0
  const tokenFor = (user: string, name: string, actions: readonly string[]): string => {
    const now = Math.floor(Date.now() / 1000)
    const claims = { iss: 'tokens', aud: 'test', sub: user, jti: String(serial++) }
    const access = [{ type: 'repository', name, actions }]
    const content = [
      encode({ typ: 'JWT', alg: 'ES256', x5c }),
      encode({ ...claims, iat: now, nbf: now - 60, exp: now + 3_600, access }),
    ].join('.')
    const signature = sign('sha256', Buffer.from(content), { key, dsaEncoding: 'ieee-p1363' })
    return `${content}.${signature.toString('base64url')}`
  }
  const issued: { user: string; token: string }[] = []
  const expected = `Basic ${btoa(`${login.username}:${login.password}`)}`
  const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { authorization } = request.headers
    const isForm = request.method === 'POST'
    const fields = new URLSearchParams(isForm ? await text(request) : request.url!.split('?')[1])
    const isValid = isForm
      ? fields.get('grant_type') === 'refresh_token' &&
        fields.get('refresh_token') === identityToken
      : !authorization || authorization === expected
    if (!isValid) return void response.writeHead(401).end()
    const [, name = '', wanted = ''] = fields.get('scope')!.split(':')
    const user = authorization || isForm ? login.username : ''
    const actions = user ? wanted.split(',') : name.startsWith('public/') ? ['pull'] : []
    const token = tokenFor(user, name, actions)
    issued.push({ user, token })
    response.end(JSON.stringify({ [isForm ? 'access_token' : 'token']: token, expires_in: 3_600 }))
  }
  const server = createServer((request, response) => void respond(request, response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  scope.after(() => server.close().closeAllConnections())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    origin,
    config: {
      realm: `${origin}/token`,
      service: 'test',
      issuer: 'tokens',
      rootcertbundle: certificate,
    },
    issued,
    identityToken,
    pushToken: (repository) => tokenFor('admin', repository, ['pull', 'push']),
  }
}
