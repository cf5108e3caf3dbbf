// Records which pieces of the jobs' inputs each site has, and estimates the transfer of the missing
// ones [PLACE-1] [PLACE-3]. The records are only hints: a wrong one costs time, never correctness.

import { compareBytes, type JobId, type SiteName } from '../../../base/ids.ts'
import type { Transfer } from '../../../rules/market/award.ts'
import type { JobPieces, Piece } from '../../../rules/market/locality/pieces.ts'
import { medianRate, transferOf } from '../../../rules/market/locality/transfer.ts'
import type { Turn } from '../../model/turn.ts'

export const sitePiecesMax = 10_000
/** Records are evicted in batches, because each eviction sorts the table. */
const evictedAtOnce = 500
/** How long a piece is assumed to remain at a site whose offer has no `kept_since_ms`. */
const assumedKeptMs = 3_600_000
/** Limits the writes for a job whose hosts report frequently. */
const refreshMs = 60_000

export function setJobPieces({ view }: Turn, job: JobId, pieces: JobPieces | undefined): void {
  if (pieces) view.put('jobPieces', job, pieces)
  else if (view.get('jobPieces', job)) view.remove('jobPieces', job)
}

/** Records that the site has these pieces now. */
export function notePieces(turn: Turn, site: SiteName, pieces: readonly Piece[]): void {
  const { view, now } = turn
  let isGrown = false
  for (const piece of pieces) {
    if (isAtHome(turn, site, piece.from)) continue
    const key = `${site}/${piece.id}`
    const known = view.get('sitePieces', key)
    if (known && known.epochMs > Math.max(now - refreshMs, keptSince(turn, site))) continue
    view.put('sitePieces', key, { epochMs: now })
    isGrown ||= !known
  }
  if (!isGrown || view.countWhere('sitePieces', isAny) <= sitePiecesMax) return
  const oldestFirst = [...view.entries('sitePieces')].sort(
    ([leftKey, left], [rightKey, right]) =>
      left.epochMs - right.epochMs || compareBytes(leftKey, rightKey),
  )
  for (const [key] of oldestFirst.slice(0, evictedAtOnce)) view.remove('sitePieces', key)
}

/** Returns what the site must fetch before its first task; undefined for a job without pieces. */
export function transferTo(
  turn: Turn,
  site: SiteName,
  pieces: JobPieces | undefined,
): Transfer | undefined {
  if (!pieces) return undefined
  const { view } = turn
  const since = keptSince(turn, site)
  const missing = { ...pieces.task }
  for (const { id, from, bytes } of pieces.common) {
    const known = view.get('sitePieces', `${site}/${id}`)
    if (!known || known.epochMs <= since) missing[from] += bytes
  }
  if (isAtHome(turn, site, 'home')) missing.home = 0
  const rates = view.get('siteRates', site)
  const rate = (from: Piece['from']): number =>
    medianRate(rates?.[from].map(({ bytesPerMs }) => bytesPerMs) ?? [])
  return transferOf(missing, { home: rate('home'), urls: rate('urls') })
}

function keptSince({ view, now }: Turn, site: SiteName): number {
  return view.get('offers', site)?.offer.kept_since_ms ?? now - assumedKeptMs
}

function isAtHome({ self }: Turn, site: SiteName, from: Piece['from']): boolean {
  return site === self.site && from === 'home'
}

function isAny(): boolean {
  return true
}
