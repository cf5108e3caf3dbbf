// A ledger in a real database: opened as a node does, then written one statement after the other.
// It loads little, since programs that are started hundreds of times begin with it.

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

/** A commit or a mark that somebody was told of. */
export interface Told {
  readonly kind: 'committed' | 'marked'
  readonly size: number
  readonly root: string
}

export interface Writer {
  readonly store: Store
  readonly tables: Tables
  head(): Mark
  /** One more entry, in a commit of its own with `fillerBytes` of other records. */
  say(limit: number, fillerBytes?: number): Promise<void>
  mark(): void
  close(): Promise<void>
}

/** Opens as a node does when it starts; founds a ledger where there is none. */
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

/** The same two sites whenever they are asked for. */
export function founders(): [home: TestSite, host: TestSite] {
  made ??= federation('home.example', 'host.example')
  return made as [TestSite, TestSite]
}

/** Text that does not compress away. */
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
