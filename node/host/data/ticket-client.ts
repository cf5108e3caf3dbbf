// Obtains tickets from the homes of tranches, and anonymous pull tokens from registries [DATA-9].
//
// Invariants: tickets exist only in memory. A tranche has at most one request in progress, which
// also covers the sources that were announced but are not needed yet. An unreachable home causes
// retries, and never a `DataError`, which would blame the source.

import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import {
  decodeTicketResponse,
  encodeTicketRequest,
  firstThatFit,
  ticketsPerRequestMax,
  type OutputWrite,
  type TicketGrant,
  type TicketItem,
} from '../../../protocol/rules/jobs/data/tickets.ts'
import { DataError, type HttpClient, type TicketSource } from '../../data/interface.ts'
import { manifestAccept, parseChallenge, requestPullToken } from '../../data/registry-token.ts'
import { ServerBusy, statusError } from '../../data/status.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'
import { Failure, messageOf } from '../../system/failure.ts'
import { orAborted } from '../../system/waiting.ts'

interface TicketTranche {
  readonly id: TrancheId
  readonly home: SiteName
}

/**
 * Call a `TicketSource` before each request: it caches and renews its ticket. It throws `DataError`
 * (`denied`, `unavailable`), or `Failure` (`home_unreachable`) after ten minutes of retries.
 */
export interface TicketClient {
  /** Create the sources of a tranche together, so that one request covers many of them. */
  forSource(tranche: TicketTranche, source: Source): TicketSource
  forBlob(tranche: TicketTranche, blob: Source): TicketSource
  /** `url` is the result of `outputUrl`. */
  forOutput(tranche: TicketTranche, write: OutputWrite, url: string): TicketSource
  stop(): void
}

interface TicketClientParts {
  /** Sends a request to a home, which may be this site. */
  request(home: SiteName, message: string, signal: AbortSignal): Promise<string>
  /** The guarded client, for the token services of public registries. */
  readonly client: HttpClient
}

interface Slot {
  readonly item: TicketItem
  granted?: { readonly grant: TicketGrant; readonly expiresMs: number }
}

interface Queue {
  readonly tranche: TicketTranche
  readonly needed: Set<Slot>
  readonly announced: Set<Slot>
  round: Promise<void> | undefined
  delayMs: number
  lastError: string
  usedMs: number
}

const retryMsMin = 100
const retryMsMax = 5_000
const waitMsMax = 10 * 60_000
const tokenTimeoutMs = 60_000
const cachedTokensMax = 256

export function openTicketClient(parts: TicketClientParts): TicketClient {
  const stopping = new AbortController()
  const anonymousToken = openAnonymousTokens(parts.client, stopping.signal)
  /** In the order of their last use. */
  const queues = new Map<TrancheId, Queue>()
  const queueOf = (tranche: TicketTranche): Queue => {
    const now = clock.monotonicMs()
    const queue = queues.get(tranche.id) ?? newQueue(tranche)
    queue.usedMs = now
    queues.delete(tranche.id)
    for (const [id, { usedMs }] of queues) {
      if (now - usedMs < waitMsMax) break
      queues.delete(id)
    }
    queues.set(tranche.id, queue)
    return queue
  }

  const renew = async (tranche: TicketTranche, slot: Slot, signal: AbortSignal): Promise<void> => {
    const [previous, startedMs] = [slot.granted, clock.monotonicMs()]
    while (slot.granted === previous) {
      signal.throwIfAborted()
      const queue = queueOf(tranche)
      if (clock.monotonicMs() - startedMs > waitMsMax) {
        const message = `cannot get a ticket from ${tranche.home}: ${queue.lastError}`
        throw new Failure('home_unreachable', message)
      }
      queue.needed.add(slot)
      queue.round ??= runRound(parts, queue, stopping.signal)
      await orAborted(queue.round, signal)
    }
  }

  const fromHome = (tranche: TicketTranche, item: TicketItem, url: string): TicketSource => {
    const slot: Slot = { item }
    if (item.kind === 'read') queueOf(tranche).announced.add(slot)
    return async ({ isRejected, signal }) => {
      if (isRejected || (slot.granted?.expiresMs ?? 0) <= clock.monotonicMs()) {
        await renew(tranche, slot, AbortSignal.any([signal, stopping.signal]))
      }
      const { grant } = slot.granted!
      if (grant.kind !== 'ticket') throw new DataError(grant.kind, grant.detail)
      const { query, authorization } = grant
      return {
        url: query ? `${url}?${query}` : url,
        headers: authorization ? { authorization } : {},
      }
    }
  }

  const forSource: TicketClient['forSource'] = (tranche, { url, secret }) =>
    secret === undefined
      ? async () => ({ url, headers: {} })
      : fromHome(tranche, { kind: 'read', url, secret }, url)

  return {
    forSource,
    forBlob(tranche, blob) {
      const source: TicketSource =
        blob.secret === undefined
          ? (options) => anonymousToken(blob.url, options)
          : forSource(tranche, blob)
      return async (options) => {
        const { url, headers } = await source(options)
        return { url, headers: { accept: `${manifestAccept}, */*`, ...headers } }
      }
    },
    forOutput: (tranche, write, url) => fromHome(tranche, { kind: 'write', ...write }, url),
    stop: () => stopping.abort(),
  }
}

function newQueue({ id, home }: TicketTranche): Queue {
  const slots = { needed: new Set<Slot>(), announced: new Set<Slot>() }
  return { tranche: { id, home }, ...slots, round: undefined, delayMs: 0, lastError: '', usedMs: 0 }
}

/** Sends one request, and stores the grants in their slots. Never rejects. */
async function runRound(
  parts: TicketClientParts,
  queue: Queue,
  signal: AbortSignal,
): Promise<void> {
  const { tranche, needed, announced } = queue
  try {
    // Without a delay, this still lets concurrent callers join the request.
    await clock.sleep(queue.delayMs, signal)
    const candidates = [...firstSlots(needed), ...firstSlots(announced)]
    const batch = firstThatFit([...new Set(candidates)], ({ item }) => item)
    const sentMs = clock.monotonicMs()
    const message = encodeTicketRequest({
      tranche: tranche.id,
      items: batch.map(({ item }) => item),
    })
    const response = decodeTicketResponse(await parts.request(tranche.home, message, signal))
    // The parser's message could quote a ticket.
    if (!response.ok) throw new Error('the response is invalid')
    if (response.value.kind === 'retry') throw new Error(response.value.detail)
    for (const [index, grant] of response.value.grants.slice(0, batch.length).entries()) {
      const slot = batch[index]!
      slot.granted = { grant, expiresMs: grant.kind === 'ticket' ? sentMs + grant.valid_ms : 0 }
      needed.delete(slot)
      announced.delete(slot)
    }
    queue.delayMs = 0
  } catch (error) {
    queue.lastError = messageOf(error)
    queue.delayMs = Math.min(retryMsMax, Math.max(retryMsMin, 2 * queue.delayMs))
  } finally {
    queue.round = undefined
  }
}

function* firstSlots(slots: ReadonlySet<Slot>): Iterable<Slot> {
  let count = 0
  for (const slot of slots) {
    if (count++ === ticketsPerRequestMax) return
    yield slot
  }
}

/** [DATA-7] Returns tickets for the blobs of public images. The blobs of a repository share one. */
function openAnonymousTokens(
  client: HttpClient,
  stopping: AbortSignal,
): (url: string, options: Parameters<TicketSource>[0]) => ReturnType<TicketSource> {
  const cache = new BoundedMap<
    string,
    { headers: Promise<Record<string, string>>; expiresMs: number }
  >(cachedTokensMax)
  return async (url, { isRejected, signal }) => {
    const [, origin, repository] = /^(.+?)\/v2\/(.+)\/(?:blobs|manifests)\/[^/]+$/.exec(url) ?? []
    if (!repository) return { url, headers: {} }
    const key = `${origin} ${repository}`
    let cached = cache.get(key)
    if (!cached || isRejected || cached.expiresMs <= clock.monotonicMs()) {
      const deadline = AbortSignal.any([stopping, clock.deadline(tokenTimeoutMs)])
      // Some registries send their challenge only for the requests that need a token.
      const probe = { url: isRejected ? url : `${origin}/v2/`, repository, signal: deadline }
      const entry = {
        expiresMs: Infinity,
        headers: requestAnonymously(client, probe).then(
          ({ headers, validMs }) => {
            entry.expiresMs = clock.monotonicMs() + validMs
            return headers
          },
          (error: unknown) => {
            entry.expiresMs = 0
            if (error instanceof DataError || stopping.aborted) throw error
            throw new DataError('unavailable', `${origin} issues no pull token`, error)
          },
        ),
      }
      cache.set(key, (cached = entry))
    }
    return { url, headers: await orAborted(cached.headers, signal) }
  }
}

async function requestAnonymously(
  client: HttpClient,
  { url, repository, signal }: { url: string; repository: string; signal: AbortSignal },
): Promise<{ headers: Record<string, string>; validMs: number }> {
  const { status, headers, body } = await client.request({ url, signal })
  body.destroy()
  const error = statusError({ status, headers })
  if (error instanceof ServerBusy) throw error
  const challenge = status === 401 ? parseChallenge(headers['www-authenticate'] ?? '') : undefined
  if (challenge?.kind !== 'bearer') return { headers: {}, validMs: waitMsMax }
  const { token, validMs } = await requestPullToken(client, { ...challenge, repository, signal })
  return { headers: { authorization: `Bearer ${token}` }, validMs }
}
