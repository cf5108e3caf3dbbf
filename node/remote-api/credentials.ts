// Authenticates a request from another machine by its signature or its bearer token [GATE-7]
// [TOKEN-1]. The gateway and the web console's listeners both use it.
//
// Invariants: credentials are read only from headers, and only if the connection is confidential.
// A token is neither stored nor logged, and no error quotes it. A signature covers the site's key,
// so it is not valid at another site or at a Unix socket.

import type { IncomingMessage } from 'node:http'
import { keyPairFromSeed, toHex } from '../../protocol/base/crypto.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { userSignerName } from '../../protocol/rules/jobs/job.ts'
import { readCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { decodeToken, tokenPrefix } from '../../protocol/rules/jobs/users/token.ts'
import type { Admitted, Gate } from '../http/authentication.ts'
import type { RemoteCaller, Viewer } from '../http/caller.ts'
import { isFromThisMachine } from '../http/client-address.ts'
import { refused, type ApiRefusal } from '../http/refusal.ts'
import { get } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import { noRemote } from '../users/gateway-info.ts'
import { remoteViewer } from '../users/remote-keys.ts'

export interface CredentialParts {
  readonly site: string
  /** The site's network key, in hexadecimal. */
  readonly key: string
  readonly tables: Tables
  readonly others: Viewer['others']
  readonly watch: Gate['watch']
  /** Returns the refusal if the login has been idle for too long. */
  noteUse(viewer: Viewer): { readonly refusal: ApiRefusal } | undefined
}

/** Returns undefined if the request has no credentials of a remote caller. */
export type ProxiedAuthenticator = (request: IncomingMessage, url: string) => Admitted | undefined

/**
 * Authenticates a request on a confidential connection. With invalid credentials the caller is
 * anonymous, and can still use the public routes.
 *
 * @param url the path and query, from `/v1/` on
 */
export function authenticate(
  parts: CredentialParts,
  request: Pick<IncomingMessage, 'method' | 'headers'>,
  url: string,
): Admitted {
  const { authorization, 'x-gridnode-caller': signature } = request.headers
  const caller =
    typeof signature === 'string'
      ? bySignature(parts, signature, `${parts.key} ${request.method} ${url}`)
      : byToken(parts, authorization)
  if (!caller.ok) return anonymous(url, caller.refusal)
  const idle = parts.noteUse(caller.value.viewer)
  if (idle) return anonymous(url, idle.refusal)
  return { url, caller: caller.value }
}

/** Creates the authenticator of the web console's listeners, which receive plain HTTP. */
export function proxiedAuthenticator(
  parts: CredentialParts,
  isEnabled: boolean,
): ProxiedAuthenticator {
  return (request, url) => {
    const { headers } = request
    // A web server may use the Authorization header for a login of its own.
    const hasToken = bearerOf(headers.authorization)?.startsWith(tokenPrefix) === true
    if (!hasToken && headers['x-gridnode-caller'] === undefined) return undefined
    if (!isEnabled) return anonymous(url, noRemote(parts.site))
    if (isFromThisMachine(request) && (headers['x-forwarded-proto'] ?? 'https') === 'https') {
      return authenticate(parts, request, url)
    }
    const detail =
      'credentials are not accepted over plain HTTP from another machine; use HTTPS' +
      (hasToken ? ', and replace this token, because it was sent unencrypted' : '')
    return anonymous(url, { reason: 'no_login', detail })
  }
}

function anonymous(url: string, loginRefusal: ApiRefusal): Admitted {
  return { url, caller: { via: 'anonymous' }, loginRefusal }
}

function bySignature(
  { site, tables, others }: CredentialParts,
  header: string,
  target: string,
): Outcome<RemoteCaller, ApiRefusal> {
  const nowMs = clock.systemNow()
  // Validating an unknown key takes a millisecond, which unauthenticated clients must not cost.
  const key = header.split(' ', 2)[1] ?? ''
  const viewer = remoteViewer(tables, key, clock.now(), others)
  if (!viewer.ok && !get(tables, 'keys', key)) return viewer
  if (readCaller(header, { target, nowMs })?.key !== key) {
    return refused(
      'bad_signature',
      `the request was not signed for ${site}, or this machine's clock is more than 5 minutes ` +
        `off; the time at the site is ${new Date(nowMs).toISOString()}`,
    )
  }
  return viewer.ok ? ok({ via: 'remote', viewer: viewer.value }) : viewer
}

function byToken(
  { site, tables, others }: CredentialParts,
  authorization: string | undefined,
): Outcome<RemoteCaller, ApiRefusal> {
  const word = bearerOf(authorization)
  if (word === undefined) {
    return refused(
      'no_login',
      'run gridnode login, or send a token in the header "Authorization: Bearer TOKEN"',
    )
  }
  const token = decodeToken(word)
  if (!token.ok) return refused('no_login', token.refusal)
  if (token.value.site !== site) {
    return refused('no_login', `the token is for ${token.value.site}, but this site is ${site}`)
  }
  const key = keyPairFromSeed(token.value.seed)
  const found = remoteViewer(tables, toHex(key.publicKey), clock.now(), others)
  if (!found.ok) return found
  const viewer = found.value
  // The daemon never signs with the key of a login.
  if (!viewer.token) return refused('no_login', 'expected a token from gridnode account token add')
  return ok({ via: 'remote', viewer, signer: { name: userSignerName(viewer.user), key } })
}

function bearerOf(authorization = ''): string | undefined {
  return /^bearer +(\S+)$/i.exec(authorization)?.[1]
}
