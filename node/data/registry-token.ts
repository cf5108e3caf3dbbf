// Obtains pull tokens from the token service of an OCI registry. The command line and the home use
// it with a user's login, and hosts use it anonymously for public images [DATA-7] [DATA-9].

import { Readable } from 'node:stream'
import * as v from 'valibot'
import { parseJson } from '../system/decoding.ts'
import { DataError, type HttpClient, type HttpRequest } from './interface.ts'
import { readSmallBody, requestAbout, responseError } from './small-response.ts'

export interface RegistryLogin {
  readonly username: string
  readonly password: string
}

export interface TokenService {
  /** The URL of the service. */
  readonly realm: string
  /** The registry's name at the service. */
  readonly service?: string | undefined
}

export type Challenge = { readonly kind: 'basic' } | ({ readonly kind: 'bearer' } & TokenService)

interface PullToken {
  readonly token: string
  /** Half of the token's lifetime, which leaves time to pass it on and use it. */
  readonly validMs: number
}

/** As in Docker's credential helpers, this user name marks the password as an identity token. */
export const identityTokenUser = '<token>'

const manifestTypes = [
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
]
const indexTypes = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
]
/** A registry serves a manifest only in a format that the request names. */
export const manifestAccept = [...manifestTypes, ...indexTypes].join(', ')

const tokenText = v.optional(v.pipe(v.string(), v.regex(/^[!-~]{0,32768}$/)))
const tokenSchema = v.object({
  token: tokenText,
  access_token: tokenText,
  expires_in: v.fallback(v.pipe(v.number(), v.minValue(1)), 60),
})

/** Parses a WWW-Authenticate header. Returns undefined if it offers no supported scheme. */
export function parseChallenge(header: string): Challenge | undefined {
  const [, rest] = /(?:^|,)\s*bearer\s(.*)/i.exec(header.slice(0, 4_096)) ?? []
  if (rest === undefined) return /^basic\b/i.test(header) ? { kind: 'basic' } : undefined
  const valueOf = (name: string): string | undefined => {
    const match = new RegExp(`(?:^|[ ,])${name}=(?:"([ !#-~]*)"|([!#-+\\--~]+))`, 'i').exec(rest)
    return match?.[1] ?? match?.[2]
  }
  const [realm = '', service] = [valueOf('realm'), valueOf('service')]
  if (!/^https?:\/\/[^/?#@\s]+([/?]\S*)?$/.test(realm) || !URL.canParse(realm)) return undefined
  return { kind: 'bearer', realm, ...(service && { service }) }
}

export function parseToken(body: string): PullToken | undefined {
  const parsed = v.safeParse(tokenSchema, parseJson(body))
  if (!parsed.success) return undefined
  const token = parsed.output.token || parsed.output.access_token
  const validMs = Math.floor(Math.min(parsed.output.expires_in, 900) * 500)
  return token ? { token, validMs } : undefined
}

/** Requests a token that only allows pulling from one repository. @throws DataError */
export async function requestPullToken(
  client: HttpClient,
  request: TokenService & {
    readonly repository: string
    readonly login?: RegistryLogin | undefined
    readonly signal: AbortSignal
  },
): Promise<PullToken> {
  const { realm, service, repository, login, signal } = request
  const fields = { ...(service && { service }), scope: `repository:${repository}:pull` }
  const subject = `token service ${new URL(realm).origin}`
  const response = await requestAbout(client, subject, {
    ...tokenRequest(realm, fields, login),
    signal,
  })
  if (response.status !== 200) {
    response.body.destroy()
    throw responseError(subject, response)
  }
  const token = parseToken((await readSmallBody(response, 256 * 1024, subject)).toString())
  if (token) return token
  throw new DataError('unavailable', `${subject}: the response contains no token`)
}

/** An identity token is an OAuth 2 refresh token, which is sent in a form. */
function tokenRequest(
  realm: string,
  fields: Readonly<Record<string, string>>,
  login: RegistryLogin | undefined,
): Omit<HttpRequest, 'signal'> {
  if (login?.username !== identityTokenUser) {
    const url = new URL(realm)
    for (const [name, value] of Object.entries(fields)) url.searchParams.set(name, value)
    return {
      url: url.href,
      secretHeaders: login ? { authorization: basicAuthorization(login) } : {},
    }
  }
  const grant = {
    grant_type: 'refresh_token',
    refresh_token: login.password,
    client_id: 'gridnode',
  }
  const form = Buffer.from(new URLSearchParams({ ...fields, ...grant }).toString())
  return {
    url: realm,
    method: 'POST',
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: { sizeBytes: form.length, isSecret: true, open: () => Readable.from(form) },
  }
}

export function basicAuthorization({ username, password }: RegistryLogin): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`
}

/** Whether the token is only the password, perhaps in Base64, as some services return it. */
export function revealsPassword(token: string, { password }: RegistryLogin): boolean {
  const forms = [token, Buffer.from(token, 'base64').toString()]
  return forms.some((form) => form === password || form.endsWith(`:${password}`))
}
