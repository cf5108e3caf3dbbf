// Sign-on for a real site: nginx with the configuration of docs/deploy, and a real OpenID Connect
// provider. Both use TLS and end with the test.

import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { secretPath } from '../../../node/console/sign-on/secret.ts'
import type { Site } from '../../e2e/site.ts'
import type { Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { randomBytes } from '../../seed.ts'
import type { Page } from './browser.ts'
import { documentedSignOn, openWebServer } from './web-server.ts'

const password = 'correct horse'
const proxyUsers = ['ada', 'bob', 'cat', 'eve', 'root']

export interface SignOnOptions {
  readonly method: 'proxy' | 'oidc'
  readonly admins?: readonly string[]
  readonly auditors?: readonly string[]
  /** Further config keys, with TOML values. */
  readonly set?: Readonly<Record<string, string>>
}

export interface SignOnServers {
  /** The value of `console.url`. */
  readonly url: string
  /** The config keys that the site needs. They admit every name. */
  readonly set: Readonly<Record<string, string>>
  /** The content of keys/sign-on.secret. */
  readonly secret: string
  /** 0 without a provider. */
  readonly issuerPort: number
  /** The path of the certificate of both servers, for NODE_EXTRA_CA_CERTS. */
  readonly certificate: string
  /** While set, the provider responds to every request with status 503. */
  isDown: boolean
  /** The provider's claim `groups`, by login. */
  readonly groups: Map<string, unknown>
  /**
   * Clicks Sign in, authenticates, and returns when the browser is back at the console. At the
   * provider, `NAME#2` is a second account with the name NAME, and `#2` one without a name.
   */
  signIn(page: Page, login: string): Promise<void>
}

/** Starts the servers, and starts or restarts the site with sign-on. */
export async function openSignOn(
  ctx: Context,
  site: Site,
  options: SignOnOptions,
): Promise<SignOnServers> {
  const socket = join(site.directory, 'console.sock')
  const servers = await openSignOnServers(ctx, { ...options, socket })
  writeFileSync(secretPath(site.directory), `${servers.secret}\n`, { mode: 0o600 })
  ctx.after(() => rmSync(secretPath(site.directory), { force: true }))
  site.configure(ctx, servers.set)
  // The daemon inherits this process's environment.
  const before = process.env['NODE_EXTRA_CA_CERTS']
  process.env['NODE_EXTRA_CA_CERTS'] = servers.certificate
  ctx.after(() => {
    if (before === undefined) delete process.env['NODE_EXTRA_CA_CERTS']
    else process.env['NODE_EXTRA_CA_CERTS'] = before
  })
  await site.bringUp()
  return servers
}

export async function openSignOnServers(
  ctx: Context,
  { method, socket, admins = [], auditors = [], set }: SignOnOptions & { readonly socket: string },
): Promise<SignOnServers> {
  const directory = ctx.tmp()
  const [certificate, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')]
  const request =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web ' +
    '-addext subjectAltName=IP:127.0.0.1'
  execFileSync('openssl', [...request.split(' '), '-out', certificate, '-keyout', key], {
    stdio: 'ignore',
  })
  const secret = Buffer.from(randomBytes(32)).toString('hex')
  writeFileSync(join(directory, 'gridnode-secret.conf'), `set $gridnode_secret ${secret};\n`)
  const passwords = proxyUsers.map((name) => `${name}:{PLAIN}${password}\n`)
  writeFileSync(join(directory, 'gridnode.htpasswd'), passwords.join(''))
  const location = documentedSignOn(directory).replace('/srv/gridnode/console.sock', socket)
  const tls = { port: await freePort(), certificate, key }
  const locations = method === 'proxy' ? [location] : []
  const url = `${await openWebServer(ctx, { '/grid/': socket }, tls, locations)}/grid/`
  const isDown = (): boolean => servers.isDown
  const groups = new Map<string, unknown>()
  const issuerPort =
    method === 'oidc' ? await openProvider(ctx, { ...tls, url, secret, isDown, groups }) : 0
  const servers: SignOnServers = {
    url,
    secret,
    issuerPort,
    certificate,
    isDown: false,
    groups,
    set: {
      'console.url': `"${url}"`,
      'sign_on.method': `"${method}"`,
      'sign_on.users': '["*"]',
      'sign_on.require_account': 'false',
      'sign_on.admins': JSON.stringify(admins),
      'sign_on.auditors': JSON.stringify(auditors),
      ...(method === 'oidc' && {
        'sign_on.issuer': `"https://127.0.0.1:${issuerPort}"`,
        'sign_on.client_id': '"gridnode"',
      }),
      ...set,
    },
    async signIn(page, login) {
      if (method === 'proxy') {
        // Chromium's password dialog is not part of the page.
        const authorization = `Basic ${btoa(`${login}:${password}`)}`
        await page.setExtraHTTPHeaders({ authorization })
      }
      const finished = page.waitForResponse('**/v1/sign-on/finish')
      await page.getByRole('button', { name: 'Sign in' }).click()
      if (method === 'oidc') {
        await page.getByLabel('User name').fill(login)
        await page.getByLabel('Password').fill(password)
        await page.getByRole('button', { name: 'Continue' }).click()
      }
      await finished
      await page.setExtraHTTPHeaders({})
      await page.locator('main.login, button[title="Log out"]').waitFor()
    },
  }
  return servers
}

/** The part of oidc-provider, which has no type declarations, that this file uses. */
interface Provider {
  readonly Grant: new (fields: object) => {
    addOIDCScope(scope: string): void
    save(): Promise<string>
  }
  callback(): (request: IncomingMessage, response: ServerResponse) => void
  interactionFinished(
    request: IncomingMessage,
    response: ServerResponse,
    result: object,
  ): Promise<void>
}

const loginForm = `<!doctype html><html lang="en"><title>University login</title><form method="post">
<label>User name <input name="login"></label> <label>Password <input name="password" type="password"></label>
<button>Continue</button> <button name="cancel">Cancel</button></form>`

/** Returns the provider's port. */
async function openProvider(
  ctx: Context,
  parts: Readonly<Record<'certificate' | 'key' | 'url' | 'secret', string>> &
    Pick<SignOnServers, 'groups'> & { isDown(): boolean },
): Promise<number> {
  const server = createServer({
    cert: readFileSync(parts.certificate),
    key: readFileSync(parts.key),
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const library = (await import('oidc-provider' as string)) as {
    readonly default: new (issuer: string, configuration: object) => Provider
  }
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const provider = new library.default(`https://127.0.0.1:${port}`, {
    clients: [
      {
        client_id: 'gridnode',
        client_secret: parts.secret,
        redirect_uris: [parts.url],
        id_token_signed_response_alg: 'ES256',
      },
    ],
    jwks: { keys: [privateKey.export({ format: 'jwk' })] },
    cookies: { keys: [parts.secret] },
    claims: { openid: ['sub'], profile: ['preferred_username', 'groups'] },
    // The library's own login page loads a font from the Internet.
    features: { devInteractions: { enabled: false } },
    pkce: { required: () => true },
    expiresWithSession: () => false,
    ttl: {
      AccessToken: 600,
      AuthorizationCode: 600,
      Grant: 600,
      IdToken: 600,
      Interaction: 600,
      Session: 600,
    },
    findAccount: (_: unknown, sub: string) => ({
      accountId: sub,
      claims: () => ({
        sub,
        preferred_username: sub.split('#')[0] || undefined,
        groups: parts.groups.get(sub),
      }),
    }),
  })
  const interact = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    if (request.method === 'GET')
      return void response.setHeader('content-type', 'text/html').end(loginForm)
    const form = new URLSearchParams(await text(request))
    if (form.get('password') !== password) {
      return provider.interactionFinished(request, response, { error: 'access_denied' })
    }
    const accountId = form.get('login')
    const grant = new provider.Grant({ accountId, clientId: 'gridnode' })
    grant.addOIDCScope('openid profile')
    const result = { login: { accountId }, consent: { grantId: await grant.save() } }
    return provider.interactionFinished(request, response, result)
  }
  const handle = provider.callback()
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    // Without its session cookie, the provider shows the form for every sign-in.
    request.headers.cookie =
      request.headers.cookie?.replaceAll(/_session[\w.]*=[^;]*;? ?/g, '') ?? ''
    if (parts.isDown()) response.writeHead(503).end()
    else if (!request.url?.startsWith('/interaction/')) handle(request, response)
    else
      interact(request, response).catch((error: unknown) =>
        response.writeHead(500).end(String(error)),
      )
  })
  return port
}
