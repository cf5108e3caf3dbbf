// Resolves a docker:// or oras:// reference at submission: turns its tag into a digest, and lists
// its blobs as sources [IMAGE-1].
//
// Registries count each GET of a manifest as a pull. So a tag is resolved with HEAD, manifests are
// cached by digest, and only the architectures that some site offers are fetched.

import * as v from 'valibot'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import type { Image } from '../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import type { NamedImage } from '../../protocol/scripts/data-names.ts'
import { isRecord, parseJson } from '../system/decoding.ts'
import { identifyRemoteImage } from './image-file.ts'
import { DataError } from './interface.ts'
import { canonicalRegistry, dockerHubNames } from './logins/registry-login.ts'
import {
  requestRegistry,
  secretForHosts,
  type ImageReference,
  type Session,
  type SessionAccess,
} from './registry-session.ts'
import { discard, readSmallBody, readStart, responseError } from './small-response.ts'

type RegistryImage = Extract<Image, { kind: 'registry' }>
type Platform = RegistryImage['platforms'][number]

type Blob = Platform['config']

/** Stores manifests and configs by a URL that contains their digest. It may lose or corrupt them. */
export interface DocumentCache {
  read(url: string): Promise<string | undefined>
  write(url: string, text: string): Promise<void>
}

interface RegistryAccess extends SessionAccess {
  readonly documents?: DocumentCache
  /** Returns the architectures of the sites. If the image has none of them, all are listed. */
  readonly architectures?: (() => Promise<readonly string[]>) | undefined
}

export interface ResolvedImage extends NamedImage {
  /** The origins that a host connects to: the registry, its token service and its blob storage. */
  readonly origins: readonly string[]
  /** Present for a private image. */
  readonly secret?: Secret
  /** Messages for the user. */
  readonly notes: readonly string[]
}

type Resolving = Session & RegistryAccess

const documentBytesMax = 4 * 1024 * 1024
const cachedBytesMax = 128 * 1024
const digestPattern = /^sha256:[0-9a-f]{64}$/
/** Singularity before 3.7 misspelled the first part of the type. */
const sifLayerType = /\/vnd\.sylabs\.sif\.layer\./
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
  digest: v.pipe(v.string(), v.regex(digestPattern)),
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
    /^(?:docker|oras):\/\/([^@]{1,400}?)(?::(\w[\w.-]{0,127}))?(?:@(sha256:[0-9a-f]{64}))?$/.exec(
      url,
    ) ?? []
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
      `invalid image '${url.replace(/\/\/[^/:]*:[^/]*@(?!sha256:)/, '//')}': expected ` +
        `${url.startsWith('oras:') ? 'oras' : 'docker'}://[REGISTRY/]NAME[:TAG][@sha256:HEX], with NAME in lower case`,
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
  const session: Resolving = {
    ...access,
    reference,
    origins: new Set([reference.origin]),
    notes: [],
  }
  const bytes = await documentAt(session, 'manifests', await versionOf(session))
  const manifest = parseManifest(bytes.toString())
  const layers = manifest && 'layers' in manifest ? manifest.layers : []
  const sif = layers.find(({ mediaType }) => sifLayerType.test(mediaType))
  const found = await (sif ? resolveSif(session, sif) : resolveLayers(session, bytes))
  return { ...found, origins: [...session.origins], notes: session.notes }
}

type FoundImage = Omit<ResolvedImage, 'origins' | 'notes'>

async function resolveSif(session: Resolving, layer: Descriptor): Promise<FoundImage> {
  const blob = sourceOf(session, 'blobs', layer)
  const read = (length: number) => readBlobStart(session, blob, length)
  // The registry may require the login only for the blob.
  await read(1)
  const secret = await secretForHosts(session, blob.url)
  const named = await identifyRemoteImage(session.reference.name, withSecret(blob, secret), read)
  return { ...named, ...(secret && { secret }) }
}

async function resolveLayers(session: Resolving, bytes: Buffer): Promise<FoundImage> {
  const { name } = session.reference
  const found = await platformsOf(session, bytes)
  const [first] = found
  if (!first) throw new DataError('bad_image', `${name} has no variant for Linux`)
  // Many registries redirect layers to a storage service, which the host must be allowed to reach.
  const probed = first.layers.at(-1) ?? first.config
  await readBlobStart(session, probed, 1)
  const secret = await secretForHosts(session, probed.url)
  const platforms = found.map(({ arch, manifest, config, layers }) => ({
    arch,
    manifest: withSecret(manifest, secret),
    config: withSecret(config, secret),
    layers: layers.map((layer) => withSecret(layer, secret)),
  }))
  const sizes = platforms.map(({ manifest, config, layers }) =>
    [manifest, config, ...layers].reduce((sum, blob) => sum + blob.size_bytes, 0),
  )
  return {
    listed: { kind: 'registry', digest: sha256Hex(bytes), platforms },
    image: { name, archs: platforms.map(({ arch }) => arch), sizeBytes: Math.max(...sizes) },
    ...(secret && { secret }),
  }
}

/** Returns the digest, or the tag if the registry does not report it. */
async function versionOf(session: Resolving): Promise<string> {
  const { version } = session.reference
  if (digestPattern.test(version)) return version
  const request = { url: urlOf(session, 'manifests', version), method: 'HEAD' } as const
  const { status, headers } = await requestRegistry(session, request, discard)
  const digest = headers['docker-content-digest'] ?? ''
  return status === 200 && digestPattern.test(digest) ? digest : version
}

async function platformsOf(session: Resolving, bytes: Buffer): Promise<Platform[]> {
  const document = parseManifest(bytes.toString())
  if (!document || !('manifests' in document)) {
    const platform = blobsOf(session, bytes)
    const config = await documentAt(session, 'blobs', `sha256:${platform.config.sha256}`)
    const parsed = v.safeParse(platformSchema, parseJson(config.toString()))
    const arch = machineOf(parsed.success ? parsed.output : undefined)
    return arch ? [{ arch, ...platform }] : []
  }
  // Attestations have the platform unknown/unknown. Of several variants, the first one is used.
  const byArch = Map.groupBy(document.manifests, ({ platform }) => machineOf(platform))
  const all = [...byArch].flatMap(([arch, [first]]) => (arch && first ? [{ arch, first }] : []))
  const offered = (await session.architectures?.()) ?? []
  const usable = all.filter(({ arch }) => offered.includes(arch))
  const platforms: Platform[] = []
  for (const { arch, first } of (usable.length > 0 ? usable : all).slice(0, 16)) {
    platforms.push({
      arch,
      ...blobsOf(session, await documentAt(session, 'manifests', first.digest)),
    })
  }
  return platforms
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

type Collection = 'manifests' | 'blobs'

function urlOf({ reference }: Session, collection: Collection, version: string): string {
  return `${reference.origin}/v2/${reference.repository}/${collection}/${version}`
}

function sourceOf(
  session: Session,
  collection: Collection,
  { mediaType, digest, size }: Descriptor,
): Blob {
  return {
    media_type: mediaType,
    url: urlOf(session, collection, digest),
    size_bytes: size,
    sha256: digest.slice('sha256:'.length) as Hash,
  }
}

function withSecret(blob: Blob, secret: Secret | undefined): Blob {
  return secret ? { ...blob, secret: secret.name } : blob
}

function readBlobStart(session: Session, { url }: Blob, length: number): Promise<Buffer> {
  const subject = `a layer of ${session.reference.name}`
  return requestRegistry(
    session,
    { url, headers: { range: `bytes=0-${length - 1}` } },
    (response) => {
      if (response.status >= 300) throw responseError(subject, discard(response))
      return readStart(response, length, subject)
    },
  )
}

/** Returns a manifest or a config. If `version` is a digest, it is verified and cached. */
async function documentAt(
  session: Resolving,
  collection: Collection,
  version: string,
): Promise<Buffer> {
  const { name, registry } = session.reference
  const [url, isDigest] = [urlOf(session, collection, version), digestPattern.test(version)]
  const cached = isDigest ? await session.documents?.read(url) : undefined
  if (cached && version === `sha256:${sha256Hex(cached)}`) return Buffer.from(cached)
  const bytes = await requestRegistry(session, { url }, (response) => {
    if (response.status === 200) return readSmallBody(response, documentBytesMax, name)
    const advice = `${registry} has no such image; check the name and the tag`
    throw responseError(name, discard(response), response.status === 404 ? advice : undefined)
  })
  // The digest of such a manifest excludes its signatures, so this check comes first.
  rejectSchema1(session.reference, parseJson(bytes.toString()))
  if (!isDigest) return bytes
  if (version !== `sha256:${sha256Hex(bytes)}`) {
    throw new DataError(
      'checksum',
      `${name}: ${registry} sent content that does not match ${version}`,
    )
  }
  if (bytes.length <= cachedBytesMax) await session.documents?.write(url, bytes.toString())
  return bytes
}

function rejectSchema1({ name, registry }: ImageReference, manifest: unknown): void {
  if (!isRecord(manifest) || manifest['schemaVersion'] !== 1 || !manifest['fsLayers']) return
  throw new DataError(
    'bad_image',
    `${name} has the obsolete format Docker schema 1; convert it with 'skopeo copy ` +
      `docker://${registry}/${name} oci:image && apptainer build image.sif oci:image', ` +
      'and use --image image.sif',
  )
}
