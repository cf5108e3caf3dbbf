// Opens a ledger in a real database as the daemon does, and writes statements one at a time. It has
// few imports, because programs that are started hundreds of times load it.

import { join } from 'node:path'
import { checkMark, markOf, raiseMark, type Mark } from '../../node/store/high-water-mark.ts'
import { openStore, type Store } from '../../node/store/level.ts'
import { applyWrites, draft, type Tables } from '../../protocol/base/tables.ts'
import { issueStatement } from '../../protocol/rules/ledger/ledger.ts'
import {
  coldLedgerTables,
  type LedgerHead,
  type LedgerTables,
} from '../../protocol/rules/ledger/tables.ts'
import {
  credits,
  federation,
  must,
  site,
  start,
  type TestSite,
} from '../protocol/rules/ledger/sites.ts'

/** A commit or a mark that has been acknowledged. */
export interface Told {
  readonly kind: 'committed' | 'marked'
  readonly size: number
  readonly root: string
}

export interface Writer {
  readonly store: Store
  readonly tables: Tables
  head(): Mark
  /** Appends one entry, in its own commit with `fillerBytes` of other records. */
  say(limit: number, fillerBytes?: number): Promise<void>
  mark(): void
  close(): Promise<void>
}

/** Opens the ledger as a starting daemon does, and creates it if none exists. */
export async function openWriter(directory: string): Promise<Writer> {
  const store = await openStore(join(directory, 'db'))
  try {
    return await writerOn(directory, store)
  } catch (error) {
    await store.close()
    throw error
  }
}

async function writerOn(directory: string, store: Store): Promise<Writer> {
  const markPath = join(directory, 'ledger.mark')
  const tables = await store.loadAll()
  const headOf = (): LedgerHead | undefined =>
    tables.get('ledgerHead')?.get('head') as LedgerHead | undefined
  await checkMark(markPath, store, headOf())
  const [home] = founders()
  if (!headOf()) {
    const writes = [...home.tables].flatMap(([table, records]) =>
      [...records].map(([key, value]) => ({ table, key, value })),
    )
    await store.commit(writes)
    applyWrites(tables, writes, coldLedgerTables)
  }
  return {
    store,
    tables,
    head: () => markOf(headOf() as LedgerHead),
    async say(limit, fillerBytes = 0) {
      const view = draft<LedgerTables>(tables)
      const to = site('host.example')
      const granted = { kind: 'credit', to, at: start, limit: credits(limit) } as const
      must(issueStatement(view, home.signer, granted))
      const writes = view.writes()
      const filler = { table: 'jobs', key: String(limit), value: noise(limit, fillerBytes) }
      await store.commit(fillerBytes > 0 ? [...writes, filler] : writes)
      applyWrites(tables, writes, coldLedgerTables)
    },
    mark: () => raiseMark(markPath, markOf(headOf() as LedgerHead)),
    close: () => store.close(),
  }
}

let made: TestSite[] | undefined

/** Returns the same two sites on every call. */
export function founders(): [home: TestSite, host: TestSite] {
  made ??= federation('home.example', 'host.example')
  return made as [TestSite, TestSite]
}

/** Returns incompressible text. */
function noise(seed: number, bytes: number): string {
  const words = new Uint32Array(Math.ceil(bytes / 8))
  let state = seed >>> 0
  for (let at = 0; at < words.length; at++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    words[at] = state
  }
  return Buffer.from(words.buffer).toString('hex').slice(0, bytes)
}

export function toldLine({ kind, size, root: rootHash }: Told): string {
  return `${kind} ${size} ${rootHash}\n`
}
