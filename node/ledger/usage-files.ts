// Hands usage records to whoever keeps accounts: files in the directory usage/, one for each final
// usage, which the reader deletes.
//
// Invariant: a record appears once, whatever crashes. It is written under a hidden name first. Only
// when the database has forgotten the notice is it given its name, and that cannot happen twice.

import { mkdir, open, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { usageRecords } from '../../protocol/accounting/usage-records.ts'
import type { UsageNotice } from '../../protocol/machine/model/notice-records.ts'

export const usageDirectory = 'usage'
/** Further records wait in the database until some were read. */
export const usageFilesMax = 10_000
const hidden = /^\.([0-9a-f]{64})\.(xml|apel)$/

export interface UsageFiles {
  /** Writes records to the disk; fewer or none while too many wait to be read. */
  write(host: string, notices: readonly UsageNotice[]): Promise<readonly UsageNotice[]>
  /** Gives written records their names, but those that `waits` says the database still has. */
  publish(waits: (usage: string) => boolean): Promise<void>
}

export function openUsageFiles(directory: string): UsageFiles {
  const folder = join(directory, usageDirectory)
  const names = (): Promise<string[]> => readdir(folder).catch(() => [])
  return {
    async write(host, notices) {
      const written = notices.slice(0, Math.max(0, usageFilesMax - (await names()).length))
      if (written.length === 0) return written
      await mkdir(folder, { recursive: true, mode: 0o750 })
      for (const { usage, epochMs, format, ...facts } of written) {
        const text = usageRecords([{ host, usage, claimedEpochMs: epochMs, ...facts }], format)
        await synced(join(folder, `.${usage}.${format ?? 'xml'}`), 'w', text)
      }
      await synced(folder, 'r')
      return written
    },
    async publish(waits) {
      for (const name of await names()) {
        const usage = hidden.exec(name)?.[1]
        if (usage === undefined || waits(usage)) continue
        await rename(join(folder, name), join(folder, name.slice(1)))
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
