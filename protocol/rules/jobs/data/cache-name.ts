// Derives the names of the entries in a host's data cache [DATA-10]. Jobs that derive the same name
// share the entry, so a name includes everything that selects the content or decides who may read it.

import { sha256Hex } from '../../../base/crypto.ts'
import type { ManifestFile } from '../manifest.ts'
import type { Source } from './data-list.ts'
import { selectingSecret } from './source-variant.ts'

interface CacheScope {
  /** The public key of the job's owner. */
  readonly ownerKey: string
  /** The nonce of the job. */
  readonly nonce: string
  /** The host's `data.allow`. */
  readonly from: readonly string[]
}

/**
 * Only anonymous files from public servers are shared by checksum alone. The name of a file from an
 * origin that the host lists includes that origin, so that a job cannot obtain the file through a
 * public URL and its checksum, even after the origin is removed from the config.
 */
export function sourceCacheName(source: Source, { ownerKey, nonce, from }: CacheScope): string {
  const reader = source.secret === undefined ? '' : ownerKey
  const { url, sha256, size_bytes: sizeBytes } = source
  if (sha256 === undefined) {
    const pins = [source.etag ?? '', source.last_modified ?? '']
    const secret = selectingSecret(source)
    const selector = secret === undefined ? [] : [nonce, secret]
    return nameOf(['url', reader, url, ...pins, source.offset ?? 'all', sizeBytes, ...selector])
  }
  const origin = url.split('/', 3).join('/')
  const isPublic = /^https:\/\/[^:]+$/.test(origin) && !from.some((one) => isSame(one, origin))
  return nameOf(['sha256', reader, isPublic ? '' : origin, sha256, sizeBytes])
}

export function contentIdOf({ executable, sizeBytes, chunks }: Omit<ManifestFile, 'path'>): string {
  return sha256Hex(JSON.stringify([executable, sizeBytes, chunks]))
}

/** Names a file that came from a home. `contentId` is any hash that determines its content. */
export function localCacheName(contentId: string, ownerKey: string): string {
  return nameOf(['local', ownerKey, contentId])
}

/** [EXPORT-7] Names an archive that all users of one home share. */
export function homeCacheName(contentId: string, home: string): string {
  return nameOf(['home', home, contentId])
}

/** Names an unpacked image after the cache names of its parts, whose scope it thereby inherits. */
export function imageCacheName(partNames: readonly string[]): string {
  return nameOf(['image', ...partNames])
}

/** Names an unpacked layer after the cache name of its archive [ROOT-4]. */
export function layerCacheName(archiveName: string): string {
  return nameOf(['layer', archiveName])
}

function isSame(listed: string, origin: string): boolean {
  return listed.toLowerCase() === origin.toLowerCase()
}

function nameOf(parts: readonly (string | number)[]): string {
  return sha256Hex(JSON.stringify(['gridnode/v1/cache', ...parts]))
}
