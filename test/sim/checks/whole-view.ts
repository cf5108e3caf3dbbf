// Lets the checks scan the archived records of a site together with the resident ones.

import { lookUp } from '../../../protocol/base/archive.ts'
import { draft, type Draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Machine } from '../site/machine.ts'

/** The site must be running. */
export function wholeView({ process, disk }: Pick<Machine, 'process' | 'disk'>): Draft<CoreTables> {
  const { tables } = process!.loop
  const view = draft<CoreTables>(tables)
  if (!tables.get('archivedTables')?.size) return view
  const keys = new Set([
    ...disk.records('archive').keys(),
    ...(tables.get('archive')?.keys() ?? []),
  ])
  return {
    ...view,
    *entries(table) {
      yield* view.entries(table)
      if (!view.get('archivedTables', table)) return
      for (const key of keys) {
        const record = key.startsWith(`${table}/`) ? lookUp(tables, 'archive', key) : undefined
        if (record !== undefined) yield [key.slice(table.length + 1), record as never]
      }
    },
  }
}
