// Requests quotes from the state machine and caches them in memory, so that a user can select a
// plan. Nothing is persisted.

import type { PlanRow, QuoteResponse, RentalQuoteResponse } from '../../protocol/api/quotes.ts'
import { compareBytes, type Hash } from '../../protocol/base/ids.ts'
import { ok } from '../../protocol/base/outcome.ts'
import type { Quoted, QuotedPlan } from '../../protocol/machine/model/quote-records.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Constraints } from '../../protocol/rules/jobs/constraints.ts'
import { tasksOf, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { unknownPieces, type JobPieces } from '../../protocol/rules/market/locality/pieces.ts'
import { unknownWaitSeconds } from '../../protocol/rules/market/queue-wait.ts'
import { quoteKey } from '../../protocol/rules/market/quote-key.ts'
import { refused, type ApiRefused, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import type { Watchers } from '../loop/watchers.ts'
import { openRate } from '../net/rate.ts'
import { clock } from '../system/clock.ts'
import { whyRow } from '../views/jobs/start/why-row.ts'
import { searchRentals, type RentalSearch } from './rental-quotes.ts'
import { checkJobDocument } from './submit/submission.ts'

export interface Quotes {
  /** Requests a new quote [QUOTE-4]. */
  request(
    document: JobDocument,
    constraints: Constraints,
    times?: string,
    pieces?: JobPieces,
  ): Reply<QuoteResponse>
  /**
   * [RENT-5] Requests a series of quotes, which counts as one. A table that is shown is cached until
   * a line is taken, so that a number means the line that the user has seen.
   */
  requestRental(
    job: QuotedJob,
    search: RentalSearch & { readonly take: number | undefined },
  ): Reply<RentalQuoteResponse>
  /** Returns the newest cached quote with this key, but only to the `owner` who requested it. */
  cached(key: Hash, owner: string | undefined): Reply<QuoteResponse>
}

interface QuotedJob {
  readonly document: JobDocument
  readonly constraints: Constraints
  readonly times: string | undefined
  readonly pieces: JobPieces | undefined
}

const perMinute = 60
const usersMax = 10_000
const cacheMs = 10 * 60_000
const cacheSizeMax = 1_000

export function openQuotes({
  self,
  loop,
  watchers,
}: {
  readonly self: Self
  readonly loop: Loop
  readonly watchers: Watchers
}): Quotes {
  const rate = openRate(perMinute, usersMax)
  const cache = openCache<QuoteResponse>()
  const rentalTables = openCache<RentalQuoteResponse>()
  const admit = (document: JobDocument): ApiRefused | undefined => {
    const tasks = tasksOf(document)
    if (!tasks.ok) return refused('malformed', `${tasks.refusal.reason}: ${tasks.refusal.detail}`)
    const invalid = checkJobDocument({ self, loop }, document)
    if (invalid || rate.allow(document.key)) return invalid
    return refused(
      'busy',
      `quote rate limit exceeded (${perMinute} per minute and user); try again shortly`,
    )
  }
  const round = async (
    { document, constraints, pieces = unknownPieces(document) }: QuotedJob,
    key: Hash,
  ): Reply<QuoteResponse> => {
    const result = await watchers.request(loop, {
      kind: 'quoteRequested',
      document: { ...document, ...constraints },
      ...(pieces && { pieces }),
    })
    return result.kind === 'quoted' ? ok(quoteResponse(result, key)) : refusalOf(result)
  }
  return {
    async request(document, constraints, times, pieces) {
      const key = quoteKey(document, constraints, times)
      const result = admit(document) ?? (await round({ document, constraints, times, pieces }, key))
      if (result.ok && result.value.plans.length > 0) cache.add(key, result.value, document.key)
      return result
    },

    async requestRental(job, search) {
      const { document, constraints, times } = job
      const { machines, take } = search
      const sites = machines.length > 0 ? machines.map(({ site }) => site) : document.sites
      const refusal = checkSearch(document, search) ?? admit({ ...document, sites })
      if (refusal) return refusal
      const key = quoteKey(document, { ...constraints, rental: { start_ms: 1, machines } }, times)
      const shown = rentalTables.get(key, document.key)
      if (take === undefined || shown?.plans[take - 1]) rentalTables.remove(key)
      if (shown && take !== undefined) return ok(shown)
      const result = await searchRentals(
        {
          round: (start_ms, called = sites) =>
            round(
              {
                ...job,
                document: { ...document, sites: called },
                constraints: { ...constraints, rental: { start_ms, machines } },
              },
              key,
            ),
          now: () => clock.now(),
          sleep: (milliseconds) => clock.sleep(milliseconds),
        },
        search,
      )
      if (result.ok && take === undefined && result.value.plans.length > 0) {
        rentalTables.add(key, result.value, document.key)
      }
      return result
    },

    async cached(key, owner) {
      const quote = cache.get(key, owner)
      if (quote) return ok(quote)
      return refused(
        'not_found',
        'no quote for this script and these options in the last 10 minutes',
      )
    },
  }
}

function checkSearch(document: JobDocument, search: RentalSearch): ApiRefused | undefined {
  const { earliestEpochMs, latestEpochMs } = search
  if (latestEpochMs < earliestEpochMs) return refused('malformed', 'start_by_ms is before begin_ms')
  if (latestEpochMs <= clock.now()) {
    return refused('conflict', 'the latest start has passed. Try a later --start-by')
  }
  if (document.begin_ms === undefined) return undefined
  return refused('malformed', 'job.begin_ms: expected none, because the search sets the start')
}

function openCache<Quote extends { readonly madeEpochMs: number }>() {
  const entries = new Map<Hash, { readonly quote: Quote; readonly owner: string }>()
  const isExpired = (quote: Quote): boolean => quote.madeEpochMs + cacheMs < clock.now()
  return {
    add(key: Hash, quote: Quote, owner: string): void {
      entries.delete(key)
      entries.set(key, { quote, owner })
      for (const [old, entry] of entries) {
        if (entries.size <= cacheSizeMax && !isExpired(entry.quote)) break
        entries.delete(old)
      }
    },
    get(key: Hash, owner: string | undefined): Quote | undefined {
      const entry = entries.get(key)
      const isVisible = entry && (owner === undefined || owner === entry.owner)
      return isVisible && !isExpired(entry.quote) ? entry.quote : undefined
    },
    remove: (key: Hash): void => void entries.delete(key),
  }
}

function quoteResponse(quoted: Quoted, key: Hash): QuoteResponse {
  const now = clock.now()
  const { later, beginsEpochMs, unaffordable } = quoted
  const sites = Object.entries(quoted.entries).map(([site, entry]) => {
    const tasksMax = quoted.takes[site]
    const limit = entry.kind === 'bid' && entry.bid.limit
    return {
      ...whyRow(site, entry),
      ...(tasksMax !== undefined && { tasksMax }),
      ...(limit && { limit }),
    }
  })
  const unnamed = Object.entries(quoted.unnamed ?? {}).map(([reason, count]) => ({
    reason,
    sites: count,
  }))
  return {
    key,
    madeEpochMs: now,
    tasks: quoted.tasks,
    budget: String(quoted.budget),
    plans: quoted.plans.map((plan, at) =>
      planRow(plan, {
        at,
        now: beginsEpochMs ?? now,
        isBest: at === quoted.best,
        entries: quoted.entries,
      }),
    ),
    shown: quoted.shown,
    all: quoted.all,
    sites: sites.sort((a, b) => compareBytes(a.site, b.site)),
    ...(unnamed.length > 0 && { unnamed }),
    ...(beginsEpochMs !== undefined && { beginsEpochMs }),
    ...(quoted.queue && { queue: quoted.queue }),
    ...(unaffordable && { unaffordable: { ...unaffordable, cost: String(unaffordable.cost) } }),
    ...(later && {
      later: { site: later.site, epochMs: later.epochMs, about: String(later.cost) },
    }),
  }
}

function planRow(
  plan: QuotedPlan,
  {
    at,
    now,
    isBest,
    entries,
  }: {
    readonly at: number
    readonly now: number
    readonly isBest: boolean
    readonly entries: Quoted['entries']
  },
): PlanRow {
  const transfers = plan.shares.flatMap(({ host }) => {
    const entry = entries[host]
    return (entry?.kind === 'bid' && entry.transfer) || []
  })
  return {
    number: at + 1,
    sites: plan.shares.map(({ host: site, tasks }) => ({ site, tasks })),
    startsEpochMs: now + plan.startSeconds * 1_000,
    doneEpochMs: now + plan.doneSeconds * 1_000,
    ...(plan.startSeconds >= unknownWaitSeconds && { isStartUnknown: true }),
    ...(plan.doneSeconds >= unknownWaitSeconds && { isDoneUnknown: true }),
    ...(transfers.length > 0 && {
      transferBytes: transfers.reduce((sum, { bytes }) => sum + bytes, 0),
      transferSeconds: Math.max(...transfers.map(({ seconds }) => seconds)),
    }),
    atMost: String(plan.cost),
    ...(plan.usual !== undefined && { usually: String(plan.usual) }),
    ...(isBest && { best: true }),
  }
}
