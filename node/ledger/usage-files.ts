// Exports usage records for external accounting systems: one file per final usage in the directory
// usage/, which the consumer deletes.
//
// Invariant: each record appears exactly once, even after a crash. It is first written under a
// hidden name and renamed only after the notice was deleted from the database, which happens once.

import { mkdir, open, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { usageRecords } from '../../protocol/accounting/usage-records.ts'
import type { UsageNotice } from '../../protocol/machine/model/notice-records.ts'

const usageDirectory = 'usage'
/** Maximum number of files. Further records stay in the database until some are consumed. */
const usageFilesMax = 10_000
const hidden = /^\.([0-9a-f]{64})\.(xml|apel)$/

export interface UsageFiles {
  /** Writes records durably under hidden names, up to the file limit, and returns those written. */
  write(host: string, notices: readonly UsageNotice[]): Promise<readonly UsageNotice[]>
  /**
   * Renames written records to their final names, except those that `waits` reports as still in the
   * database.
   */
  publish(waits: (usage: string) => boolean): Promise<void>
}

export function openUsageFiles(directory: string): UsageFiles {
  const usagePath = join(directory, usageDirectory)
  const names = (): Promise<string[]> => readdir(usagePath).catch(() => [])
  return {
    async write(host, notices) {
      const written = notices.slice(0, Math.max(0, usageFilesMax - (await names()).length))
      if (written.length === 0) return written
      await mkdir(usagePath, { recursive: true, mode: 0o750 })
      for (const { usage, epochMs, format, ...facts } of written) {
        const text = usageRecords([{ host, usage, claimedEpochMs: epochMs, ...facts }], format)
        await synced(join(usagePath, `.${usage}.${format ?? 'xml'}`), 'w', text)
      }
      await synced(usagePath, 'r')
      return written
    },
    async publish(waits) {
      for (const name of await names()) {
        const usage = hidden.exec(name)?.[1]
        if (usage === undefined || waits(usage)) continue
        await rename(join(usagePath, name), join(usagePath, name.slice(1)))
      }
    },
  }
}

async function synced(path: string, flag: 'w' | 'r', text?: string): Promise<void> {
  const file = await open(path, flag, 0o640)
  try {
    if (text !== undefined) await file.writeFile(text)
    await file.sync()
  } finally {
    await file.close()
  }
}
