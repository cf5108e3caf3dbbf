// The OpenID Connect client: the authorization code flow with PKCE, state and nonce. This module
// and its library are loaded on the first sign-on.
//
// Invariants: every request to the provider uses TLS, and has a deadline and a size limit. The ID
// token's signature is verified. No token is stored or logged.

import * as client from 'openid-client'
import { ok } from '../../../protocol/base/outcome.ts'
import type { SignOnConfig } from '../../config/sign-on.ts'
import { refused, type ApiRefused, type Reply } from '../../http/refusal.ts'
import { clock } from '../../system/clock.ts'
import { readAtMost } from '../../system/decoding.ts'
import { messageOf } from '../../system/failure.ts'
import type { Subject } from '../../users/subjects.ts'

const timeoutSeconds = 20
const responseBytesMax = 1024 * 1024
const metadataMs = 10 * 60_000

export interface Checks {
  readonly state: string
  readonly nonce: string
  readonly verifier: string
}

export interface Provider {
  /** `reauthenticates` makes the provider ask for credentials even if it has a session. */
  authorizationUrl(checks: Checks, reauthenticates: boolean): Reply<string>
  /** @param query the query string with which the browser returned */
  authenticate(
    query: string,
    checks: Checks,
  ): Reply<Subject & { readonly name: string; readonly groups: unknown }>
}

/** A failure to obtain any response from the provider. */
class Unreachable extends Error {}

export function openProvider(config: SignOnConfig, secret: string, redirectUri: string): Provider {
  const { issuer, clientId, claim, scopes, groups } = config
  let cached:
    | { readonly untilMs: number; readonly found: Promise<client.Configuration> }
    | undefined
  const discover = (): Promise<client.Configuration> => {
    if (cached && clock.monotonicMs() < cached.untilMs) return cached.found
    const found = client.discovery(new URL(issuer), clientId, undefined, secretAuth(secret), {
      timeout: timeoutSeconds,
      execute: [client.enableNonRepudiationChecks],
      [client.customFetch]: boundedFetch,
    })
    cached = { untilMs: clock.monotonicMs() + metadataMs, found }
    found.catch(() => (cached = undefined))
    return found
  }
  return {
    async authorizationUrl({ state, nonce, verifier }, reauthenticates) {
      try {
        const url = client.buildAuthorizationUrl(await discover(), {
          redirect_uri: redirectUri,
          scope: [...new Set(['openid', ...scopes])].join(' '),
          state,
          nonce,
          code_challenge: await client.calculatePKCECodeChallenge(verifier),
          code_challenge_method: 'S256',
          ...(reauthenticates && { prompt: 'login' }),
        })
        return ok(url.href)
      } catch (error) {
        return refusalOf(error)
      }
    },
    async authenticate(query, { state, nonce, verifier }) {
      try {
        const provider = await discover()
        const returned = Object.assign(new URL(redirectUri), { search: query })
        const tokens = await client.authorizationCodeGrant(provider, returned, {
          expectedState: state,
          expectedNonce: nonce,
          pkceCodeVerifier: verifier,
          idTokenExpected: true,
        })
        const idToken = tokens.claims()!
        // In this flow a provider may return profile claims only from UserInfo (Core, section 5.4).
        const isComplete =
          idToken[claim] !== undefined &&
          isVerified(idToken, claim) &&
          (!groups || idToken[groups.claim] !== undefined)
        const claims =
          isComplete || !provider.serverMetadata().userinfo_endpoint
            ? idToken
            : {
                ...idToken,
                ...(await client.fetchUserInfo(provider, tokens.access_token, idToken.sub)),
              }
        const name = claims[claim]
        if (typeof name !== 'string' || name === '') {
          return refused(
            'no_proof',
            `The identity provider did not send the claim ${claim}. The site's administrator must ` +
              'check sign_on.claim and sign_on.scopes.',
          )
        }
        return isVerified(claims, claim)
          ? ok({
              name,
              issuer: idToken.iss,
              subject: idToken.sub,
              groups: groups && claims[groups.claim],
            })
          : refused('no_proof', 'The identity provider has not verified your email address.')
      } catch (error) {
        return refusalOf(error)
      }
    },
  }
}

const isVerified = (claims: Readonly<Record<string, unknown>>, claim: string): boolean =>
  claim !== 'email' || claims['email_verified'] === true

/** Uses `client_secret_basic`, the default of the specification, unless the provider lacks it. */
function secretAuth(secret: string): client.ClientAuth {
  return (server, ...request) => {
    const isBasic = server.token_endpoint_auth_methods_supported?.includes('client_secret_basic')
    const method = (isBasic ?? true) ? client.ClientSecretBasic : client.ClientSecretPost
    return method(secret)(server, ...request)
  }
}

const boundedFetch: client.CustomFetch = async (url, options) => {
  try {
    const response = await fetch(url, options as RequestInit)
    const body = response.body ? await readAtMost(response.body, responseBytesMax) : Buffer.alloc(0)
    if (!body) throw new Error('the response exceeds 1 MiB')
    if (response.status >= 500) throw new Error(`status ${response.status}`)
    return new Response(body.length === 0 ? null : body, response)
  } catch (error) {
    throw new Unreachable(messageOf(causesOf(error).at(-1)))
  }
}

/** Returns the error and the errors that caused it. */
function causesOf(error: unknown): Error[] {
  const causes: Error[] = []
  for (let one = error; one instanceof Error && causes.length < 8; one = one.cause) causes.push(one)
  return causes
}

function refusalOf(error: unknown): ApiRefused {
  const causes = causesOf(error)
  const unreachable = causes.find((one) => one instanceof Unreachable)
  if (unreachable) {
    const why = unreachable.message.slice(0, 200)
    return refused('peer_down', `The identity provider is not available (${why}). Try again later.`)
  }
  const code = errorCodeOf(error)
  if (code === 'invalid_client' || code === 'unauthorized_client') {
    return refused(
      'no_proof',
      "The identity provider rejected this site's credentials. The site's administrator must " +
        'check sign_on.client_id and the client secret.',
    )
  }
  if (code === 'access_denied') {
    return refused('no_proof', 'The sign-in was canceled, or the identity provider denied access.')
  }
  if (code === 'invalid_grant') {
    return refused('no_proof', 'This sign-in has expired or was already used. Sign in again.')
  }
  const why = (code ?? messageOf(causes.at(-1) ?? error)).slice(0, 200)
  return refused(
    'no_proof',
    `The identity provider's response was not accepted (${why}). If this persists, contact the ` +
      "site's administrator.",
  )
}

/** Returns the OAuth error code (RFC 6749, sections 4.1.2.1 and 5.2), if the provider sent one. */
function errorCodeOf(error: unknown): string | undefined {
  if (error instanceof client.WWWAuthenticateChallengeError) {
    const [challenge] = error.cause
    return (
      challenge?.parameters.error ?? (challenge?.scheme === 'basic' ? 'invalid_client' : undefined)
    )
  }
  const hasCode =
    error instanceof client.ResponseBodyError || error instanceof client.AuthorizationResponseError
  return hasCode ? error.error : undefined
}
