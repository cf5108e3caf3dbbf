// Resolves s3:// URLs: it pins objects, lists directories and patterns, and checks an output bucket.
// Each URL has its own profile and region, and so its own secret [DATA-8].

import { identifyRemoteImage } from '../../../node/data/image-file.ts'
import { DataError } from '../../../node/data/interface.ts'
import {
  s3SettingsOf,
  withProgramKey,
  type S3Settings,
} from '../../../node/data/logins/s3-settings.ts'
import { pinSource, readSourceStart, type PinRequest } from '../../../node/data/pin.ts'
import * as s3 from '../../../node/data/s3.ts'
import { clock } from '../../../node/system/clock.ts'
import { formatDuration } from '../../../protocol/base/units.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { s3SecretPrefix } from '../../../protocol/rules/jobs/data/source-variant.ts'
import type { NamedImage } from '../../../protocol/scripts/data-names.ts'
import type { UrlOption } from '../../../protocol/scripts/options/data-options.ts'
import { checkCount, inTaskOrder, matchOfKey, splitPattern } from './each.ts'
import {
  checkEntries,
  secretNamed,
  type PlacedSource,
  type Resolver,
  type S3Login,
} from './resolver.ts'

type Bucket = Resolver & s3.S3Access

/** Returns the object at a URL, or the objects below a directory. */
export function resolveS3(resolver: Resolver, option: UrlOption): Promise<PlacedSource[]> {
  const { key, bucket } = s3.parseS3Url(option.url)
  const path = option.name ?? (key.replace(/\/$/, '').split('/').at(-1) || bucket)
  return reading(resolver, option, async (access) => {
    const below = async (prefix: string, ifEmpty: DataError): Promise<PlacedSource[]> => {
      const sources: PlacedSource[] = []
      for await (const object of listing(access, { bucket, key: prefix })) {
        const name = `${path}/${object.key.slice(prefix.length)}`
        checkEntries(sources.push({ ...sourceOf(access, object), path: name }))
      }
      if (sources.length === 0) throw ifEmpty
      return sources
    }
    if (key === '' || key.endsWith('/')) {
      return await below(key, new DataError('gone', `${option.url} contains no objects`))
    }
    try {
      return [{ ...(await pinObject(access, option)), path }]
    } catch (error) {
      if (!hasCode(error, 'gone') || option.sha256 || option.bytes) throw error
      // As in a local path, the slash after a directory is optional.
      return await below(`${key}/`, error).catch((other: unknown) => {
        throw hasCode(other, 'denied') ? error : other
      })
    }
  })
}

/** Returns the matches in the order of their tasks. Their paths start at the first wildcard. */
export function resolveS3Pattern(
  resolver: Resolver,
  option: UrlOption,
): Promise<{ readonly path: string; readonly sources: PlacedSource[] }[]> {
  const { bucket, key } = s3.parseS3Url(option.url)
  const { base, rest } = splitPattern(key)
  // The literal start of the first wildcard name narrows the listing.
  const prefix = base + /^[^*?]*/.exec(rest.names[0] ?? '')![0]
  return reading(resolver, option, async (access) => {
    const matches = new Map<string, PlacedSource[]>()
    let count = 0
    for await (const object of listing(access, { bucket, key: prefix })) {
      const path = object.key.slice(base.length)
      const match = matchOfKey(path, rest)
      if (match === undefined) continue
      if (!matches.has(match)) checkCount(matches.set(match, []).size, rest)
      matches.get(match)!.push({ ...sourceOf(access, object), path })
      checkEntries(++count)
    }
    return inTaskOrder(matches.keys()).map((path) => ({ path, sources: matches.get(path)! }))
  })
}

export function resolveS3Image(resolver: Resolver, option: UrlOption): Promise<NamedImage> {
  return reading(resolver, option, async (access) => {
    const file = await pinObject(access, option)
    return await identifyRemoteImage(option.url, file, (length) =>
      readSourceStart(access, requestOf(access, file.url), length),
    )
  })
}

export async function resolveS3OutTo(
  resolver: Resolver,
  option: UrlOption,
): Promise<NonNullable<JobData['out_to']>> {
  const [login, location] = [await loginOf(resolver, option), s3.parseS3Url(option.url)]
  return await inRegion(resolver, login, location.bucket, async (access) => {
    await s3.checkS3Bucket(access, location)
    const url = s3.s3HttpUrl(access.settings, location)
    return { url, ...secretOf(access, url) }
  })
}

/** Falls back to anonymous access, because a server rejects a foreign key even for public objects. */
async function reading<T>(
  resolver: Resolver,
  option: UrlOption,
  read: (access: Bucket) => Promise<T>,
): Promise<T> {
  const [login, { bucket }] = [await loginOf(resolver, option), s3.parseS3Url(option.url)]
  const { settings, regions, keyError } = login
  try {
    return await inRegion(resolver, login, bucket, read)
  } catch (error) {
    if (!hasCode(error, 'denied') || !(settings.key || keyError) || option.payer) throw error
    const anonymous = { settings: { ...settings, key: undefined }, regions }
    const result = await inRegion(resolver, anonymous, bucket, read).catch((other: unknown) => {
      throw hasCode(other, 'denied') || (keyError && other instanceof DataError) ? error : other
    })
    const reason = keyError?.message ?? 'the server does not accept your key for it'
    resolver.notes.add(`note: s3://${bucket} is read anonymously: ${reason}`)
    return result
  }
}

/** Calls `use`, and again if the server reports that the bucket is in another region. */
async function inRegion<T>(
  resolver: Resolver,
  { settings, regions, keyError }: S3Login,
  bucket: string,
  use: (access: Bucket) => Promise<T>,
): Promise<T> {
  if (keyError) throw keyError
  const attempt = (region: string): Promise<T> =>
    use({ ...resolver, certificates: settings.certificates, settings: { ...settings, region } })
  try {
    return await attempt(regions.get(bucket) ?? settings.region)
  } catch (error) {
    if (!(error instanceof s3.WrongRegion)) throw error
    regions.set(bucket, error.region)
    return await attempt(error.region)
  }
}

function loginOf(resolver: Resolver, option: UrlOption): Promise<S3Login> {
  const key = JSON.stringify([option.profile, option.payer])
  const login = resolver.s3Logins.get(key) ?? openLogin(resolver, option)
  resolver.s3Logins.set(key, login)
  return login
}

async function openLogin({ env, notes }: Resolver, option: UrlOption): Promise<S3Login> {
  const [configured, regions] = [s3SettingsOf(env, option), new Map<string, string>()]
  if (option.payer && !configured.key && !configured.keyCommand) {
    throw new DataError('denied', `${option.url}: payer=requester needs an access key`)
  }
  try {
    const settings = await withProgramKey(configured, env)
    for (const note of notesOf(settings)) notes.add(note)
    return { settings, regions }
  } catch (error) {
    if (!(error instanceof DataError)) throw error
    return { settings: configured, regions, keyError: error }
  }
}

function* notesOf(settings: S3Settings): Iterable<string> {
  const { keyProfile, keyExpiresEpochMs, certificates, endpoint } = settings
  if (keyExpiresEpochMs !== undefined) {
    const left = formatDuration(60 * Math.ceil((keyExpiresEpochMs - clock.now()) / 60_000))
    yield (
      `warning: the key of the AWS profile ${keyProfile} expires in ${left}; ` +
      'after that, hosts cannot fetch or upload with it'
    )
  }
  if (certificates && endpoint?.startsWith('https:')) {
    yield `note: your CA bundle applies only here; the host must also trust the certificate of ${endpoint}`
  }
}

async function pinObject(access: Bucket, option: UrlOption): Promise<Source> {
  const object = await s3.statS3(access, s3.parseS3Url(option.url))
  if (!option.sha256 && !option.bytes) return sourceOf(access, object)
  const source = await pinSource(access, { ...option, ...requestOf(access, object.url) })
  return { ...source, ...secretOf(access, object.url) }
}

function requestOf({ settings }: Bucket, url: string): PinRequest {
  return { url, requestUrl: () => s3.s3RequestUrl(settings, url) }
}

async function* listing(access: Bucket, location: s3.S3Location): AsyncIterable<s3.S3Object> {
  let count = 0
  for await (const object of s3.listS3(access, location)) {
    access.line.show(`listing s3://${location.bucket}/${location.key}  ${++count} objects`)
    yield object
  }
}

function sourceOf(access: Bucket, { url, sizeBytes, etag }: s3.S3Object): Source {
  return { url, size_bytes: sizeBytes, etag, ...secretOf(access, url) }
}

function secretOf(access: Bucket, url: string): { readonly secret?: string } {
  const origin = url.slice(0, url.indexOf('/', url.indexOf('//') + 2))
  access.origins.add(origin)
  const { key, region, isRequesterPays } = access.settings
  const identity = `s3 ${origin} ${region} ${isRequesterPays} ${key?.access_key_id}`
  const secret = secretNamed(access, identity, (name) =>
    s3.s3Secret(access.settings, url, s3SecretPrefix + name),
  )
  return secret === undefined ? {} : { secret }
}

function hasCode(error: unknown, code: DataError['code']): error is DataError {
  return error instanceof DataError && error.code === code
}
