// Accesses S3 through HTTP: reads the AWS_* settings, maps s3:// URLs to HTTP URLs, signs URLs, and
// lists buckets [DATA-1] [DATA-9]. Every request is a presigned URL, so that the command line tests
// the same kind of request that a host sends later.

import aws4 from 'aws4'
import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import { encodePath } from '../../protocol/rules/jobs/data/tickets.ts'
import { clock } from '../system/clock.ts'
import { DataError, type HttpClient, type HttpResponse } from './interface.ts'
import { readSmallBody, requestAbout, responseError } from './small-response.ts'

type S3Secret = Extract<Secret, { kind: 's3' }>
type S3Key = Pick<S3Secret, 'access_key_id' | 'secret_access_key' | 'session_token'>

interface S3Settings {
  readonly region: string
  /** A URL without a trailing slash. Absent: Amazon S3. */
  readonly endpoint?: string
  /** Absent: requests are anonymous. */
  readonly key?: S3Key
}

interface S3Location {
  readonly bucket: string
  readonly key: string
}

export interface S3Object {
  readonly key: string
  readonly url: string
  readonly sizeBytes: number
  /** In quotes, as in the header. */
  readonly etag: string
}

interface S3Access {
  readonly client: HttpClient
  readonly settings: S3Settings
  readonly signal: AbortSignal
}

const s3KeyVariables: readonly string[] = [
  'AWS_ACCESS_KEY_ID',
  'AWS_SECRET_ACCESS_KEY',
  'AWS_SESSION_TOKEN',
]
export const signedUrlSeconds = 15 * 60

const regionPattern = /^[\w-]{1,64}$/
const listingBytesMax = 16 * 1024 * 1024
const pagesMax = 10_000

/** @throws DataError if a variable is invalid, or only one half of the key is set */
export function s3SettingsOf(env: Readonly<Record<string, string | undefined>>): S3Settings {
  const region = env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || 'us-east-1'
  if (!regionPattern.test(region)) throw new DataError('denied', `invalid AWS_REGION '${region}'`)
  const endpoint = env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL']
  if (endpoint && !(/^https?:\/\/[^/?#@\s]+[^?#\s]*$/.test(endpoint) && URL.canParse(endpoint))) {
    throw new DataError('denied', 'invalid AWS_ENDPOINT_URL: expected https://HOST[:PORT]')
  }
  const invalid = s3KeyVariables.find((name) => !/^[ -~]{0,16384}$/.test(env[name] ?? ''))
  if (invalid) throw new DataError('denied', `invalid ${invalid}: expected printable ASCII`)
  const [id, secret, session] = s3KeyVariables.map((name) => env[name])
  if (!id !== !secret) {
    throw new DataError(
      'denied',
      'set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither for anonymous access',
    )
  }
  const token = session ? { session_token: session } : {}
  return {
    region,
    ...(endpoint && { endpoint: new URL(endpoint).href.replace(/\/+$/, '') }),
    ...(id && secret && { key: { access_key_id: id, secret_access_key: secret, ...token } }),
  }
}

/** The key is literal, as in the AWS command line: `%` and `+` have no special meaning. */
export function parseS3Url(url: string): S3Location {
  const [, bucket, key = ''] = /^s3:\/\/(\w[\w.:-]{0,254})(?:\/(.*))?$/s.exec(url) ?? []
  if (!bucket) throw new DataError('gone', `invalid URL '${url}': expected s3://BUCKET/KEY`)
  return { bucket, key }
}

/** @throws DataError if URL normalization would turn the key into another one */
export function s3HttpUrl({ endpoint, region }: S3Settings, location: S3Location): string {
  const { bucket, key } = location
  if (key.split('/').some((part) => part === '.' || part === '..')) {
    throw new DataError('gone', `${nameOf(location)}: keys with '.' or '..' parts are unsupported`)
  }
  const path = encodePath(key)
  if (endpoint) return `${endpoint}/${encodePath(bucket)}/${path}`
  const host = amazonHost(region)
  // The wildcard certificate covers only a bucket name that is a single DNS label.
  return /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/.test(bucket)
    ? `https://${bucket}.${host}/${path}`
    : `https://${host}/${encodePath(bucket)}/${path}`
}

export function isS3Url({ endpoint, region }: S3Settings, url: string): boolean {
  if (endpoint) return url.startsWith(`${endpoint}/`)
  return `.${new URL(url).host}`.endsWith(`.${amazonHost(region)}`)
}

function amazonHost(region: string): string {
  return `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
}

export function s3Secret(settings: S3Settings, url: string, name: string): S3Secret | undefined {
  const { key, region } = settings
  return key && { kind: 's3', name, origin: new URL(url).origin, ...key, region }
}

/** Returns a URL that is valid for one method, object and query for `signedUrlSeconds`. */
export function presign(
  secret: S3Key & { readonly region: string },
  request: {
    readonly method: string
    readonly url: string
    readonly query?: Readonly<Record<string, string>>
  },
  nowEpochMs: number,
): string {
  const { origin, host, pathname } = new URL(request.url)
  const query = encodeQuery({
    ...request.query,
    'X-Amz-Date': new Date(nowEpochMs).toISOString().replace(/[:-]|\.\d+/g, ''),
    'X-Amz-Expires': String(signedUrlSeconds),
  })
  const { path } = aws4.sign(
    {
      host,
      path: `${pathname}?${query}`,
      method: request.method,
      service: 's3',
      region: secret.region,
      signQuery: true,
    },
    {
      accessKeyId: secret.access_key_id,
      secretAccessKey: secret.secret_access_key,
      ...(secret.session_token && { sessionToken: secret.session_token }),
    },
  )
  return `${origin}${path}`
}

/** [DATA-1] Pins an object by requesting its first byte. */
export async function statS3(access: S3Access, location: S3Location): Promise<S3Object> {
  const url = s3HttpUrl(access.settings, location)
  let response = await send(access, url, {}, { range: 'bytes=0-0' })
  if (response.status === 416) {
    // An empty object has no first byte.
    response.body.destroy()
    response = await send(access, url, {})
  }
  const { status, headers } = response
  if (status !== 200 && status !== 206) throw await errorOf(access, location, response)
  response.body.destroy()
  const size = status === 206 ? headers['content-range']?.split('/')[1] : headers['content-length']
  return objectOf(access.settings, location, { size, etag: headers['etag'] })
}

/** Lists the objects whose keys start with `prefix.key`, except directory markers. */
export async function* listS3(access: S3Access, prefix: S3Location): AsyncIterable<S3Object> {
  const { bucket } = prefix
  let next: string | undefined
  for (let page = 0; page < pagesMax; page++) {
    const response = await requestPage(access, prefix, next ? { 'continuation-token': next } : {})
    if (response.status !== 200) throw await errorOf(access, prefix, response)
    const body = await readSmallBody(response, listingBytesMax, nameOf(prefix))
    const listing = parseListing(body.toString())
    if (!listing || (next !== undefined && listing.next === next)) {
      throw new DataError('unavailable', `${nameOf(prefix)}: the server sent an invalid listing`)
    }
    for (const { key, ...fields } of listing.objects) {
      if (key.startsWith(prefix.key) && !key.endsWith('/')) {
        yield objectOf(access.settings, { bucket, key }, fields)
      }
    }
    next = listing.next
    if (next === undefined) return
  }
  throw new DataError('unavailable', `${nameOf(prefix)}: the listing exceeds ${pagesMax} pages`)
}

/** Detects a wrong key, region or bucket without writing to the bucket. */
export async function checkS3Bucket(access: S3Access, location: S3Location): Promise<void> {
  const response = await requestPage(access, location, { 'max-keys': '1' })
  if (response.status === 200) return void response.body.destroy()
  const code = await errorCodeOf(response)
  // A key may have the permission to write without the permission to list.
  if (code === 'AccessDenied' && access.settings.key) return
  throw describeError(access.settings, location, response, code)
}

interface Listing {
  readonly objects: readonly { key: string; size: string | undefined; etag: string | undefined }[]
  readonly next: string | undefined
}

/** Parses a response to ListObjectsV2. Returns undefined if it is invalid or incomplete. */
export function parseListing(xml: string): Listing | undefined {
  if (!xml.includes('</ListBucketResult>')) return undefined
  const objects = xml
    .split('<Contents>')
    .slice(1)
    .map((part) => ({
      key: elementOf(part, 'Key') ?? '',
      size: elementOf(part, 'Size'),
      etag: elementOf(part, 'ETag'),
    }))
  const isTruncated = elementOf(xml, 'IsTruncated') === 'true'
  const next = isTruncated ? elementOf(xml, 'NextContinuationToken') : undefined
  return (isTruncated && !next) || objects.some(({ key }) => !key) ? undefined : { objects, next }
}

const entities: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
}

/** Returns the text of the first XML element with this name. */
export function elementOf(xml: string, name: string): string | undefined {
  return new RegExp(`<${name}>([^<]*)</${name}>`)
    .exec(xml)?.[1]
    ?.replace(/&(amp|lt|gt|quot|apos|#\d{1,7}|#x[\da-fA-F]{1,6});/g, (entity, inner: string) => {
      const point = Number(`0${inner.slice(1)}`)
      return entities[inner] ?? (point <= 0x10ffff ? String.fromCodePoint(point) : entity)
    })
}

function objectOf(
  settings: S3Settings,
  location: S3Location,
  { size = '', etag = '' }: { size: string | undefined; etag: string | undefined },
): S3Object {
  if (!/^\d{1,15}$/.test(size) || !/^[ -~]{1,250}$/.test(etag)) {
    throw new DataError('unavailable', `${nameOf(location)}: the server reports no size or ETag`)
  }
  return {
    key: location.key,
    url: s3HttpUrl(settings, location),
    sizeBytes: Number(size),
    etag: etag.endsWith('"') ? etag : `"${etag}"`,
  }
}

function requestPage(
  access: S3Access,
  { bucket, key }: S3Location,
  query: Readonly<Record<string, string>>,
): Promise<HttpResponse> {
  const url = s3HttpUrl(access.settings, { bucket, key: '' })
  return send(access, url, { 'list-type': '2', prefix: key, ...query })
}

function send(
  { client, settings: { key, region }, signal }: S3Access,
  url: string,
  query: Readonly<Record<string, string>>,
  headers: Readonly<Record<string, string>> = {},
): Promise<HttpResponse> {
  const target = key
    ? presign({ ...key, region }, { method: 'GET', url, query }, clock.now())
    : [url, encodeQuery(query)].filter(Boolean).join('?')
  return requestAbout(client, new URL(url).origin, { url: target, headers, signal })
}

function encodeQuery(query: Readonly<Record<string, string>>): string {
  return Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join('&')
}

async function errorOf(
  { settings }: S3Access,
  location: S3Location,
  response: HttpResponse,
): Promise<DataError> {
  return describeError(settings, location, response, await errorCodeOf(response))
}

async function errorCodeOf(response: HttpResponse): Promise<string> {
  const body = await readSmallBody(response, 64 * 1024, 'S3').catch(() => '')
  return elementOf(body.toString(), 'Code') ?? ''
}

const adviceByCode = new Map([
  ['InvalidAccessKeyId', 'the server does not know AWS_ACCESS_KEY_ID'],
  ['SignatureDoesNotMatch', 'AWS_SECRET_ACCESS_KEY does not match AWS_ACCESS_KEY_ID'],
  ['ExpiredToken', 'AWS_SESSION_TOKEN has expired'],
  ['InvalidToken', 'AWS_SESSION_TOKEN is invalid'],
  ['RequestTimeTooSkewed', 'the clock of this machine is wrong'],
  ['NoSuchBucket', 'the bucket does not exist'],
  ['PermanentRedirect', 'the bucket is in another region; set AWS_REGION'],
  ['AuthorizationQueryParametersError', 'check AWS_REGION and AWS_ACCESS_KEY_ID'],
])

function describeError(
  settings: S3Settings,
  location: S3Location,
  { status, headers }: HttpResponse,
  code: string,
): DataError {
  const region = headers['x-amz-bucket-region'] ?? ''
  const isWrongRegion =
    (status === 301 || status === 400) && regionPattern.test(region) && region !== settings.region
  const denial = settings.key
    ? 'check the AWS_* variables and the permissions of the key'
    : 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'
  const advice = isWrongRegion
    ? `the bucket is in another region; set AWS_REGION=${region}`
    : (adviceByCode.get(code) ?? (status === 401 || status === 403 ? denial : undefined))
  return responseError(nameOf(location), status, advice)
}

function nameOf({ bucket, key }: S3Location): string {
  return `s3://${bucket}/${key}`
}
