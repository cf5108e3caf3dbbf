// Accesses S3 through HTTP: maps s3:// URLs to HTTP URLs, signs URLs, and lists buckets [DATA-1]
// [DATA-9]. Every request is a presigned URL, so that the command line tests the same kind of
// request that a host sends later.

import aws4 from 'aws4'
import { encodePath } from '../../protocol/rules/jobs/data/tickets.ts'
import { clock } from '../system/clock.ts'
import { DataError, type HttpResponse } from './interface.ts'
import { regionPattern, type S3Key, type S3Secret, type S3Settings } from './logins/s3-settings.ts'
import {
  discard,
  exchange,
  readSmallBody,
  responseError,
  type Connection,
} from './small-response.ts'

export interface S3Location {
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

export interface S3Access extends Connection {
  readonly settings: S3Settings
}

/** The server has named the region of the bucket. */
export class WrongRegion extends DataError {
  readonly region: string

  constructor(message: string, region: string) {
    super('denied', message)
    this.region = region
  }
}

export const signedUrlSeconds = 15 * 60

const listingBytesMax = 16 * 1024 * 1024
const pagesMax = 10_000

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

/** Returns the region of an HTTP URL, or undefined if the settings are for another server. */
export function s3RegionOf({ endpoint, region }: S3Settings, url: string): string | undefined {
  if (endpoint) return url.startsWith(`${endpoint}/`) ? region : undefined
  return /(?:^|\.)s3\.([\w-]{1,64})\.amazonaws\.com(?:\.cn)?$/.exec(new URL(url).host)?.[1]
}

function amazonHost(region: string): string {
  return `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
}

export function s3Secret(settings: S3Settings, url: string, name: string): S3Secret | undefined {
  const { key, region, isRequesterPays } = settings
  const payer = isRequesterPays ? { requester_pays: 1 } : {}
  return key && { kind: 's3', name, origin: new URL(url).origin, ...key, region, ...payer }
}

/** Returns the URL of a GET request, which is signed if there is a key. */
export function s3RequestUrl(
  settings: S3Settings,
  url: string,
  query: Readonly<Record<string, string>> = {},
): string {
  const secret = s3Secret(settings, url, 's3')
  if (secret) return presign(secret, { method: 'GET', url, query }, clock.now())
  return [url, encodeQuery(query)].filter(Boolean).join('?')
}

/** Returns a URL that is valid for one method, object and query for `signedUrlSeconds`. */
export function presign(
  secret: S3Key & Pick<S3Secret, 'region' | 'requester_pays'>,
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
    ...(secret.requester_pays && { 'x-amz-request-payer': 'requester' }),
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
  const get = (headers: Record<string, string>, statuses: readonly number[]) => {
    const request = () => ({ url: s3RequestUrl(access.settings, url), headers })
    return exchange(access, url, request, async (response) => {
      if (statuses.includes(response.status)) return discard(response)
      throw await errorOf(access, location, response)
    })
  }
  const first = await get({ range: 'bytes=0-0' }, [200, 206, 416])
  // An empty object has no first byte.
  const { status, headers } = first.status === 416 ? await get({}, [200]) : first
  const size = status === 206 ? headers['content-range']?.split('/')[1] : headers['content-length']
  return objectOf(access.settings, location, { size, etag: headers['etag'] })
}

/** Lists the objects whose keys start with `prefix.key`, except directory markers. */
export async function* listS3(access: S3Access, prefix: S3Location): AsyncIterable<S3Object> {
  const { bucket } = prefix
  let next: string | undefined
  for (let page = 0; page < pagesMax; page++) {
    const query: Record<string, string> = next ? { 'continuation-token': next } : {}
    const body = await requestPage(access, prefix, query, async (response) => {
      if (response.status !== 200) throw await errorOf(access, prefix, response)
      return await readSmallBody(response, listingBytesMax, nameOf(prefix))
    })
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
  await requestPage(access, location, { 'max-keys': '1' }, async (response) => {
    if (response.status === 200) return void discard(response)
    const xml = await errorBodyOf(response)
    // A key may have the permission to write without the permission to list.
    if (elementOf(xml, 'Code') === 'AccessDenied' && access.settings.key) return
    throw describeError(access.settings, location, response, xml)
  })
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

function requestPage<T>(
  access: S3Access,
  { bucket, key }: S3Location,
  query: Readonly<Record<string, string>>,
  read: (response: HttpResponse) => Promise<T>,
): Promise<T> {
  const url = s3HttpUrl(access.settings, { bucket, key: '' })
  const all = { 'list-type': '2', prefix: key, ...query }
  return exchange(access, url, () => ({ url: s3RequestUrl(access.settings, url, all) }), read)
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
  return describeError(settings, location, response, await errorBodyOf(response))
}

async function errorBodyOf(response: HttpResponse): Promise<string> {
  const body = await readSmallBody(response, 64 * 1024, 'S3').catch(() => '')
  return body.toString()
}

const adviceByCode = new Map([
  ['InvalidAccessKeyId', 'the server does not know AWS_ACCESS_KEY_ID'],
  ['SignatureDoesNotMatch', 'AWS_SECRET_ACCESS_KEY does not match AWS_ACCESS_KEY_ID'],
  ['ExpiredToken', 'AWS_SESSION_TOKEN has expired'],
  ['InvalidToken', 'AWS_SESSION_TOKEN is invalid'],
  ['RequestTimeTooSkewed', 'the clock of this machine is wrong'],
  ['PermanentRedirect', 'the bucket is in another region; set AWS_REGION'],
  ['AuthorizationQueryParametersError', 'check AWS_REGION and AWS_ACCESS_KEY_ID'],
])

function describeError(
  settings: S3Settings,
  location: S3Location,
  response: HttpResponse,
  xml: string,
): DataError {
  const { status, headers } = response
  const { key, keyProfile, isRequesterPays } = settings
  const withAdvice = (advice?: string) => responseError(nameOf(location), response, advice)
  const region = headers['x-amz-bucket-region'] ?? elementOf(xml, 'Region') ?? ''
  if ([301, 400].includes(status) && regionPattern.test(region) && region !== settings.region) {
    const { message } = withAdvice(`the bucket is in another region; set AWS_REGION=${region}`)
    return new WrongRegion(message, region)
  }
  if (elementOf(xml, 'Code') === 'NoSuchBucket') {
    // The user may not expect that a profile has selected the server.
    return withAdvice(`the bucket does not exist at ${settings.endpoint ?? 'Amazon S3'}`)
  }
  const payer = isRequesterPays ? '' : ', or add ,payer=requester if the bucket charges its users'
  const denial = key
    ? `check the permissions of AWS_ACCESS_KEY_ID${payer}`
    : 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or select a profile with a key'
  const advice =
    adviceByCode.get(elementOf(xml, 'Code') ?? '') ??
    ([401, 403].includes(status) ? denial : undefined)
  if (!advice || !key || keyProfile === undefined) return withAdvice(advice)
  // The settings of a profile are named like the variables, but in lower case.
  const renamed = advice
    .replaceAll('AWS_REGION', 'region')
    .replace(/AWS_\w+/g, (name) => name.toLowerCase())
  return withAdvice(`${renamed} (AWS profile ${keyProfile})`)
}

function nameOf({ bucket, key }: S3Location): string {
  return `s3://${bucket}/${key}`
}
