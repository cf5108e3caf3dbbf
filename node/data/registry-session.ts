// Authenticates the requests for one image at submission: first without a token, then with an
// anonymous token, then with the user's login [IMAGE-1].
//
// Invariant: the login is sent only after anonymous access has been denied or limited. So the blobs
// of a public image name no secret, and all users share them in a host's cache [DATA-10].

import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import { clock } from '../system/clock.ts'
import { DataError, type HttpRequest, type HttpResponse } from './interface.ts'
import { findLogin, type FoundLogin } from './logins/registry-login.ts'
import type { Environment } from './proxy.ts'
import {
  basicAuthorization,
  identityTokenUser,
  manifestAccept,
  parseChallenge,
  requestPullToken,
  revealsPassword,
  type Challenge,
} from './registry-token.ts'
import {
  discard,
  rejectTemporary,
  requestAbout,
  responseError,
  retrying,
  type Connection,
} from './small-response.ts'
import { ServerBusy } from './status.ts'

export interface ImageReference {
  readonly registry: string
  readonly origin: string
  readonly repository: string
  /** A tag, or `sha256:HEX`. */
  readonly version: string
  /** The reference without its registry, for messages. */
  readonly name: string
}

export interface SessionAccess extends Connection {
  readonly env: Environment
  /** Replaces the advice to log in, for a caller that cannot. */
  readonly loginAdvice?: string
}

/** Its requests must not overlap. */
export interface Session extends SessionAccess {
  readonly reference: ImageReference
  /** The origins that a host connects to. */
  readonly origins: Set<string>
  readonly notes: string[]
  challenge?: Challenge | undefined
  /** Why the login was looked up. This happens at most once. */
  loginReason?: 'denied' | 'limited'
  login?: FoundLogin | undefined
  token?: { readonly text: string; readonly expiresMs: number } | undefined
}

type RegistryRequest = Pick<HttpRequest, 'url' | 'method' | 'headers'>

const secretName = 'registry'
const shareVariable = 'GRIDNODE_SHARE_LOGIN'

/** Sends a request with retries. `read` gets any response except a denial or a temporary error. */
export function requestRegistry<T>(
  session: Session,
  request: RegistryRequest,
  read: (response: HttpResponse) => T | Promise<T>,
): Promise<T> {
  return retrying(session, session.reference.origin, async () => {
    const response = await sendAuthorized(session, request).catch(async (error: unknown) => {
      const isLimit = error instanceof ServerBusy && error.status === 429
      if (!isLimit || !(await logInForLimit(session))) throw error
      return await sendAuthorized(session, request)
    })
    return await read(response)
  })
}

/** Returns the secret with which hosts can fetch the blob, or undefined if it is public. */
export async function secretForHosts(
  session: Session,
  blobUrl: string,
): Promise<Secret | undefined> {
  const { login, challenge, token } = session
  if (!login || (session.loginReason === 'limited' && (await isPublic(session, blobUrl)))) {
    if (challenge?.kind === 'bearer') session.origins.add(new URL(challenge.realm).origin)
    return undefined
  }
  const { name, registry, repository, origin } = session.reference
  const { username, password } = login
  const common = { name: secretName, origin }
  const secret: Secret = { kind: 'registry', ...common, repository, username, password }
  if (challenge?.kind === 'bearer' && token && !revealsPassword(token.text, login)) {
    const { realm, service } = challenge
    return { ...secret, realm, ...(service && { service }) }
  }
  if (!session.env[shareVariable]?.split(',').includes(registry)) {
    throw new DataError(
      'denied',
      `${name}: ${registry} issues no temporary pull tokens, so hosts would receive your password. ` +
        'Pull the image yourself and pass the file to --image, or use a read-only login and set ' +
        `${shareVariable}=${registry}`,
    )
  }
  session.notes.push(`the hosts of this job receive the password of ${username} for ${registry}`)
  return token ? { kind: 'token', ...common, token: token.text } : secret
}

/** Pull limits usually count only manifests, so hosts may need no login for the blobs. */
async function isPublic(session: Session, url: string): Promise<boolean> {
  const anonymous = { ...session, login: undefined, token: undefined }
  try {
    return discard(await send(anonymous, { url, headers: { range: 'bytes=0-0' } })).status < 300
  } catch (error) {
    if (error instanceof DataError) return false
    throw error
  }
}

async function sendAuthorized(session: Session, request: RegistryRequest): Promise<HttpResponse> {
  const { name, registry } = session.reference
  let response = await send(session, request)
  if (response.status === 401 && !session.challenge) {
    // Some registries omit the challenge from a response to HEAD.
    session.challenge = challengeOf(response) ?? (await requestChallenge(session))
    if (!session.challenge) {
      throw responseError(name, response, 'the registry uses an unsupported authentication')
    }
    if (session.challenge.kind === 'bearer') response = await send(session, request)
  }
  // Some registries hide private repositories behind a 404.
  if (!session.challenge || ![401, 403, 404].includes(response.status)) return response
  discard(response)
  const needsLogin = (advice: string): DataError =>
    new DataError('denied', `${name} does not exist or needs a login; ${advice}`)
  if (!session.loginReason) {
    await logIn(session, 'denied').catch((error: unknown) => {
      throw error instanceof DataError ? needsLogin(error.message) : error
    })
    if (session.login) return await sendAuthorized(session, request)
  }
  if (response.status === 404) return response
  if (session.login) {
    const denial = `${registry} denies ${loginText(session.login)}`
    throw new DataError('denied', `${name} does not exist, or ${denial}`)
  }
  throw needsLogin(
    session.loginAdvice ??
      `check the name, run 'podman login ${registry}', ` +
        'or set APPTAINER_DOCKER_USERNAME and APPTAINER_DOCKER_PASSWORD',
  )
}

/** Returns whether the session now has a login. Without one, the caller waits for the limit. */
async function logInForLimit(session: Session): Promise<boolean> {
  if (session.loginReason) return false
  session.challenge ??= await requestChallenge(session)
  if (!session.challenge) return false
  try {
    await logIn(session, 'limited')
    if (session.login) await authorizationOf(session)
  } catch (error) {
    if (!(error instanceof DataError) || error.code !== 'denied') throw error
    session.login = undefined
    session.notes.push(`the limit for anonymous pulls applied: ${error.message}`)
  }
  return session.login !== undefined
}

async function logIn(session: Session, reason: 'denied' | 'limited'): Promise<void> {
  const { challenge, env, reference } = session
  session.loginReason = reason
  const login = await findLogin(env, reference)
  if (!login) return
  if (!/^[ -~]{1,16384}$/.test(login.username + login.password)) {
    throw new DataError('denied', `the login from ${login.foundIn} is not printable ASCII`)
  }
  const isPlain = challenge?.kind === 'bearer' && new URL(challenge.realm).protocol === 'http:'
  if (isPlain && reference.origin.startsWith('https:')) {
    throw new DataError('denied', 'the token service does not use HTTPS')
  }
  session.login = login
  session.token = undefined
}

async function requestChallenge(session: Session): Promise<Challenge | undefined> {
  return challengeOf(await send(session, { url: `${session.reference.origin}/v2/` }))
}

function challengeOf(response: HttpResponse): Challenge | undefined {
  return parseChallenge(discard(response).headers['www-authenticate'] ?? '')
}

async function send(session: Session, request: RegistryRequest): Promise<HttpResponse> {
  const { client, signal, origins, reference } = session
  const authorization = await authorizationOf(session)
  const response = await requestAbout(client, reference.registry, {
    ...request,
    headers: { accept: `${manifestAccept}, */*`, ...request.headers },
    secretHeaders: authorization ? { authorization } : {},
    signal,
  })
  for (const origin of response.redirectOrigins ?? []) origins.add(origin)
  return rejectTemporary(response, reference.name)
}

/** Renews the token when necessary, because a wait for a limit may outlast it. */
async function authorizationOf(session: Session): Promise<string | undefined> {
  const { client, signal, challenge, login } = session
  const { name, registry, repository } = session.reference
  if (challenge?.kind !== 'bearer') return login && basicAuthorization(login)
  if (!session.token || session.token.expiresMs <= clock.monotonicMs()) {
    try {
      const request = { ...challenge, repository, login, signal }
      const { token, validMs } = await requestPullToken(client, request)
      session.token = { text: token, expiresMs: clock.monotonicMs() + validMs }
    } catch (error) {
      if (!(error instanceof DataError) || error.code !== 'denied') throw error
      if (!login) return undefined
      throw new DataError('denied', `${name}: ${registry} rejects ${loginText(login)}`)
    }
  }
  return `Bearer ${session.token.text}`
}

function loginText({ username, foundIn }: FoundLogin): string {
  const what = username === identityTokenUser ? 'identity token' : `login of ${username}`
  return `the ${what} from ${foundIn}`
}
