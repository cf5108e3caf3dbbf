// Sums the payments between this site and each other site over the last 30 days, and finds when
// each became a member. Both come from the ledger. Each entry is read once, on first use.
//
// Invariants: at most `entriesMax` past entries are read. Memory contains one sum per day and site,
// and the credit holds that are being paid in parts.

import type { TradeResponse, TradeRow } from '../../../protocol/api/console.ts'
import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'

const daysShown = 30
/** A credit hold that is paid in parts also needs the earlier total, so the scan starts earlier. */
const daysRead = 2 * daysShown
const entriesMax = 200_000
const pageEntries = 256
/** First line of the only relevant statement kind. Other entries are not parsed. */
const acceptStart = 'gridnode/v1/accept\n'

export interface Trade {
  summarize(nowEpochMs: number): Promise<TradeResponse>
  /** Returns the totals with all sites since midnight UTC. */
  today(nowEpochMs: number): Promise<{ readonly earned: bigint; readonly spent: bigint }>
}

type Sums = Readonly<Pick<TradeRow, 'site'>> & { earned: bigint; spent: bigint }

export function openTrade({
  tables,
  store,
  own,
}: {
  readonly tables: Tables
  readonly store: Pick<Store, 'get' | 'range'>
  readonly own: SiteName
}): Trade {
  const days = new Map<number, Map<SiteName, Sums>>()
  const inParts = new Map<Sid, bigint>()
  const since = new Map<string, number>()
  let next: number | undefined
  let last: Promise<unknown> = Promise.resolve()

  /**
   * Finds the first entry at about that time. It is approximate because the authors' clocks differ
   * slightly.
   */
  const firstSince = async (epochMs: number, low: number, high: number): Promise<number> => {
    let [from, until] = [low, high]
    while (from < until) {
      const middle = Math.floor((from + until) / 2)
      if ((await entryTime(store, middle)) < epochMs) from = middle + 1
      else until = middle
    }
    return from
  }

  const take = (note: string): void => {
    if (!note.startsWith(acceptStart)) return
    const parsed = parseStatement(note)
    if (!parsed.ok || parsed.value.statement.kind !== 'accept') return
    const { from, to, hold, amount, final, at } = parsed.value.statement
    const more = amount - (inParts.get(hold) ?? 0n)
    if (final === 1) inParts.delete(hold)
    else inParts.set(hold, amount)
    const day = Math.floor(at / dayMs)
    const sites = days.getOrInsertComputed(day, () => new Map())
    const site = from === own ? to : from
    const sums = sites.getOrInsert(site, { site, earned: 0n, spent: 0n })
    sums[from === own ? 'spent' : 'earned'] += more
  }

  const catchUp = async (now: number): Promise<void> => {
    const size = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0
    const below = Math.max(get(tables, 'pruned', 'own')?.below ?? 0, size - entriesMax)
    next ??= await firstSince(now - daysRead * dayMs, below, size)
    while (next < size) {
      const end = Math.min(next + pageEntries, size)
      const notes: string[] = []
      for await (const [, note] of store.range('ledgerEntries', entryKey(next), entryKey(end))) {
        notes.push(note as string)
      }
      // Apply only a complete page: after a failure it is read again and must not be counted twice.
      notes.forEach(take)
      next = end
    }
  }

  /** The founder joined with the first entry, all other sites by an admission. */
  const loadJoinTimes = async (): Promise<void> => {
    const pending = new Map<string, string>()
    for (const [site, { policy }] of sorted(tables, 'ledgerAdmissions')) {
      if (since.has(site)) continue
      if (policy === '') since.set(site, await entryTime(store, 0))
      else pending.set(policy, site)
    }
    if (pending.size === 0) return
    for (const [key, { sid }] of sorted(tables, 'ledgerPublics')) {
      const site = pending.get(sid)
      if (site === undefined) continue
      const index = await store.get('ledgerNumbers', key)
      since.set(site, typeof index === 'number' ? await entryTime(store, index) : 0)
    }
  }

  const summarize = async (now: number): Promise<TradeResponse> => {
    await catchUp(now)
    await loadJoinTimes()
    const first = Math.floor(now / dayMs) - daysShown + 1
    const all = new Map<string, Sums>(
      sorted(tables, 'members').flatMap(([site]) =>
        site === own ? [] : [[site, { site, earned: 0n, spent: 0n }]],
      ),
    )
    for (const [day, sites] of days) {
      if (day < first) days.delete(day)
      else
        for (const [site, { earned, spent }] of sites) {
          const sums = all.get(site)
          if (sums) all.set(site, { site, earned: sums.earned + earned, spent: sums.spent + spent })
        }
    }
    return {
      fromEpochMs: first * dayMs,
      rows: [...all.values()].map(({ site, earned, spent }): TradeRow => {
        const sinceEpochMs = since.get(site)
        return {
          site,
          earned: String(earned),
          spent: String(spent),
          ...(sinceEpochMs && { sinceEpochMs }),
        }
      }),
    }
  }

  const today = async (now: number): ReturnType<Trade['today']> => {
    await catchUp(now)
    const sums = [...(days.get(Math.floor(now / dayMs))?.values() ?? [])]
    return {
      earned: sums.reduce((all, { earned }) => all + earned, 0n),
      spent: sums.reduce((all, { spent }) => all + spent, 0n),
    }
  }

  const serialize = <T>(work: () => Promise<T>): Promise<T> => {
    const found = last.then(work)
    last = found.catch(() => undefined)
    return found
  }
  return {
    summarize: (now) => serialize(() => summarize(now)),
    today: (now) => serialize(() => today(now)),
  }
}

/** Returns 0 if the entry was pruned. */
export async function entryTime(store: Pick<Store, 'get'>, index: number): Promise<number> {
  const note = await store.get('ledgerEntries', entryKey(index))
  const parsed = typeof note === 'string' ? parseStatement(note) : undefined
  return parsed?.ok ? parsed.value.statement.at : 0
}
