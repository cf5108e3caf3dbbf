// Defines the interfaces of node/data/: the guarded HTTP client, tickets, the cache and images. They
// are separate from the implementations, so that these do not import each other.

import type { Readable } from 'node:stream'
import type { DiskReserve } from '../staging/disk-reserve.ts'
import { Failure } from '../system/failure.ts'

/**
 * - `forbidden_address`: the guard denied the origin or an address [DATA-7].
 * - `gone`, `denied`, `changed`, `checksum`: a retry cannot fix the source [DATA-6].
 * - `unavailable`: a timeout, an interrupted connection or a server error, after retries.
 * - `cache_full`: the entry does not fit beside the entries that are in use.
 * - `bad_image`: the image cannot be unpacked.
 */
type DataErrorCode =
  | 'forbidden_address'
  | 'gone'
  | 'denied'
  | 'changed'
  | 'checksum'
  | 'unavailable'
  | 'cache_full'
  | 'bad_image'

/** The message contains no secret and nothing from a response except its status. */
export class DataError extends Failure<DataErrorCode> {
  override readonly name = 'DataError'
}

/** The section `[data]` of the config, as far as it concerns connections. */
export interface AddressPolicy {
  /** `public`, or exact origins. */
  readonly from: readonly string[]
  /** Networks in CIDR notation that `public` excludes. */
  readonly never: readonly string[]
  /** The URL of an outgoing HTTP proxy. */
  readonly proxy?: string | undefined
  /** Exact origins of `from` that are reached without the proxy. */
  readonly noProxy?: readonly string[] | undefined
  /** Passes a name that this machine cannot resolve to the proxy, which must then guard it. */
  readonly proxyResolves?: boolean | undefined
}

export interface HttpRequest {
  readonly url: string
  readonly method?: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE' | 'MKCOL'
  readonly headers?: Readonly<Record<string, string>>
  /** Headers that are not sent after a redirect to another origin. */
  readonly secretHeaders?: Readonly<Record<string, string>>
  /** `open` is called again for each redirect. A secret body is not sent to another origin. */
  readonly body?: { readonly sizeBytes: number; readonly isSecret?: true; open(): Readable }
  /** Certificates in PEM format that are trusted in addition to the default ones. */
  readonly certificates?: string | undefined
  readonly signal: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The caller must consume or destroy it. */
  readonly body: Readable
  /** The origins to which the request was redirected. */
  readonly redirectOrigins?: readonly string[]
}

export interface HttpClient {
  /**
   * Follows up to five redirects.
   *
   * @throws DataError `forbidden_address`, `unavailable`
   */
  request(request: HttpRequest): Promise<HttpResponse>
  close(): void
}

/** The authorization for one request [DATA-9]. Hosts hold tickets only in memory. */
export interface Ticket {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
}

/** Returns a valid ticket. `isRejected` requests a new one after a response 401 or 403. */
export type TicketSource = (options: {
  readonly isRejected: boolean
  readonly signal: AbortSignal
}) => Promise<Ticket>

const shortLivedPrefix = 'feedfacefeedface'

/** Returns the name of an entry that is deleted soon after its last use, also after a restart. */
export function shortLivedName(hash: string): string {
  return shortLivedPrefix + hash.slice(shortLivedPrefix.length)
}

export function isShortLived(name: string): boolean {
  return name.startsWith(shortLivedPrefix)
}

export interface CacheRequest {
  /** The name of the entry: 64 hexadecimal digits [DATA-10]. */
  readonly name: string
  /** The space to reserve. For a directory this is a limit, and the actual size is recorded. */
  readonly sizeBytes: number
  /** The tranche that uses the entry. It is not evicted before `release`, even after a restart. */
  readonly owner?: string | undefined
  /**
   * Identifies what `fill` reads, such as a URL. If a shared call fails with a `DataError`, callers
   * with the same key get that error. The other callers continue with their own `fill`.
   */
  readonly fillKey?: string
  /**
   * Creates the file or directory at `path`, which may hold the state of an interrupted attempt.
   * Scratch files may be created beside `path`; the cache removes them.
   * Concurrent requests for one name share one call, which is aborted when the last caller aborts.
   */
  fill(path: string, signal: AbortSignal, onBytes: (bytesDone: number) => void): Promise<void>
  /** `fill` links a file that already takes its space. */
  readonly isLink?: true
  /** Checks an existing file, which is filled again if it is not valid. */
  isValid?(path: string): Promise<boolean>
  readonly onBytes?: (bytesDone: number) => void
  readonly signal: AbortSignal
}

/** Files and unpacked images that the tasks of a host share [DATA-11] [DATA-12]. */
export interface DataCache {
  /**
   * Returns the path of the entry, after filling it if necessary.
   *
   * @throws DataError `cache_full`, and the errors of `fill`
   */
  acquire(request: CacheRequest): Promise<{ readonly path: string; readonly isHit: boolean }>
  /** Calls `use` with the path of an entry, and retains it meanwhile. Undefined if it is absent. */
  ifCached<Result>(
    name: string,
    use: (path: string) => Promise<Result>,
  ): Promise<Result | undefined>
  readonly disk: DiskReserve
  /** Returns where an entry is now, without retaining or checking it. */
  pathOf(name: string): string | undefined
  /** `discard` deletes the entries that have no other owner. */
  release(owner: string, options?: { readonly discard: boolean }): Promise<void>
  /** Everything that was used after this time is still in the cache. */
  keptSinceEpochMs(): number
  /** `bytesInUse` is the part of `bytes` that cannot be evicted now. */
  usage(): { readonly bytes: number; readonly bytesInUse: number; readonly bytesMax: number }
  /** Lists the owners that have not been released, including those of earlier runs. */
  owners(): readonly string[]
  /** Evicts entries until the limit is met, and removes old partial and short-lived entries. */
  trim(): Promise<void>
  close(): Promise<void>
}
