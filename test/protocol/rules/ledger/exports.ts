// Exports the in-memory ledgers of test sites with the real exporter, and reads the exports back
// into memory so that tests can modify them.

import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { exportLedger } from '../../../../node/store/ledger-export.ts'
import type { Store } from '../../../../node/store/level.ts'
import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import { toHex } from '../../../../protocol/base/crypto.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import { root } from '../../../../protocol/base/merkle.ts'
import { exportTimeName, sealExportTime } from '../../../../protocol/rules/ledger/export-time.ts'
import { logOrigin } from '../../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { view, type TestSite } from './sites.ts'

export type Files = Map<string, Uint8Array>

/** The read interface of a store, backed by a test site's tables. */
export function readingStore(at: TestSite): Pick<Store, 'get' | 'range'> {
  const records = (table: string) => at.tables.get(table) ?? new Map<string, unknown>()
  return {
    get: async (table, key) => records(table).get(key),
    async *range(table, from, to) {
      const keys = [...records(table).keys()].filter((key) => key >= from && key < to)
      for (const key of keys.toSorted((a, b) => (a < b ? -1 : 1))) {
        yield [key, records(table).get(key)] as const
      }
    },
  }
}

export async function exportOf(at: TestSite, folder: string): Promise<Files> {
  const directory = join(folder, `export-${at.name}-${readdirSync(folder).length}`)
  await exportLedger(readingStore(at), at.log, directory)
  const files: Files = new Map()
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name)
    files.set(relative(directory, path), Uint8Array.from(readFileSync(path)))
  }
  return files
}

/** Adds the signed time to an export of the site's whole log. By default, all peers are confirmed. */
export function dated(
  files: Files,
  site: TestSite,
  at: number,
  confirmed?: readonly string[],
): Files {
  const { federation, epoch, frontier } = openHead(view(site))
  const members = Array.from(view(site).entries('ledgerMembers'), ([name]) => name)
  const time = {
    entries: frontier.size,
    root: toHex(root(frontier)) as Hash,
    at,
    confirmed: confirmed ?? ['*', ...members],
  }
  const note = sealExportTime(time, {
    name: logOrigin(site.name, federation, epoch),
    key: site.log,
  })
  return new Map([...files, [exportTimeName, Buffer.from(note)]])
}

export function memoryFiles(name: string, files: Files): LogFiles {
  return { name, read: async (path, bytesMax) => files.get(path)?.subarray(0, bytesMax + 1) }
}
