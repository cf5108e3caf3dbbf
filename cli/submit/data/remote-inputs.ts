// Resolves the URLs of inputs, images and outputs for a data list: it pins HTTP sources, and collects
// the secrets from which the home creates tickets [DATA-8]. s3-inputs.ts handles s3:// URLs.

import { identifyRemoteImage } from '../../../node/data/image-file.ts'
import { pinSource, readSourceStart } from '../../../node/data/pin.ts'
import { discard, requestAbout, retrying } from '../../../node/data/small-response.ts'
import { sha256Hex, sign } from '../../../protocol/base/crypto.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { withVariant } from '../../../protocol/rules/jobs/data/source-variant.ts'
import {
  secretNote,
  sourceName,
  splitUrl,
  type NamedImage,
} from '../../../protocol/scripts/data-names.ts'
import { isS3Url, type UrlOption } from '../../../protocol/scripts/options/data-options.ts'
import { usageFailure } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { User } from '../../base/user-key.ts'
import { orUsageFailure } from '../job-request.ts'
import { secretNamed, type PlacedSource, type Resolver } from './resolver.ts'
import { resolveS3, resolveS3Image, resolveS3OutTo } from './s3-inputs.ts'

/** Returns the file at a URL, or the files below an S3 directory. */
export async function resolveUrl(resolver: Resolver, option: UrlOption): Promise<PlacedSource[]> {
  if (isS3Url(option.url)) return resolveS3(resolver, option)
  const access = accessOf(resolver, option)
  const path = orUsageFailure(sourceName(access.url, option.name))
  return [{ ...(await pinUrl(resolver, option, access)), path }]
}

export async function resolveImageUrl(resolver: Resolver, option: UrlOption): Promise<NamedImage> {
  if (isS3Url(option.url)) return resolveS3Image(resolver, option)
  const access = accessOf(resolver, option)
  return identifyRemoteImage(access.url, await pinUrl(resolver, option, access), (length) =>
    readSourceStart(resolver, access, length),
  )
}

export async function resolveOutTo(
  resolver: Resolver,
  option: UrlOption,
): Promise<NonNullable<JobData['out_to']>> {
  if (isS3Url(option.url)) return resolveS3OutTo(resolver, option)
  const { url, secret } = accessOf(resolver, option)
  // Any response shows that the server exists; only a PUT could show that it accepts uploads.
  const { client, signal } = resolver
  discard(
    await retrying(resolver, new URL(url).origin, () => requestAbout(client, url, { url, signal })),
  )
  return { url, ...(secret && { secret }) }
}

async function pinUrl(
  resolver: Resolver,
  option: UrlOption,
  { url, secret, ...access }: ReturnType<typeof accessOf>,
): Promise<Source> {
  const source = await pinSource(resolver, {
    ...option,
    url,
    ...access,
    onWarning: (text) => resolver.urlWarnings.add(text),
    onBytes: (bytes) => resolver.line.show(`reading ${url}  ${formatBytes(bytes)}`),
  })
  if (secret === undefined) return source
  if (source.sha256) return { ...source, secret }
  return { ...source, url: withVariant(url, variantOf(resolver.user(), access)), secret }
}

/**
 * [DATA-14] Signatures are deterministic, so the user's later jobs share the cache entry. Without
 * the key, a host cannot test guesses of the query or token.
 */
function variantOf({ signer }: User, access: object): string {
  const text = `gridnode/v1/variant\n${JSON.stringify(access)}`
  return sha256Hex(sign(signer.key, Buffer.from(text))).slice(0, 32)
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
