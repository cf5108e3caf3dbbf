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
import { printable } from '../../base/output.ts'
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
        if (sources.length === 0) await checkReadable(access, { bucket, key: object.key })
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
      if (count === 0) await checkReadable(access, { bucket, key: object.key })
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
  const [{ withKey, regions }, location] = [loginOf(resolver, option), s3.parseS3Url(option.url)]
  const { bucket } = location
  return await inRegion(resolver, await withKey(), { bucket, regions }, async (access) => {
    await s3.checkS3Bucket(access, location)
    const url = s3.s3HttpUrl(access.settings, location)
    return { url, ...secretOf(access, url) }
  })
}

/**
 * Uses the key of a profile that the URL does not name only if anonymous access fails. A public
 * input then needs no sign-in, and neither sends the key to the home nor expires with it.
 */
async function reading<T>(
  resolver: Resolver,
  option: UrlOption,
  read: (access: Bucket) => Promise<T>,
): Promise<T> {
  const [login, { bucket }] = [loginOf(resolver, option), s3.parseS3Url(option.url)]
  const { settings, regions, privateBuckets } = login
  const attempt = (using: S3Settings) => inRegion(resolver, using, { bucket, regions }, read)
  const withKey = async () => attempt(await login.withKey())
  const withoutKey = () => attempt({ ...settings, key: undefined })
  if (option.payer || !(settings.key || settings.keyCommand || settings.skipped)) return withKey()
  const isImplicit = settings.keyProfile !== undefined && option.profile === undefined
  if (isImplicit && !privateBuckets.has(bucket)) {
    return withoutKey().catch(async (error: unknown) => {
      // Some servers hide a private bucket behind a 404.
      if (!hasCode(error, 'denied') && !hasCode(error, 'gone')) throw error
      const result = await withKey().catch((other: unknown) => {
        if (error.code !== 'gone' || !hasCode(other, 'denied')) throw other
        throw new DataError('denied', `${error.message}; with your profile: ${other.message}`)
      })
      privateBuckets.add(bucket)
      return result
    })
  }
  // A server rejects a foreign key even for public objects.
  return withKey().catch(async (error: unknown) => {
    if (!hasCode(error, 'denied')) throw error
    const hasKey = await login.withKey().then(Boolean, () => false)
    const result = await withoutKey().catch((other: unknown) => {
      throw hasCode(other, 'denied') || (!hasKey && other instanceof DataError) ? error : other
    })
    const reason = hasKey ? 'the server does not accept your key for it' : error.message
    resolver.notes.add(`note: s3://${bucket} is read anonymously: ${reason}`)
    return result
  })
}

/** Calls `use`, and again if the server reports that the bucket is in another region. */
async function inRegion<T>(
  resolver: Resolver,
  settings: S3Settings,
  { bucket, regions }: Pick<S3Login, 'regions'> & { readonly bucket: string },
  use: (access: Bucket) => Promise<T>,
): Promise<T> {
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

function loginOf(resolver: Resolver, option: UrlOption): S3Login {
  const key = JSON.stringify([option.profile, option.payer])
  const login = resolver.s3Logins.get(key) ?? openLogin(resolver, option)
  resolver.s3Logins.set(key, login)
  return login
}

function openLogin({ env, notes, line }: Resolver, option: UrlOption): S3Login {
  const settings = s3SettingsOf(env, option)
  // Notes are not printed after a failure, which this may explain.
  if (settings.skipped)
    line.print(`warning: ignoring AWS settings: ${printable(settings.skipped.message)}`)
  if (option.payer && !settings.key && !settings.keyCommand) {
    throw new DataError('denied', `${option.url}: payer=requester needs an access key`)
  }
  const noted = (found: S3Settings): S3Settings => {
    for (const note of notesOf(found)) notes.add(note)
    return found
  }
  let keyed: Promise<S3Settings> | undefined
  return {
    settings: noted(settings),
    withKey: () => (keyed ??= withProgramKey(settings, env).then(noted)),
    privateBuckets: new Set(),
    regions: new Map(),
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

/** A bucket may have a public listing, but private objects. */
async function checkReadable(access: Bucket, location: s3.S3Location): Promise<void> {
  if (!access.settings.key) await s3.statS3(access, location)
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
