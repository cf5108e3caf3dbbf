// Resolves a docker:// reference at submission: turns its tag into a digest, and lists the manifest,
// config and layers of each Linux architecture as sources [IMAGE-1].
//
// Invariant: the user's login is sent only after anonymous access has failed. So the blobs of a
// public image name no secret, and all users share them in a host's cache [DATA-10].

import * as v from 'valibot'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import type { Image } from '../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import { parseJson } from '../system/decoding.ts'
import { DataError, type HttpClient, type HttpResponse } from './interface.ts'
import { canonicalRegistry, dockerHubNames, findLogin, type FoundLogin } from './registry-login.ts'
import {
  basicAuthorization,
  manifestAccept,
  parseChallenge,
  requestPullToken,
  revealsPassword,
  type Challenge,
} from './registry-token.ts'
import { readSmallBody, requestAbout, responseError } from './small-response.ts'

export { registryLoginVariables } from './registry-login.ts'

type RegistryImage = Extract<Image, { kind: 'registry' }>
type Platform = RegistryImage['platforms'][number]

interface ImageReference {
  readonly registry: string
  readonly origin: string
  readonly repository: string
  /** A tag, or `sha256:HEX`. */
  readonly version: string
  /** The reference without its registry, for messages. */
  readonly name: string
}

interface RegistryAccess {
  readonly client: HttpClient
  readonly env: Readonly<Record<string, string | undefined>>
  readonly signal: AbortSignal
  /** Replaces the advice to log in, for a caller that cannot. */
  readonly loginAdvice?: string
}

export interface ResolvedImage {
  readonly image: RegistryImage
  readonly name: string
  /** The origins that a host connects to: the registry, its token service and its blob storage. */
  readonly origins: readonly string[]
  /** Present for a private image. */
  readonly secret?: Secret
  /** The download size of the largest platform. */
  readonly sizeBytes: number
  /** Messages for the user. */
  readonly notes: readonly string[]
}

interface Session extends RegistryAccess {
  readonly reference: ImageReference
  readonly origins: Set<string>
  readonly authorization?: string
  readonly secret?: Secret
  readonly note?: string
}

const documentBytesMax = 4 * 1024 * 1024
const secretName = 'registry'
const shareVariable = 'GRIDNODE_SHARE_LOGIN'
/** Maps OCI architectures to the names that `uname -m` prints. */
const machineNames = new Map([
  ['amd64', 'x86_64'],
  ['arm64', 'aarch64'],
  ['386', 'i686'],
  ['arm', 'armv7l'],
  ['loong64', 'loongarch64'],
])

const platformSchema = v.object({
  os: v.string(),
  architecture: v.pipe(v.string(), v.regex(/^[a-z0-9_]{1,32}$/)),
})
const descriptorFields = {
  mediaType: v.pipe(v.string(), v.regex(/^[!-~]{1,128}$/)),
  digest: v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/)),
  size: v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(2 ** 44)),
}
const descriptorSchema = v.object(descriptorFields)
type Descriptor = v.InferOutput<typeof descriptorSchema>
const manifestSchema = v.object({
  mediaType: v.optional(descriptorFields.mediaType, 'application/vnd.oci.image.manifest.v1+json'),
  config: descriptorSchema,
  layers: v.pipe(v.array(descriptorSchema), v.maxLength(256)),
})
const indexSchema = v.object({
  manifests: v.array(
    v.object({ ...descriptorFields, platform: v.fallback(v.optional(platformSchema), undefined) }),
  ),
})
const documentSchema = v.union([indexSchema, manifestSchema])

/** Applies Docker's defaults: Docker Hub, its namespace `library`, and the tag `latest`. */
export function parseImageReference(url: string): ImageReference {
  const [, path = '', tag, digest] =
    /^docker:\/\/([^@]{1,400}?)(?::(\w[\w.-]{0,127}))?(?:@(sha256:[0-9a-f]{64}))?$/.exec(url) ?? []
  const [first = '', ...others] = path.split('/')
  const hasRegistry = others.length > 0 && (/[.:]/.test(first) || first === 'localhost')
  const registry = canonicalRegistry(hasRegistry ? first.toLowerCase() : dockerHubNames[0])
  const parts = hasRegistry ? others : [first, ...others]
  const isHub = registry === dockerHubNames[0]
  const repository = [...(isHub && parts.length === 1 ? ['library'] : []), ...parts].join('/')
  const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/.test(registry)
  const base = `${isLoopback ? 'http' : 'https'}://${isHub ? dockerHubNames[1] : registry}`
  const isValid =
    /^([a-z0-9.-]+|\[[0-9a-f:]+\])(:\d+)?$/.test(registry) &&
    URL.canParse(base) &&
    repository.length <= 255 &&
    parts.every((part) => /^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*$/.test(part))
  if (!isValid) {
    throw new DataError(
      'gone',
      `invalid image '${url.replace(/\/\/[^/]*:[^/]*@(?!sha256:)/, '//')}': expected ` +
        'docker://[REGISTRY/]NAME[:TAG][@sha256:HEX], with NAME in lower case',
    )
  }
  const version = digest ?? tag ?? 'latest'
  const name = `${parts.join('/')}${digest ? '@' : ':'}${version}`
  return { registry, origin: new URL(base).origin, repository, version, name }
}

/** Parses an index or a manifest, in the OCI format or in Docker's. */
export function parseManifest(text: string): v.InferOutput<typeof documentSchema> | undefined {
  const parsed = v.safeParse(documentSchema, parseJson(text))
  return parsed.success ? parsed.output : undefined
}

/** @throws DataError with a message for the user */
export async function resolveImage(access: RegistryAccess, url: string): Promise<ResolvedImage> {
  const reference = parseImageReference(url)
  const { name, version } = reference
  const { session, response } = await openSession(access, reference)
  const bytes = await readVerified(session, response, version)
  const platforms = await platformsOf(session, bytes)
  const [first] = platforms
  if (!first) throw new DataError('bad_image', `${name} has no variant for Linux`)
  // Many registries redirect layers to a storage service, which the host must be allowed to reach.
  const layer = first.layers.at(-1)
  if (layer) {
    const probe = await get(session, layer.url, { range: 'bytes=0-0' })
    probe.body.destroy()
    if (probe.status >= 300) throw responseError(`a layer of ${name}`, probe.status)
  }
  const sizes = platforms.map(({ manifest, config, layers }) =>
    [manifest, config, ...layers].reduce((sum, blob) => sum + blob.size_bytes, 0),
  )
  return {
    image: { kind: 'registry', digest: sha256Hex(bytes), platforms },
    name,
    origins: [...session.origins],
    ...(session.secret && { secret: session.secret }),
    sizeBytes: Math.max(...sizes),
    notes: session.note ? [session.note] : [],
  }
}

/** Requests the reference's manifest without a token, with an anonymous one, then with a login. */
async function openSession(
  access: RegistryAccess,
  reference: ImageReference,
): Promise<{ session: Session; response: HttpResponse }> {
  const { name, registry, repository, origin } = reference
  const url = `${origin}/v2/${repository}/manifests/${reference.version}`
  const plain: Session = { ...access, reference, origins: new Set([origin]) }
  const attempt = async (
    session: Session,
  ): Promise<{ session: Session; response: HttpResponse }> => {
    const response = await get(session, url)
    if (response.status !== 200) response.body.destroy()
    return { session, response }
  }
  const first = await attempt(plain)
  if (first.response.status !== 401) return first
  const challenge = parseChallenge(first.response.headers['www-authenticate'] ?? '')
  if (!challenge) throw responseError(name, 401, 'the registry uses an unsupported authentication')
  const token = challenge.kind === 'bearer' && (await tokenOf(plain, challenge))
  const anonymous = token ? await attempt({ ...plain, authorization: `Bearer ${token}` }) : first
  if (challenge.kind === 'bearer' && anonymous.response.status === 200) {
    plain.origins.add(new URL(challenge.realm).origin)
    return anonymous
  }
  // Some registries hide private repositories behind a 404.
  const login =
    [401, 403, 404].includes(anonymous.response.status) && findLogin(access.env, reference)
  if (login) {
    const last = await attempt(await logIn(plain, challenge, login))
    if (![401, 403].includes(last.response.status)) return last
    throw new DataError(
      'denied',
      `${name} does not exist, or ${registry} denies the login of ${login.username} ` +
        `from ${login.foundIn}`,
    )
  }
  if (![401, 403].includes(anonymous.response.status)) return anonymous
  const advice =
    access.loginAdvice ??
    `check the name, run 'podman login ${registry}', ` +
      'or set APPTAINER_DOCKER_USERNAME and APPTAINER_DOCKER_PASSWORD'
  throw new DataError('denied', `${name} does not exist or needs a login; ${advice}`)
}

/** Returns undefined if the token service denies the request. */
async function tokenOf(
  { client, signal, reference: { repository } }: Session,
  challenge: Extract<Challenge, { kind: 'bearer' }>,
  login?: FoundLogin,
): Promise<string | undefined> {
  try {
    return (await requestPullToken(client, { ...challenge, repository, login, signal })).token
  } catch (error) {
    if (error instanceof DataError && error.code === 'denied') return undefined
    throw error
  }
}

async function logIn(session: Session, challenge: Challenge, login: FoundLogin): Promise<Session> {
  const { name, registry, repository, origin } = session.reference
  const { username, password, foundIn } = login
  const fail = (problem: string): DataError => new DataError('denied', `${name}: ${problem}`)
  if (!/^[ -~]{1,16384}$/.test(username + password)) {
    throw fail(`the login in ${foundIn} is not printable ASCII`)
  }
  if (challenge.kind === 'bearer' && new URL(challenge.realm).protocol === 'http:') {
    if (origin.startsWith('https:')) throw fail('the token service does not use HTTPS')
  }
  const token = challenge.kind === 'bearer' ? await tokenOf(session, challenge, login) : ''
  if (token === undefined) {
    throw fail(`${registry} rejects the login of ${username} from ${foundIn}`)
  }
  const isShared = token === '' || revealsPassword(token, login)
  if (isShared && !session.env[shareVariable]?.split(',').includes(registry)) {
    throw fail(
      `${registry} issues no temporary pull tokens, so hosts would receive your password. Pull ` +
        'the image yourself and pass the file to --image, or use a read-only login and set ' +
        `${shareVariable}=${registry}`,
    )
  }
  const common = { name: secretName, origin }
  const secret: Secret = { kind: 'registry', ...common, repository, username, password }
  const note = `the hosts of this job receive the password of ${username} for ${registry}`
  if (challenge.kind === 'basic') {
    return { ...session, authorization: basicAuthorization(login), secret, note }
  }
  const { realm, service } = challenge
  const authorized = { ...session, authorization: `Bearer ${token}` }
  return isShared
    ? { ...authorized, secret: { kind: 'token', ...common, token }, note }
    : { ...authorized, secret: { ...secret, realm, ...(service && { service }) } }
}

async function platformsOf(session: Session, bytes: Buffer): Promise<Platform[]> {
  const document = parseManifest(bytes.toString())
  if (!document || !('manifests' in document)) {
    const platform = blobsOf(session, bytes)
    const { url, sha256 } = platform.config
    const config = await readVerified(session, await get(session, url), `sha256:${sha256}`)
    const parsed = v.safeParse(platformSchema, parseJson(config.toString()))
    const arch = machineOf(parsed.success ? parsed.output : undefined)
    return arch ? [{ arch, ...platform }] : []
  }
  // Attestations have the platform unknown/unknown. Of several variants, the first one is used.
  const byArch = Map.groupBy(document.manifests, ({ platform }) => machineOf(platform))
  const chosen = [...byArch].flatMap(([arch, [first]]) => (arch && first ? [{ arch, first }] : []))
  return Promise.all(
    chosen.slice(0, 16).map(async ({ arch, first }) => {
      const response = await get(session, sourceOf(session, 'manifests', first).url)
      return { arch, ...blobsOf(session, await readVerified(session, response, first.digest)) }
    }),
  )
}

function machineOf(platform: v.InferOutput<typeof platformSchema> | undefined): string | undefined {
  if (platform?.os !== 'linux') return undefined
  return machineNames.get(platform.architecture) ?? platform.architecture
}

function blobsOf(session: Session, bytes: Buffer): Omit<Platform, 'arch'> {
  const manifest = parseManifest(bytes.toString())
  const isImage = manifest && 'layers' in manifest
  if (
    !isImage ||
    !manifest.layers.every(({ mediaType }) => /\.(layer|rootfs)\..*tar/.test(mediaType))
  ) {
    throw new DataError(
      'bad_image',
      `${session.reference.name} is not a container image in a supported format; ` +
        'pull it yourself and pass the file to --image',
    )
  }
  const digest = `sha256:${sha256Hex(bytes)}`
  const { mediaType, config, layers } = manifest
  return {
    manifest: sourceOf(session, 'manifests', { mediaType, digest, size: bytes.length }),
    config: sourceOf(session, 'blobs', config),
    layers: layers.map((layer) => sourceOf(session, 'blobs', layer)),
  }
}

function sourceOf(
  { reference: { origin, repository }, secret }: Session,
  collection: 'manifests' | 'blobs',
  { mediaType, digest, size }: Descriptor,
): Platform['config'] {
  return {
    media_type: mediaType,
    url: `${origin}/v2/${repository}/${collection}/${digest}`,
    size_bytes: size,
    sha256: digest.slice('sha256:'.length) as Hash,
    ...(secret && { secret: secret.name }),
  }
}

async function get(
  { client, signal, authorization, origins, reference }: Session,
  url: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<HttpResponse> {
  const response = await requestAbout(client, reference.registry, {
    url,
    headers: { accept: `${manifestAccept}, */*`, ...headers },
    secretHeaders: authorization ? { authorization } : {},
    signal,
  })
  for (const origin of response.redirectOrigins ?? []) origins.add(origin)
  return response
}

/** Reads a manifest or a config, and verifies it if `version` is a digest. */
async function readVerified(
  { reference: { name, registry } }: Session,
  response: HttpResponse,
  version: string,
): Promise<Buffer> {
  const { status } = response
  if (status !== 200) {
    response.body.destroy()
    const advice = `${registry} has no such image; check the name and the tag`
    throw responseError(name, status, status === 404 ? advice : undefined)
  }
  const bytes = await readSmallBody(response, documentBytesMax, name)
  if (!version.startsWith('sha256:') || version === `sha256:${sha256Hex(bytes)}`) return bytes
  throw new DataError(
    'checksum',
    `${name}: ${registry} sent content that does not match ${version}`,
  )
}
