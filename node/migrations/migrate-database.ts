// Runs the steps that a database has not had, and gives it the current layout.
//
// Invariants: nothing changes before the backup is complete. Every commit stores the step that is
// running in place of the layout number, so no release opens a partly converted database, and this
// one continues with that step.

import { archiveKey, type ArchivedTable } from '../../protocol/base/archive.ts'
import type { Write } from '../../protocol/base/tables.ts'
import { isCorrupt } from '../store/damage/damage.ts'
import { currentLayout, setLayout, unknownLayout, type Layout } from '../store/layout.ts'
import type { OpenedDatabase, Store } from '../store/level.ts'
import { StoreError } from '../store/store-error.ts'
import { archived, resident } from '../store/stored-records.ts'
import type { Convert, DatabaseStep, MigratingDatabase } from './step.ts'
import { databaseSteps } from './steps.ts'

export interface MigrationOptions {
  /** The site's data directory. */
  readonly directory: string
  /** Called before the first change, and not for a migration that was interrupted. */
  readonly backUp?: () => Promise<void>
  readonly report?: (message: string) => void
  /** Called for every page of records. */
  readonly onProgress?: ((status: string) => void) | undefined
  readonly signal?: AbortSignal | undefined
  readonly steps?: readonly DatabaseStep[]
}

/** A signed job may have a megabyte, and a page is in memory several times. */
const pageRecords = 200

/** By the layout that `admin downgrade` has left: the release that alone can complete it. */
const unfinishedDowngrades: ReadonlyMap<Layout, string> = new Map([
  ['an unfinished downgrade', '0.4.0'],
  ['an unfinished downgrade to 0.4.0', '0.5.0'],
  ['an unfinished downgrade to 0.5.0', '0.6.0'],
  ['an unfinished downgrade to 0.6.0', '0.7.0'],
])

/** Closes the database if it fails. @throws StoreError */
export async function migrateDatabase(
  opened: OpenedDatabase,
  options: MigrationOptions,
): Promise<OpenedDatabase> {
  const { outdatedLayout } = opened
  if (outdatedLayout === undefined) return opened
  let { store, commits } = opened
  const commitAs = async (layout: Layout, writes: readonly Write[]): Promise<void> => {
    await store.commit([...writes, setLayout(layout)])
    commits += 1
  }
  const advance = (work: string): void => {
    options.signal?.throwIfAborted()
    options.onProgress?.(`migrating the database: ${work}`)
  }
  try {
    const { from, steps } = remainingSteps(outdatedLayout, options.steps ?? databaseSteps)
    if (outdatedLayout === from) {
      await options.backUp?.()
      const onPage = (): void => advance('rewriting the files')
      store = (await opened.rewrite?.(onPage)) ?? store
    }
    for (const step of steps) {
      const commit = async (writes: readonly Write[]): Promise<void> => {
        advance(step.name)
        if (writes.length > 0) await commitAs(`${from}, partly migrated (${step.name})`, writes)
      }
      await step.run(migrating(store, commit, options))
    }
    await commitAs(currentLayout, [])
    options.report?.(`migrated the database from layout ${from} to ${currentLayout}`)
    return { store, commits }
  } catch (error) {
    await store.close()
    throw error
  }
}

function remainingSteps(
  layout: Layout,
  all: readonly DatabaseStep[],
): { readonly from: number; readonly steps: readonly DatabaseStep[] } {
  const after = (from: number): DatabaseStep[] => all.filter((step) => step.layout > from)
  if (typeof layout === 'number') return { from: layout, steps: after(layout) }
  const release = unfinishedDowngrades.get(layout)
  if (release !== undefined) {
    throw new StoreError(
      'VERSION',
      `a downgrade of the database was interrupted; complete it with 'gridnode admin downgrade' ` +
        `of version ${release}, and then start this version again`,
    )
  }
  const [, from, name] = /^(\d+), partly migrated \((.+)\)$/.exec(layout) ?? []
  const steps = after(Number(from))
  const next = steps.findIndex((step) => step.name === name)
  if (next < 0) throw unknownLayout(layout)
  return { from: Number(from), steps: steps.slice(next) }
}

function migrating(
  store: Store,
  commitPlaced: (writes: readonly Write[]) => Promise<void>,
  { directory, report = () => {} }: MigrationOptions,
): MigratingDatabase {
  const commit = async (writes: readonly Write[]): Promise<void> =>
    commitPlaced(await placed(store, writes))
  const reader = withoutDamagedArchive(store, report)
  return {
    ...reader,
    commit,
    directory,
    report,
    async rewrite(table, convert) {
      let page: Write[] = []
      let count = 0
      const also = (write: Write): void => void page.push(write)
      for (const read of [resident, archived]) {
        for await (const [key, record] of read(reader, table)) {
          const value = await (convert as Convert<unknown>)(record, key, also)
          if (value !== record) page.push({ table, key, value })
          count += 1
          if (count % pageRecords > 0 && page.length < pageRecords) continue
          await commit(page)
          page = []
        }
      }
      await commit(page)
    },
  }
}

/** A site works with a damaged archived record, which stays unreadable and which `health` names. */
function withoutDamagedArchive(
  store: Store,
  report: (message: string) => void,
): Pick<Store, 'get' | 'range'> {
  const skip = (key: string): void =>
    report(`the archived record ${key} is damaged, and is not migrated`)
  return {
    get: (table, key) =>
      store.get(table, key).catch((error: unknown) => {
        if (table !== 'archive' || !isCorrupt(error)) throw error
        skip(key)
        return undefined
      }),
    range: (table, from, to, onDamaged) =>
      store.range(table, from, to, table === 'archive' ? skip : onDamaged),
  }
}

/** Redirects the writes of archived records to the archive, and keeps its counts. */
async function placed(store: Store, writes: readonly Write[]): Promise<Write[]> {
  const result: Write[] = []
  for (const [table, group] of Map.groupBy(writes, (write) => write.table)) {
    const counted = (await store.get('archivedTables', table)) as ArchivedTable | undefined
    let deleted = 0
    for (const write of new Map(group.map((one) => [one.key, one])).values()) {
      const key = archiveKey(table, write.key)
      const isArchived = counted && (await store.get('archive', key)) !== undefined
      result.push(isArchived ? { table: 'archive', key, value: write.value } : write)
      if (isArchived && write.value === undefined) deleted += 1
    }
    if (!counted || deleted === 0) continue
    const records = counted.records - deleted
    const value = records > 0 ? { ...counted, records } : undefined
    result.push({ table: 'archivedTables', key: table, value })
  }
  return result
}
