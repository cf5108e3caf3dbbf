// Sums up what this site and each other one have paid one another in the last 30 days, and since
// when each is a member. The log has both; an entry is read once, when somebody first asks.
//
// Invariants: at most `entriesMax` entries are read back. Memory has a sum for each day and site,
// and the holds that are paid in parts.

import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import type { TradeResponse, TradeRow } from '../../http/api/console.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'

const dayMs = 86_400_000
const daysShown = 30
/** Of a hold that is paid in parts the sum before is needed, too. */
const daysRead = 2 * daysShown
const entriesMax = 200_000
const pageEntries = 256
/** The first line of the only statement that counts here; others are not parsed. */
const acceptStart = 'gridnode/v1/accept\n'

export interface Trade {
  look(nowEpochMs: number): Promise<TradeResponse>
  /** With all sites since midnight, UTC. */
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

  const timeOf = async (index: number): Promise<number> => {
    const note = await store.get('ledgerEntries', entryKey(index))
    const parsed = typeof note === 'string' ? parseStatement(note) : undefined
    return parsed?.ok ? parsed.value.statement.at : 0
  }

  /** The first entry of about that time: authors' clocks differ a little. */
  const firstSince = async (epochMs: number, low: number, high: number): Promise<number> => {
    let [from, until] = [low, high]
    while (from < until) {
      const middle = Math.floor((from + until) / 2)
      if ((await timeOf(middle)) < epochMs) from = middle + 1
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
    const sites = days.get(day) ?? new Map<SiteName, Sums>()
    days.set(day, sites)
    const site = from === own ? to : from
    const sums = sites.get(site) ?? { site, earned: 0n, spent: 0n }
    sites.set(site, sums)
    sums[from === own ? 'spent' : 'earned'] += more
  }

  const readOn = async (now: number): Promise<void> => {
    const size = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0
    const below = Math.max(get(tables, 'pruned', 'own')?.below ?? 0, size - entriesMax)
    next ??= await firstSince(now - daysRead * dayMs, below, size)
    while (next < size) {
      const end = Math.min(next + pageEntries, size)
      const notes: string[] = []
      for await (const [, note] of store.range('ledgerEntries', entryKey(next), entryKey(end))) {
        notes.push(note as string)
      }
      // After a failure the page is read again, and must not count twice.
      notes.forEach(take)
      next = end
    }
  }

  /** The founder came with the first entry, all others by an admission. */
  const learnSince = async (): Promise<void> => {
    const wanted = new Map<string, string>()
    for (const [site, { policy }] of sorted(tables, 'ledgerAdmissions')) {
      if (since.has(site)) continue
      if (policy === '') since.set(site, await timeOf(0))
      else wanted.set(policy, site)
    }
    if (wanted.size === 0) return
    for (const [key, { sid }] of sorted(tables, 'ledgerPublics')) {
      const site = wanted.get(sid)
      if (site === undefined) continue
      const index = await store.get('ledgerNumbers', key)
      since.set(site, typeof index === 'number' ? await timeOf(index) : 0)
    }
  }

  const look = async (now: number): Promise<TradeResponse> => {
    await readOn(now)
    await learnSince()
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
    await readOn(now)
    const sums = [...(days.get(Math.floor(now / dayMs))?.values() ?? [])]
    return {
      earned: sums.reduce((all, { earned }) => all + earned, 0n),
      spent: sums.reduce((all, { spent }) => all + spent, 0n),
    }
  }

  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const found = last.then(work)
    last = found.catch(() => undefined)
    return found
  }
  return { look: (now) => inTurn(() => look(now)), today: (now) => inTurn(() => today(now)) }
}
