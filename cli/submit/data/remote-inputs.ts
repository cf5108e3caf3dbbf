// Resolves URLs to the entries of a data list: it pins HTTP sources and S3 objects, lists S3
// directories and patterns, and collects the secrets from which the home creates tickets [DATA-8].

import { DataError } from '../../../node/data/interface.ts'
import { pinSource, type Connection } from '../../../node/data/pin.ts'
import * as s3 from '../../../node/data/s3.ts'
import { clock } from '../../../node/system/clock.ts'
import { sha256Hex, sign } from '../../../protocol/base/crypto.ts'
import { dataEntriesMax, type Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { secretsMax, type Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { s3SecretPrefix, withVariant } from '../../../protocol/rules/jobs/data/source-variant.ts'
import { secretNote, sourceName, splitUrl } from '../../../protocol/scripts/data-names.ts'
import { isS3Url, type UrlOption } from '../../../protocol/scripts/options/data-options.ts'
import { usageFailure } from '../../base/failure.ts'
import type { LiveLine } from '../../base/progress.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { User } from '../../base/user-key.ts'
import { orUsageFailure } from '../job-request.ts'
import { checkCount, inTaskOrder, matchOfKey, splitPattern } from './each.ts'

export interface Resolver extends Connection {
  readonly env: Terminal['env']
  readonly line: LiveLine
  user(): User
  /** The secrets so far, by their content. */
  readonly secrets: Map<string, Secret>
  readonly origins: Set<string>
  readonly notes: Set<string>
}

/** A source and its path in the task's directory. */
export type PlacedSource = Source & { readonly path: string }

/** Returns the file at a URL, or the files below an S3 directory. */
export async function resolveUrl(resolver: Resolver, option: UrlOption): Promise<PlacedSource[]> {
  if (isS3Url(option.url)) return resolveS3(resolver, option)
  const { url, secret, ...access } = accessOf(resolver, option)
  const path = orUsageFailure(sourceName(url, option.name))
  const source = await pinSource(resolver, { ...option, url, ...access })
  if (secret === undefined) return [{ ...source, path }]
  if (source.sha256) return [{ ...source, path, secret }]
  return [{ ...source, url: withVariant(url, variantOf(resolver.user(), access)), path, secret }]
}

/**
 * [DATA-14] Signatures are deterministic, so the user's later jobs share the cache entry. Without
 * the key, a host cannot test guesses of the query or token.
 */
function variantOf({ signer }: User, access: object): string {
  const text = `gridnode/v1/variant\n${JSON.stringify(access)}`
  return sha256Hex(sign(signer.key, Buffer.from(text))).slice(0, 32)
}

/** Returns the matches of an S3 pattern in the order of their tasks, each under its last name. */
export async function resolveS3Pattern(
  resolver: Resolver,
  text: string,
): Promise<{ readonly path: string; readonly sources: PlacedSource[] }[]> {
  const { bucket, key } = s3.parseS3Url(text)
  const { base, rest } = splitPattern(key)
  const matches = new Map<string, PlacedSource[]>()
  let count = 0
  // The literal start of the first wildcard name narrows the listing.
  const prefix = base + /^[^*?]*/.exec(rest.names[0] ?? '')![0]
  for await (const object of listing(resolver, { bucket, key: prefix })) {
    const below = object.key.slice(base.length)
    const match = matchOfKey(below, rest)
    if (match === undefined) continue
    if (!matches.has(match)) checkCount(matches.set(match, []).size, rest)
    matches.get(match)!.push(s3Source(resolver, object, below.slice(match.lastIndexOf('/') + 1)))
    checkEntries(++count)
  }
  return inTaskOrder(matches.keys()).map((match) => ({
    path: match.slice(match.lastIndexOf('/') + 1),
    sources: matches.get(match)!,
  }))
}

export async function resolveOutTo(
  resolver: Resolver,
  option: UrlOption,
): Promise<NonNullable<JobData['out_to']>> {
  if (!isS3Url(option.url)) {
    const { url, secret } = accessOf(resolver, option)
    // Any response shows that the server exists; only a PUT could show that it accepts uploads.
    const { client, signal } = resolver
    const response = await client.request({ url, signal }).catch((error: unknown) => {
      throw error instanceof DataError
        ? new DataError(error.code, `${url}: ${error.message}`)
        : error
    })
    response.body.destroy()
    return { url, ...(secret && { secret }) }
  }
  const [access, location] = [s3AccessOf(resolver), s3.parseS3Url(option.url)]
  await s3.checkS3Bucket(access, location)
  const url = s3.s3HttpUrl(access.settings, location)
  return { url, ...s3SecretOf(resolver, url) }
}

export function checkEntries(count: number): void {
  if (count <= dataEntriesMax) return
  throw usageFailure(`the job has more than ${dataEntriesMax} remote and per-task inputs; split it`)
}

async function resolveS3(resolver: Resolver, option: UrlOption): Promise<PlacedSource[]> {
  const location = s3.parseS3Url(option.url)
  const { key, bucket } = location
  const path = option.name ?? (key.replace(/\/$/, '').split('/').at(-1) || bucket)
  if (key !== '' && !key.endsWith('/')) {
    const access = s3AccessOf(resolver)
    const object = await s3.statS3(access, location)
    if (!option.sha256 && !option.bytes) return [s3Source(resolver, object, path)]
    const secret = s3.s3Secret(access.settings, object.url, 's3')
    const get = { method: 'GET', url: object.url }
    const requestUrl = secret ? s3.presign(secret, get, clock.now()) : object.url
    const source = await pinSource(resolver, { ...option, url: object.url, requestUrl })
    return [{ ...source, path, ...s3SecretOf(resolver, object.url) }]
  }
  const sources: PlacedSource[] = []
  for await (const object of listing(resolver, location)) {
    checkEntries(
      sources.push(s3Source(resolver, object, `${path}/${object.key.slice(key.length)}`)),
    )
  }
  if (sources.length === 0) throw new DataError('gone', `${option.url} contains no objects`)
  return sources
}

async function* listing(
  resolver: Resolver,
  location: { readonly bucket: string; readonly key: string },
): AsyncIterable<s3.S3Object> {
  let count = 0
  for await (const object of s3.listS3(s3AccessOf(resolver), location)) {
    resolver.line.show(`listing s3://${location.bucket}/${location.key}  ${++count} objects`)
    yield object
  }
}

function s3AccessOf({ client, signal, env }: Resolver) {
  return { client, signal, settings: s3.s3SettingsOf(env) }
}

function s3Source(resolver: Resolver, object: s3.S3Object, path: string): PlacedSource {
  const { url, sizeBytes, etag } = object
  return { path, url, size_bytes: sizeBytes, etag, ...s3SecretOf(resolver, url) }
}

function s3SecretOf(resolver: Resolver, url: string): { readonly secret?: string } {
  const origin = url.slice(0, url.indexOf('/', url.indexOf('//') + 2))
  resolver.origins.add(origin)
  const create = (name: string) =>
    s3.s3Secret(s3.s3SettingsOf(resolver.env), url, s3SecretPrefix + name)
  const secret = secretNamed(resolver, `s3 ${origin}`, create)
  return secret === undefined ? {} : { secret }
}

/** Splits the query off an HTTP URL, and registers it or the token as a secret. */
function accessOf(resolver: Resolver, option: UrlOption) {
  const { origin, url, search } = orUsageFailure(splitUrl(option.url))
  const query = search.slice(1)
  resolver.origins.add(origin)
  const token = option.token === undefined ? undefined : tokenOf(resolver.env, option.token)
  if (token === undefined && query === '') return { url, token, secret: undefined }
  const what = token === undefined ? 'the query of a URL' : `the token in ${option.token}`
  resolver.notes.add(`note: ${secretNote(what, origin)}`)
  const secret = secretNamed(resolver, JSON.stringify([origin, token, query]), (name) =>
    token === undefined
      ? { kind: 'query', name, origin, query }
      : { kind: 'token', name, origin, token },
  )
  return { url, requestUrl: url + search, token, secret }
}

function tokenOf(env: Terminal['env'], variable: string): string {
  const token = env[variable]?.trim() ?? ''
  if (/^[ -~]{1,16384}$/.test(token)) return token
  const problem = token === '' ? 'is not set' : 'does not contain a valid token'
  // A user who wrote the token itself should not find it in a log.
  const shown = /^[A-Z0-9_]+$/.test(variable) ? variable : `${variable.slice(0, 4)}...`
  throw usageFailure(`token=${shown}: the environment variable ${problem}`)
}

function secretNamed(
  { secrets }: Resolver,
  key: string,
  create: (name: string) => Secret | undefined,
): string | undefined {
  const secret = secrets.get(key) ?? create(`secret-${secrets.size}`)
  if (secret && secrets.set(key, secret).size >= secretsMax) {
    throw usageFailure(`the job has more than ${secretsMax - 1} different tokens and URL queries`)
  }
  return secret?.name
}
