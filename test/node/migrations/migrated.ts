// Runs migration steps on records that a test provides.

import { join } from 'node:path'
import { migrateDatabase } from '../../../node/migrations/migrate-database.ts'
import type { DatabaseStep } from '../../../node/migrations/step.ts'
import { setLayout } from '../../../node/store/layout.ts'
import { openDatabase, openStore, type Store } from '../../../node/store/level.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { Context } from '../../harness.ts'

/** Creates a database of layout 5, and returns its path. */
export async function outdatedDatabase(ctx: Context, writes: readonly Write[]): Promise<string> {
  const path = join(ctx.tmp(), 'db')
  const store = await openStore(path)
  await store.commit([...writes, setLayout(5)])
  await store.close()
  return path
}

/** Runs each step twice, as after a crash. */
export async function migrated(
  ctx: Context,
  writes: readonly Write[],
  steps: readonly DatabaseStep[],
  directory = ctx.tmp(),
): Promise<Store> {
  const opened = await openDatabase(await outdatedDatabase(ctx, writes), {})
  const { store } = await migrateDatabase(opened, {
    directory,
    steps: steps.flatMap((one) => [one, one]),
  })
  ctx.after(() => store.close())
  return store
}
